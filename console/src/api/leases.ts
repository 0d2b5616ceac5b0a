import { call } from "./http";

/** Returns a random, positive 63-bit lease ID. */
export function newLeaseId(): string {
  const [bits = 0n] = crypto.getRandomValues(new BigUint64Array(1));
  return String((bits >> 1n) | (1n << 62n));
}

export const grant = (id: string, seconds: number): Promise<unknown> =>
  call("/v3/lease/grant", { ID: id, TTL: seconds });

export const revoke = (id: string): Promise<unknown> => call("/v3/lease/revoke", { ID: id });

export interface Lease {
  id: string;
  /** The remaining and granted TTL, in seconds. */
  left: number;
  granted: number;
  keys: string[];
}

export async function timeToLive(id: string, keys: boolean, abort?: AbortSignal): Promise<Lease | undefined> {
  interface Reply {
    TTL?: string;
    grantedTTL?: string;
    keys?: string[];
  }
  const reply = await call<Reply>("/v3/lease/timetolive", { ID: id, keys }, abort);
  const left = Number(reply.TTL ?? 0);
  if (left < 0) return undefined;
  // The server rounds down, so it reports 0 for a lease that is still alive.
  return {
    id,
    left: Math.max(1, left),
    granted: Number(reply.grantedTTL ?? 0),
    keys: (reply.keys ?? []).map((key) => atob(key)),
  };
}
