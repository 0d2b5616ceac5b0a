/** Converts a protobuf message to the tree that Go's JSON encoder produces for it. */
import { decode, toArray } from "../../bytes";
import { bytesOf, byNumber, fields, type Field } from "../protobuf";
import { SCALARS, WRAPPERS } from "./scalars";
import type { Definition, Message, Schema } from "./schema";
import { isMapping, type Mapping, type Tree } from "./tree";

/** Deeper messages are shown as bytes, so that they cannot overflow the stack. */
const DEPTH_MAX = 32;

/** Decodes a message. A field that the schema lacks, or that does not have its declared type, is shown by number. */
export function decodeMessage(found: Field[], message: Message, schema: Schema, depth = 0): Mapping {
  const object: Mapping = {};
  const groups = byNumber(found);
  for (const [number, name] of nullable(message)) if (!groups.has(number)) object[name] = null;
  for (const [number, group] of groups) {
    const definition = message[number];
    const value = definition && decodeField(group, definition[1], schema, depth);
    if (!definition || value === undefined) object[`unknownField${number}`] = unknown(group, depth);
    else if (definition[0] === "" && isMapping(value)) inline(object, value, number);
    else if (!isOmitted(value, definition)) object[definition[0]] = value;
  }
  return object;
}

const nullables = new WeakMap<Message, [number, string][]>();

/** Lists the fields that Go prints as null if nil. Any other missing field is newer than the server that wrote the object. */
function nullable(message: Message): [number, string][] {
  const found =
    nullables.get(message) ??
    Object.entries(message)
      .filter(([, [name, type, omit]]) => name && !omit && /^([*[{]|bytes$)/.test(type))
      .map(([number, [name]]): [number, string] => [Number(number), name]);
  nullables.set(message, found);
  return found;
}

/** Adds an embedded struct's fields. Its unknown fields get a path, because the parent may use the same numbers. */
function inline(parent: Mapping, embedded: Mapping, number: number): void {
  for (const [name, value] of Object.entries(embedded)) parent[name.replace(/^unknownField/, `$&${number}.`)] = value;
}

/** Applies Go's rules: a pointer to a zero value is never omitted, and a struct is omitted only by `omitzero`. */
function isOmitted(value: Tree, [, type, omit]: Definition): boolean {
  if (type in SCALARS) return omit !== "" && !value;
  if (omit !== "omitzero" || type.startsWith("*")) return false;
  return value === null || (isMapping(value) && Object.keys(value).length === 0);
}

function decodeField(group: Field[], type: string, schema: Schema, depth: number): Tree | undefined {
  if (type.startsWith("[]")) return all(group.map((field) => decodeValue([field], type.slice(2), schema, depth)));
  if (!type.startsWith("{}")) return decodeValue(group, type.replace("*", ""), schema, depth);
  const entries = all(group.map((field) => decodeEntry(field, type.slice(2), schema, depth)));
  return entries && Object.fromEntries(entries);
}

function decodeEntry(field: Field, type: string, schema: Schema, depth: number): [string, Tree] | undefined {
  const parts = partsOf(field);
  if (!parts?.every(({ number, kind }) => number === 2 || (number === 1 && kind === "bytes"))) return undefined;
  const key = decode(bytesOf(parts, 1));
  const stored = parts.findLast(({ number }) => number === 2) ?? { number: 2, kind: "bytes", value: "" };
  const value = decodeValue([stored], type, schema, depth);
  return key === undefined || value === undefined ? undefined : [key, value];
}

/** Decodes one value. As in protobuf, the last occurrence of a scalar wins, and those of a message are merged. */
function decodeValue(group: Field[], type: string, schema: Schema, depth: number): Tree | undefined {
  const decoder = SCALARS[type] ?? WRAPPERS[type];
  if (decoder) return all(group.map(decoder))?.at(-1);
  const parts = depth < DEPTH_MAX ? all(group.map(partsOf)) : undefined;
  return parts && decodeMessage(parts.flat(), schema.messages[type] ?? {}, schema, depth + 1);
}

/** Guesses the type of each occurrence of a field: an integer, text, a message or bytes. */
function unknown(group: Field[], depth: number): Tree {
  const values = group.map(({ kind, value }): Tree => {
    if (kind === "number") return BigInt.asIntN(64, value);
    const text = decode(value);
    if (text !== undefined && !/[^\P{Cc}\t\n\r]/u.test(text)) return text;
    const parts = depth < DEPTH_MAX ? fields(value) : undefined;
    if (!parts) return toArray(value);
    return Object.fromEntries(
      Array.from(byNumber(parts), ([number, inner]) => [`unknownField${number}`, unknown(inner, depth + 1)]),
    );
  });
  return values.length > 1 ? values : (values[0] ?? null);
}

const partsOf = ({ kind, value }: Field) => (kind === "bytes" ? fields(value) : undefined);

const all = <Item>(items: (Item | undefined)[]): Item[] | undefined =>
  items.every((item) => item !== undefined) ? items : undefined;
