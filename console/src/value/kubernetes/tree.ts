/** Represents a decoded object, reads it from JSON and prints it as YAML. */
import { decode, fromArray, toArray, toBase64, type Bytes } from "../../bytes";
import { tokenize } from "../json";
import { DEPTH_MAX, print } from "../yaml";

export type Tree = null | boolean | number | bigint | string | Uint8Array | Tree[] | Mapping;

export interface Mapping {
  [name: string]: Tree;
}

export const isMapping = (tree: unknown): tree is Mapping =>
  typeof tree === "object" && tree !== null && !Array.isArray(tree) && !(tree instanceof Uint8Array);

/** Returns the text, or the bytes if they are not UTF-8. */
export const textOrBinary = (bytes: Bytes): Tree => decode(bytes) ?? toArray(bytes);

/** Parses JSON without rounding integers. Returns `undefined` if it is invalid, too deep, or overflows a float. */
export function parseJson(bytes: Bytes): Tree | undefined {
  const tokens = tokenize(decode(bytes) ?? "");
  if (!tokens) return undefined;
  let at = 0;
  const read = (depth: number): Tree | undefined => {
    const token = tokens[at++] ?? "";
    if (token !== "{" && token !== "[") {
      const value = JSON.parse(token) as Tree;
      if (typeof value !== "number") return value;
      return !Number.isFinite(value) ? undefined : /^-?\d{16,}$/.test(token) ? BigInt(token) : value;
    }
    const entries: [string, Tree][] = [];
    while (tokens[at] !== "}" && tokens[at] !== "]") {
      if (tokens[at] === ",") at++;
      const name = token === "{" ? (JSON.parse(tokens[(at += 2) - 2] ?? "") as string) : "";
      const value = depth < DEPTH_MAX ? read(depth + 1) : undefined;
      if (value === undefined) return undefined;
      entries.push([name, value]);
    }
    at++;
    return token === "{" ? Object.fromEntries(entries) : entries.map(([, value]) => value);
  };
  return read(0);
}

/** Prints YAML with sorted names, as kubectl does. */
export function toYaml(tree: Tree): string {
  const tokens: string[] = [];
  const add = (value: Tree): void => {
    if (value instanceof Uint8Array) tokens.push(`!!binary ${toBase64(fromArray(value))}`);
    else if (Array.isArray(value)) {
      tokens.push("[");
      value.forEach((item, at) => {
        if (at > 0) tokens.push(",");
        add(item);
      });
      tokens.push("]");
    } else if (isMapping(value)) {
      tokens.push("{");
      Object.keys(value)
        .sort()
        .forEach((name, at) => {
          if (at > 0) tokens.push(",");
          tokens.push(JSON.stringify(name), ":");
          add(value[name] ?? null);
        });
      tokens.push("}");
    } else tokens.push(typeof value === "string" ? JSON.stringify(value) : String(value));
  };
  add(tree);
  return print(tokens);
}
