/** Holds the Live view's watch and its events. Once the view has been opened, the watch continues in other views. */
import { batch, computed, effect, signal } from "@preact/signals";
import { ApiError } from "../api/http";
import { permissions } from "../api/permissions";
import { loginWanted } from "../api/session";
import { watch, type Cursor, type Event, type Update } from "../api/watch";
import { encode } from "../bytes";
import { intersect, prefixRange, type Range } from "../ranges";
import { route } from "../route";
import { plain } from "../text";
import { summary } from "../value/kubernetes/object";

/** The maximum number of events kept. */
export const KEPT = 2000;

interface Log {
  /** The latest events, newest first. */
  events: Event[];
  /** The number of events received, including those that were discarded. */
  received: number;
}

const EMPTY: Log = { events: [], received: 0 };

export const prefix = signal("");
export const filter = signal("");
export const failure = signal<unknown>(undefined);
/** Whether the server has created the watch. */
export const isWatching = signal(false);
/** Spans the revisions that were compacted before the watch could read them. */
export const gap = signal<{ from: number; to: number } | undefined>(undefined);
/** Whether the store went back to an earlier revision while it was being watched. */
export const wasReset = signal(false);
const log = signal(EMPTY);
/** The log displayed while paused. New events continue to accumulate in `log`. */
const held = signal<Log | undefined>(undefined);
const displayed = computed(() => held.value ?? log.value);

export const isPaused = computed(() => held.value !== undefined);
/** The number of events received since the pause. */
export const waiting = computed(() => log.value.received - displayed.value.received);
/** The number of older events that no longer fit. */
export const discarded = computed(() => displayed.value.received - displayed.value.events.length);
export const shown = computed(() => {
  const wanted = filter.value.toLowerCase();
  const all = displayed.value.events;
  return wanted === ""
    ? all
    : all.filter(({ key, value }) =>
        [key, value, summary(value) ?? ""].map(plain).join(" ").toLowerCase().includes(wanted),
      );
});

/** Counts the attempts to watch: the first visit to the Live view, and each retry. */
const attempts = signal(0);
const isHidden = signal(document.hidden);
document.addEventListener("visibilitychange", () => (isHidden.value = document.hidden));

/**
 * A hidden tab that shows another view releases its connection, because all tabs share the browser's six connections to
 * the server. It catches up when it becomes visible, as it does after the user replaces an expired token.
 */
const isActive = computed(() => !loginWanted.value && (!isHidden.value || route.value.view === "live"));
let cursors: Cursor[] = [];
/** The prefix that `cursors` belong to. */
let watched = "";

effect(() => {
  const readable = permissions.value?.readable;
  if (attempts.value === 0 || !isActive.value || !readable) return;
  if (watched !== prefix.value) cursors = [];
  watched = prefix.value;
  cursors = intersect(readable, [prefixRange(encode(watched))]).map(resume);
  const abort = new AbortController();
  void run(abort.signal);
  return () => abort.abort();
});

/** Returns a cursor that continues where earlier ones stopped, even if a permission change has resized the range. */
function resume(range: Range): Cursor {
  const overlapping = cursors.filter((cursor) => intersect([cursor], [range]).length > 0);
  return { ...range, next: Math.max(0, ...overlapping.map((cursor) => cursor.next)) };
}

async function run(aborted: AbortSignal): Promise<void> {
  failure.value = undefined;
  isWatching.value = false;
  try {
    if (cursors.length === 0) throw new ApiError(7, "permission denied");
    for await (const update of watch(cursors, aborted)) record(update);
  } catch (error) {
    if (aborted.aborted) return;
    if (error instanceof ApiError && error.isLogin) loginWanted.value = true;
    else failure.value = error;
  }
}

function record(update: Update): void {
  switch (update.kind) {
    case "connected":
      isWatching.value = true;
      break;
    case "events": {
      const { events, received } = log.value;
      const latest = update.events.slice(-KEPT).reverse();
      log.value = { events: [...latest, ...events].slice(0, KEPT), received: received + update.events.length };
      break;
    }
    case "compacted": {
      const { from, to } = gap.value ?? update;
      gap.value = { from: Math.min(from, update.from), to: Math.max(to, update.to) };
      break;
    }
    case "reset":
      wasReset.value = true;
      isWatching.value = false;
  }
}

export function start(): void {
  attempts.value ||= 1;
}

/** Reconnects after a failure, without skipping events. */
export function retry(): void {
  attempts.value++;
}

export function pause(): void {
  held.value = held.value ? undefined : log.value;
}

export function clear(): void {
  batch(() => {
    log.value = EMPTY;
    held.value = undefined;
    gap.value = undefined;
    wasReset.value = false;
  });
}
