/** Represents a decoded object, reads it from JSON and prints it as YAML. */
import { Document, parse, Scalar, visit } from "yaml";
import { decode, toArray, type Bytes } from "../../bytes";

export type Tree = null | boolean | number | bigint | string | Uint8Array | Tree[] | Mapping;

export interface Mapping {
  [name: string]: Tree;
}

/** Deeper JSON could overflow the stack when it is printed. */
const DEPTH_MAX = 128;

/** Characters that YAML forbids or reads as line breaks, or that reorder text. The library does not escape them. */
const UNPRINTABLE = /[\x7f-\x9f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

export const isMapping = (tree: unknown): tree is Mapping =>
  typeof tree === "object" && tree !== null && !Array.isArray(tree) && !(tree instanceof Uint8Array);

/** Returns the text, or the bytes if they are not UTF-8. */
export const textOrBinary = (bytes: Bytes): Tree => decode(bytes) ?? toArray(bytes);

/** Parses JSON without rounding integers. Returns `undefined` if it is invalid or too deep. */
export function parseJson(bytes: Bytes): Tree | undefined {
  const text = decode(bytes) ?? "";
  try {
    const tree = JSON.parse(text) as Tree;
    if (!fits(tree, DEPTH_MAX)) return undefined;
    // The YAML parser is exact, but much slower.
    return /(^|[:,[])\s*-?\d{16}/.test(text) ? (parse(text, { intAsBigInt: true, uniqueKeys: false }) as Tree) : tree;
  } catch {
    return undefined;
  }
}

const fits = (tree: unknown, depth: number): boolean =>
  typeof tree !== "object" || !tree || (depth > 0 && Object.values(tree).every((child) => fits(child, depth - 1)));

/** Prints YAML in kubectl's layout. Kubernetes reads YAML 1.1, in which strings such as `on` need quotes. */
export function toYaml(tree: Tree): string {
  const options = { compat: "yaml-1.1", sortMapEntries: true, aliasDuplicateObjects: false };
  const document = new Document(tree, { ...options, customTags: ["binary"] });
  visit(document, {
    Scalar: (_, node) => {
      const { value } = node;
      const needsQuotes = typeof value === "string" && (/^(=|<<|\s*)$/.test(value) || value.search(UNPRINTABLE) >= 0);
      if (needsQuotes) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return document
    .toString({ lineWidth: 0, indentSeq: false, doubleQuotedAsJSON: true })
    .replace(UNPRINTABLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
