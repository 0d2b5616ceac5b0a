import { expect, test } from "vitest";
import { parse } from "yaml";
import { envelope, field, find, parseYaml, schema } from "../../../kubernetes/fixtures";
import { encode, type Bytes } from "../../bytes";
import { compare } from "../compare";
import { formats } from "../format";
import { manifest, summary } from "./object";
import { SCALARS, WRAPPERS } from "./scalars";
import type { Schema } from "./schema";

const yamlOf = (apiVersion: string, kind: string, body: Bytes) =>
  manifest(envelope(apiVersion, kind, body), { schema }) ?? "";
const pod = (body: Bytes) => parseYaml(yamlOf("v1", "Pod", body));

test("every type in the schema has a decoder", () => {
  const known = { ...SCALARS, ...WRAPPERS, ...schema.messages };
  const definitions = Object.values(schema.messages).flatMap((message) => Object.values(message));
  expect(definitions.filter(([, type]) => !(type.replace(/^(\*|\[]|{})/, "") in known))).toEqual([]);
});

test("unknown and mistyped fields are shown by number", () => {
  const volume = field(1, "data") + field(99, -1n) + field(2, field(99, "inline"));
  const spec = field(1, volume) + field(3, 7n) + field(900, field(1, "a") + field(1, "b")) + field(901, "\xff");
  expect(pod(field(2, spec))["spec"]).toEqual({
    containers: null,
    volumes: [{ name: "data", unknownField99: -1n, "unknownField2.99": "inline" }],
    unknownField3: 7n,
    unknownField900: { unknownField1: ["a", "b"] },
    unknownField901: Buffer.from([0xff]),
  });
  const farFuture = field(8, field(1, 1n << 62n));
  expect(pod(field(1, farFuture)).metadata).toEqual({ unknownField8: { unknownField1: 1n << 62n } });
});

test("an unknown kind keeps its metadata", () => {
  expect(yamlOf("example.com/v1", "Tea", field(1, field(1, "green")) + field(2, 3n))).toBe(
    "apiVersion: example.com/v1\nkind: Tea\nmetadata:\n  name: green\nunknownField2: 3\n",
  );
});

test.each([
  ...[
    "on",
    "N",
    "~",
    "",
    "0644",
    "0o7",
    "1e3",
    "1_000",
    "12:30",
    "2026-01-01",
    "<<",
    "=",
    "a: b",
    "# c",
    "*a",
    "__proto__",
  ],
  ...[" a\n b", "a\n\n", " \n", "a\r\nb", "\0\x7f", "a\u0085b\n", "\\\u2028", "你好", "a\n---\nb"],
])("the string %j reads back in YAML 1.1 and 1.2", (text) => {
  const yaml = yamlOf("v1", "ConfigMap", field(2, field(1, encode(text)) + field(2, encode(text))));
  expect(yaml).not.toMatch(/[\x7f\u0085\u2028]/);
  for (const version of ["1.1", "1.2"] as const) {
    expect(Object.entries((parse(yaml, { version }) as { data: object }).data)).toEqual([[text, text]]);
  }
});

test.each([
  ["Duration", field(1, 0n), "0s"],
  ["Duration", field(1, 1500n), "1.5µs"],
  ["Duration", field(1, 100_000_000n), "100ms"],
  ["Duration", field(1, -90_500_000_000n), "-1m30.5s"],
  ["Duration", field(1, 3_600_000_000_000n), "1h0m0s"],
  ["Time", field(1, -1n), "1969-12-31T23:59:59Z"],
  ["MicroTime", field(1, 0n) + field(2, 42_000n), "1970-01-01T00:00:00.000042Z"],
  ["IntOrString", field(2, -1n), -1n],
  ["Strings", field(1, "a") + field(1, "b"), ["a", "b"]],
  ["JSON", field(1, '{"a":9007199254740993}'), { a: 9007199254740993n }],
  ["JSON", field(1, "{broken"), "{broken"],
])("%s %j has Kubernetes' JSON form", (type, value, expected) => {
  expect(WRAPPERS[type]?.({ number: 1, kind: "bytes", value })).toEqual(expected);
});

test("deep nesting is shown as bytes or text", () => {
  const nested = Array.from({ length: 5000 }).reduce<Bytes>((inner) => field(99, inner), "");
  expect(yamlOf("v1", "Pod", nested)).toContain("!!binary");
  const recursive: Schema = { kinds: { "v1/Pod": "Pod" }, messages: { Pod: { 99: ["child", "*Pod", ""] } } };
  expect(manifest(envelope("v1", "Pod", nested), { schema: recursive })).toContain("!!binary");
  const json = "[".repeat(30_000) + "]".repeat(30_000);
  expect(parseYaml(yamlOf("apps/v1", "ControllerRevision", field(2, field(1, json))))["data"]).toBe(json);
  expect(formats(`{"apiVersion":"a/v1","kind":"A","metadata":{"uid":"1"},"spec":${json}}`)[0]).toBe("json");
});

test("a truncated object is hex, but still has a summary", () => {
  const { value } = find("deployments/shop/web");
  // The envelope ends with two empty fields.
  for (let length = 4; length < value.length - 4; length++) expect(formats(value.slice(0, length))).toEqual(["hex"]);
  expect(compare(value, value.slice(0, 20), { schema })).toBe("binary");
  expect(summary(value.slice(0, 400))).toBe("kind: Deployment, name: web, namespace: shop");
});

test("no corrupt byte makes the decoder throw", () => {
  const { value } = find("leases/");
  for (let at = 0; at < value.length; at++) {
    const corrupt = `${value.slice(0, at)}\xff${value.slice(at + 1)}`;
    expect(() => manifest(corrupt, { schema, managedFields: true })).not.toThrow();
  }
}, 60_000);

test("JSON is an object only if an API server wrote it", () => {
  for (const prefix of ["example.com/", "apiextensions.k8s.io/", "apiregistration.k8s.io/"]) {
    expect(formats(find(prefix).value)).toEqual(["kubernetes", "json", "text", "hex"]);
    expect(summary(find(prefix).value)).toBeDefined();
  }
  expect(formats('{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a"}}')[0]).toBe("json");
});
