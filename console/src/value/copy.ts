/** Generates commands and code that read or write a key. Keys and values are untrusted and always quoted. */
import { decode, toBase64, type Bytes } from "../bytes";

export interface Snippet {
  name: string;
  text: string;
}

/** Larger values get no write snippets. */
const VALUE_MAX = 2048;

/** Returns whether the bytes are printable UTF-8. */
const isPlain = (bytes: Bytes): boolean => {
  const text = decode(bytes);
  return text !== undefined && !/[\p{C}\p{Zl}\p{Zp}]/u.test(text);
};

const escaped = (bytes: Bytes): string =>
  bytes.replace(/[^ -~]|["'\\$`!]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);

/** Quotes one shell argument, using bash syntax for unprintable bytes. Returns `undefined` if it contains NUL. */
export function shellWord(bytes: Bytes): string | undefined {
  if (bytes.includes("\0")) return undefined;
  if (!isPlain(bytes)) return `$'${escaped(bytes)}'`;
  const text = decode(bytes) ?? "";
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Returns a Rust string or byte string literal. */
export const rustLiteral = (bytes: Bytes): string =>
  isPlain(bytes) ? `"${(decode(bytes) ?? "").replace(/["\\]/g, "\\$&")}"` : `b"${escaped(bytes)}"`;

/** Returns a Go string literal. */
export const goLiteral = (bytes: Bytes): string =>
  isPlain(bytes) ? `"${(decode(bytes) ?? "").replace(/["\\]/g, "\\$&")}"` : `"${escaped(bytes)}"`;

export function toRead(key: Bytes, origin: string): Snippet[] {
  const word = shellWord(key);
  return [
    ...(word === undefined ? [] : [{ name: "etcdctl", text: `etcdctl get ${guarded(word)}` }]),
    { name: "curl", text: `curl -s ${origin}/v3/kv/range -d '{"key": "${toBase64(key)}"}'` },
    { name: "Rust", text: `let found = client.get(${rustLiteral(key)}).await?;` },
    { name: "Go", text: `found, err := client.Get(ctx, ${goLiteral(key)})` },
  ];
}

export function toWrite(key: Bytes, value: Bytes, origin: string): Snippet[] {
  if (value.length > VALUE_MAX) return [];
  const words = [shellWord(key), shellWord(value)];
  const [word, text] = words;
  return [
    ...(word === undefined || text === undefined
      ? []
      : [{ name: "etcdctl", text: `etcdctl put ${guarded(word, text)} ${text || "''"}` }]),
    {
      name: "curl",
      text: `curl -s ${origin}/v3/kv/put -d '{"key": "${toBase64(key)}", "value": "${toBase64(value)}"}'`,
    },
    { name: "Rust", text: `client.put(${rustLiteral(key)}, ${rustLiteral(value)}).await?;` },
    { name: "Go", text: `_, err := client.Put(ctx, ${goLiteral(key)}, ${goLiteral(value)})` },
  ];
}

/** Inserts `--` if an argument would otherwise be parsed as a flag. */
const guarded = (word: string, next = ""): string =>
  /^('|\$')?-/.test(word) || /^('|\$')?-/.test(next) ? `-- ${word}` : word;
