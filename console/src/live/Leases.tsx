import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { mayEdit } from "../api/permissions";
import { isReadWrite } from "../api/server";
import { go } from "../route";
import { hexId } from "../text";
import { Filter } from "../ui/Filter";
import { IconButton } from "../ui/IconButton";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { words } from "../words";
import { count, failure, filter, follow, matching, revocations, type Known } from "./leases";
import { Revoke } from "./Revoke";
import { useTimeLeft } from "./timeLeft";

const KEYS_SHOWN = 3;
/** A longer list can be searched. */
const FEW = 5;
/** A lease with less than this fraction of its TTL left is highlighted. */
const SOON = 0.25;

/** Lists leases with a countdown bar and their attached keys. */
export function Leases() {
  const { live } = words.value;
  const [revoking, setRevoking] = useState<string | undefined>(undefined);
  const [all, text, revoked] = [matching.value, filter.value, revocations.value];
  useLayoutEffect(follow, [text, revoked]);
  return (
    <section class="card" aria-labelledby="leases-title">
      <header>
        <h2 id="leases-title">{live.leases}</h2>
        {count.value > 0 && (
          <span class="dim">{count.value > all.length ? live.firstOf(all.length, count.value) : count.value}</span>
        )}
      </header>
      {(count.value > FEW || text) && (
        <Filter label={live.findLease} value={text} onInput={(value) => (filter.value = value)} />
      )}
      {failure.value !== undefined && <p class="message error">{reason(failure.value)}</p>}
      {all.length === 0 ? (
        failure.value === undefined && <p class="nothing dim">{text ? live.noMatch : live.noLeases}</p>
      ) : (
        <ul class="leases" tabIndex={0}>
          {all.map((lease) => (
            <Line key={lease.id} lease={lease} onRevoke={() => setRevoking(lease.id)} />
          ))}
        </ul>
      )}
      {revoking !== undefined && <Revoke id={revoking} onClose={() => setRevoking(undefined)} />}
    </section>
  );
}

function Line({ lease, onRevoke }: { lease: Known; onRevoke: () => void }) {
  const { live, revoke } = words.value;
  const row = useRef<HTMLLIElement>(null);
  const [isVisible, setVisible] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setVisible(entries.at(-1)?.isIntersecting ?? false));
    if (row.current) observer.observe(row.current);
    return () => observer.disconnect();
  }, []);
  // Fetching a long list takes seconds, so the rows on screen refresh themselves.
  const fresh = useTimeLeft(lease.id, isVisible);
  const left = lease.endedAt === undefined ? (fresh ?? lease.left) : 0;
  const isOver = left === 0;
  const part = lease.granted > 0 ? Math.min(1, left / lease.granted) : 0;
  return (
    <li ref={row} class={isOver ? "over" : part < SOON ? "soon" : undefined}>
      <div class="line">
        <code>{hexId(lease.id)}</code>
        <strong>{isOver ? live.ended : live.seconds(left, lease.granted)}</strong>
        {!isOver && isReadWrite.value && lease.keys.every(mayEdit) && (
          <IconButton icon="trash" label={revoke.run} onClick={onRevoke} />
        )}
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
    </li>
  );
}
