import type { ComponentChildren } from "preact";
import { backup, type Backup as Status, type Point } from "../api/backup";
import { count, dateTime } from "../text";
import { words } from "../words";

/** Shows the state of continuous backup and the range that can be restored. */
export function Backup() {
  const text = words.value.backup;
  const now = backup.value;
  if (now === undefined) return null;
  return (
    <section class="card backup" aria-labelledby="backup-title">
      <header>
        <h2 id="backup-title">{text.title}</h2>
        {typeof now === "string" ? (
          <span class="dim">
            {text[now]} <code>{now === "off" ? "--backup-url" : "/metrics"}</code>
          </span>
        ) : (
          <span class={`badge backup-${now.state}`}>{text.states[now.state]}</span>
        )}
        {typeof now === "object" && now.timeline > 0 && <span class="dim timeline">{text.timeline(now.timeline)}</span>}
      </header>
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
      {now.state === "failing" && (
        <p class="message error" role="alert">
          {now.causes.map((cause) => text.causes[cause]).join(" ")} {text.seeLog(now.isArchiving)}
        </p>
      )}
      {(now.state === "lagging" || now.state === "interrupted") && (
        <p class="message warn" role="alert">
          {text[now.state]} {text.seeLog(now.isArchiving)}
        </p>
      )}
      {now.state === "starting" && <p class="foot dim">{text.starting}</p>}
      {(now.gaps > 0 || now.state === "interrupted") && (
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
