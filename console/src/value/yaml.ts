import { isCollection, parseDocument, visit } from "yaml";

/** Longer texts take too long to parse. */
const LENGTH_MAX = 256 << 10;

/** Converts JSON to YAML. */
export function fromJson(text: string): string | undefined {
  if (text.length > LENGTH_MAX) return undefined;
  const document = parseDocument(text, { intAsBigInt: true, uniqueKeys: false, logLevel: "silent" });
  if (document.errors.length > 0) return undefined;
  visit(document, {
    Collection: (_, node) => {
      node.flow = node.items.length === 0;
    },
    Scalar: (_, node) => {
      if (typeof node.value === "string") delete node.type;
    },
  });
  return document.toString({ lineWidth: 0 });
}

/** Returns whether the text looks like YAML: multiple lines that form a list or a map. */
export function isYaml(text: string): boolean {
  if (text.length > LENGTH_MAX || !/\n\s*\S/.test(text) || !/^(---|[\w"'./-]+\s*:(\s|$)|-\s)/m.test(text)) return false;
  const document = parseDocument(text, { logLevel: "silent" });
  return document.errors.length === 0 && isCollection(document.contents);
}
