/**
 * Recognizes and renders the objects that a Kubernetes API server stores. Most built-in kinds are protobuf messages in
 * an envelope that names the kind. CRDs, custom resources and APIServices are JSON.
 */
import type { Bytes } from "../../bytes";
import { bytesOf, fields, scan, type Field } from "../protobuf";
import { decodeMessage } from "./message";
import type { Message, Schema } from "./schema";
import { isMapping, parseJson, textOrBinary, toYaml, type Mapping } from "./tree";

export interface Options {
  schema: Schema;
  /** The key's mod revision, which the API server reports as `resourceVersion` but does not store. */
  revision?: number | undefined;
  /** Whether to include `metadata.managedFields`, which kubectl hides by default. */
  managedFields?: boolean;
}

const MAGIC = "k8s\0";
const UNKNOWN_KIND: Message = { 1: ["metadata", "meta/v1.ObjectMeta", ""] };

export const isProtobuf = (value: Bytes): boolean => value.startsWith(MAGIC);
export const isEncrypted = (value: Bytes): boolean => value.startsWith("k8s:enc:");
export const isObject = (value: Bytes): boolean => (unwrap(value) ?? jsonObject(value)) !== undefined;

/** Renders an object as `kubectl get -o yaml` does, or returns `undefined` if the value is not an object. */
export function manifest(value: Bytes, { schema, revision, managedFields }: Options): string | undefined {
  const object = protobufObject(value, schema) ?? jsonObject(value);
  const metadata = object?.["metadata"];
  if (isMapping(metadata)) {
    if (revision) metadata["resourceVersion"] = String(revision);
    if (!managedFields) delete metadata["managedFields"];
  }
  return object && toYaml(object);
}

/** Returns a one-line description if the bytes look like the start of an object. It needs no schema. */
export function summary(start: Bytes): Bytes | undefined {
  if (!isProtobuf(start)) return /^\{("kind":"\w+",)?"apiVersion":"[\w.-]+\/v\d/.test(start) ? start : undefined;
  const inside = (message: Field[], number: number) => scan(bytesOf(message, number)).found;
  const envelope = scan(start.slice(MAGIC.length)).found;
  const kind = bytesOf(inside(envelope, 1), 2);
  const metadata = inside(inside(envelope, 2), 1);
  const facts = Object.entries({ kind, name: bytesOf(metadata, 1), namespace: bytesOf(metadata, 3) });
  return kind ? facts.flatMap(([name, fact]) => (fact ? `${name}: ${fact}` : [])).join(", ") : undefined;
}

function unwrap(value: Bytes) {
  const envelope = isProtobuf(value) ? fields(value.slice(MAGIC.length)) : undefined;
  if (!envelope?.some(({ number, kind }) => number === 2 && kind === "bytes")) return undefined;
  const type = fields(bytesOf(envelope, 1)) ?? [];
  const [apiVersion, kind, body] = [bytesOf(type, 1), bytesOf(type, 2), fields(bytesOf(envelope, 2))];
  return kind && body ? { apiVersion, kind, body } : undefined;
}

function protobufObject(value: Bytes, schema: Schema): Mapping | undefined {
  const unwrapped = unwrap(value);
  if (!unwrapped) return undefined;
  const { apiVersion, kind, body } = unwrapped;
  const message = schema.messages[schema.kinds[`${apiVersion}/${kind}`] ?? ""] ?? UNKNOWN_KIND;
  return { apiVersion: textOrBinary(apiVersion), kind: textOrBinary(kind), ...decodeMessage(body, message, schema) };
}

/** Requires a UID, which the API server assigns, so that a manifest that a user stored remains JSON. */
function jsonObject(value: Bytes): Mapping | undefined {
  const object = value.startsWith('{"') && value.includes('"apiVersion"') ? parseJson(value) : undefined;
  if (!isMapping(object)) return undefined;
  const { apiVersion, kind, metadata } = object;
  return apiVersion && kind && isMapping(metadata) && metadata["uid"] ? object : undefined;
}
