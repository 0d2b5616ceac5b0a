/** Generates commands and code that read or write a key. Keys and values are untrusted and always quoted. */
import { encode, toBase64, type Bytes } from "../bytes";
import { printable } from "../text";

export interface Snippet {
  name: string;
  text: string;
}

/** Longer keys and values get no snippets. */
export const BYTES_MAX = 2048;

/**
 * Quotes one argument for bash, zsh and fish. Returns `undefined` if it contains NUL, which no argument can, or ends with
 * a newline, which command substitution removes.
 */
export function shellWord(bytes: Bytes): string | undefined {
  const text = printable(bytes);
  // The three shells have no escape sequences in common.
  if (text === undefined) return /\0|\n$/.test(bytes) ? undefined : `"$(${printf(bytes)})"`;
  if (/^[\w/][\w@+:,./-]*$/.test(text)) return text;
  // Only fish reads a backslash inside single quotes as an escape, so backslashes stay outside them.
  return text.replace(/(['\\])|[^'\\]+/g, (part, special) => (special ? `\\${part}` : `'${part}'`)) || "''";
}

/** Returns a command that prints any bytes. */
function printf(bytes: Bytes): string {
  const escape = (byte: string) =>
    ({ "\n": "\\n", "%": "%%" })[byte] ?? `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`;
  // The command may be inside `"$(…)"`, where some shells see `!`, `"` and parentheses despite the single quotes.
  return `printf '${bytes.replace(/^-|[^ -~]|[%'"\\!()]/g, escape)}'`;
}

/** Returns a Go string literal. */
export const goLiteral = (bytes: Bytes): string =>
  `"${
    printable(bytes)?.replace(/["\\]/g, "\\$&") ??
    bytes.replace(/[^ -~]|["\\]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`)
  }"`;

/** Returns a Rust string or byte string literal. Rust has the same escapes as Go. */
export const rustLiteral = (bytes: Bytes): string => (printable(bytes) === undefined ? "b" : "") + goLiteral(bytes);

export function toRead(key: Bytes, origin: string): Snippet[] {
  if (key.length > BYTES_MAX) return [];
  return available({
    etcdctl: command("etcdctl get", key),
    curl: curl(`${origin}/v3/kv/range`, `{"key": "${toBase64(key)}"}`),
    Rust: `let found = client.get(${rustLiteral(key)}).await?;`,
    Go: `found, err := client.Get(ctx, ${goLiteral(key)})`,
  });
}

export function toWrite(key: Bytes, value: Bytes, origin: string): Snippet[] {
  if (key.length > BYTES_MAX || value.length > BYTES_MAX) return [];
  return available({
    // Unlike an argument, standard input can carry any value.
    etcdctl:
      printable(value) === undefined
        ? command(`${printf(value)} | etcdctl put`, key)
        : command("etcdctl put", key, value),
    curl: curl(`${origin}/v3/kv/put`, `{"key": "${toBase64(key)}", "value": "${toBase64(value)}"}`),
    Rust: `client.put(${rustLiteral(key)}, ${rustLiteral(value)}).await?;`,
    Go: `_, err := client.Put(ctx, ${goLiteral(key)}, ${goLiteral(value)})`,
  });
}

/** Appends quoted arguments to a command, after `--` if one of them would be parsed as a flag. */
function command(start: string, ...args: Bytes[]): string | undefined {
  const words = args.map(shellWord);
  const guard = args.some((arg) => arg.startsWith("-")) ? ["--"] : [];
  return words.includes(undefined) ? undefined : [start, ...guard, ...words].join(" ");
}

const curl = (url: string, body: string) => command(`curl -s -d '${body}'`, encode(url));

const available = (texts: Record<string, string | undefined>): Snippet[] =>
  Object.entries(texts).flatMap(([name, text]) => (text === undefined ? [] : { name, text }));
