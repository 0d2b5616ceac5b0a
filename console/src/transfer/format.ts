/** Writes the JSON Lines format of `cetera ctl export`, and defines the types for reading an import file. */
import type { Pair } from "../api/keys";
import { decode, toBase64, type Bytes } from "../bytes";
import { hexId } from "../text";

/** The size limit for exported and imported files, because the browser holds a whole file in memory. */
export const FILE_BYTES_MAX = 64_000_000;

export type Entry = Pick<Pair, "key" | "value" | "lease">;

/** The options that affect how a file is read. They match the flags of `cetera ctl import`. */
export interface ReadOptions {
  encoding: "auto" | "text" | "base64";
  leases: "keep" | "drop";
  allowPartial: boolean;
  allowEmptyValues: boolean;
}

export const READ_DEFAULTS: ReadOptions = {
  encoding: "auto",
  leases: "keep",
  allowPartial: false,
  allowEmptyValues: false,
};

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
  | "truncated"
  | "pairs"
  | "ambiguous"
  | "mixed"
  | "half"
  | "keysOnly"
  | "partial"
  | "countOnly"
  | "roundedLease"
  | "tooLarge";

/** A line of an import file is invalid. Lines are numbered from 1. */
export class LineError extends Error {
  constructor(
    readonly line: number,
    readonly fault: Fault,
    /** The field at fault, or the other line in a conflict between two pairs. */
    readonly detail = "",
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
  // As in `cetera export`: these characters control a terminal, reorder text or break lines.
  const escape = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `${JSON.stringify(record).replace(/[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g, escape)}\n`;
}
