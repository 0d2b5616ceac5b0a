/**
 * Raw bytes, stored as one character (up to U+00FF) per byte, so that string comparison, prefixes, maps and base64 work
 * directly on keys and values. Use `text.ts` to display them.
 */
export type Bytes = string;

export const fromBase64 = (text: string | undefined): Bytes => atob(text ?? "");
export const toBase64 = (bytes: Bytes): string => btoa(bytes);

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Encodes text as UTF-8. */
export function encode(text: string): Bytes {
  return fromArray(encoder.encode(text));
}

/** Decodes UTF-8, or returns `undefined` if the bytes are invalid. */
export function decode(bytes: Bytes): string | undefined {
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

export function toArray(bytes: Bytes): Uint8Array<ArrayBuffer> {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

/** An argument count for `fromCharCode` that is safe in every browser. */
const PIECE = 0x2000;

export function fromArray(array: Uint8Array): Bytes {
  let bytes = "";
  for (let at = 0; at < array.length; at += PIECE) bytes += String.fromCharCode(...array.subarray(at, at + PIECE));
  return bytes;
}

/** Returns the range end for a prefix. As in etcd, `\0` means the end of the keyspace. */
export function prefixEnd(prefix: Bytes): Bytes {
  let length = prefix.length;
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--;
  if (length === 0) return "\0";
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
}
