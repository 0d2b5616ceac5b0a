import { go } from "../route";
import { hexId } from "../text";
import { Icon } from "../ui/Icon";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { words } from "../words";
import { useNow } from "./clock";
import { count, failure, leases, type Known } from "./leases";

const KEYS_SHOWN = 3;
/** A lease with less than this fraction of its TTL left is highlighted. */
const SOON = 0.25;

/** Lists leases with a countdown bar and their attached keys. */
export function Leases() {
  const { live } = words.value;
  const now = useNow();
  const all = leases.value;
  return (
    <section class="card" aria-labelledby="leases-title">
      <header>
        <h2 id="leases-title">{live.leases}</h2>
        {count.value > 0 && (
          <span class="dim">{count.value > all.length ? live.firstOf(all.length, count.value) : count.value}</span>
        )}
      </header>
      {failure.value !== undefined && <p class="message error">{reason(failure.value)}</p>}
      {all.length === 0 ? (
        failure.value === undefined && <p class="nothing dim">{live.noLeases}</p>
      ) : (
        <ul class="leases">
          {all.map((lease) => (
            <Line key={lease.id} lease={lease} now={now} />
          ))}
        </ul>
      )}
    </section>
  );
}

function Line({ lease, now }: { lease: Known; now: number }) {
  const { live } = words.value;
  const isOver = lease.endedAt !== undefined;
  const left = isOver ? 0 : Math.max(0, lease.left - (now - lease.at) / 1000);
  const part = lease.granted > 0 ? Math.min(1, left / lease.granted) : 0;
  return (
    <li class={isOver ? "over" : part < SOON ? "soon" : undefined}>
      <div class="line">
        <code>{hexId(lease.id)}</code>
        <strong>{isOver ? live.ended : live.seconds(Math.ceil(left), lease.granted)}</strong>
      </div>
      <div class="time" aria-hidden="true">
        <i style={{ width: `${part * 100}%` }} />
      </div>
      <div class="held">
        {lease.keys.slice(0, KEYS_SHOWN).map((key) => (
          <button type="button" class="link" key={key} disabled={isOver} onClick={() => go({ view: "keys", key })}>
            <KeyText bytes={key} />
          </button>
        ))}
        {lease.keys.length > KEYS_SHOWN && <span class="dim">{live.moreKeys(lease.keys.length - KEYS_SHOWN)}</span>}
        {lease.keys.length === 0 && <span class="dim">{live.noKeys}</span>}
      </div>
      {isOver && <Icon name="clock" />}
    </li>
  );
}
