/** Decodes protobuf's scalars, and the Kubernetes messages that have their own JSON encoding. */
import { toBase64 } from "../../bytes";
import { bytesOf, fields, numberOf, type Field } from "../protobuf";
import { parseJson, textOrBinary, type Tree } from "./tree";

/** Returns `undefined` if the field does not have the expected type. */
type Decoder = (field: Field) => Tree | undefined;

export const SCALARS: Record<string, Decoder> = {
  string: ({ kind, value }) => (kind === "bytes" ? textOrBinary(value) : undefined),
  bytes: ({ kind, value }) => (kind === "bytes" ? toBase64(value) : undefined),
  bool: ({ kind, value }) => (kind === "number" ? value !== 0n : undefined),
  int32: ({ kind, value }) => (kind === "number" ? BigInt.asIntN(32, value) : undefined),
  int64: ({ kind, value }) => (kind === "number" ? BigInt.asIntN(64, value) : undefined),
};

export const WRAPPERS: Record<string, Decoder> = {
  Time: wrapper(["number", "number"], (parts) => time(parts, "")),
  MicroTime: wrapper(["number", "number"], (parts) => time(parts, `.${padded(numberOf(parts, 2) / 1000n, 6)}`)),
  Duration: wrapper(["number"], (parts) => duration(numberOf(parts, 1))),
  Quantity: wrapper(["bytes"], (parts) => textOrBinary(bytesOf(parts, 1) || "0")),
  IntOrString: wrapper(["number", "number", "bytes"], (parts) =>
    numberOf(parts, 1) === 0n ? numberOf(parts, 2) : textOrBinary(bytesOf(parts, 3)),
  ),
  Strings: wrapper(["bytes"], (parts) => parts.map((part) => textOrBinary(bytesOf([part], 1)))),
  JSON: wrapper(["bytes"], (parts) => {
    const tree = parseJson(bytesOf(parts, 1) || "null");
    return tree === undefined ? textOrBinary(bytesOf(parts, 1)) : tree;
  }),
};

/** Returns a decoder for a message whose fields, numbered from 1, have these kinds. */
function wrapper(kinds: Field["kind"][], convert: (parts: Field[]) => Tree | undefined): Decoder {
  return ({ kind, value }) => {
    const parts = kind === "bytes" ? fields(value) : undefined;
    return parts?.every((part) => part.kind === kinds[part.number - 1]) ? convert(parts) : undefined;
  };
}

function time(parts: Field[], fraction: string): Tree | undefined {
  if (parts.length === 0) return null;
  const date = new Date(Number(numberOf(parts, 1)) * 1000);
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString().replace(".000", fraction);
}

/** Formats nanoseconds like Go's `time.Duration`. */
function duration(ns: bigint): string {
  if (ns <= 0n) return ns === 0n ? "0s" : `-${duration(-ns)}`;
  if (ns < 1000n) return `${ns}ns`;
  if (ns < 1_000_000n) return `${decimal(ns, 3)}µs`;
  if (ns < 1_000_000_000n) return `${decimal(ns, 6)}ms`;
  const minutes = ns / 60_000_000_000n;
  const head = minutes >= 60n ? `${minutes / 60n}h${minutes % 60n}m` : minutes > 0n ? `${minutes}m` : "";
  return `${head}${decimal(ns % 60_000_000_000n, 9)}s`;
}

function decimal(value: bigint, places: number): string {
  const unit = 10n ** BigInt(places);
  return `${value / unit}.${padded(value % unit, places)}`.replace(/\.?0+$/, "");
}

const padded = (value: bigint, digits: number): string => value.toString().padStart(digits, "0");
