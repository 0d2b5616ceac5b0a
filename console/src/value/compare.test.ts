import { expect, test } from "vitest";
import { compare } from "./compare";

test("JSON is pretty-printed before it is compared", () => {
  const lines = compare('{"a":1,"b":2}', '{"a": 1, "b": 3}');
  expect(lines).toEqual([
    { kind: "same", text: "{" },
    { kind: "same", text: '  "a": 1,' },
    { kind: "removed", text: '  "b": 2' },
    { kind: "added", text: '  "b": 3' },
    { kind: "same", text: "}" },
  ]);
});

test("unchanged lines are collapsed, and binary or large values are reported", () => {
  const text = Array.from({ length: 50 }, (_, line) => `line ${line}`).join("\n");
  const lines = compare(text, text.replace("line 25", "other"));
  if (typeof lines === "string") throw new Error(lines);
  expect(lines.map(({ kind }) => kind)).toEqual([
    ...["skipped", "same", "same", "same", "removed", "added", "same", "same", "same", "skipped"],
  ]);
  expect(compare("", "a\n".repeat(3000))).toHaveLength(3000);
  expect(compare("\xff", "a")).toBe("binary");
  expect(compare("a".repeat(300_000), "")).toBe("long");
});
