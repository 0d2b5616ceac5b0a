/** Decodes protobuf messages without a schema. */
import type { Bytes } from "../bytes";

export type Field = { number: number } & ({ kind: "number"; value: bigint } | { kind: "bytes"; value: Bytes });

/** Returns the fields, or `undefined` if the bytes are not a valid message. */
export function fields(bytes: Bytes): Field[] | undefined {
  const { found, isComplete } = scan(bytes);
  return isComplete ? found : undefined;
}

/** Reads fields until the first error. The last field of an incomplete message may be truncated. */
export function scan(bytes: Bytes): { found: Field[]; isComplete: boolean } {
  const found: Field[] = [];
  const incomplete = { found, isComplete: false };
  let at = 0;
  const varint = (): bigint | undefined => {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      if (Number.isNaN(byte)) return undefined;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return undefined;
  };
  /** Reads a tag or a length. Most have one byte, and need no `bigint`. */
  const count = (): number => (bytes.charCodeAt(at) < 0x80 ? bytes.charCodeAt(at++) : Number(varint() ?? Infinity));
  const fixed = (width: number): bigint | undefined => {
    const part = bytes.slice(at, (at += width));
    if (part.length < width) return undefined;
    return Array.from(part).reduceRight((value, byte) => (value << 8n) | BigInt(byte.charCodeAt(0)), 0n);
  };
  while (at < bytes.length) {
    const tag = count();
    if (tag < 8 || tag >= 2 ** 32) return incomplete;
    const [number, wire] = [tag >>> 3, tag & 7];
    if (wire === 2) {
      const length = count();
      if (length === Infinity) return incomplete;
      const end = at + length;
      found.push({ number, kind: "bytes", value: bytes.slice(at, end) });
      at = end;
      continue;
    }
    const value = wire === 0 ? varint() : wire === 1 ? fixed(8) : wire === 5 ? fixed(4) : undefined;
    if (value === undefined) return incomplete;
    found.push({ number, kind: "number", value });
  }
  return { found, isComplete: at === bytes.length };
}

/** Returns the last value of a length-delimited field, which is empty by default. */
export function bytesOf(message: Field[], number: number): Bytes {
  const field = message.findLast((each) => each.number === number);
  return field?.kind === "bytes" ? field.value : "";
}

/** Returns the last value of a signed integer field, which is 0 by default. */
export function numberOf(message: Field[], number: number): bigint {
  const field = message.findLast((each) => each.number === number);
  return field?.kind === "number" ? BigInt.asIntN(64, field.value) : 0n;
}

/** Groups the occurrences of each field. */
export function byNumber(message: Field[]): Map<number, Field[]> {
  const groups = new Map<number, Field[]>();
  for (const field of message) {
    const group = groups.get(field.number);
    if (group) group.push(field);
    else groups.set(field.number, [field]);
  }
  return groups;
}
