/** Deeper levels are not indented further, because the output would grow quadratically. */
const INDENT_MAX = 64;

/**
 * Pretty-prints JSON, or returns `undefined` if it is invalid. It works on tokens, because parsing and serializing
 * would round large numbers and drop duplicate names.
 */
export function prettyPrint(text: string): string | undefined {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  const out: string[] = [];
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  for (const [at, token] of tokens.entries()) {
    const previous = tokens[at - 1];
    const opened = previous === "{" || previous === "[";
    if (token === "}" || token === "]") {
      depth--;
      if (!opened) out.push(line());
    } else if (opened) {
      out.push(line());
    }
    if (token === "{" || token === "[") depth++;
    out.push(token);
    if (token === ",") out.push(line());
    if (token === ":") out.push(" ");
  }
  return out.join("");
}

/** Returns whether the text is a JSON object or array. Scalars read better as plain text. */
export const isStructured = (text: string): boolean => /^\s*[[{]/.test(text) && prettyPrint(text) !== undefined;
