/** Holds the unsaved edit outside the views, so that it survives while its author replaces an expired token. */
import { signal } from "@preact/signals";
import type { Pair } from "../api/keys";
import { decode, encode, type Bytes } from "../bytes";
import * as hex from "../value/hex";
import { endLinesAs } from "../value/lines";

/** Larger binary values are replaced by upload, because browsers take seconds to lay out that much hex. */
const HEX_MAX = 16 << 10;

export type Lifetime = "keep" | "none" | "new";

export interface Draft {
  /** The key being edited, or `undefined` for a new key. */
  pair: Pair | undefined;
  /** The version that the edit is based on, used to detect conflicts. */
  base: Pair | undefined;
  /** The name of a new key. */
  name: string;
  /** The editor's content: text or hex digits. */
  text: string;
  /** The value, if it is edited by file upload. */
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

/** Returns the draft fields for editing `base`. */
export function from(base: Pair): Pick<Draft, "base" | "text" | "file"> {
  const form = formOf(base.value);
  const text = form === "text" ? (decode(base.value) ?? "") : form === "hex" ? hex.write(base.value) : "";
  return { base, text, file: form === "file" ? base.value : undefined };
}

/** Chooses the editor for a value: text, hex for binary, or file upload for large binary. */
export function formOf(value: Bytes): "text" | "hex" | "file" {
  if (decode(value) !== undefined) return "text";
  return value.length > HEX_MAX ? "file" : "hex";
}

/** Returns the value to write, or `undefined` if the hex input is invalid. */
export function valueOf({ base, text, file }: Draft): Bytes | undefined {
  if (file !== undefined) return file;
  const was = decode(base?.value ?? "");
  return was === undefined ? hex.read(text) : encode(endLinesAs(was, text));
}
