/**
 * Folders of keys: what is known of them, and the rows that they make. A folder is a prefix that ends with the delimiter;
 * the server lists one level at a time, however many keys there are below.
 */
import { computed, effect, signal } from "@preact/signals";
import type { Child } from "../api/keys";
import { level } from "../api/readable";
import { moment } from "../api/server";
import { encode, type Bytes } from "../bytes";
import { route } from "../route";

/** What is known of an open folder. */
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
/** A folder of which more was loaded is not loaded anew by itself. */
const RENEWED_MAX = 2000;
const DELIMITER = "cetera.delimiter";

export const delimiter = signal(localStorage.getItem(DELIMITER) ?? "/");
const folders = signal<ReadonlyMap<Bytes, Folder>>(new Map());
const open = signal<ReadonlySet<Bytes>>(new Set());
/** The row that the keyboard is at; the key that is shown, until the reader goes elsewhere. */
export const cursor = signal<Bytes | undefined>(undefined);
export const failure = signal<unknown>(undefined);
/** All keys that the reader can see; `undefined` until they are loaded. */
export const top = computed(() => folders.value.get(""));
/** The folder that the reader is in. */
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

const loading = new Map<Bytes, Promise<void>>();

/** Loads the first page of a folder, or the next one. */
function load(prefix: Bytes, next: boolean): Promise<void> {
  const begun = loading.get(prefix);
  if (begun) return begun;
  const known = folders.value.get(prefix);
  const after = next ? known?.children.at(-1) : undefined;
  const limit = next ? PAGE : Math.max(PAGE, Math.min(known?.children.length ?? 0, RENEWED_MAX));
  const separator = delimiter.value;
  const answer = level({ prefix, delimiter: separator, after: after?.name ?? "", limit }).then((page) => {
    if (delimiter.value !== separator) return;
    const before = next ? (known?.children ?? []) : [];
    const folder = { ...page, children: [...before, ...page.children] };
    const isFirst = !folders.value.has(prefix);
    folders.value = new Map(folders.value).set(prefix, folder);
    failure.value = undefined;
    const inside = folder.children.filter((child) => child.isPrefix);
    // Where there is one way only, the reader need not be asked.
    if (isFirst && inside.length === 1 && inside[0] && prefix === "") toggle(inside[0].name, true);
  });
  const settled = answer.finally(() => loading.delete(prefix));
  loading.set(prefix, settled);
  return settled;
}

const failed = (error: unknown): void => {
  failure.value = error;
};

export const loadMore = (prefix: Bytes): void => void load(prefix, true).catch(failed);

export function toggle(prefix: Bytes, to = !open.value.has(prefix)): void {
  const next = new Set(open.value);
  if (to) next.add(prefix);
  else next.delete(prefix);
  open.value = next;
  if (to) void load(prefix, false).catch(failed);
}

/** Opens the folders above a key, so that it has a row. */
export async function reveal(key: Bytes): Promise<void> {
  let prefix: Bytes | undefined = "";
  while (prefix !== undefined) {
    if (!folders.value.has(prefix)) await load(prefix, false).catch(failed);
    const inside: Child | undefined = folders.value
      .get(prefix)
      ?.children.find((child) => child.isPrefix && key.startsWith(child.name));
    if (inside && !open.value.has(inside.name)) open.value = new Set(open.value).add(inside.name);
    prefix = inside?.name;
  }
}

export const loadTop = (): Promise<void> => load("", false).catch(failed);

/** Brings all that is shown up to date. */
export async function renew(): Promise<void> {
  const shown = [...open.value].filter((prefix) => {
    const folder = folders.value.get(prefix);
    return (
      folder &&
      folder.children.length <= RENEWED_MAX &&
      rows.value.some((row) => row.kind === "child" && row.child.name === prefix)
    );
  });
  await loadTop();
  await Promise.all(shown.map((prefix) => load(prefix, false))).catch(failed);
}

export function separate(by: string): void {
  delimiter.value = by;
  localStorage.setItem(DELIMITER, by);
  folders.value = new Map();
  open.value = new Set();
  void loadTop();
}

/** Reloads the visible folders whenever the store changes. */
export function follow(): () => void {
  let seen: string | undefined;
  return effect(() => {
    const now = moment.value;
    if (now === undefined || now === seen) return;
    seen = now;
    void renew();
  });
}
