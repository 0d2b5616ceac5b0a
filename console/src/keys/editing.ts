/** Holds the unsaved edit outside the views, so that it survives while its author replaces an expired token. */
import { computed, effect, signal } from "@preact/signals";
import type { Pair } from "../api/keys";
import { isDiscarded } from "../api/session";
import { decode, encode, type Bytes } from "../bytes";
import { printable } from "../text";
import * as hex from "../value/hex";
import { fitsEditor } from "../value/layout";
import { endLinesAs, survivesTextArea } from "../value/lines";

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
  /** The initial `name`. */
  folder: string;
  /** The editor's content: text or hex digits. */
  text: string;
  /** The value, if it is edited by file upload. */
  file: Bytes | undefined;
  lifetime: Lifetime;
  seconds: number;
}

export const editing = signal<Draft | undefined>(undefined);

const lifetimeOf = (pair: Pair | undefined): Lifetime => (pair && pair.lease !== "0" ? "keep" : "none");

/** Whether closing the editor would lose changes. */
export const isDirty = computed(() => {
  const draft = editing.value;
  if (!draft) return false;
  const { pair, base, name, folder, lifetime } = draft;
  return name !== folder || lifetime !== lifetimeOf(pair) || valueOf(draft) !== (base?.value ?? "");
});

// Makes the browser ask before a reload or navigation. The reload that ends a session must not be cancelable.
effect(() => {
  if (!isDirty.value || isDiscarded.value) return;
  const ask = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", ask);
  return () => removeEventListener("beforeunload", ask);
});

const NEW = { pair: undefined, base: undefined, name: "", folder: "", text: "", file: undefined, seconds: 60 };

export function create(folder: Bytes): void {
  // A text field would hide or drop the characters that other views escape.
  const name = (folder.length <= HEX_MAX ? printable(folder) : undefined) ?? "";
  editing.value = { ...NEW, name, folder: name, lifetime: "none" };
}

export function edit(pair: Pair): void {
  editing.value = { ...NEW, pair, lifetime: lifetimeOf(pair), ...from(pair) };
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

/** Returns the value as text, if it can be edited as text without changing its other bytes. */
function textOf(value: Bytes): string | undefined {
  const text = decode(value);
  return text !== undefined && fitsEditor(text) && survivesTextArea(text) ? text : undefined;
}

/** Chooses the editor for a value: text, hex for binary, or file upload if it is too large for either. */
export function formOf(value: Bytes): "text" | "hex" | "file" {
  if (textOf(value) !== undefined) return "text";
  return value.length > HEX_MAX ? "file" : "hex";
}

/** Returns the value to write, or `undefined` if the hex input is invalid. */
export function valueOf({ base, text, file }: Draft): Bytes | undefined {
  if (file !== undefined) return file;
  const was = textOf(base?.value ?? "");
  return was === undefined ? hex.read(text) : encode(endLinesAs(was, text));
}
