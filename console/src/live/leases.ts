/** Polls leases and detects the locks and elections that use them. */
import { signal } from "@preact/signals";
import { call } from "../api/http";
import { pair, type Pair } from "../api/keys";
import { timeToLive, type Lease } from "../api/leases";
import { prefixEnd, toBase64, type Bytes } from "../bytes";
import { hexId } from "../text";

export interface Known extends Lease {
  /** When the lease was fetched. */
  at: number;
  /** When the lease was first found to have expired. */
  endedAt?: number;
}

/** A lock or election. etcd's recipes create one key per contender, ending in its lease ID. */
export interface Contest {
  name: Bytes;
  isElection: boolean;
  /** In creation order. The first entry is the holder. */
  queue: Pair[];
}

/** The maximum number of leases fetched. */
const LEASES_MAX = 300;
/** Each lease costs a request, so each adds this much to the polling interval. */
const PER_LEASE_MS = 20;
const POLL_MS = 1000;
/** How long an expired lease stays visible. */
export const ENDED_MS = 4000;
const AT_ONCE = 6;

export const leases = signal<Known[]>([]);
export const count = signal(0);
export const contests = signal<Contest[]>([]);
export const failure = signal<unknown>(undefined);

/** Polls until the returned function is called. */
export function follow(): () => void {
  const abort = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const ask = async () => {
    try {
      if (!document.hidden) await renew(abort.signal);
      failure.value = undefined;
    } catch (error) {
      if (abort.signal.aborted) return;
      failure.value = error;
    }
    timer = setTimeout(() => void ask(), POLL_MS + leases.value.length * PER_LEASE_MS);
  };
  void ask();
  return () => {
    abort.abort();
    clearTimeout(timer);
  };
}

async function renew(abort: AbortSignal): Promise<void> {
  const reply = await call<{ leases?: { ID?: string }[] }>("/v3/lease/leases", {}, abort);
  const ids = (reply.leases ?? []).map((lease) => lease.ID ?? "0");
  const asked = ids.slice(0, LEASES_MAX);
  const found: Known[] = [];
  while (asked.length > 0) {
    const some = await Promise.all(asked.splice(0, AT_ONCE).map((id) => timeToLive(id, true, abort)));
    for (const lease of some) if (lease) found.push({ ...lease, at: Date.now() });
  }
  const now = Date.now();
  // A lease may have expired after it was listed.
  const living = new Set([...found.map((lease) => lease.id), ...ids.slice(LEASES_MAX)]);
  const ended = leases.value
    .filter((lease) => !living.has(lease.id) && now - (lease.endedAt ?? now) < ENDED_MS)
    .map((lease) => ({ ...lease, endedAt: lease.endedAt ?? now }));
  // New leases go on top; existing rows keep their order.
  const place = new Map(leases.value.map((lease, at) => [lease.id, at]));
  leases.value = [...found, ...ended].sort((a, b) => (place.get(a.id) ?? -1) - (place.get(b.id) ?? -1));
  count.value = ids.length;
  contests.value = await contend(found, abort);
}

/** Finds the locks and elections that the leases' keys belong to. */
async function contend(found: Lease[], abort: AbortSignal): Promise<Contest[]> {
  const names = new Set<Bytes>();
  for (const lease of found) {
    const own = `/${hexId(lease.id)}`;
    for (const key of lease.keys) if (key.endsWith(own)) names.add(key.slice(0, -own.length + 1));
  }
  const all = await Promise.all(
    [...names].sort().map(async (name) => {
      const request = {
        key: toBase64(name),
        range_end: toBase64(prefixEnd(name)),
        sort_target: "CREATE",
        sort_order: "ASCEND",
      };
      const reply = await call<{ kvs?: Parameters<typeof pair>[0][] }>("/v3/kv/range", request, abort);
      const queue = (reply.kvs ?? []).map(pair).filter(({ key, lease }) => key === name + hexId(lease));
      return { name: name.slice(0, -1), isElection: queue.some(({ value }) => value !== ""), queue };
    }),
  );
  return all.filter(({ queue }) => queue.length > 0);
}
