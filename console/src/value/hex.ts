import type { Bytes } from "../bytes";

const WIDTH = 16;

const digits = (byte: string): string => byte.charCodeAt(0).toString(16).padStart(2, "0");

/** Returns the number of lines in the hex dump. */
export const lineCount = (bytes: Bytes): number => Math.ceil(bytes.length / WIDTH);

/** Returns line `at` of the hex dump: offset, bytes and printable characters. */
export function line(bytes: Bytes, at: number): string {
  const part = Array.from(bytes.slice(at * WIDTH, (at + 1) * WIDTH));
  const place = (at * WIDTH).toString(16).padStart(6, "0");
  const hex = part.map(digits);
  const halves = [hex.slice(0, WIDTH / 2), hex.slice(WIDTH / 2)].map((half) => half.join(" "));
  const text = part.map((byte) => (byte >= " " && byte < "\x7f" ? byte : "·")).join("");
  return `${place}  ${halves.join("  ").padEnd(WIDTH * 3)}  ${text}`;
}

/** Encodes bytes as hex digits for editing. */
export const write = (bytes: Bytes): string => Array.from(bytes, digits).join(" ");

/** Decodes hex digits, or returns `undefined` if they are invalid. */
export function read(text: string): Bytes | undefined {
  const compact = text.replace(/\s/g, "");
  if (compact.length % 2 !== 0 || !/^[0-9a-f]*$/i.test(compact)) return undefined;
  return (compact.match(/../g) ?? []).map((pair) => String.fromCharCode(parseInt(pair, 16))).join("");
}
