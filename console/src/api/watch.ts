/** Streams watch events and reconnects automatically. */
import { toBase64, fromBase64, type Bytes } from "../bytes";
import { ConnectionError, ApiError, connected, lines } from "./http";

export interface Event {
  /** A sequence number, unique within the page. */
  id: number;
  at: Date;
  revision: number;
  kind: "created" | "changed" | "deleted";
  key: Bytes;
  /** The first bytes of the value. */
  value: Bytes;
}

interface Reply {
  header?: { revision?: string };
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: string;
  events?: {
    type?: string;
    kv?: { key?: string; value?: string; mod_revision?: string; version?: string };
  }[];
}

/** Values are truncated, because thousands of events may be kept. */
const VALUE_MAX = 400;
const RETRY_MS = 1000;

let id = 0;

/**
 * Watches the range from `key` to `end` (one key if `end` is empty). After a lost connection, resumes from the last
 * revision received. Runs until `abort` fires or the server rejects the watch.
 */
export async function* watch(key: Bytes, end: Bytes, abort: AbortSignal): AsyncGenerator<Event[]> {
  let next = 0;
  for (;;) {
    const request = { key: toBase64(key), range_end: toBase64(end), start_revision: next };
    try {
      for await (const reply of lines<Reply>("/v3/watch", { create_request: request }, abort)) {
        if (reply.compact_revision) next = Number(reply.compact_revision);
        else if (reply.canceled) throw new ApiError(7, reply.cancel_reason ?? "");
        else if (next === 0) next = Number(reply.header?.revision ?? 0) + 1;
        const events = (reply.events ?? []).map(event);
        const last = events.at(-1);
        if (!last) continue;
        next = last.revision + 1;
        yield events;
      }
    } catch (error) {
      if (!(error instanceof ConnectionError) || abort.aborted) throw error;
    }
    connected.value = false;
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

function event({ type, kv }: NonNullable<Reply["events"]>[number]): Event {
  const kind = type === "DELETE" ? "deleted" : kv?.version === "1" ? "created" : "changed";
  // Base64 encodes three bytes in four characters.
  const value = fromBase64((kv?.value ?? "").slice(0, Math.ceil(VALUE_MAX / 3) * 4));
  return { id: id++, at: new Date(), revision: Number(kv?.mod_revision ?? 0), kind, key: fromBase64(kv?.key), value };
}
