import { useCallback, useState } from "preact/hooks";
import { Choice } from "../access/fields";
import { ApiError } from "../api/http";
import { mayMaintain, permissions } from "../api/permissions";
import { status, type Status } from "../api/server";
import { COLUMNS, top, type Order, type Subject, type Traffic } from "../api/traffic";
import { Sentence } from "../cluster/Health";
import { Plot } from "../cluster/Plot";
import { perSecond, size } from "../text";
import { Icon } from "../ui/Icon";
import { useLoaded } from "../ui/loaded";
import { LoadError } from "../ui/LoadError";
import { words } from "../words";
import { EditLimit, RemoveLimit } from "./LimitDialogs";
import { Limits } from "./Limits";
import { RankingTable } from "./RankingTable";

const CHART_SECONDS = 300;
const PERIODS = ["10", "60", "300"] as const;
const ROWS = ["10", "50", "200"] as const;
const ORDERS = ["LOAD", ...Object.keys(COLUMNS)] as Order[];

/** Shows the Top view: the busiest clients, prefixes and keys, and their limits. */
export function TrafficView() {
  const [isForbidden, setForbidden] = useState(false);
  // The view does not wait for the permissions, because they cannot be read without a quorum.
  const needsRoot = isForbidden || permissions.value?.isRoot === false;
  return (
    <main class="traffic">
      {needsRoot ? <p class="message">{words.value.traffic.needsRoot}</p> : <Report setForbidden={setForbidden} />}
    </main>
  );
}

function Report({ setForbidden }: { setForbidden: (isForbidden: boolean) => void }) {
  const { traffic: text, live } = words.value;
  const [period, setPeriod] = useState<(typeof PERIODS)[number]>("60");
  const [rows, setRows] = useState<(typeof ROWS)[number]>("10");
  const [order, setOrder] = useState<Order>("LOAD");
  const [pausedAt, setPausedAt] = useState<Status | undefined>(undefined);
  const [edited, edit] = useState<Subject | undefined>(undefined);
  const [removed, remove] = useState<Subject | undefined>(undefined);
  const load = useCallback(
    async (abort: AbortSignal) => {
      try {
        const ranked = top(Number(period), Number(rows), order, abort);
        // A response has only the intervals of its own period.
        const charted = Number(period) === CHART_SECONDS ? ranked : top(CHART_SECONDS, 1, order, abort);
        return await Promise.all([ranked, charted]);
      } catch (error) {
        if (error instanceof ApiError && error.isForbidden) setForbidden(true);
        throw error;
      }
    },
    [period, rows, order, setForbidden],
  );
  // A new status arrives every two seconds while the tab is visible.
  const { value, error, reload } = useLoaded(load, pausedAt ?? status.value);
  const [ranked, charted] = value ?? [];
  return (
    <>
      <section class="card plots" aria-labelledby="traffic-title">
        <header>
          <h1 id="traffic-title">{text.title}</h1>
          <button type="button" onClick={() => setPausedAt(pausedAt ? undefined : status.value)}>
            <Icon name={pausedAt ? "play" : "pause"} />
            {pausedAt ? live.goOn(0) : live.pause}
          </button>
        </header>
        {charted && <Charts traffic={charted} />}
      </section>
      <LoadError error={error} onRetry={reload} />
      {ranked?.warnings.map((warning) => (
        <p class="message warn" lang="en" key={warning}>
          <Sentence text={warning} />
        </p>
      ))}
      <div class="options">
        <Choice
          label={text.period}
          options={PERIODS}
          describe={(each) => text.periods[each]}
          value={period}
          onChange={setPeriod}
        />
        <Choice
          label={text.order}
          options={ORDERS}
          describe={(each) => text.orders[each]}
          value={order}
          onChange={setOrder}
        />
        <Choice label={text.rows} options={ROWS} describe={String} value={rows} onChange={setRows} />
        <p class="dim">
          {ranked && text.covered(ranked.seconds, ranked.members)} {order === "LOAD" && text.loadWhy}
        </p>
      </div>
      {ranked && (
        <>
          {(["clients", "prefixes", "keys"] as const).map((of) => (
            <RankingTable key={of} of={of} traffic={ranked} order={order} onOrder={setOrder} onLimit={edit} />
          ))}
          <Limits limits={ranked.limits} onEdit={edit} onRemove={remove} />
          {mayMaintain.value && edited && (
            <EditLimit given={edited} limits={ranked.limits} onChange={reload} onClose={() => edit(undefined)} />
          )}
          {mayMaintain.value && removed && (
            <RemoveLimit subject={removed} onChange={reload} onClose={() => remove(undefined)} />
          )}
        </>
      )}
    </>
  );
}

function Charts({ traffic: { every, rates } }: { traffic: Traffic }) {
  const { traffic: text, cluster } = words.value;
  const { orders } = text;
  const plot = { every, span: CHART_SECONDS, format: perSecond };
  return (
    <div>
      <Plot {...plot} title={orders.REQUESTS} lines={[{ name: text.all, values: rates("requests") }]} />
      <Plot
        {...plot}
        title={text.throughput}
        format={(bytes) => `${size(bytes)}/s`}
        lines={[
          { name: orders.WRITTEN, values: rates("written_bytes") },
          { name: orders.READ, values: rates("read_bytes") },
        ]}
      />
      <Plot {...plot} title={orders.ERRORS} lines={[{ name: cluster.failed, values: rates("errors") }]} />
    </div>
  );
}
