/** Reads the awkward keys, values and names that the console's tests share with the command-line tests. */
import { readFileSync } from "node:fs";
import type { Bytes } from "../src/bytes";

const file = readFileSync(new URL("../../testdata/awkward.json", import.meta.url), "utf8");
const set = JSON.parse(file) as Record<"fragments" | "repeated", { name: string; hex: string; count?: number }[]>;
const bytesOf = (hex: string): Bytes => Buffer.from(hex, "hex").toString("latin1");

export const fragments = set.fragments.map(({ hex }) => bytesOf(hex));
/** Large inputs, with their names. */
export const repeated = set.repeated.map(({ name, hex, count = 1 }) => [name, bytesOf(hex).repeat(count)] as const);

/** Set `SEED` to try other combinations. */
export const SEED = Number(process.env["SEED"] ?? 1);

/** Returns `count` strings that together contain every fragment of `parts`, in an order that depends on the seed. */
export function combine(count: number, salt: number, parts = fragments): Bytes[] {
  let state = SEED * 1000 + salt;
  const below = (end: number) => ((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) >>> 8) % end;
  let left: Bytes[] = [];
  const next = () => {
    if (left.length === 0) left = [...parts];
    return left.splice(below(left.length), 1).join("");
  };
  const length = Math.max(3, Math.ceil(parts.length / count));
  return Array.from({ length: count }, () => Array.from({ length }, next).join(""));
}

/** The arguments that run a script in each supported shell, without the user's configuration. */
export const SHELLS = { bash: ["--norc", "-c"], zsh: ["-f", "-c"], fish: ["--no-config", "-c"] };
