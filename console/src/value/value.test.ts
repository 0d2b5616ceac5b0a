import { expect, test } from "vitest";
import { encode } from "../bytes";
import { formats, show } from "./format";
import * as hex from "./hex";
import { prettyPrint } from "./json";
import { endLinesAs, survivesTextArea } from "./lines";

test("JSON keeps its numbers and its order", () => {
  const text = '{"b":9007199254740993,"a":[1.10,{}],"s":"a,{b}:\\"","b":[]}';
  const lines = [
    "{",
    '  "b": 9007199254740993,',
    '  "a": [',
    "    1.10,",
    "    {}",
    "  ],",
    '  "s": "a,{b}:\\"",',
    '  "b": []',
    "}",
  ];
  expect(prettyPrint(text)).toBe(lines.join("\n"));
  expect(prettyPrint("{broken")).toBeUndefined();
});

test("the format of a value is detected", () => {
  expect(formats(encode('{"a":1}'))).toEqual(["json", "yaml", "text", "hex"]);
  expect(formats(encode("a: 1\nb:\n  - c\n"))).toEqual(["yaml", "text", "hex"]);
  expect(formats(encode("Dear reader,\nhello: there"))).toEqual(["text", "hex"]);
  expect(formats("42")).toEqual(["text", "hex"]);
  expect(formats("\xff\x00")).toEqual(["hex"]);
  expect(show('{"a":{"b":[1,9007199254740993]},"c":"yes","d":"x: y"}', "yaml")).toBe(
    'a:\n  b:\n  - 1\n  - 9007199254740993\nc: "yes"\nd: "x: y"\n',
  );
});

test("hex encoding round-trips", () => {
  expect(hex.line("\x00\x01etcd\xff", 0)).toMatch(/^000000 {2}00 01 65 74 63 64 ff +··etcd·$/);
  expect(hex.lineCount("x".repeat(17))).toBe(2);
  expect(hex.read(hex.write("\x00\xffa"))).toBe("\x00\xffa");
  expect([hex.read("0"), hex.read("zz"), hex.read("")]).toEqual([undefined, undefined, ""]);
});

test("an edit preserves CRLF line endings", () => {
  expect(endLinesAs("a\r\nb\r\n", "a\nb\nc\n")).toBe("a\r\nb\r\nc\r\n");
  expect(endLinesAs("a\r\nb\r\n", "a\r\nb\r\n")).toBe("a\r\nb\r\n");
  expect(["a\n", "a\r\n", "a\rb", "a\nb\r\n"].map(survivesTextArea)).toEqual([true, true, false, false]);
  for (const before of ["", "a\nb\n", "a\nb\r\n", "\n\r\n"]) expect(endLinesAs(before, "a\nb")).toBe("a\nb");
});
