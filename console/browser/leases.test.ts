/** Checks long lists of leases, and revoking them. */
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { Server } from "./server";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  [browser, [server]] = await Promise.all([browse(), Server.group(1, "--console=read-write") as Promise<[Server]>]);
  page = await open(browser, `${server.url}/ui/`);
});
afterEach(() => expectNoComplaint(page));
afterAll(async () => {
  await browser.close();
  await server.end();
});

const dialog = () => page.getByRole("dialog");
const button = (name: string) => page.getByRole("button", { name, exact: true });
const show = (hash: string) => page.evaluate((hash) => (location.hash = hash), hash);
const rows = () => page.locator(".leases li");

async function grant(ID: string, key: string): Promise<void> {
  await server.call("/v3/lease/grant", { ID, TTL: 600 });
  await server.put(key, "", ID);
}

test("a key's lease is revoked only after all of its keys were shown", async () => {
  await grant("-2", "/first");
  await show("#/keys//first");
  await button("Revoke lease").click();
  await dialog().getByText("This deletes 1 key.").waitFor();
  await server.put("/second", "", "-2");
  await dialog().getByText("Revoke lease").click();
  await dialog().getByText("was not revoked").waitFor();
  await dialog().getByText("/second").waitFor();
  await expectAccessible(page);
  expect(await server.get("/second")).toBe("");
  await dialog().getByText("Revoke lease").click();
  await page.getByText("Key not found").waitFor();
  expect(await server.get("/second")).toBeUndefined();
});

test("any lease of a long list can be found and revoked", async () => {
  await Promise.all(Array.from({ length: 310 }, (_, at) => server.call("/v3/lease/grant", { ID: at + 1, TTL: 500 })));
  await grant("9223372036854775807", "/last");
  await show("#/live");
  await page.getByLabel("Find by lease ID or key").fill("7FFFFFFFFFFFFFFF");
  await button("Revoke lease").click();
  await dialog().getByText("Revoke lease").click();
  await page.getByText("No matching leases.").waitFor();
  expect(await server.get("/last")).toBeUndefined();
});

test("the time left comes from the server, however late the list or wrong the clock", async () => {
  await page.getByLabel("Find by lease ID or key").fill("");
  await rows().first().waitFor();
  await page.route("**/v3/lease/leases", () => undefined);
  await page.evaluate(() => (Date.now = () => 9e12));
  const hex = await rows().first().locator("code").innerText();
  const [ID, row] = [parseInt(hex, 16), rows().filter({ has: page.getByText(hex, { exact: true }) })];
  const left = async () => {
    await row.scrollIntoViewIfNeeded();
    return parseInt(await row.locator("strong").innerText());
  };
  await expect.poll(left).toBeLessThan(499);
  await expect.poll(() => server.call("/v3/lease/keepalive", { ID }).then(left)).toBeGreaterThanOrEqual(499);
  expect(
    await rows()
      .getByText(/^\d of|Expired/)
      .count(),
  ).toBe(0);
});
