import { expect, test } from "vitest";
import { encode, fromBase64, prefixEnd, toBase64 } from "./bytes";
import { hexId, pieces, plain, size, valuePieces } from "./text";

test("invisible characters are escaped", () => {
  for (const [text, shown] of [
    ["/config/颜色 🚀", "/config/颜色 🚀"],
    ["a\tb\nc\0", "a\\tb\\nc\\x00"],
    ["safe\u202egnp.exe", "safe\\u{202e}gnp.exe"],
    ["zero\u200bwidth\ufeff", "zero\\u{200b}width\\u{feff}"],
    ["\u3164", "\\u{3164}"],
  ] as const) {
    expect(plain(encode(text))).toBe(shown);
  }
  expect(plain("a\xff\xfe")).toBe("a\\xff\\xfe");
  expect(pieces("a\xff\xfeb")).toEqual([
    { text: "a", isEscape: false },
    { text: "\\xff\\xfe", isEscape: true },
    { text: "b", isEscape: false },
  ]);
});

test("a long name loses its middle, between characters", () => {
  expect(plain(encode("键".repeat(100_000)))).toBe(`${"键".repeat(86)}…(299 kB)…${"键".repeat(85)}`);
});

test("a value keeps its layout, and shows other controls as escapes", () => {
  const shown = valuePieces("a\tb\r\nc\rd\u202e\x9b👩\u200d💻\n").map(({ text }) => text);
  expect(shown).toEqual(["a\tb\r\nc", "\\r", "d", "\\u{202e}\\u{9b}", "👩\u200d💻\n"]);
});

test("base64 round-trips, and prefix ranges match etcd's", () => {
  const all = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte)).join("");
  expect(fromBase64(toBase64(all))).toBe(all);
  expect([prefixEnd("a/"), prefixEnd("a\xff"), prefixEnd("\xff\xff"), prefixEnd("")]).toEqual(["a0", "b", "\0", "\0"]);
});

test("sizes and ids", () => {
  expect([0, 999, 1000, 12_345, 1_234_567].map(size)).toEqual(["0 B", "999 B", "1.0 kB", "12 kB", "1.2 MB"]);
  expect(hexId("-1")).toBe("ffffffffffffffff");
});
