import { decode, type Bytes } from "./bytes";

/** A run of displayed text. */
export interface Piece {
  text: string;
  /** Whether it is an escape sequence for invisible or invalid characters. */
  isEscape: boolean;
}

/**
 * Characters that are shown as escapes: control, zero-width and bidirectional characters, which could make one key look
 * like another.
 */
const HIDDEN = /\p{C}|\p{Zl}|\p{Zp}|[\u115f\u1160\u3164\uffa0]|\u034f|\u17b4|\u17b5/u;

/** Splits bytes into printable text and escapes, for display on one line. */
export function pieces(bytes: Bytes): Piece[] {
  const text = decode(bytes);
  const units = text === undefined ? Array.from(bytes, byteUnit) : Array.from(text, textUnit);
  const merged: Piece[] = [];
  for (const unit of units) {
    const last = merged.at(-1);
    if (last && last.isEscape === unit.isEscape) last.text += unit.text;
    else merged.push(unit);
  }
  return merged;
}

/** Returns `pieces` as a single string. */
export function plain(bytes: Bytes): string {
  return pieces(bytes)
    .map((piece) => piece.text)
    .join("");
}

function textUnit(character: string): Piece {
  if (!HIDDEN.test(character)) return { text: character, isEscape: false };
  const code = character.codePointAt(0) ?? 0;
  return { text: code < 0x80 ? byteEscape(code) : `\\u{${code.toString(16)}}`, isEscape: true };
}

function byteUnit(byte: string): Piece {
  const code = byte.charCodeAt(0);
  return code >= 0x20 && code < 0x7f ? { text: byte, isEscape: false } : { text: byteEscape(code), isEscape: true };
}

function byteEscape(code: number): string {
  const short = { 9: "\\t", 10: "\\n", 13: "\\r" }[code];
  return short ?? `\\x${code.toString(16).padStart(2, "0")}`;
}

const UNITS = ["B", "kB", "MB", "GB", "TB"];

/** Formats 1234567 as `1.2 MB`. */
export function size(bytes: number): string {
  let unit = 0;
  while (bytes >= 1000 && unit < UNITS.length - 1) {
    bytes /= 1000;
    unit++;
  }
  return `${unit > 0 && bytes < 10 ? bytes.toFixed(1) : Math.round(bytes)} ${UNITS[unit] ?? ""}`;
}

const COUNTS = new Intl.NumberFormat("en");

/** Formats 1234567 as `1,234,567`. */
export const count = (number: number): string => COUNTS.format(number);

/** Formats a lease or member ID in hex, as etcdctl does. */
export const hexId = (id: string): string => BigInt.asUintN(64, BigInt(id)).toString(16);

/** Formats Unix seconds as `2026-01-31T09:30:00Z`, a form that `cetera backup restore --to-time` accepts. */
export const dateTime = (seconds: number): string => new Date(seconds * 1000).toISOString().replace(/\.\d+/, "");
