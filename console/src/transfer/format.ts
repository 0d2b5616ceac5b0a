/** Writes and reads the JSON Lines format of `cetera ctl export` and `cetera ctl import`. */
import type { Pair } from "../api/keys";
import { decode, encode, fromBase64, toBase64, type Bytes } from "../bytes";
import { hexId, plain } from "../text";

/** The size limit for exported and imported files, because the browser holds a whole file in memory. */
export const FILE_BYTES_MAX = 64_000_000;

export type Entry = Pick<Pair, "key" | "value" | "lease">;

export type Fault =
  | "utf8"
  | "json"
  | "emptyKey"
  | "lease"
  | "missing"
  | "both"
  | "notString"
  | "surrogate"
  | "base64"
  | "duplicate"
  | "unknown"
  | "repeated"
  | "getOutput"
  | "tooLarge";

/** A line of an import file is invalid. Lines are numbered from 1. */
export class LineError extends Error {
  constructor(
    readonly line: number,
    readonly fault: Fault,
    /** The field at fault, or the line on which a duplicate key first appears. */
    readonly detail: string,
  ) {
    super(`line ${line}: ${fault} ${detail}`);
  }
}

/** Returns the line for a key, including its newline. */
export function writeLine({ key, value, created, modified, version, lease }: Pair): string {
  const field = (name: string, bytes: Bytes) => {
    const text = decode(bytes);
    return text === undefined ? { [`${name}_base64`]: toBase64(bytes) } : { [name]: text };
  };
  const record = {
    ...field("key", key),
    ...field("value", value),
    create_revision: created,
    mod_revision: modified,
    version,
    lease: lease === "0" ? undefined : hexId(lease).padStart(16, "0"),
  };
  // Some tools treat these characters as line breaks.
  const escape = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `${JSON.stringify(record).replace(/[\u0085\u2028\u2029]/g, escape)}\n`;
}

const BOM = encode("\ufeff");
const FIELDS = ["key", "key_base64", "value", "value_base64", "create_revision", "mod_revision", "version", "lease"];
/** The order of the fields in `etcdctl get -w json`, where `key` and `value` hold base64. */
const GET_ORDER = ["key", "create_revision", "mod_revision", "version", "value"];
/** The default `--max-request-bytes`, less the overhead of a transaction. */
const PAIR_BYTES_MAX = (1536 << 10) - 64;
/** Messages truncate longer field names, so that they stay readable. */
const NAME_MAX = 100;

/** Parses a whole file. Throws a `LineError` for the first invalid line. */
export function readFile(file: Bytes): Entry[] {
  const entries: Entry[] = [];
  const lineOf = new Map<Bytes, number>();
  for (let start = 0, line = 1; start < file.length; line++) {
    const newline = file.indexOf("\n", start);
    const end = newline < 0 ? file.length : newline;
    // Concatenated files can have a BOM on any line.
    const bytes = file.slice(file.startsWith(BOM, start) ? start + BOM.length : start, end);
    start = end + 1;
    if (/^[ \t\r]*$/.test(bytes)) continue;
    const entry = readLine(bytes, line);
    const first = lineOf.get(entry.key);
    if (first !== undefined) throw new LineError(line, "duplicate", String(first));
    lineOf.set(entry.key, line);
    entries.push(entry);
  }
  return entries;
}

function readLine(bytes: Bytes, line: number): Entry {
  const fail = (fault: Fault, field = ""): never => {
    throw new LineError(line, fault, field);
  };
  const json = decode(bytes) ?? fail("utf8");
  const record = parseObject(json) ?? fail("json");
  const names = memberNames(json);
  for (const [at, name] of names.entries()) {
    if (!FIELDS.includes(name)) fail("unknown", plain(encode(name.slice(0, NAME_MAX))));
    if (names.indexOf(name) < at) fail("repeated", name);
  }
  const string = (field: string): string | undefined => {
    const found = record[field];
    return found === undefined || typeof found === "string" ? found : fail("notString", field);
  };
  const data = (field: string): Bytes => {
    const [text, base64] = [string(field), string(`${field}_base64`)];
    if (text !== undefined && base64 !== undefined) return fail("both", field);
    if (base64 !== undefined) return readBase64(base64) ?? fail("base64", `${field}_base64`);
    if (text === undefined) return fail("missing", field);
    // The encoder would replace a lone surrogate with U+FFFD.
    return /\p{Surrogate}/u.test(text) ? fail("surrogate", field) : encode(text);
  };
  const key = data("key") || fail("emptyKey");
  const value = data("value");
  const hasGetOrder = GET_ORDER.every((name, at) => names[at] === name);
  if (hasGetOrder && readBase64(key) !== undefined && readBase64(value) !== undefined) fail("getOutput");
  // A write names its key twice.
  if (2 * key.length + value.length > PAIR_BYTES_MAX) fail("tooLarge");
  return { key, value, lease: readLease(record["lease"]) ?? fail("lease") };
}

/** Converts a hexadecimal lease ID to the API's signed decimal form. */
function readLease(field: unknown): string | undefined {
  if (field === undefined || field === null || field === "" || field === 0) return "0";
  const [, sign, digits] = (typeof field === "string" && /^([+-]?)([0-9a-f]+)$/i.exec(field)) || [];
  if (digits === undefined) return undefined;
  const id = BigInt(`0x${digits}`) * (sign === "-" ? -1n : 1n);
  return id >= -(2n ** 63n) && id < 2n ** 64n ? String(BigInt.asIntN(64, id)) : undefined;
}

/** Lists the member names of a valid JSON object in order, including repeated ones, which `JSON.parse` hides. */
function memberNames(json: string): string[] {
  const names: string[] = [];
  let [depth, start, end] = [0, 0, 0];
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '"') {
      start = at++;
      while (json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
      end = at + 1;
    } else if (character === "{") depth++;
    else if (character === "}") depth--;
    else if (character === ":" && depth === 1) names.push(JSON.parse(json.slice(start, end)) as string);
  }
  return names;
}

function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    return text.trimStart().startsWith("{") ? (JSON.parse(text) as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

/** Accepts only canonical base64. `atob` alone ignores whitespace, missing padding and trailing bits. */
function readBase64(text: string): Bytes | undefined {
  try {
    const bytes = fromBase64(text);
    return toBase64(bytes) === text ? bytes : undefined;
  } catch {
    return undefined;
  }
}
