/** Reads a prefix page by page, at one revision, into a JSON Lines file. */
import { page } from "../api/bulk";
import type { Bytes } from "../bytes";
import { prefixRange } from "../ranges";
import { FILE_BYTES_MAX, writeLine } from "./format";

/** The target size of a page. The API limits pages by key count only, so the count adapts to the values. */
const PAGE_BYTES = 2_000_000;
const FIRST_PAGE_KEYS = 16;
const PAGE_KEYS_MAX = 1000;

export interface Exported {
  file: Blob;
  keys: number;
  revision: number;
}

/** Exports a prefix at `revision` (0 for the latest). Returns `undefined` if the file would exceed the size limit. */
export async function exportPrefix(
  prefix: Bytes,
  revision: number,
  onProgress: (done: number, of: number) => void,
  abort: AbortSignal,
): Promise<Exported | undefined> {
  const rest = prefixRange(prefix);
  const parts: Blob[] = [];
  let [keys, bytes, limit] = [0, 0, FIRST_PAGE_KEYS];
  for (;;) {
    const next = await page(rest, revision, limit, abort);
    revision = next.revision;
    const part = new Blob(next.pairs.map(writeLine));
    bytes += part.size;
    if (bytes > FILE_BYTES_MAX) return undefined;
    parts.push(part);
    onProgress(keys + next.pairs.length, keys + next.count);
    keys += next.pairs.length;
    const last = next.pairs.at(-1);
    if (!next.more || !last) return { file: new Blob(parts, { type: "application/jsonl" }), keys, revision };
    rest.key = `${last.key}\0`;
    limit = Math.min(PAGE_KEYS_MAX, limit * 4, Math.ceil((limit * PAGE_BYTES) / part.size));
  }
}
