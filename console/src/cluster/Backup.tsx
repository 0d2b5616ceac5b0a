import type { ComponentChildren } from "preact";
import { backup, type Backup as Status, type Point } from "../api/backup";
import { backupFindings, health } from "../api/health";
import { count, dateTime } from "../text";
import { words } from "../words";
import { Findings } from "./Health";

/** Shows the state of continuous backup and the range that can be restored. */
export function Backup() {
  const text = words.value.backup;
  const now = backup.value;
  if (now === undefined) return null;
  const members = health.value?.members ?? [];
  const isOn = typeof now === "object" || members.some((member) => member.has_backup);
  const archived = Math.max(0, ...members.map((member) => member.archived_revision ?? 0));
  const severity = backupFindings.value[0]?.severity;
  return (
    <section class="card backup" aria-labelledby="backup-title">
      <header>
        <h2 id="backup-title">{text.title}</h2>
        {severity ? (
          <span class={`badge severity-${severity}`}>{text.needsAttention}</span>
        ) : (
          isOn && <span class="badge severity-notice">{text.on}</span>
        )}
        {typeof now === "string" && (
          <span class="dim">
            {text[now === "off" && isOn ? "elsewhere" : now]} <code>{now === "off" ? "--backup-url" : "/metrics"}</code>
          </span>
        )}
        {typeof now === "object" && now.timeline > 0 && <span class="dim timeline">{text.timeline(now.timeline)}</span>}
      </header>
      <Findings of={backupFindings.value} />
      {typeof now === "string" && archived > 0 && (
        <dl>
          <Fact name={text.archived}>{words.value.revision(archived)}</Fact>
        </dl>
      )}
      {typeof now === "object" && <Details now={now} />}
    </section>
  );
}

function Details({ now }: { now: Status }) {
  const { backup: text, cluster } = words.value;
  const time = (seconds: number) => (seconds > 0 ? dateTime(seconds) : undefined);
  const point = (name: string, at: Point | undefined) => (
    <Fact name={name} detail={at && time(at.time)}>
      {at ? words.value.revision(at.revision) : "–"}
    </Fact>
  );
  return (
    <>
      {now.causes.length > 0 && (
        <p class="foot">
          {now.causes.map((cause) => text.causes[cause]).join(" ")} {text.seeLog(now.isArchiving)}
        </p>
      )}
      {!now.to && !backupFindings.value.length && <p class="foot">{now.from ? text.interrupted : text.starting}</p>}
      {(now.gaps > 0 || (now.from && !now.to)) && (
        <p class="message warn">
          {text.gapsWhy} <code>cetera backup list URL</code>
        </p>
      )}
      <dl>
        {point(text.from, now.from)}
        {point(text.to, now.to)}
        <Fact name={text.lag} detail={cluster.entries(count(now.lagEntries))}>
          {text.duration(Math.round(now.lagSeconds))}
        </Fact>
        <Fact name={text.lastBase}>{time(now.lastBase) ?? text.notYet}</Fact>
        <Fact name={text.lastReadBack}>{time(now.lastReadBack) ?? text.notYet}</Fact>
        <Fact name={text.gaps} detail={now.gaps > 0 ? time(now.lastGap) : undefined}>
          {count(now.gaps)}
        </Fact>
      </dl>
      <p class="foot dim">
        {text.readBackWhy} <code>cetera backup verify URL</code>
      </p>
    </>
  );
}

function Fact(props: { name: string; detail?: string | undefined; children: ComponentChildren }) {
  return (
    <div>
      <dt>{props.name}</dt>
      <dd>{props.children}</dd>
      {props.detail && <dd class="dim">{props.detail}</dd>}
    </div>
  );
}
