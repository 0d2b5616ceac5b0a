import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { encode } from "../bytes";
import { LineError, READ_DEFAULTS, writeLine, type ReadOptions } from "./format";
import { readFile } from "./read";

const pair = (key: string, value: string, lease = "0") => ({ key, value, lease, created: 2, modified: 5, version: 3 });
const REVISIONS = '"create_revision":2,"mod_revision":5,"version":3';

test("text is written as JSON strings and other bytes as base64", () => {
  expect(writeLine(pair("/a", encode('é"\\\n\x01\x7f\u2028')))).toBe(
    `{"key":"/a","value":"é\\"\\\\\\n\\u0001\\u007f\\u2028",${REVISIONS}}\n`,
  );
  expect(writeLine(pair("\xff", "\xed\xa0\x80", "9007199254740993"))).toBe(
    `{"key_base64":"/w==","value_base64":"7aCA",${REVISIONS},"lease":"0020000000000001"}\n`,
  );
});

test("keys, values and lease IDs round-trip", () => {
  const everyByte = String.fromCharCode(...Array(256).keys());
  const entries = [
    { key: encode("\ufeffkey"), value: encode("\ufeffvalue"), lease: "9007199254740993" },
    { key: everyByte, value: everyByte, lease: "-1" },
    { key: "\0", value: "", lease: "-9223372036854775808" },
    { key: encode("😀"), value: encode("\r\n\ufffd"), lease: "0" },
  ];
  const file = entries.map(({ key, value, lease }) => writeLine(pair(key, value, lease))).join("");
  expect(readFile(encode(file))).toEqual(entries);
});

test("a BOM, CRLF, blank lines and a missing final newline are accepted", () => {
  const file = '\ufeff{"key":"a","value":"\\ud83d\\ude00"}\r\n\r\n \t\n{"key":"b","value":""}';
  expect(readFile(encode(file))).toEqual([
    { key: "a", value: encode("😀"), lease: "0" },
    { key: "b", value: "", lease: "0" },
  ]);
  expect(readFile("")).toEqual([]);
});

test.each([
  ['{"key":"b","value":"\xff"}', "utf8", ""],
  ['{"key":"b","value":"\\ud800"}', "surrogate", "value"],
  ['{"key":"\\udc00\\ud800","value":""}', "surrogate", "key"],
  ['{"key":"b","value":"', "truncated", ""],
  ['["b","c"]', "json", ""],
  ["null", "json", ""],
  ['{"key":"b"}', "missing", "value"],
  ['{"key":"","value":""}', "emptyKey", ""],
  ['{"key":"b","key_base64":"Yg==","value":""}', "both", "key"],
  ['{"key":"b","value":1}', "notString", "value"],
  ['{"key":"b","value_base64":"Yg"}', "base64", "value_base64"],
  ['{"key":"b","value":"","lease":7}', "lease", ""],
  ['{"key":"b","value":"","leas":"7"}', "unknown", "leas"],
  ['{"key":"b","value":"\\":","v\\u0061lue":""}', "repeated", "value"],
  ['{"key":"b","value":"","lease":"10000000000000000"}', "lease", ""],
  ['{"key_base64":"YQ==","value":""}', "duplicate", "1"],
] as const)("%s is reported with its line number", (line, fault, detail) => {
  expect(() => readFile(`{"key":"a","value":""}\n\n${line}\n`)).toThrow(new LineError(3, fault, detail));
});

test("a value that cannot fit in a request is rejected", () => {
  expect(() => readFile(`{"key":"a","value":"${"x".repeat(1536 << 10)}"}`)).toThrow(new LineError(1, "tooLarge", ""));
});

interface Vector {
  name: string;
  options?: Partial<ReadOptions>;
  input: string;
  pairs?: [string, string, string][];
  line?: number;
  fault?: string;
}

const vectors = new URL("../../../crates/ctl/tests/import-vectors.json", import.meta.url);

test.each(JSON.parse(readFileSync(vectors, "utf8")) as Vector[])("shared vector: $name", (vector) => {
  const read = () => readFile(encode(vector.input), { ...READ_DEFAULTS, ...vector.options });
  if (vector.pairs) expect(read().map(({ key, value, lease }) => [key, value, lease])).toEqual(vector.pairs);
  else expect(read).toThrow(`line ${vector.line}: ${vector.fault} `);
});

test("a truncated response is never accepted", () => {
  const response = '{"header":{"revision":2},"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg=="}],"count":2}';
  expect(readFile(response)).toHaveLength(2);
  for (let length = 1; length < response.length; length++) {
    expect(() => readFile(response.slice(0, length))).toThrow(new LineError(1, "truncated"));
  }
});
