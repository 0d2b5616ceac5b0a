/** Validates and decodes a whole import file. */
import type { Bytes } from "../bytes";
import { detectEncoding } from "./encoding";
import { LineError, READ_DEFAULTS, type Entry } from "./format";
import { Losses } from "./losses";
import { readPair } from "./record";
import { Scanner } from "./scan";

/** Throws a `LineError` if the file is invalid, ambiguous or incomplete. */
export function readFile(file: Bytes, options = READ_DEFAULTS): Entry[] {
  const encoding = options.encoding === "auto" ? detectEncoding(new Scanner(file).items()) : options.encoding;
  const entries: Entry[] = [];
  const lineOf = new Map<Bytes, number>();
  const losses = new Losses(options);
  for (const item of new Scanner(file).items()) {
    losses.add(item);
    if (item.is !== "pair") continue;
    const entry = readPair(item, encoding, options.leases === "keep");
    const first = lineOf.get(entry.key);
    if (first !== undefined) throw new LineError(item.line, "duplicate", String(first));
    lineOf.set(entry.key, item.line);
    entries.push(entry);
  }
  losses.finish();
  return entries;
}
