/** Holds the Live view's watch and its events. The events are kept while other views are open. */
import { computed, signal } from "@preact/signals";
import { withReadable } from "../api/readable";
import { watch, type Event } from "../api/watch";
import { encode, prefixEnd, type Bytes } from "../bytes";
import { plain } from "../text";

/** The maximum number of events kept. */
const KEPT = 2000;

export const prefix = signal("");
export const filter = signal("");
export const failure = signal<unknown>(undefined);
const events = signal<Event[]>([]);
/** The events displayed while paused. New events continue to accumulate in `events`. */
const held = signal<Event[] | undefined>(undefined);

export const isPaused = computed(() => held.value !== undefined);
/** The number of events received since the pause. */
export const waiting = computed(() => {
  const newest = held.value?.[0]?.id ?? -1;
  return held.value ? events.value.filter((event) => event.id > newest).length : 0;
});
export const shown = computed(() => {
  const wanted = filter.value.toLowerCase();
  const all = held.value ?? events.value;
  return wanted === ""
    ? all
    : all.filter((event) => `${plain(event.key)} ${plain(event.value)}`.toLowerCase().includes(wanted));
});

let abort: AbortController | undefined;

export function begin(): void {
  abort?.abort();
  abort = new AbortController();
  failure.value = undefined;
  void run(encode(prefix.value), abort.signal);
}

export function end(): void {
  abort?.abort();
}

async function run(from: Bytes, aborted: AbortSignal): Promise<void> {
  const follow = async (key: Bytes, end: Bytes) => {
    for await (const news of watch(key, end, aborted)) {
      events.value = [...news.reverse(), ...events.value].slice(0, KEPT);
    }
  };
  const all = () => follow(from || "\0", prefixEnd(from));
  try {
    if (from !== "") await all();
    else {
      await withReadable(all, async ({ prefixes, keys }) => {
        await Promise.all([
          ...prefixes.map((key) => follow(key, prefixEnd(key))),
          ...keys.map((key) => follow(key, "")),
        ]);
      });
    }
  } catch (error) {
    if (!aborted.aborted) failure.value = error;
  }
}

export function pause(): void {
  held.value = held.value ? undefined : events.value;
}

export function clear(): void {
  events.value = [];
  held.value = undefined;
}
