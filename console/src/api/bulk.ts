/** Reads and writes many keys per request, for export, import and restore. */
import { toBase64, type Bytes } from "../bytes";
import type { Range } from "../ranges";
import { call } from "./http";
import { pair, type Header, type Pair, type PairJson } from "./keys";

export interface Page {
  pairs: Pair[];
  /** The number of keys in the range, including those on later pages. */
  count: number;
  more: boolean;
  revision: number;
}

/** Reads the first `limit` keys of a range at `revision` (0 for the latest). */
export async function page({ key, end }: Range, revision: number, limit: number, abort: AbortSignal): Promise<Page> {
  interface Reply {
    header?: Header;
    kvs?: PairJson[];
    count?: string;
    more?: boolean;
  }
  const request = { key: toBase64(key), range_end: toBase64(end), revision, limit };
  const reply = await call<Reply>("/v3/kv/range", request, abort);
  return {
    pairs: (reply.kvs ?? []).map(pair),
    count: Number(reply.count ?? 0),
    more: reply.more ?? false,
    revision: revision || Number(reply.header?.revision ?? 0),
  };
}

/** Reads keys in one transaction. A key that does not exist yields `undefined`. */
export async function getAll(
  keys: { key: Bytes; revision?: number }[],
  abort: AbortSignal,
): Promise<(Pair | undefined)[]> {
  interface Reply {
    responses?: { response_range?: { kvs?: PairJson[] } }[];
  }
  const success = keys.map(({ key, revision }) => ({ request_range: { key: toBase64(key), revision } }));
  const reply = await call<Reply>("/v3/kv/txn", { success }, abort);
  return keys.map((_, at) => reply.responses?.[at]?.response_range?.kvs?.map(pair)[0]);
}

/** A write that requires the key's mod revision to be `modified`, or 0 for a key that does not exist. */
export type Put = Pick<Pair, "key" | "value" | "lease" | "modified">;

/** Writes all keys in one transaction. If any of them has changed, writes nothing and returns `false`. */
export async function putAll(puts: Put[]): Promise<boolean> {
  const reply = await call<{ succeeded?: boolean }>("/v3/kv/txn", {
    compare: puts.map((put) => ({
      target: "MOD",
      result: "EQUAL",
      key: toBase64(put.key),
      mod_revision: put.modified,
    })),
    success: puts.map(({ key, value, lease }) => ({
      request_put: { key: toBase64(key), value: toBase64(value), lease },
    })),
  });
  return reply.succeeded ?? false;
}
