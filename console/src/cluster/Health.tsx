import { findings, health, verdict, type Finding } from "../api/health";
import { plainText } from "../text";
import { words } from "../words";

/** Shows a sentence from the server, with the parts between backticks as code. */
export const Sentence = ({ text }: { text: string }) =>
  plainText(text)
    .split("`")
    .map((part, at) => (at % 2 ? <code key={at}>{part}</code> : part));

/** Lists findings with their severities. */
export function Findings({ of }: { of: Finding[] }) {
  if (of.length === 0) return null;
  return (
    <ul class="findings">
      {of.map(({ code, severity, text }) => (
        <li key={text}>
          <span class={`badge severity-${severity}`} title={code}>
            {words.value.health.severities[severity]}
          </span>
          <span lang="en">
            <Sentence text={text} />
          </span>
        </li>
      ))}
    </ul>
  );
}

/** Shows the verdict and the findings of `cetera status`. */
export function Health() {
  const text = words.value.health;
  const status = health.value;
  const state = verdict.value;
  return (
    <section class="card health" aria-labelledby="health-title">
      <header>
        <h2 id="health-title">{text.title}</h2>
        {state && <span class={`badge health-${state}`}>{text[state]}</span>}
        {status && <span lang="en">{plainText(status.summary)}</span>}
        {status === null && <span class="dim">{text.unknown}</span>}
      </header>
      <Findings of={findings.value} />
      {status && status.round_trips.length > 0 && (
        <p class="round-trips">
          <span class="dim">{text.roundTrips}</span>
          {status.round_trips.map(({ between, ms }) => (
            <span class="badge" key={JSON.stringify(between)}>
              {between.map((name) => plainText(name)).join(" ↔ ")}: {ms || "<1"} ms
            </span>
          ))}
        </p>
      )}
    </section>
  );
}
