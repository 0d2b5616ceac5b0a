import { useEffect, useState } from "preact/hooks";
import { fetchBackup } from "../api/backup";
import { members, numbers, type Member, type Numbers } from "../api/cluster";
import { fetchHealth } from "../api/health";
import { status } from "../api/server";
import { count, perSecond, size } from "../text";
import { reason } from "../ui/notice";
import { words } from "../words";
import { Backup } from "./Backup";
import { Health } from "./Health";
import { Maintenance } from "./Maintenance";
import { Members } from "./Members";
import { Plot } from "./Plot";
import { Space } from "./Space";

const POLL_MS = 5000;
/** Chart time spans, in seconds. The shortest one that fits all samples is used. */
const SPANS = [600, 1800, 3600];

/** Shows the cluster's status, members, maintenance controls, charts and storage usage. */
export function ClusterView() {
  const { cluster } = words.value;
  const [all, setAll] = useState<Member[]>([]);
  const [past, setPast] = useState<Numbers>({ every: 1, samples: [], progress: [], slowDisks: [] });
  const [error, setError] = useState<unknown>(undefined);
  const [asked, setAsked] = useState(0);
  const leader = status.value?.leader;

  useEffect(() => {
    const abort = new AbortController();
    const ask = async () => {
      void fetchBackup();
      try {
        setAll(await members(abort.signal));
        setPast(await numbers(abort.signal));
        setError(undefined);
      } catch (caught) {
        if (!abort.signal.aborted) setError(caught);
      }
    };
    void ask();
    void fetchHealth();
    const timer = setInterval(() => {
      if (!document.hidden) void ask();
    }, POLL_MS);
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [leader, asked]);

  const { every, samples, progress, slowDisks } = past;
  const time = (ms: number) => `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
  const span = SPANS.find((seconds) => seconds >= samples.length * every) ?? 3600;
  const plot = { every, span };
  const rate = (of: "reads" | "writes" | "failed" | "slow") => samples.map((sample) => sample[of] / every);
  const limits = samples.map((sample) => sample.memoryLimit);
  return (
    <main class="cluster">
      {error !== undefined && <p class="message error">{reason(error)}</p>}
      <Health />
      <Members
        members={all}
        progress={progress}
        slowDisks={slowDisks}

        onChange={() => setAsked(asked + 1)}
      />
      <Maintenance />
      <Backup />
      <section class="card plots" aria-labelledby="plots-title">
        <header>
          <h2 id="plots-title">{cluster.hour}</h2>
        </header>
        <div>
          <Plot
            {...plot}
            title={cluster.requests}
            format={perSecond}
            lines={[
              { name: cluster.reads, values: rate("reads") },
              { name: cluster.writes, values: rate("writes") },
            ]}
          />
          <Plot
            {...plot}
            title={cluster.latency}
            format={time}
            lines={[
              { name: cluster.slowest, values: samples.map((sample) => sample.slowest) },
              { name: cluster.median, values: samples.map((sample) => sample.median) },
            ]}
          />
          <Plot
            {...plot}
            title={cluster.watches}
            format={count}
            lines={[{ name: cluster.open, values: samples.map((sample) => sample.watches) }]}
          />
          <Plot
            {...plot}
            title={cluster.trouble}
            format={perSecond}
            lines={[
              { name: cluster.slow, values: rate("slow") },
              { name: cluster.failed, values: rate("failed") },
            ]}
          />
          <Plot
            {...plot}
            title={cluster.memory}
            format={size}
            lines={[
              { name: cluster.used, values: samples.map((sample) => sample.memory) },
              ...(limits.some(Boolean) ? [{ name: cluster.limit, values: limits }] : []),
            ]}
          />
        </div>
      </section>
      <Space />
    </main>
  );
}
