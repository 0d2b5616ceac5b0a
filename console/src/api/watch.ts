/** Streams watch events, resumes after interruptions, and reports the events that it cannot recover. */
import { toBase64, fromBase64, type Bytes } from "../bytes";
import type { Range } from "../ranges";
import { ConnectionError, ApiError, call, lines } from "./http";
import type { Header } from "./keys";

export interface Event {
  /** A sequence number, unique within the page. */
  id: number;
  /** When the event arrived; `undefined` if it was replayed, because the server does not store times. */
  at: Date | undefined;
  revision: number;
  kind: "created" | "changed" | "deleted";
  key: Bytes;
  /** The first bytes of the value. */
  value: Bytes;
}

/** A watched range and its position. `watch` advances the position, so a later call continues from there. */
export interface Cursor extends Range {
  /** The first revision that has not been received, or 0 to start at the current one. */
  next: number;
}

export type Update =
  | { kind: "connected" }
  | { kind: "events"; events: Event[] }
  /** These revisions were compacted before they could be read. */
  | { kind: "compacted"; from: number; to: number }
  /** The store's revision decreased, for example because it was restored from a snapshot. */
  | { kind: "reset" };

interface Reply {
  header?: Header;
  watch_id?: string;
  created?: boolean;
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

/** Watches ranges and reconnects as needed. Runs until `abort` fires or the server rejects a watch. */
export async function* watch(cursors: Cursor[], abort: AbortSignal): AsyncGenerator<Update> {
  for (;;) {
    abort.throwIfAborted();
    try {
      yield* stream(cursors, abort);
    } catch (error) {
      if (!(error instanceof ConnectionError || (error instanceof ApiError && error.isTransient))) throw error;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/**
 * Watches all ranges on one stream, because browsers open only six HTTP/1.1 connections to a server. Returns if a
 * cursor had to be moved, which requires a new stream.
 */
async function* stream(cursors: Cursor[], abort: AbortSignal): AsyncGenerator<Update> {
  const requests = cursors.map(({ key, end, next }, at) => ({
    create_request: {
      watch_id: at + 1,
      key: toBase64(key),
      range_end: toBase64(end),
      start_revision: next,
      // Advances the cursor of an idle range, so that a later compaction is not mistaken for a gap.
      progress_notify: true,
    },
  }));
  /** The store's revision when each watch was created. */
  const createdAt = new Map<Cursor, number>();
  for await (const reply of lines<Reply>("/v3/watch", requests, abort)) {
    // The cursors may already belong to another stream.
    abort.throwIfAborted();
    const cursor = cursors[Number(reply.watch_id) - 1];
    const revision = Number(reply.header?.revision ?? 0);
    // With a reason, nothing was compacted: the member may have sent wrong data.
    if (cursor && reply.compact_revision && !reply.cancel_reason) {
      const from = cursor.next;
      cursor.next = Number(reply.compact_revision);
      yield { kind: "compacted", from, to: cursor.next - 1 };
      return;
    }
    if (!cursor || reply.canceled) throw new ApiError(7, reply.cancel_reason ?? "");
    if (reply.created) {
      // With a start revision, the header reports at most the revision before it. A member that is merely behind
      // catches up before it serves a linearizable read.
      const isBehind = revision + 1 < cursor.next;
      const current = cursor.next ? await latestRevision(cursor.key, !isBehind, abort) : revision;
      if (isBehind && current + 1 < cursor.next) {
        for (const each of cursors) each.next = 0;
        yield { kind: "reset" };
        return;
      }
      cursor.next ||= revision + 1;
      createdAt.set(cursor, current);
      if (createdAt.size === cursors.length) yield { kind: "connected" };
      continue;
    }
    const events = (reply.events ?? []).map((json) => event(json, createdAt.get(cursor) ?? 0));
    cursor.next = Math.max(cursor.next, (events.at(-1)?.revision ?? revision) + 1);
    if (events.length > 0) yield { kind: "events", events };
  }
  throw new ConnectionError();
}

async function latestRevision(key: Bytes, serializable: boolean, abort: AbortSignal): Promise<number> {
  const request = { key: toBase64(key), count_only: true, serializable };
  const reply = await call<{ header?: Header }>("/v3/kv/range", request, abort);
  return Number(reply.header?.revision ?? 0);
}

function event({ type, kv }: NonNullable<Reply["events"]>[number], replayedUpTo: number): Event {
  const kind = type === "DELETE" ? "deleted" : kv?.version === "1" ? "created" : "changed";
  // Base64 encodes three bytes in four characters.
  const value = fromBase64((kv?.value ?? "").slice(0, Math.ceil(VALUE_MAX / 3) * 4));
  const revision = Number(kv?.mod_revision ?? 0);
  const at = revision > replayedUpTo ? new Date() : undefined;
  return { id: id++, at, revision, kind, key: fromBase64(kv?.key), value };
}
