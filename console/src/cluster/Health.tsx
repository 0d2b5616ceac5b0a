import { plainText } from "../text";
import { useLoaded } from "../ui/loaded";
import { words } from "../words";

/** The response of `/cetera/status`. The server writes the sentences, in English. */
interface Status {
  healthy: boolean;
  quorum: boolean;
  summary: string;
  details: string[];
}

const TIMEOUT_MS = 10_000;

async function fetchStatus(abort: AbortSignal): Promise<Status> {
  const signal = AbortSignal.any([abort, AbortSignal.timeout(TIMEOUT_MS)]);
  const response = await fetch("/cetera/status", { signal });
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  return (await response.json()) as Status;
}

/** Shows the output of `cetera status`, and reloads it when `version` changes. */
export function Health({ version }: { version: number }) {
  const text = words.value.health;
  const { value, error } = useLoaded(fetchStatus, version);
  // An earlier response would be misleading once the member is unreachable.
  const status = error === undefined ? value : undefined;
  const state = status?.healthy ? "healthy" : status?.quorum ? "degraded" : "unavailable";
  return (
    <section class="card health" aria-labelledby="health-title">
      <header>
        <h2 id="health-title">{text.title}</h2>
        {status && <span class={`badge health-${state}`}>{text[state]}</span>}
        {status && <span lang="en">{plainText(status.summary)}</span>}
        {error !== undefined && <span class="dim">{text.unknown}</span>}
      </header>
      {status && status.details.length > 0 && (
        <ul lang="en">
          {status.details.map((detail) => (
            <li key={detail}>
              {plainText(detail)
                .split("`")
                .map((part, at) => (at % 2 ? <code key={at}>{part}</code> : part))}
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}
