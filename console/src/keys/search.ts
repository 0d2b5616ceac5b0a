/** Runs a key search and tracks its results and progress. */
import { signal } from "@preact/signals";
import { search } from "../api/keys";
import { withReadable } from "../api/readable";
import { encode, type Bytes } from "../bytes";

export const HITS_MAX = 2000;
/** The debounce delay for typing. */
const PAUSE_MS = 150;

export interface Search {
  text: string;
  keys: Bytes[];
  looked: number;
  of: number;
  isOver: boolean;
  error?: unknown;
}

export const current = signal<Search | undefined>(undefined);
let abort = new AbortController();
let timer: ReturnType<typeof setTimeout> | undefined;

/** Cancels the search, also on the server, and keeps the results so far. */
export function stop(): void {
  clearTimeout(timer);
  abort.abort();
  if (current.value) current.value = { ...current.value, isOver: true };
}

export function begin(text: string): void {
  stop();
  if (text === "") {
    current.value = undefined;
    return;
  }
  const before = current.value;
  // Keep the previous results until new ones arrive.
  current.value = { text, keys: before?.keys ?? [], looked: 0, of: before?.of ?? 0, isOver: false };
  abort = new AbortController();
  const { signal: aborted } = abort;
  timer = setTimeout(() => void run(text, aborted), PAUSE_MS);
}

async function run(text: string, aborted: AbortSignal): Promise<void> {
  let found: Search = { text, keys: [], looked: 0, of: 0, isOver: false };
  const [contains, ignoreCase] = [encode(text), text === text.toLowerCase()];
  const look = async (prefix: Bytes) => {
    const before = found;
    const limit = HITS_MAX - found.keys.length;
    if (limit === 0) return;
    for await (const part of search({ prefix, contains, ignoreCase, limit }, aborted)) {
      const [looked, of] = [before.looked + part.looked, before.of + part.of];
      found = { ...found, keys: [...found.keys, ...part.keys], looked, of };
      current.value = found;
    }
  };
  const has = (key: Bytes) => (ignoreCase ? key.toLowerCase() : key).includes(contains);
  try {
    await withReadable(
      () => look(""),
      async ({ prefixes, keys }) => {
        found = { ...found, keys: keys.filter(has) };
        for (const prefix of prefixes) await look(prefix);
      },
    );
    current.value = { ...found, isOver: true };
  } catch (error) {
    if (!aborted.aborted) current.value = { ...found, isOver: true, error };
  }
}
