import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open, poll } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  [browser, [server]] = await Promise.all([browse(), Server.group(1) as Promise<[Server]>]);
  page = await open(browser, `${server.url}/ui/#/live`);
});
afterAll(async () => {
  await browser.close();
  await server.end();
});

const events = () => page.getByRole("list", { name: "Watch events" }).getByRole("listitem");

/** Joins a lock or election the way etcd's recipes do, and returns the lease ID. */
async function contend(name: string, value = "", ttl = 60): Promise<string> {
  const { ID: id = "" } = await server.call<{ ID?: string }>("/v3/lease/grant", { TTL: ttl });
  await server.put(`${name}/${BigInt(id).toString(16)}`, value, id);
  return id;
}

test("events appear in real time", async () => {
  await page.getByText("Waiting for events.").waitFor();
  await server.put("/config/new", "<b>bold</b>");
  await server.call("/v3/kv/deleterange", { key: base64("/config/new") });
  await events().filter({ hasText: "deleted" }).filter({ hasText: "/config/new" }).waitFor();
  await events().filter({ hasText: "created" }).filter({ hasText: "<b>bold</b>" }).waitFor();
  expectNoComplaint(page);
});

test("events can be paused and filtered", async () => {
  await page.getByRole("button", { name: "Pause" }).click();
  await server.put("/other/key", "x");
  await page.getByRole("button", { name: "Resume (1 new)" }).waitFor();
  expect(await events().filter({ hasText: "/other/key" }).count()).toBe(0);
  await page.getByRole("button", { name: "Resume" }).click();
  await events().filter({ hasText: "/other/key" }).waitFor();
  await page.getByLabel("Filter").fill("OTHER");
  await expect.poll(() => events().count()).toBe(1);
  await page.getByLabel("Filter").fill("");
});

const visit = (name: string) => page.getByRole("link", { name, exact: true }).click();
const keysShown = () => events().getByRole("button").allInnerTexts();

async function compact(): Promise<void> {
  const { header } = await server.call<{ header: { revision: string } }>("/v3/kv/range", { key: "AA==" });
  await server.call("/v3/kv/compaction", { revision: header.revision });
}

/** Runs `action` while the tab is hidden and shows the Keys view, and then returns to the Live view. */
async function whileHidden(action: () => Promise<unknown>): Promise<void> {
  const setHidden = async (value: boolean) => {
    await page.evaluate((value) => Object.defineProperty(document, "hidden", { value, configurable: true }), value);
    await poll(page);
  };
  await visit("Keys");
  const released = page.waitForEvent("requestfailed", (request) => request.url().endsWith("/v3/watch"));
  await setHidden(true);
  await released;
  await action();
  await setHidden(false);
  await visit("Live");
}

test("events are collected while another view is open or the tab is hidden", async () => {
  await page.getByRole("button", { name: "Clear" }).click();
  await visit("Cluster");
  await server.put("/away/1", "");
  await server.put("/away/2", "");
  await visit("Live");
  await expect.poll(keysShown).toEqual(["/away/2", "/away/1"]);
  await whileHidden(() => server.put("/hidden", ""));
  await expect.poll(keysShown).toEqual(["/hidden", "/away/2", "/away/1"]);
  expect(await page.getByRole("alert").count()).toBe(0);
});

test("events that were compacted before they could be read are reported as missing", async () => {
  await page.getByRole("button", { name: "Clear" }).click();
  await whileHidden(async () => {
    for (const key of ["/lost/1", "/lost/2", "/kept"]) await server.put(key, "");
    await compact();
  });
  await page.getByText(/Events may be missing: revisions \d+ to \d+ were compacted/).waitFor();
  await server.put("/later", "");
  await expect.poll(keysShown).toEqual(["/later", "/kept"]);
});

test("events that exceed the buffer during a pause are counted", async () => {
  await page.getByRole("button", { name: "Clear" }).click();
  await page.getByRole("button", { name: "Pause" }).click();
  const success = Array.from({ length: 100 }, (_, at) => ({ request_put: { key: base64(`/many/${at}`) } }));
  await Promise.all(Array.from({ length: 21 }, () => server.call("/v3/kv/txn", { success })));
  await page.getByRole("button", { name: "Resume (2,100 new)" }).click();
  await page.getByText("Showing the latest 2,000 events. Older events discarded: 100.").waitFor();
  await page.getByRole("button", { name: "Clear" }).click();
});

test("a watch resumes without a gap after a server restart", async () => {
  await server.kill();
  await page.getByRole("banner").getByText("Cannot reach the server").waitFor();
  await server.run();
  await server.put("/meanwhile", "x");
  await events().filter({ hasText: "/meanwhile" }).waitFor();
});

test("a lease counts down, expires and deletes its key", async () => {
  const id = await contend("/workers", "alive", 5);
  const lease = page
    .getByRole("listitem")
    .filter({ hasText: BigInt(id).toString(16) })
    .filter({ hasText: "of 5 s" });
  // Keep the lease alive until it appears, however slow the machine is.
  while (!(await lease.first().isVisible())) await server.call("/v3/lease/keepalive", { ID: id });
  await page.getByText("Expired").waitFor();
  await events().filter({ hasText: "deleted" }).filter({ hasText: "/workers/" }).waitFor();
});

test("a lease that expires during a poll is shown as expired", async () => {
  const id = await contend("/brief", "");
  const lease = page.getByRole("listitem").filter({ hasText: BigInt(id).toString(16) });
  await lease.filter({ hasText: "of 60 s" }).first().waitFor();
  await page.route("**/v3/lease/timetolive", async (route) => {
    const gone = route.request().postData()?.includes(id);
    await (gone ? route.fulfill({ json: { ID: id, TTL: "-1" } }) : route.continue());
  });
  await lease.filter({ hasText: "Expired" }).first().waitFor();
  await page.unroute("**/v3/lease/timetolive");
  await server.call("/v3/lease/revoke", { ID: id });
});

test("locks and elections show their holder and waiters", async () => {
  const first = await contend("/locks/nightly");
  const second = await contend("/locks/nightly");
  await contend("/election/scheduler", "host-a");
  const place = (id: string) => page.getByRole("listitem").filter({ hasText: BigInt(id).toString(16) });
  await place(first).filter({ hasText: "Holder" }).last().waitFor();
  await place(second).filter({ hasText: "Waiting" }).last().waitFor();
  await page.getByRole("listitem").filter({ hasText: "host-a" }).filter({ hasText: "Leader" }).last().waitFor();
  await expectAccessible(page);
  await server.call("/v3/lease/revoke", { ID: first });
  await place(second).filter({ hasText: "Holder" }).last().waitFor();
  expectNoComplaint(page);
});

test("a single leased key is listed as a lock if its name says so", async () => {
  const { ID: lease } = await server.call<{ ID: string }>("/v3/lease/grant", { TTL: 60 });
  await server.put("/services/web/host-b", "registered", lease);
  // The tutorial's lock.
  const key = base64("/cron/lock/job9");
  await server.call("/v3/kv/txn", {
    compare: [{ target: "CREATE", result: "EQUAL", key, create_revision: 0 }],
    success: [{ request_put: { key, value: base64("xxx"), lease } }],
  });
  const locks = page.getByRole("region", { name: "Locks and elections" });
  const lock = locks.getByRole("listitem").filter({ hasText: /\/cron\/lock\/job9 lock.*xxx.*Holder/ });
  await lock.waitFor();
  expect(await locks.getByText("/services/web").count()).toBe(0);
});

test("a watch recovers from an unavailable server and reports a store that went back in time", async () => {
  await page.getByRole("button", { name: "Clear" }).click();
  await whileHidden(async () => {
    await server.end();
    await server.run();
    await page.route("**/v3/watch", (route) => route.fulfill({ status: 503 }), { times: 1 });
  });
  await page.getByText("the store returned to an earlier revision").waitFor();
  await page.getByText("Waiting for events.").waitFor();
  await server.put("/new", "");
  await expect.poll(keysShown).toEqual(["/new"]);
});
