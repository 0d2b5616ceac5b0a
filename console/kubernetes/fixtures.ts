/** Reads the schema and the recorded objects for the tests, and encodes other objects. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { parse } from "yaml";
import type { Bytes } from "../src/bytes";
import type { Schema } from "../src/value/kubernetes/schema";

export interface Recorded {
  key: string;
  revision: number;
  value: Bytes;
  /** The object as kubectl returned it, in YAML, unless the API does not serve it. */
  kubectl?: string;
}

const read = (path: string) => readFileSync(new URL(path, import.meta.url));

export const schema = JSON.parse(read("../public/kubernetes.json").toString()) as Schema;
export const recorded = JSON.parse(gunzipSync(read("recorded.json.gz")).toString()) as Recorded[];

/** Returns the first recorded object under `/registry/PREFIX`. */
export function find(prefix: string): Recorded {
  const found = recorded.find(({ key }) => key.startsWith(`/registry/${prefix}`));
  if (!found) throw new Error(`the recording has no ${prefix}`);
  return found;
}

/** Parses the version of YAML that Kubernetes uses. */
export const parseYaml = (text = "") =>
  parse(text, { version: "1.1", intAsBigInt: true }) as Record<string, unknown> & { metadata: Record<string, unknown> };

const varint = (value: bigint): Bytes =>
  value < 128n
    ? String.fromCharCode(Number(value))
    : String.fromCharCode(Number(value % 128n) + 128) + varint(value >> 7n);

export const field = (number: number, value: Bytes | bigint): Bytes =>
  typeof value === "bigint"
    ? varint(BigInt(number * 8)) + varint(BigInt.asUintN(64, value))
    : varint(BigInt(number * 8 + 2)) + varint(BigInt(value.length)) + value;

export const envelope = (apiVersion: string, kind: string, body: Bytes): Bytes =>
  `k8s\0${field(1, field(1, apiVersion) + field(2, kind))}${field(2, body)}`;
