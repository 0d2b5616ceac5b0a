import { readFile } from "node:fs/promises";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { leader, Server } from "./server";

let browser: Browser;
let servers: Server[] = [];
beforeAll(async () => {
  [browser, servers] = await Promise.all([browse(), Server.group(3, "--console=read-write")]);
  const [server] = servers;
  await server?.put("/large/folder/one", "x".repeat(20_000));
  await server?.put("/small/two", "x");
});
afterAll(async () => {
  await browser.close();
  await Promise.all(servers.map((server) => server.end()));
});

/** Opens the cluster view on the leader or on a follower. */
async function at(leads: boolean): Promise<Page> {
  const first = await leader(servers);
  const server = leads ? first : servers.find((other) => other !== first);
  return open(browser, `${server?.url ?? ""}/ui/#/cluster`);
}

const member = (page: Page, text: string) => page.getByRole("row").filter({ hasText: text });

test("the leader shows replication lag", async () => {
  const page = await at(true);
  await member(page, "(this member)").getByText("Leader", { exact: true }).waitFor();
  await expect.poll(() => member(page, "0 entries").count()).toBe(2);
  // One folder holds almost all the data, so the treemap starts there.
  await page.getByRole("button", { name: /^one ?20 kB/ }).waitFor();
  await page.getByRole("navigation", { name: "Folder path" }).getByRole("button", { name: "/", exact: true }).click();
  await page.getByRole("button", { name: /^large\/folder\/ ?20 kB/ }).waitFor();
  await page.getByRole("img", { name: "Requests", exact: true }).waitFor();
  await page.getByRole("region", { name: "Backup" }).getByText("--backup-url").waitFor();
  await page.getByRole("region", { name: "Status" }).getByText("can survive the failure of 1 member").waitFor();
  await expectAccessible(page);
  expectNoComplaint(page);
});

test("a follower links to the leader's console", async () => {
  const page = await at(false);
  await page.getByText("To see replication lag, open the leader's console").waitFor();
  const link = page.getByRole("link", { name: /^m\d$/ });
  expect(await link.getAttribute("href")).toBe(`${(await leader(servers)).url}/ui/#/cluster`);
  expect(await page.getByRole("button", { name: "Transfer leadership" }).count()).toBe(0);
});

test("the leader and a follower both mark a member with a slow disk", async () => {
  for (const leads of [true, false]) {
    const page = await at(leads);
    const list = await page.request.post(new URL("/v3/cluster/member/list", page.url()).href, { data: {} });
    const [slow] = ((await list.json()) as { members: { ID: string; name: string }[] }).members;
    if (!slow) throw new Error("the cluster has no members");
    await page.route("**/cetera/v1/numbers", (route) =>
      route.fulfill({ json: { slow_disks: [{ member_id: slow.ID, latency_ms: "500" }] } }),
    );
    await page.reload();
    const marked = member(page, "Slow disk: 500 ms per sync");
    await marked.waitFor();
    const text = await marked.getByRole("rowheader").innerText();
    expect(text).toContain(slow.name);
    expect(text).toContain(BigInt(slow.ID).toString(16));
    await expectAccessible(page);
    expectNoComplaint(page);
  }
});

test("leadership can be transferred", async () => {
  const page = await at(true);
  await page.getByRole("button", { name: "Transfer leadership" }).first().click();
  await page.getByText("Leadership transferred").waitFor();
  await member(page, "(this member)").getByText("Follower").waitFor();
});

test("a snapshot can be downloaded and history compacted", async () => {
  const page = await at(true);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download snapshot" }).click();
  const file = await readFile(await (await download).path());
  // The magic number of a bbolt file follows the page header.
  expect(file.readUInt32LE(16)).toBe(0xed0cdaed);
  await page.getByRole("button", { name: "Compact" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Compact" }).click();
  await page.getByText("History compacted").waitFor();
  expectNoComplaint(page);
});

test("a member without a leader shows a warning and serves local data", async () => {
  const [first, ...others] = servers;
  if (!first) throw new Error("no server was started");
  await Promise.all(others.map((server) => server.kill()));
  const page = await open(browser, `${first.url}/ui/#/cluster`);
  await page.getByRole("banner").getByText("No leader").waitFor();
  const status = page.getByRole("region", { name: "Status" });
  await status.getByText("Unavailable", { exact: true }).waitFor();
  await status.getByText("--force-new-cluster").waitFor();
  await expectAccessible(page);
  await page.evaluate(() => (location.hash = "#/keys//small/two"));
  await page.getByRole("region", { name: "Value" }).getByText("x").waitFor();
  await Promise.all(others.map((server) => server.run()));
  await page.getByRole("banner").getByText("Revision").waitFor();
  expectNoComplaint(page);
});
