/** Computes a line diff of two values. */
import { diffLines } from "diff";
import { decode, type Bytes } from "../bytes";
import { prettyPrint } from "./json";
import { isProtobuf, manifest, type Options } from "./kubernetes/object";
import { NO_SCHEMA } from "./kubernetes/schema";

/** Larger values take too long to compare. */
const LENGTH_MAX = 200_000;
/** Beyond this many edits, the whole value is shown as replaced. */
const EDITS_MAX = 2000;
/** A diff can compare every line once per edit, so values with many lines are allowed fewer edits. */
const COMPARISONS_MAX = 10_000_000;
/** The number of context lines around each change. */
const AROUND = 3;

export interface Line {
  kind: "same" | "added" | "removed" | "skipped";
  text: string;
}

/** Returns the diff, or the reason why there is none. */
export function compare(
  before: Bytes,
  after: Bytes,
  options: Options = { schema: NO_SCHEMA },
): Line[] | "long" | "binary" {
  if (before.length + after.length > LENGTH_MAX) return "long";
  const [old, now] = [before, after].map((value) => manifest(value, options) ?? textOf(value));
  if (old === undefined || now === undefined) return "binary";
  const ended = (text: string) => (text === "" || text.endsWith("\n") ? text : `${text}\n`);
  const maxEditLength = Math.min(EDITS_MAX, COMPARISONS_MAX / (old + now).split("\n").length);
  const changes = diffLines(ended(old), ended(now), { maxEditLength }) ?? [
    { value: old, removed: true, added: false },
    { value: now, removed: false, added: true },
  ];
  return changes.flatMap((change, at): Line[] => {
    if (change.value === "") return [];
    const lines = change.value.replace(/\n$/, "").split("\n");
    if (change.added || change.removed)
      return lines.map((text) => ({ kind: change.added ? "added" : "removed", text }));
    const head = at > 0 ? AROUND : 0;
    const tail = at < changes.length - 1 ? AROUND : 0;
    const same = (part: string[]): Line[] => part.map((text) => ({ kind: "same", text }));
    if (lines.length <= head + tail + 1) return same(lines);
    return [...same(lines.slice(0, head)), { kind: "skipped", text: "" }, ...same(lines.slice(lines.length - tail))];
  });
}

/** Returns the text of a value, or `undefined` if it is binary. JSON is pretty-printed. */
function textOf(value: Bytes): string | undefined {
  const text = isProtobuf(value) ? undefined : decode(value);
  return text === undefined ? undefined : (prettyPrint(text) ?? text);
}
