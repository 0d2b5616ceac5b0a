/**
 * Loads and caches the folders of the key tree and flattens them into rows. A folder is a prefix that ends with the
 * delimiter. The server lists one level at a time, regardless of how many keys are under it.
 */
import { computed, effect, signal } from "@preact/signals";
import type { Child } from "../api/keys";
import { level } from "../api/readable";
import { moment } from "../api/server";
import { encode, type Bytes } from "../bytes";
import { route } from "../route";

/** The loaded part of a folder. */
export interface Folder {
  children: Child[];
  more: boolean;
  keys: number;
  bytes: number;
}

export type Row = { depth: number } & (
  { kind: "child"; child: Child; parent: Bytes } | { kind: "more"; prefix: Bytes }
);

const PAGE = 500;
/** Folders with more loaded children than this are not refreshed automatically. */
const RENEWED_MAX = 2000;
/** Each level costs a request, and a key can have a million of them, so deeper folders open only by hand. */
export const LEVELS_MAX = 16;
const DELIMITER = "cetera.delimiter";

export const delimiter = signal(localStorage.getItem(DELIMITER) ?? "/");
const folders = signal<ReadonlyMap<Bytes, Folder>>(new Map());
const open = signal<ReadonlySet<Bytes>>(new Set());
/** The row under the keyboard cursor. It starts at the open key. */
export const cursor = signal<Bytes | undefined>(undefined);
/** The requests that have failed and not succeeded since. */
const failures = signal<readonly { prefix: Bytes; next: boolean; error: unknown }[]>([]);
/** The root folder; `undefined` until it has loaded. */
export const top = computed(() => folders.value.get(""));
/** The folder that contains the cursor. */
export const here = computed(() => {
  const [name, end] = [cursor.value ?? route.value.key ?? "", encode(delimiter.value)];
  const at = name.lastIndexOf(end);
  return at < 0 ? "" : name.slice(0, at + end.length);
});

export const rows = computed<Row[]>(() => {
  const found: Row[] = [];
  const add = (prefix: Bytes, depth: number) => {
    const folder = folders.value.get(prefix);
    if (!folder) return;
    for (const child of folder.children) {
      found.push({ kind: "child", depth, child, parent: prefix });
      if (child.isPrefix && open.value.has(child.name)) add(child.name, depth + 1);
    }
    if (folder.more) found.push({ kind: "more", depth, prefix });
  };
  add("", 0);
  return found;
});

export const isOpen = (prefix: Bytes): boolean => open.value.has(prefix);

/** The failures of the root and of the visible, expanded folders. */
const visibleFailures = computed(() => {
  const isVisible = (prefix: Bytes) => rows.value.some((row) => row.kind === "child" && row.child.name === prefix);
  return failures.value.filter(({ prefix }) => prefix === "" || (isOpen(prefix) && isVisible(prefix)));
});
export const failure = computed(() => visibleFailures.value[0]?.error);

/** The last request in each folder's queue. */
const latest = new Map<Bytes, Promise<void>>();
/** The requests that have not started. A folder has at most one for its first page, and one for its next. */
const waiting = new Map<string, Promise<void>>();

/** Queues a request for the first or next page of a folder. It cannot reuse one in flight, which may be outdated. */
function load(prefix: Bytes, next: boolean): Promise<void> {
  const id = `${next ? "next" : "first"} ${prefix}`;
  const queued = waiting.get(id);
  if (queued) return queued;
  const done = (latest.get(prefix) ?? Promise.resolve()).then(async () => {
    waiting.delete(id);
    const failed = await fetchPage(prefix, next).then(
      () => [],
      (error: unknown) => [{ prefix, next, error }],
    );
    failures.value = [...failures.value.filter((other) => other.prefix !== prefix || other.next !== next), ...failed];
    if (latest.get(prefix) === done) latest.delete(prefix);
  });
  waiting.set(id, done);
  latest.set(prefix, done);
  return done;
}

async function fetchPage(prefix: Bytes, next: boolean): Promise<void> {
  const known = folders.value.get(prefix);
  const separator = delimiter.value;
  // A refresh keeps the rows that have been scrolled to, which can take several pages.
  const wanted = Math.min(known?.children.length ?? 0, RENEWED_MAX);
  let folder: Folder = { children: next ? (known?.children ?? []) : [], more: true, keys: 0, bytes: 0 };
  do {
    const { children } = folder;
    const [after, limit] = [children.at(-1)?.name ?? "", Math.max(PAGE, wanted - children.length)];
    const page = await level({ prefix, delimiter: separator, after, limit });
    if (delimiter.value !== separator) return;
    folder = { ...page, children: [...children, ...page.children] };
  } while (folder.more && folder.children.length < wanted);
  folders.value = new Map(folders.value).set(prefix, folder);
  const inside = folder.children.filter((child) => child.isPrefix);
  // Expand the only top-level folder automatically.
  if (!known && inside.length === 1 && inside[0] && prefix === "") toggle(inside[0].name, true);
}

export const loadMore = (prefix: Bytes): void => void load(prefix, true);

const isRenewable = (prefix: Bytes): boolean => (folders.value.get(prefix)?.children.length ?? 0) <= RENEWED_MAX;

/** Reloads the visible folders, and repeats their failed requests. */
export function refresh(): void {
  void renew();
  for (const { prefix, next } of visibleFailures.peek()) void load(prefix, next);
}

/** Reloads a folder, and then the expanded folders that it now contains. */
async function renew(prefix: Bytes = ""): Promise<void> {
  await load(prefix, false);
  await renewInside(prefix);
}

async function renewInside(prefix: Bytes, except?: Bytes): Promise<void> {
  const children = folders.value.get(prefix)?.children ?? [];
  const expanded = children.filter(({ name, isPrefix }) => isPrefix && isOpen(name) && name !== except);
  await Promise.all(expanded.map(({ name }) => (isRenewable(name) ? renew(name) : renewInside(name))));
}

export function toggle(prefix: Bytes, to = !open.value.has(prefix)): void {
  const next = new Set(open.value);
  if (to) next.add(prefix);
  else next.delete(prefix);
  open.value = next;
  if (to) void renew(prefix);
}

/** Expands a key's ancestors so that its row is visible. */
export async function reveal(key: Bytes): Promise<void> {
  const below = (prefix: Bytes) =>
    folders.value.get(prefix)?.children.find((child) => child.isPrefix && key.startsWith(child.name))?.name;
  let prefix: Bytes | undefined = "";
  // Only visible folders are kept up to date, and even they can lack a folder that was created just now.
  let wasHidden = false;
  for (let level = 0; prefix !== undefined; level++) {
    const lacksFolder = key.includes(encode(delimiter.value), prefix.length) && below(prefix) === undefined;
    if ((wasHidden || lacksFolder || !folders.value.has(prefix)) && isRenewable(prefix)) await load(prefix, false);
    const next: Bytes | undefined = level < LEVELS_MAX ? below(prefix) : undefined;
    // Other folders that were left expanded have become visible too.
    if (wasHidden) void renewInside(prefix, next);
    if (next !== undefined && !isOpen(next)) {
      wasHidden = true;
      open.value = new Set(open.value).add(next);
    }
    prefix = next;
  }
}

export function separate(by: string): void {
  delimiter.value = by;
  localStorage.setItem(DELIMITER, by);
  folders.value = new Map();
  open.value = new Set();
  failures.value = [];
  void renew();
}

/** Reloads the visible folders whenever the store changes. */
export function follow(): () => void {
  let seen: string | undefined;
  return effect(() => {
    const now = moment.value;
    if (now === undefined || now === seen) return;
    seen = now;
    refresh();
  });
}
