/** Checks the schema against k8s.io/api, whose example objects set every field of every kind. Needs Go. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { manifest } from "../src/value/kubernetes/object";
import { parseYaml, schema } from "./fixtures";

const generate = (...args: string[]) =>
  execFileSync("go", ["run", ".", ...args], { cwd: new URL("generator", import.meta.url), encoding: "utf8" });

test("the committed schema is the generator's output", () => {
  expect(schema).toEqual(JSON.parse(generate()));
});

const directory = generate("-testdata").trim();
const examples = readdirSync(directory)
  .filter((name) => name.endsWith(".yaml"))
  .map((name) => [name.replace(/yaml$/, "pb"), readFileSync(join(directory, name), "utf8")] as const)
  // The other examples are options and responses, which are never stored.
  .filter(([, yaml]) => yaml.includes("\n  creationTimestamp:"));

test("upstream has examples", () => {
  expect(examples.length).toBeGreaterThan(100);
});

test.each(examples)("%s decodes to upstream's YAML", (name, yaml) => {
  const value = readFileSync(join(directory, name), "latin1");
  expect(parseYaml(manifest(value, { schema, managedFields: true }))).toEqual(parseYaml(yaml));
});
