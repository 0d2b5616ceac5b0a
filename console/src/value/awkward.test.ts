/** Sends awkward and large values through every format. Quadratic work on the large ones would take hours. */
import { expect, test } from "vitest";
import { parse } from "yaml";
import { combine, fragments, repeated, SEED } from "../../browser/awkward";
import { envelope, field, schema } from "../../kubernetes/fixtures";
import { decode, encode, toBase64 } from "../bytes";
import { plain } from "../text";
import { compare } from "./compare";
import { formats, show } from "./format";
import { prettyPrint } from "./json";
import { fromJson } from "./yaml";

const TIMEOUT_MS = 120_000;
const SHOWN_MAX = 20_000_000;

test(
  `JSON reads back from its YAML and its formatted form (seed ${SEED})`,
  () => {
    const syntax = ["a", "1", "e", ":", "-", "?", "#", " ", "\n", "\n", "\t", ".", "---", "0x", "_", "|"];
    const texts = [...fragments, ...combine(100, 1), ...combine(600, 2, syntax), "k".repeat(1100)];
    for (const text of texts.flatMap((bytes) => decode(bytes) ?? [])) {
      const value = [{ [text]: text, list: [text, [text, []], { [text]: [{}, null, 1.5] }] }, text];
      const json = JSON.stringify(value);
      expect(prettyPrint(json)).toBe(JSON.stringify(value, undefined, 2));
      for (const version of ["1.1", "1.2"] as const) expect(parse(fromJson(json) ?? "", { version })).toEqual(value);
    }
  },
  TIMEOUT_MS,
);

function showAll(value: string): void {
  for (const format of formats(value)) expect(show(value, format, { schema }).length).toBeLessThan(SHOWN_MAX);
}

test.each(repeated)(
  "%s can be shown as a key, a value and a field",
  (_, bytes) => {
    expect(plain(bytes).length).toBeLessThan(5000);
    showAll(bytes);
    const part = bytes.slice(0, 240_000);
    showAll(encode(JSON.stringify([`a${decode(part) ?? toBase64(part)}a`])));
    compare(`a\n${part.slice(0, 90_000)}`, `${part.slice(0, 90_000)}b`);
  },
  TIMEOUT_MS,
);

const nest = (open: string, inner: string, close: string, depth: number) =>
  open.repeat(depth) + inner + close.repeat(depth);
const object = (spec: string) => `{"apiVersion":"a/v1","kind":"A","metadata":{"uid":"1"},"spec":${spec}}`;

test.each([
  ["deep arrays", nest("[", "", "]", 750_000)],
  ["deep objects", nest('{"a":', "1", "}", 250_000)],
  ["a long list at depth", object(nest('{"a":', `[${"1,".repeat(300_000)}1]`, "}", 150))],
  ["many lines at depth", object(nest('{"a":', `"${"a\\n".repeat(300_000)}"`, "}", 150))],
  ["a long number", object("9".repeat(1_500_000))],
  ["many empty messages", envelope("v1", "Pod", field(2, field(2, "").repeat(750_000)))],
  ["many unknown fields", envelope("v1", "Pod", field(99, "\x08\x01".repeat(750_000)))],
])("%s can be shown", (_, value) => showAll(value), TIMEOUT_MS);

test("a value that is too deep to indent is shown on one line", () => {
  const deep = nest("[", "", "]", 5000);
  expect([prettyPrint(deep), fromJson(deep)]).toEqual([deep, `${deep}\n`]);
});
