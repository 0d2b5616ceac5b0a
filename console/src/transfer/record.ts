/**
 * Decodes a pair that `cetera ctl export`, `etcdctl get -w json` or etcdhelper wrote. The last two omit an empty value
 * and write the lease as a decimal number. The revisions are not validated, because a server assigns them.
 */
import { encode, fromBase64, toBase64, type Bytes } from "../bytes";
import { LineError, type Entry, type Fault } from "./format";
import type { JsonPair } from "./scan";

/** The default `--max-request-bytes`, less the overhead of a transaction. */
const PAIR_BYTES_MAX = (1536 << 10) - 64;

export const hasRevisions = ({ sources }: JsonPair) =>
  ["create_revision", "mod_revision", "version"].every((name) => sources.has(name));

export const hasValue = ({ fields }: JsonPair) => "value_base64" in fields || (fields["value"] ?? null) !== null;

/** Returns the lease ID if it is a JSON number other than 0, which an export never has. */
export const numericLease = ({ sources }: JsonPair) => readDecimal(sources.get("lease") ?? "") || undefined;

/** Returns the decoded key if the pair could come from `etcdctl get`. */
export function keyIfBase64(pair: JsonPair): Bytes | undefined {
  const [key, value] = fieldsIfBase64(pair);
  return value === undefined ? undefined : key;
}

/** Returns the decoded key and value, each if it is valid base64. A missing value is empty. */
export function fieldsIfBase64(pair: JsonPair): (Bytes | undefined)[] {
  const { fields } = pair;
  if ("key_base64" in fields || "value_base64" in fields) return [];
  const read = (field: unknown) => (typeof field === "string" ? readBase64(field) : undefined);
  return [read(fields["key"]), hasValue(pair) ? read(fields["value"]) : ""];
}

/** Decodes a pair. `encoding` does not apply inside a response, which is always base64. */
export function readPair(pair: JsonPair, encoding: "text" | "base64", keepLease: boolean): Entry {
  const isBase64 = encoding === "base64" || pair.place === "response";
  const fail = (fault: Fault, field = ""): never => {
    throw new LineError(pair.line, fault, field);
  };
  const string = (field: string): string | undefined => {
    const found = pair.fields[field];
    return found === undefined || typeof found === "string" ? found : fail("notString", field);
  };
  const data = (field: string): Bytes => {
    const [text, base64] = [string(field), string(`${field}_base64`)];
    if (text !== undefined && base64 !== undefined) return fail("both", field);
    if (base64 !== undefined) return readBase64(base64) ?? fail("base64", `${field}_base64`);
    if (text === undefined) return fail("missing", field);
    if (isBase64) return readBase64(text) ?? fail("base64", field);
    // The encoder would replace a lone surrogate with U+FFFD.
    return /\p{Surrogate}/u.test(text) ? fail("surrogate", field) : encode(text);
  };
  const lease = (): bigint => {
    const field = pair.fields["lease"];
    if (!keepLease || field === undefined || field === null || field === "" || field === 0) return 0n;
    // The JSON gateway quotes 64-bit integers.
    if (typeof field === "string") return (isBase64 ? readDecimal(field) : readHex(field)) ?? fail("lease");
    // In a handwritten pair, a number could be hexadecimal without its quotes.
    if (typeof field !== "number" || !(isBase64 || hasRevisions(pair))) return fail("lease");
    return numericLease(pair) ?? fail("roundedLease");
  };
  const key = data("key") || fail("emptyKey");
  const isEmpty = !hasValue(pair) && (isBase64 || (pair.place === "array" && hasRevisions(pair)));
  const value = isEmpty ? "" : data("value");
  // A write names its key twice.
  if (2 * key.length + value.length > PAIR_BYTES_MAX) fail("tooLarge");
  return { key, value, lease: String(lease()) };
}

function readDecimal(text: string): bigint | undefined {
  const id = /^[+-]?\d{1,19}$/.test(text) ? BigInt(text) : undefined;
  return id !== undefined && id === BigInt.asIntN(64, id) ? id : undefined;
}

/** Converts a hexadecimal lease ID to the API's signed form. */
function readHex(text: string): bigint | undefined {
  const [, sign, digits] = /^([+-]?)([0-9a-f]+)$/i.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const id = BigInt(`0x${digits}`) * (sign === "-" ? -1n : 1n);
  return id >= -(2n ** 63n) && id < 2n ** 64n ? BigInt.asIntN(64, id) : undefined;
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
