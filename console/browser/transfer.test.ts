/** Checks export and import, including that they agree with `cetera ctl`. */
import { readFile } from "node:fs/promises";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { base64, Server } from "./server";

const LEASE = "9007199254740993";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  browser = await browse();
  // The low operation limit makes imports split their batches.
  [server] = (await Server.group(1, "--console=read-write", "--max-txn-ops=10", "--bcrypt-cost=4")) as [Server];
  await server.call("/v3/lease/grant", { ID: LEASE, TTL: 3600 });
  await server.put("/app/bom", "\ufeffé\x01\x7f\u2028", LEASE);
  await server.put(Buffer.from("/app/\xff", "latin1"), Buffer.from([0, 0xc3]));
  await Promise.all(Array.from({ length: 20 }, (_, at) => server.put(`/app/${at}`, "")));
  page = await open(browser, `${server.url}/ui/#/keys//app/bom`);
});
afterAll(async () => {
  await browser.close();
  await server.end();
});

const button = (name: string) => page.getByRole("button", { name, exact: true });
const shows = (text: string) => page.getByRole("dialog").getByText(text).waitFor();
const preview = async () => (await page.getByRole("region", { name: "Preview" }).innerText()).match(/\d+/g)?.join(" ");
const lines = (...records: object[]) => records.map((record) => `${JSON.stringify(record)}\r\n`).join("");
const numbered = (prefix: string) =>
  lines(...Array.from({ length: 20 }, (_, at) => ({ key: prefix + String(at), value: "new" })));

async function choose(content: string | Buffer): Promise<void> {
  await page.keyboard.press("Escape");
  await button("Import keys").press("Enter");
  const file = { name: "keys.jsonl", mimeType: "text/plain", buffer: Buffer.from(content) };
  await page.getByLabel("JSON Lines file").setInputFiles(file);
}

test("an export of a past revision matches the command line and restores a deleted prefix", async () => {
  const expected = server.ctl("export", "/app/");
  const all = { key: base64("/app/"), range_end: base64("/app0") };
  const { header } = await server.call<{ header: { revision: string } }>("/v3/kv/deleterange", all);
  await button("Export keys").press("Enter");
  expect(await page.getByLabel("Key prefix").inputValue()).toBe("/app/");
  await page.keyboard.press("Enter");
  await shows("No keys have this prefix");
  await expectAccessible(page);
  await page.getByRole("spinbutton", { name: "Revision" }).fill(String(Number(header.revision) - 1));
  const download = page.waitForEvent("download");
  await page.keyboard.press("Enter");
  const file = await readFile(await (await download).path());
  expect(file.toString("latin1")).toBe(expected.toString("latin1"));

  await choose(file);
  await button("Import 22 keys").click();
  await shows("Imported 22 keys.");
  const data = (exported: Buffer) => exported.toString("latin1").replace(/"(create|mod)_revision":\d+/g, "");
  expect(data(server.ctl("export", "/app/"))).toBe(data(expected));
});

test("the output of get restores keys, and an ambiguous or partial dump waits for an option", async () => {
  await server.put("/dump/a", Buffer.from([0xff, 0]), LEASE);
  await server.put("/dump/b", "");
  const dump = (...flags: string[]) => server.ctl("get", "/dump/", "--prefix", "-w", "json", ...flags);
  const state = () =>
    server
      .ctl("export", "/dump/")
      .toString()
      .replace(/"(create|mod)_revision":\d+/g, "");
  const [expected, whole, partial, keysOnly] = [state(), dump(), dump("--limit=1"), dump("--keys-only")];
  server.ctl("del", "/dump/", "--prefix");
  await choose(keysOnly);
  await shows("as with --keys-only");
  await page.getByLabel("Allow a dump without values").check();
  await button("Import 2 keys").waitFor();
  await choose(partial);
  await shows("as with --limit");
  await expectAccessible(page);
  await page.getByLabel("Allow a partial dump").check();
  await button("Import 1 key").waitFor();
  await choose(JSON.stringify(JSON.parse(whole.toString()), undefined, 2));
  await shows("appears to have been rounded");
  await page.getByLabel("Keys with a lease").selectOption("drop");
  await button("Import 2 keys").waitFor();
  expect(state()).toBe("");

  await choose(whole);
  await button("Import 2 keys").click();
  await shows("Imported 2 keys.");
  expect(state()).toBe(expected);

  await choose(lines({ key: base64("/dump/c"), value: base64("text") }));
  await shows("could be text or base64");
  await page.getByLabel("Encoding").selectOption("base64");
  await button("Import 1 key").click();
  await shows("Imported 1 key.");
  expect(await server.get("/dump/c")).toBe("text");
});

test("a bad line is reported by number before anything is written", async () => {
  await choose('\ufeff{"key":"/bad/a","value":""}\r\n\r\n{"key":"/bad/b","value":"\\ud800"}');
  await shows('Line 3: "value" contains a lone surrogate');
  expect(await server.get("/bad/a")).toBeUndefined();
});

test("the preview follows the overwrite and lease options", async () => {
  await Promise.all([server.put("/p/same", "new"), server.put("/p/other", "old")]);
  const records = ["<img src=x>", "same", "other"].map((name) => ({ key: `/p/${name}`, value: "new" }));
  await choose(lines(...records, { key: "/p/lock", value: "new", lease: "dead" }));
  await expect.poll(preview).toBe("1 0 1 1 1");
  await page.locator("summary", { hasText: "Create" }).press("Enter");
  await shows("/p/<img src=x>");
  await expectAccessible(page);
  await page.getByRole("checkbox").press("Space");
  await expect.poll(preview).toBe("1 1 1 0 1");
  await page.getByLabel("Keys with a lease").selectOption("drop");
  await button("Import 3 keys").click();
  await shows("Imported 3 keys.");
  expect([await server.get("/p/other"), await server.get("/p/lock")]).toEqual(["new", "new"]);
});

test("a key that changes after the preview is kept, and the rest can be imported", async () => {
  await choose(numbered("/race/"));
  await button("Import 20 keys").waitFor();
  await server.put("/race/12", "theirs");
  await button("Import 20 keys").click();
  await shows("Imported 10 of 20 keys.");
  await button("Preview the rest").click();
  await button("Import 9 keys").click();
  await shows("Imported 9 keys. Skipped 1 key.");
  expect(await server.get("/race/12")).toBe("theirs");
});

test("cancelling stops after the batch in flight", async () => {
  await choose(numbered("/cancel/"));
  await button("Import 20 keys").waitFor();
  await page.route("**/v3/kv/txn", async (route) => {
    const { compare } = route.request().postDataJSON() as { compare?: unknown[] };
    if (compare?.length === 10) await button("Cancel").click();
    await route.continue();
  });
  await button("Import 20 keys").click();
  await shows("Imported 10 of 20 keys.");
  expect([await server.get("/cancel/9"), await server.get("/cancel/10")]).toEqual(["new", undefined]);
  expectNoComplaint(page);
});

test("missing permissions are explained", async () => {
  for (const name of ["root", "ann"]) {
    await server.call("/v3/auth/user/add", { name, password: name });
    await server.call("/v3/auth/role/add", { name });
    await server.call("/v3/auth/user/grant", { user: name, role: name });
  }
  const read = { permType: "READ", key: base64("/p/"), range_end: base64("/p0") };
  for (const perm of [read, { permType: "READWRITE", key: base64("/p/mine") }]) {
    await server.call("/v3/auth/role/grant", { name: "ann", perm });
  }
  await server.call("/v3/auth/enable", {});
  page = await open(browser, `${server.url}/ui/`);
  await page.getByLabel("Username").fill("ann");
  await page.getByLabel("Password").fill("ann");
  await button("Log in").click();
  await page.getByRole("treeitem", { name: "/p/" }).waitFor();
  await button("Export keys").click();
  await button("Export").click();
  await shows("must allow reading the whole prefix");
  await choose(lines({ key: "/p/mine", value: "" }, { key: "/p/theirs", value: "" }));
  await shows("do not allow writing this key: /p/theirs");
  expect(await button("Import 2 keys").isDisabled()).toBe(true);
  await choose(lines({ key: "/app/1", value: "" }));
  await shows("must allow reading and writing the keys in the file");
});
