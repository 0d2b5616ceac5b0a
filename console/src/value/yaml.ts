/** Recognizes and prints YAML in linear time. It never parses YAML, so aliases and nesting cost nothing. */
import { SPACES_MAX, tokenize } from "./json";

/** Deeper values could overflow the stack. */
export const DEPTH_MAX = 200;
/** YAML requires `?` before a longer name. */
const NAME_MAX = 1000;
const SAMPLE_LENGTH = 4096;

/** Characters that YAML forbids or reads as line breaks, or that reorder text. */
const UNPRINTABLE = /(?![\t\n])[\p{Cc}\p{Cs}\p{Bidi_Control}\u2028\u2029\ufeff\ufffe\uffff]/gu;
/** Strings that YAML 1.1, which Kubernetes reads, or YAML 1.2 would take for another type. */
const TYPED =
  /^(y|n|yes|no|on|off|true|false|null|~|=|<<|[-+]?(0[xob][\da-f_]+|\.inf|\.nan|[\d_:]*(\.[\d_]*)?(e[-+]?\d+)?))$|^\d{4}-\d\d?-\d\d?($|[t ])/i;
/** Strings that contain YAML syntax. */
const SYNTAX = /^[\s,[\]{}#&*!|>'"%@`]|^([-?]|---|\.\.\.)(\s|$)|:(\s|$)|\s#|\s$|[\t\n]/;

/** Converts JSON to YAML. */
export function fromJson(text: string): string | undefined {
  const tokens = tokenize(text);
  return tokens && print(tokens);
}

/** Prints JSON tokens in kubectl's layout. A value that is too deep for that is printed on one line, in flow style. */
export function print(tokens: string[]): string {
  const out: string[] = [];
  let [at, spaces] = [0, 0];
  const line = (depth: number) => {
    spaces += 2 * depth;
    return spaces > SPACES_MAX ? "" : `\n${"  ".repeat(depth)}`;
  };
  /** Prints the value at `at`, which follows either a name or, if `isItem`, a dash. Returns whether it fits. */
  const value = (depth: number, isItem: boolean): boolean => {
    const token = tokens[at++] ?? "";
    const end = token === "{" ? "}" : token === "[" ? "]" : "";
    if (end === "" || tokens[at] === end) {
      out.push(isItem ? "" : " ", end ? token + (tokens[at++] ?? "") : scalar(token, () => line(depth || 1)));
      return spaces <= SPACES_MAX;
    }
    const own = end === "]" && !isItem ? depth - 1 : depth;
    for (let isFirst = true; isFirst || tokens[at++] !== end; isFirst = false) {
      if (!isFirst || !isItem) out.push(line(own));
      if (end === "]") out.push("- ");
      else {
        const name = scalar(tokens[at] ?? "");
        out.push(name.length > NAME_MAX ? `? ${name}${line(own)}:` : `${name}:`);
        at += 2;
      }
      if (own >= DEPTH_MAX || !value(own + 1, end === "]")) return false;
    }
    return true;
  };
  const flow = (token: string) => (token === ":" ? ": " : token);
  return `${value(0, true) ? out.join("") : escape(tokens.map(flow).join(""))}\n`;
}

/** Converts a JSON scalar. With `line`, which starts an indented line, text of several lines becomes a block. */
function scalar(token: string, line?: () => string): string {
  if (!token.startsWith('"')) return token;
  const text = JSON.parse(token) as string;
  if (text.search(UNPRINTABLE) >= 0) return escape(JSON.stringify(text));
  if (!SYNTAX.test(text) && !TYPED.test(text)) return text;
  const ending = text.slice(text.trimEnd().length);
  if (!line || !text.includes("\n") || /^\s/.test(text) || /[^\n]/.test(ending)) return JSON.stringify(text);
  const header = ["|-", "|"][ending.length] ?? "|+";
  const lines = (ending ? text.slice(0, -1) : text).split("\n");
  return header + lines.map((each) => (each ? line() + each : "\n")).join("");
}

const escape = (json: string): string =>
  json.replace(UNPRINTABLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Returns whether the text starts like YAML: several lines, of which the unindented ones are entries or items. */
export function isYaml(text: string): boolean {
  const lines = text.slice(0, SAMPLE_LENGTH).split("\n");
  if (text.length > SAMPLE_LENGTH) lines.pop();
  const content = lines.filter((line) => !/^\s*(#|$)/.test(line));
  const outer = content.filter((line) => /^[^\s\]}]/.test(line));
  const isEntry = (line: string) => /^(---|\.\.\.|-|([\w./-]+( [\w./-]+)*|"[^"]*"|'[^']*') *:)(\s|$)/.test(line);
  return content.length > 1 && outer.length > 0 && outer.every(isEntry);
}
