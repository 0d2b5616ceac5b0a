/** Holds the unsaved edit outside the views, so that it survives while its author replaces an expired token. */
import { signal } from "@preact/signals";
import type { Pair } from "../api/keys";
import { decode, encode, type Bytes } from "../bytes";
import * as hex from "../value/hex";
import { endLinesAs } from "../value/lines";

/** Nobody types more bytes than these as digits, and browsers take seconds to set them out. */
const HEX_MAX = 16 << 10;

export type Lifetime = "keep" | "none" | "new";

export interface Draft {
  /** The key that is changed; `undefined`: a new one. */
  pair: Pair | undefined;
  /** What the new value is to replace: the key as the writer saw it last. */
  base: Pair | undefined;
  /** Of a new key. */
  name: string;
  /** As typed: the value's text or its digits. */
  text: string;
  /** What stands in place of typing. */
  file: Bytes | undefined;
  lifetime: Lifetime;
  seconds: number;
}

export const editing = signal<Draft | undefined>(undefined);

const NEW = { pair: undefined, base: undefined, name: "", text: "", file: undefined, seconds: 60 };

export function create(folder: Bytes): void {
  editing.value = { ...NEW, name: decode(folder) ?? "", lifetime: "none" };
}

export function edit(pair: Pair): void {
  const lifetime = pair.lease === "0" ? "none" : "keep";
  editing.value = { ...NEW, pair, lifetime, ...from(pair) };
}

export function change(part: Partial<Draft>): void {
  if (editing.value) editing.value = { ...editing.value, ...part };
}

/** Begins with what is there. */
export function from(base: Pair): Pick<Draft, "base" | "text" | "file"> {
  const form = formOf(base.value);
  const text = form === "text" ? (decode(base.value) ?? "") : form === "hex" ? hex.write(base.value) : "";
  return { base, text, file: form === "file" ? base.value : undefined };
}

/** How a value is written: what is not text as digits, and if it is long as a file. */
export function formOf(value: Bytes): "text" | "hex" | "file" {
  if (decode(value) !== undefined) return "text";
  return value.length > HEX_MAX ? "file" : "hex";
}

/** The value that is written; `undefined` if it cannot be read. */
export function valueOf({ base, text, file }: Draft): Bytes | undefined {
  if (file !== undefined) return file;
  const was = decode(base?.value ?? "");
  return was === undefined ? hex.read(text) : encode(endLinesAs(was, text));
}
