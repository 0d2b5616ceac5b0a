import { call } from "./http";

/** Grants a lease and returns its ID. */
export async function grant(seconds: number): Promise<string> {
  const reply = await call<{ ID?: string }>("/v3/lease/grant", { TTL: seconds });
  return reply.ID ?? "0";
}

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
  return { id, left, granted: Number(reply.grantedTTL ?? 0), keys: (reply.keys ?? []).map((key) => atob(key)) };
}
