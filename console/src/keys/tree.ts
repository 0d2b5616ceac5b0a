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
export const failure = signal<unknown>(undefined);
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

const loading = new Map<Bytes, Promise<void>>();

/** Loads the first page of a folder, or the next one, unless a request for the folder is already in flight. */
function load(prefix: Bytes, next: boolean): Promise<void> {
  const begun = loading.get(prefix);
  if (begun) return begun;
  const known = folders.value.get(prefix);
  const after = next ? known?.children.at(-1) : undefined;
  const limit = next ? PAGE : Math.max(PAGE, Math.min(known?.children.length ?? 0, RENEWED_MAX));
  const separator = delimiter.value;
  const reply = level({ prefix, delimiter: separator, after: after?.name ?? "", limit }).then((page) => {
    if (delimiter.value !== separator) return;
    const before = next ? (known?.children ?? []) : [];
    const folder = { ...page, children: [...before, ...page.children] };
    const isFirst = !folders.value.has(prefix);
    folders.value = new Map(folders.value).set(prefix, folder);
    failure.value = undefined;
    const inside = folder.children.filter((child) => child.isPrefix);
    // Expand the only top-level folder automatically.
    if (isFirst && inside.length === 1 && inside[0] && prefix === "") toggle(inside[0].name, true);
  });
  const settled = reply.finally(() => loading.delete(prefix));
  loading.set(prefix, settled);
  return settled;
}

const failed = (error: unknown): void => {
  failure.value = error;
};

/** Loads a folder's current children. A request in flight may predate a change, so another one follows it. */
function reload(prefix: Bytes): Promise<void> {
  const start = () => load(prefix, false).catch(failed);
  return loading.get(prefix)?.then(start, start) ?? start();
}

const isRenewable = (prefix: Bytes): boolean => (folders.value.get(prefix)?.children.length ?? 0) <= RENEWED_MAX;

export const loadMore = (prefix: Bytes): void => void load(prefix, true).catch(failed);

export function toggle(prefix: Bytes, to = !open.value.has(prefix)): void {
  const next = new Set(open.value);
  if (to) next.add(prefix);
  else next.delete(prefix);
  open.value = next;
  if (to) void reload(prefix);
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
    if ((wasHidden || lacksFolder || !folders.value.has(prefix)) && isRenewable(prefix)) await reload(prefix);
    if (level === LEVELS_MAX) return;
    prefix = below(prefix);
    if (prefix === undefined || isOpen(prefix)) continue;
    wasHidden = true;
    open.value = new Set(open.value).add(prefix);
  }
}

export const loadTop = (): Promise<void> => reload("");

/** Reloads the visible folders. */
export async function renew(): Promise<void> {
  const shown = [...open.value].filter(
    (prefix) => isRenewable(prefix) && rows.value.some((row) => row.kind === "child" && row.child.name === prefix),
  );
  await loadTop();
  await Promise.all(shown.map(reload));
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
