import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, expectTidy, open, poll } from "./page";
import { Server } from "./server";

let browser: Browser;
beforeAll(async () => {
  browser = await browse();
});
afterAll(() => browser.close());

async function start(count: number, ...args: string[]) {
  const servers = await Server.group(count, ...args);
  onTestFinished(async () => {
    await Promise.all(servers.map((server) => server.end()));
  });
  return servers as [Server, Server, Server];
}

const shown = (page: Page, role: "region" | "banner", name = "") =>
  expect.poll(() => poll(page).then(() => page.getByRole(role, { name }).innerText()));

test("the login page shows an outage until it ends", async () => {
  const [first, second] = await start(2);
  first.ctl("user", "add", "root", "--new-user-password=secret");
  first.ctl("auth", "enable");
  await second.kill();
  const page = await open(browser, `${first.url}/ui/`);
  await page.getByLabel("Username").fill("root");
  await shown(page, "region", "Status").toMatch(/Unavailable.*a quorum needs 2.*Critical\s+m2 is down/s);
  await shown(page, "banner").toContain("Unavailable");
  await expectAccessible(page);
  await page.setViewportSize({ width: 390, height: 780 });
  await expectTidy(page);
  await second.run();
  await page.getByRole("region", { name: "Status" }).waitFor({ state: "detached" });
  expect(await page.getByLabel("Username").inputValue()).toBe("root");
  expectNoComplaint(page);
});

test("every member shows a stopped member and another member's backup", async () => {
  const archive = mkdtempSync(join(tmpdir(), "cetera-console-"));
  onTestFinished(() => rmSync(archive, { recursive: true }));
  const [first, second, third] = await start(3);
  await first.kill();
  await first.run(`--backup-url=file://${archive}`);
  await third.kill();
  for (const server of [first, second]) {
    const page = await open(browser, `${server.url}/ui/#/cluster`);
    await shown(page, "banner").toContain("Degraded");
    await shown(page, "region", "Status").toMatch(/Warning\s+m3 is down/);
    await shown(page, "region", "Members").toMatch(/m3\s+Follower\s+member_down/);
    // The backup runs only while m1 leads.
    await shown(page, "region", "Backup").toMatch(/^Backup\s+(On|Needs attention)/);
    await shown(page, "region", "Backup").not.toContain("is off");
    expectNoComplaint(page);
  }
});

test("a warning reaches the header and the space card of a healthy cluster", async () => {
  const [server] = await start(1, "--quota-backend-bytes=4000000");
  for (let key = 0; key < 17; key++) await server.put(`key${key}`, "x".repeat(200_000));
  const page = await open(browser, `${server.url}/ui/#/cluster`);
  await shown(page, "banner").toMatch(/\d warning/);
  await shown(page, "region", "Storage by prefix").toMatch(/Warning.*quota/s);
  await shown(page, "region", "Members").toContain("quota_filling");
  expectNoComplaint(page);
});
