/**
 * Decodes Kubernetes objects, which are protobuf messages in an envelope that names their kind. The metadata, common to
 * all kinds, is shown by name and the other fields by number.
 */
import { decode, type Bytes } from "../bytes";
import { allOf, bytesOf, fields, numberOf, outline, type Field } from "./protobuf";

const MAGIC = "k8s\0";

export const isKubernetes = (value: Bytes): boolean => value.startsWith(MAGIC);

/** Renders the object like a manifest, or returns `undefined` if it cannot be decoded. */
export function manifest(value: Bytes): string | undefined {
  if (!isKubernetes(value)) return undefined;
  const envelope = fields(value.slice(MAGIC.length));
  const type = envelope && fields(bytesOf(envelope, 1) ?? "");
  const object = envelope && fields(bytesOf(envelope, 2) ?? "");
  if (!type || !object) return undefined;
  const metadata = fields(bytesOf(object, 1) ?? "");
  const rest = object.filter((field) => field.number !== 1 || !metadata);
  return [
    ...entry("apiVersion", text(type, 1)),
    ...entry("kind", text(type, 2)),
    ...(metadata ? ["metadata:", ...about(metadata)] : []),
    ...(rest.length > 0 ? ["# Remaining fields, by protobuf field number:", ...outline(rest, "")] : []),
  ].join("\n");
}

/** Renders an ObjectMeta message. */
function about(metadata: Field[]): string[] {
  const time = (number: number) => {
    const seconds = numberOf(fields(bytesOf(metadata, number) ?? "") ?? [], 1);
    return seconds === undefined ? undefined : new Date(Number(seconds) * 1000).toISOString().replace(".000", "");
  };
  const owners = allOf(metadata, 13).map((owner) => fields(owner) ?? []);
  return [
    ...entry("  name", text(metadata, 1)),
    ...entry("  namespace", text(metadata, 3)),
    ...entry("  uid", text(metadata, 5)),
    ...entry("  generation", numberOf(metadata, 7)?.toString()),
    ...entry("  creationTimestamp", time(8)),
    ...entry("  deletionTimestamp", time(9)),
    ...map("labels", metadata, 11),
    ...map("annotations", metadata, 12),
    ...list(
      "ownerReferences",
      owners.map((owner) => [text(owner, 1), text(owner, 3)].filter(Boolean).join("/")),
    ),
    ...list(
      "finalizers",
      allOf(metadata, 14).map((name) => decode(name) ?? ""),
    ),
  ];
}

const text = (message: Field[], number: number) => decode(bytesOf(message, number) ?? "") ?? undefined;
const scalar = (value: string) => (/^[\w./:@-]+( [\w./:@-]+)*$/.test(value) ? value : JSON.stringify(value));
const entry = (name: string, value: string | undefined) => (value ? [`${name}: ${scalar(value)}`] : []);
const list = (name: string, items: string[]) =>
  items.length > 0 ? [`  ${name}:`, ...items.map((item) => `    - ${scalar(item)}`)] : [];

function map(name: string, message: Field[], number: number): string[] {
  const entries = allOf(message, number).map((pair) => fields(pair) ?? []);
  const lines = entries.map((pair) => `    ${scalar(text(pair, 1) ?? "")}: ${scalar(text(pair, 2) ?? "")}`);
  return lines.length > 0 ? [`  ${name}:`, ...lines] : [];
}
