import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  browser = await browse();
  server = await Server.start();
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
  // The watch starts shortly after the page loads.
  let times = 0;
  while ((await events().count()) === 0) await server.put("/config/color", `blue ${times++}`);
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

test("a watch resumes without a gap after a server restart", async () => {
  await server.kill();
  await page.getByRole("banner").getByText("Cannot reach the server").waitFor();
  await server.run();
  await server.put("/meanwhile", "x");
  await events().filter({ hasText: "/meanwhile" }).waitFor();
});

test("a lease counts down, expires and deletes its key", async () => {
  const id = await contend("/workers", "alive", 2);
  const lease = page
    .getByRole("listitem")
    .filter({ hasText: BigInt(id).toString(16) })
    .filter({ hasText: "of 2 s" });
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
