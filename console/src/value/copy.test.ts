import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { combine, fragments, SEED, SHELLS } from "../../browser/awkward";
import { encode } from "../bytes";
import { goLiteral, rustLiteral, toRead, toWrite } from "./copy";

const put = (key: string, value: string) => toWrite(key, value, "http://a").find(({ name }) => name === "etcdctl");

/** Prints the key and value that `etcdctl put` would write, and fails on anything that it would take for a flag. */
const ETCDCTL = `#!/bin/sh
shift
if [ "$1" = -- ]; then shift; else for each; do case $each in -*) exit 1 ;; esac; done; fi
printf '%s=' "$1"
if [ $# = 1 ]; then cat; else shift; printf '%s.' "$@"; fi
printf '<end>'
`;

test.each(Object.entries(SHELLS))(
  `%s passes on the exact key and value, and runs nothing else (seed ${SEED})`,
  (shell, args) => {
    const home = mkdtempSync(join(tmpdir(), "cetera-shell-"));
    onTestFinished(() => rmSync(home, { recursive: true }));
    writeFileSync(join(home, "etcdctl"), ETCDCTL, { mode: 0o755 });
    const values = [...fragments, ...combine(60, 2)];
    const keys = [...fragments, ...combine(60, 1)].map((key) => (/^$|\0|\n$/.test(key) ? "key" : key));
    const commands = keys.map((key, at) => put(key, values[at] ?? "")?.text ?? "false");
    // A terminal would interpret control characters in pasted text.
    expect(commands.join()).not.toMatch(/[\p{C}\p{Zl}\p{Zp}]/u);
    const env = { HOME: home, PATH: `${home}:${process.env["PATH"] ?? ""}`, LANG: "C.UTF-8" };
    const output = execFileSync(shell, [...args, commands.join("\n")], { cwd: home, env, encoding: "latin1" });
    const ending = (at: number) => (commands[at]?.startsWith("printf") ? "" : ".");
    expect(output.split("<end>")).toEqual([...keys.map((key, at) => `${key}=${values[at] ?? ""}${ending(at)}`), ""]);
    expect(readdirSync(home)).not.toContain("ran");
  },
  60_000,
);

test("commands are readable", () => {
  const values = ["/a/b-1", "", "it's", "=ls", "--lease=1", "a: 1%\nb: 2\n"];
  expect(values.map((value) => put("k", value)?.text)).toEqual([
    "etcdctl put k /a/b-1",
    "etcdctl put k ''",
    "etcdctl put k 'it'\\''s'",
    "etcdctl put k '=ls'",
    "etcdctl put -- k '--lease=1'",
    "printf 'a: 1%%\\nb: 2\\n' | etcdctl put k",
  ]);
  expect(toRead("\xff", "http://[::1]:2379").map(({ text }) => text)).toEqual([
    `etcdctl get "$(printf '\\377')"`,
    `curl -s -d '{"key": "/w=="}' 'http://[::1]:2379/v3/kv/range'`,
    'let found = client.get(b"\\xff").await?;',
    'found, err := client.Get(ctx, "\\xff")',
  ]);
});

test("a key that no shell argument can hold has no etcdctl command", () => {
  for (const key of ["a\0", "a\n"]) expect(toRead(key, "").map(({ name }) => name)).toEqual(["curl", "Rust", "Go"]);
  expect(toRead("a".repeat(200_000), "")).toEqual([]);
});

test(`Go and Rust literals hold the exact bytes (seed ${SEED})`, () => {
  for (const bytes of [...fragments, ...combine(200, 3)]) {
    const literal = goLiteral(bytes);
    expect(literal).toMatch(/^"([^"\\\p{C}]|\\["\\]|\\x[\da-f]{2})*"$/u);
    const unescape = (_: string, code: string) => (code[1] ? String.fromCharCode(parseInt(code.slice(1), 16)) : code);
    expect(encode(literal.slice(1, -1)).replace(/\\(x..|.)/g, unescape)).toBe(bytes);
    // A Rust string cannot have an escape above \x7f, and a byte string must be ASCII.
    expect(rustLiteral(bytes)).toMatch(/^b"[ -~]*"$|^"([^\\]|\\["\\])*"$/);
  }
});
