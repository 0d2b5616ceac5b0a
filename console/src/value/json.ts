/** Formats JSON by its tokens, because parsing and serializing would round large numbers and drop duplicate names. */

/** Indentation grows with depth, so a value that needs more spaces than this is shown without any. */
export const SPACES_MAX = 8 << 20;

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns the tokens, or `undefined` if the text is not JSON. */
export const tokenize = (text: string): string[] | undefined =>
  isJson(text) ? (text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? []) : undefined;

/** Pretty-prints JSON, or returns `undefined` if it is invalid. */
export function prettyPrint(text: string): string | undefined {
  const tokens = tokenize(text);
  if (!tokens) return undefined;
  const out: string[] = [];
  let [depth, spaces, previous] = [0, 0, ""];
  for (const token of tokens) {
    const [opened, closes] = [previous === "{" || previous === "[", token === "}" || token === "]"];
    if (opened) depth++;
    if (closes) depth--;
    if (opened !== closes || previous === ",") {
      spaces += 2 * depth;
      if (spaces > SPACES_MAX) return text;
      out.push(`\n${"  ".repeat(depth)}`);
    }
    out.push(token === ":" ? ": " : token);
    previous = token;
  }
  return out.join("");
}

/** Returns whether the text is a JSON object or array. Scalars read better as plain text. */
export const isStructured = (text: string): boolean => /^\s*[[{]/.test(text) && isJson(text);
