/**
 * Splits an import file into JSON objects. The file is a sequence of objects and arrays of objects, and a response of
 * `etcdctl get` yields the elements of its `kvs` array and then itself. `JSON.parse` parses each object.
 */
import { decode, encode, type Bytes } from "../bytes";
import { plainText } from "../text";
import { LineError } from "./format";

export type Place = "top" | "array" | "response";

export interface JsonPair {
  is: "pair";
  place: Place;
  line: number;
  fields: Record<string, unknown>;
  /** The JSON text of each field, in file order. Unlike `fields`, it has every digit of a 64-bit integer. */
  sources: Map<string, string>;
}

export type Item =
  JsonPair | { is: "response"; line: number; more: boolean; count: number; header: string } | { is: "arrayEnd" };

const BOM = encode("\ufeff");
/** Some versions of etcdhelper add `gkv`, the Kubernetes type of the value. */
const FIELDS = [
  "key",
  "key_base64",
  "value",
  "value_base64",
  "create_revision",
  "mod_revision",
  "version",
  "lease",
  "gkv",
];
const RESPONSE_FIELDS = ["header", "kvs", "more", "count"];
/** Messages truncate longer field names, so that they stay readable. */
const NAME_MAX = 100;

export class Scanner {
  private at = 0;
  private line = 1;

  constructor(private readonly file: Bytes) {}

  *items(): Generator<Item> {
    for (let next; (next = this.peek()) !== undefined;) {
      // Concatenated files can have a BOM between any two values.
      if (this.file.startsWith(BOM, this.at)) this.at += BOM.length;
      else if (next !== "[") yield* this.object("top");
      else {
        yield* this.array("array");
        yield { is: "arrayEnd" };
      }
    }
  }

  /** Skips white space and returns the next character. */
  private peek(): string | undefined {
    for (; ; this.at++) {
      const next = this.file[this.at];
      if (next === "\n") this.line++;
      else if (next !== " " && next !== "\t" && next !== "\r") return next;
    }
  }

  private expect(character: string, lastLine = this.line): void {
    const next = this.peek();
    if (next === undefined) throw new LineError(lastLine, "truncated");
    if (next !== character) throw new LineError(this.line, "json");
    this.at++;
  }

  private *array(place: Place): Generator<Item> {
    this.at++;
    for (let isFirst = true, line = this.line; this.peek() !== "]"; isFirst = false, line = this.line) {
      if (!isFirst) this.expect(",", line);
      yield* this.object(place);
    }
    this.at++;
  }

  private *object(place: Place): Generator<Item> {
    this.expect("{");
    const { file, line } = this;
    const members: [name: Bytes, source: Bytes][] = [];
    let [text, start, name, valueStart, hasPairs] = ["", this.at - 1, "", -1, false];
    for (let depth = 1; depth > 0;) {
      const next = this.peek();
      if (next === undefined) throw new LineError(line, "truncated");
      const isOwn = depth === 1;
      if (next === "[" && isOwn && name === '"kvs"' && valueStart >= 0 && place !== "response") {
        text += `${file.slice(start, this.at)}[]`;
        yield* this.array("response");
        [start, valueStart, hasPairs] = [this.at, this.at, true];
        continue;
      }
      const from = this.at++;
      if (isOwn && valueStart >= 0 && (next === "," || next === "}")) {
        members.push([name, file.slice(valueStart, from).trim()]);
        // One surplus member is enough to report an unknown or repeated field.
        members.length = Math.min(members.length, FIELDS.length + 1);
        valueStart = -1;
      }
      if (next === '"') {
        while (this.at < file.length && file[this.at] !== '"') this.at += file[this.at] === "\\" ? 2 : 1;
        this.at++;
        if (isOwn && valueStart < 0) name = file.slice(from, this.at);
      } else if (next === "{" || next === "[") depth++;
      else if (next === "}" || next === "]") depth--;
      else if (next === ":" && isOwn) valueStart = this.at;
    }
    yield interpret(text + file.slice(start, this.at), members, line, place, hasPairs);
  }
}

/** Skips the decoder for ASCII, which most files are. */
const decodeFast = (bytes: Bytes) => (/[\x80-\xff]/.test(bytes) ? decode(bytes) : bytes);

function interpret(text: Bytes, members: [Bytes, Bytes][], line: number, place: Place, hasPairs: boolean): Item {
  const json = decodeFast(text);
  if (json === undefined) throw new LineError(line, "utf8");
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(json) as Record<string, unknown>;
  } catch {
    throw new LineError(line, "json");
  }
  const named = members.map(([name, source]) => [JSON.parse(decodeFast(name) ?? '""') as string, source] as const);
  const isResponse = hasPairs || (place !== "response" && RESPONSE_FIELDS.includes(named[0]?.[0] ?? ""));
  const sources = new Map<string, string>();
  for (const [name, source] of named) {
    const isKnown = (isResponse ? RESPONSE_FIELDS : FIELDS).includes(name);
    if (!isKnown) throw new LineError(line, "unknown", plainText(name.slice(0, NAME_MAX)));
    if (sources.has(name)) throw new LineError(line, "repeated", name);
    sources.set(name, source);
  }
  if (!isResponse) return { is: "pair", place, line, fields, sources };
  const pairs = fields["kvs"] ?? [];
  if (!Array.isArray(pairs) || pairs.length > 0) throw new LineError(line, "pairs");
  return {
    is: "response",
    line,
    more: (fields["more"] ?? false) !== false,
    count: Number(fields["count"]) || 0,
    header: sources.get("header") ?? "",
  };
}
