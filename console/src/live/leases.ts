/** Polls leases and detects the locks and elections that use them. */
import { computed, signal } from "@preact/signals";
import { call } from "../api/http";
import { timeToLive, type Lease } from "../api/leases";
import { loadAll } from "../api/loadAll";
import { encode } from "../bytes";
import { hexId } from "../text";
import { findContests, type Contest } from "./locks";

export interface Known extends Lease {
  /** When the lease was first found to have expired. */
  endedAt?: number;
}

/** The maximum number of leases fetched, and of further ones whose ID matches the filter. */
const LEASES_MAX = 300;
const MATCHES_MAX = 30;
/** Enough rows to fill the card. */
const EARLY_MAX = 12;
/** Each lease and lock costs a request, so each adds this much to the polling interval. */
const PER_REQUEST_MS = 20;
const POLL_MS = 1000;
/** How long an expired lease stays visible. */
const ENDED_MS = 4000;

export const leases = signal<Known[]>([]);
export const count = signal(0);
export const contests = signal<Contest[]>([]);
export const failure = signal<unknown>(undefined);
export const filter = signal("");
/** Counts the leases that this page has revoked, so that polling can restart after each. */
export const revocations = signal(0);

/** Accepts the hexadecimal form with or without leading zeros, and the whole decimal form. */
function matchesId(id: string): boolean {
  const text = filter.value.trim().toLowerCase();
  return id === text || hexId(id).padStart(16, "0").includes(text);
}

export const matching = computed(() => {
  const text = encode(filter.value);
  return leases.value.filter(({ id, keys }) => matchesId(id) || keys.some((key) => key.includes(text)));
});

/** Removes a revoked lease, which would otherwise be shown as expired. */
export function forget(id: string): void {
  leases.value = leases.value.filter((lease) => lease.id !== id);
  revocations.value++;
}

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
    timer = setTimeout(() => void ask(), POLL_MS + (leases.value.length + contests.value.length) * PER_REQUEST_MS);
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
  // The server lists leases by expiry, so every renewal reorders them. Keep the ones that are already shown.
  const place = new Map(leases.value.map((lease, at) => [lease.id, at]));
  const first = [...ids.filter((id) => place.has(id)), ...ids.filter((id) => !place.has(id))].slice(0, LEASES_MAX);
  const matches = filter.value ? ids.filter(matchesId).slice(0, MATCHES_MAX) : [];
  const wanted = new Set([...matches, ...first]);
  const load = (some: string[]) => loadAll(some.map((id) => () => timeToLive(id, true, abort)));
  // A long list takes seconds, so the first new leases and matches appear before the rest.
  const early = [...wanted].filter((id) => !place.has(id)).slice(0, EARLY_MAX);
  const found = await load(early);
  leases.value = [...found, ...leases.value];
  count.value = ids.length;
  found.push(...(await load([...wanted].filter((id) => !early.includes(id)))));
  const now = performance.now();
  // A lease may have expired after it was listed.
  const living = new Set([...found.map((lease) => lease.id), ...ids.filter((id) => !wanted.has(id))]);
  const ended = leases.value
    .filter((lease) => !living.has(lease.id) && now - (lease.endedAt ?? now) < ENDED_MS)
    .map((lease) => ({ ...lease, endedAt: lease.endedAt ?? now }));
  // The rows keep their order, and any further new leases follow them.
  const rank = ({ id }: Known) => place.get(id) ?? (early.includes(id) ? -1 : place.size);
  leases.value = [...found, ...ended].sort((a, b) => rank(a) - rank(b));
  contests.value = await loadAll(findContests(found, abort));
}
