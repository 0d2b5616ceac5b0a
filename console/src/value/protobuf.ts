/** Decodes protobuf messages without a schema. */
import { decode, type Bytes } from "../bytes";

export type Field = { number: number } & ({ kind: "number"; value: bigint } | { kind: "bytes"; value: Bytes });

/** Returns the fields, or `undefined` if the bytes are not a valid message. */
export function fields(bytes: Bytes): Field[] | undefined {
  const found: Field[] = [];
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
  const fixed = (width: number): bigint | undefined => {
    const part = bytes.slice(at, (at += width));
    if (part.length < width) return undefined;
    return Array.from(part).reduceRight((value, byte) => (value << 8n) | BigInt(byte.charCodeAt(0)), 0n);
  };
  while (at < bytes.length) {
    const tag = varint();
    if (tag === undefined || tag >> 3n === 0n || tag >> 32n !== 0n) return undefined;
    const number = Number(tag >> 3n);
    const wire = Number(tag & 7n);
    if (wire === 2) {
      const length = varint();
      if (length === undefined || length > BigInt(bytes.length - at)) return undefined;
      const end = at + Number(length);
      found.push({ number, kind: "bytes", value: bytes.slice(at, end) });
      at = end;
      continue;
    }
    const value = wire === 0 ? varint() : wire === 1 ? fixed(8) : wire === 5 ? fixed(4) : undefined;
    if (value === undefined) return undefined;
    found.push({ number, kind: "number", value });
  }
  return found;
}

export function bytesOf(message: Field[], number: number): Bytes | undefined {
  for (const field of message) if (field.number === number && field.kind === "bytes") return field.value;
  return undefined;
}

export function allOf(message: Field[], number: number): Bytes[] {
  return message.flatMap((field) => (field.number === number && field.kind === "bytes" ? [field.value] : []));
}

export function numberOf(message: Field[], number: number): bigint | undefined {
  for (const field of message) if (field.number === number && field.kind === "number") return field.value;
  return undefined;
}

const DEPTH_MAX = 16;

/** Renders a message as indented lines, labeled by field number. */
export function outline(message: Field[], indent: string, depth = 0): string[] {
  return message.flatMap((field) => {
    const name = `${indent}${field.number}:`;
    if (field.kind === "number") return [`${name} ${field.value}`];
    const text = decode(field.value);
    // eslint-disable-next-line no-control-regex
    if (text !== undefined && !/[\x00-\x08\x0e-\x1f]/.test(text)) return [`${name} ${JSON.stringify(text)}`];
    const inner = depth < DEPTH_MAX ? fields(field.value) : undefined;
    if (inner) return [name, ...outline(inner, `${indent}  `, depth + 1)];
    return [`${name} ${field.value.length} bytes`];
  });
}
