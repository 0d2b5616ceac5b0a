/**
 * Runs an import: validates the file, compares it with the cluster and writes it. The state is kept outside the views, so
 * that the report of a partial import survives while the user replaces an expired token.
 */
import { computed, effect, signal } from "@preact/signals";
import { getAll, putAll } from "../api/bulk";
import { ApiError } from "../api/http";
import { timeToLive } from "../api/leases";
import { announceWrite } from "../api/server";
import { isDiscarded } from "../api/session";
import { fromArray, type Bytes } from "../bytes";
import { inBatches } from "./batches";
import { FILE_BYTES_MAX, READ_DEFAULTS, type Entry, type ReadOptions } from "./format";
import { plan, type Compared, type Options } from "./plan";
import { readFile } from "./read";

export class FileTooLarge extends Error {}
/** A key or lease changed after the preview. */
export class Conflict extends Error {}

/** The outcome of the writes. Keys are written in file order, so the written keys precede `next`. */
export interface Report {
  written: number;
  of: number;
  skipped: number;
  /** The first key that is not known to be written. */
  next: Bytes | undefined;
  /** The number of keys in a request that got no definite response. */
  uncertain: number;
  isCancelled: boolean;
  error: unknown;
}

export type Step =
  | { is: "choosing"; error?: unknown }
  | { is: "comparing" | "writing"; done: number; of: number }
  | { is: "previewing"; entries: Compared[] }
  | { is: "finished"; entries: Compared[]; report: Report };

const DEFAULTS: Options = { ...READ_DEFAULTS, overwrite: false };

/** `undefined` while the dialog is closed. */
export const step = signal<Step | undefined>(undefined);
export const options = signal(DEFAULTS);
export const preview = computed(() =>
  step.value?.is === "previewing" ? plan(step.value.entries, options.value) : undefined,
);

let running = new AbortController();
let chosen: File | undefined;

function restart(): AbortSignal {
  running.abort();
  running = new AbortController();
  return running.signal;
}

export function openImport(): void {
  chosen = undefined;
  options.value = DEFAULTS;
  step.value = { is: "choosing" };
}

export function forgetFile(): void {
  running.abort();
  chosen = undefined;
  step.value = { is: "choosing" };
}

/** Closes the dialog. During the writes, stops after the current batch instead, so that the report is exact. */
export function cancelImport(): void {
  running.abort();
  if (step.value?.is !== "writing") step.value = undefined;
}

export function choose(file: File): Promise<void> {
  chosen = file;
  return compare(async () => {
    if (file.size > FILE_BYTES_MAX) throw new FileTooLarge();
    return readFile(fromArray(new Uint8Array(await file.arrayBuffer())), options.value);
  });
}

/** Changes how the file is read, and reads it again. */
export function readWith(change: Partial<ReadOptions>): void {
  options.value = { ...options.value, ...change };
  if (chosen) void choose(chosen);
}

/** Compares the loaded entries with the cluster and shows the preview. */
export async function compare(load: () => Entry[] | Promise<Entry[]>): Promise<void> {
  const abort = restart();
  step.value = { is: "comparing", done: 0, of: 0 };
  try {
    const all = await load();
    const entries: Compared[] = [];
    const gone = new Map([["0", false]]);
    const read = async (batch: Entry[]) => {
      const found = await getAll(batch, abort);
      const leases = [...new Set(batch.map(({ lease }) => lease))].filter((id) => !gone.has(id));
      await Promise.all(leases.map(async (id) => gone.set(id, !(await timeToLive(id, false, abort)))));
      abort.throwIfAborted();
      batch.forEach(({ key, value, lease }, at) => {
        const now = found[at];
        const current = now && { modified: now.modified, hasSameValue: now.value === value };
        entries.push({ key, value, lease, current, isLeaseGone: gone.get(lease) === true });
      });
      step.value = { is: "comparing", done: entries.length, of: all.length };
    };
    await inBatches(all, ({ value }) => value.length, read, abort);
    if (!abort.aborted) step.value = { is: "previewing", entries };
  } catch (error) {
    if (!abort.aborted) step.value = { is: "choosing", error };
  }
}

/** Writes exactly what the preview shows, and stops at the first batch in which a key has changed since. */
export async function write(): Promise<void> {
  if (step.value?.is !== "previewing" || !preview.value) return;
  const { entries } = step.value;
  const { puts, groups } = preview.value;
  const skipped = groups.exists.count + groups.leaseGone.count;
  const abort = restart();
  let [written, uncertain] = [0, 0];
  let error: unknown;
  const send = async (batch: typeof puts) => {
    step.value = { is: "writing", done: written, of: puts.length };
    const isApplied = await putAll(batch).catch((caught: unknown) => {
      if (!(caught instanceof ApiError && caught.isRejection)) uncertain = batch.length;
      else if (caught.message.includes("lease not found")) return false;
      throw caught;
    });
    if (!isApplied) throw new Conflict();
    written += batch.length;
  };
  try {
    await inBatches(puts, ({ value }) => value.length, send, abort);
  } catch (caught) {
    error = caught;
  }
  const isCancelled = abort.aborted && error === abort.reason;
  const report = { written, of: puts.length, skipped, next: puts[written]?.key, uncertain, isCancelled, error };
  step.value = { is: "finished", entries, report };
  announceWrite();
}

// Makes the browser ask before a reload interrupts the writes. The reload that ends a session must not be cancelable.
effect(() => {
  if (step.value?.is !== "writing" || isDiscarded.value) return;
  const ask = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", ask);
  return () => removeEventListener("beforeunload", ask);
});
