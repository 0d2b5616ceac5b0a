/** Finds and contains noisy clients in the Top view. The tests share a page and run in order. */
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, expectTidy, open, poll } from "./page";
import { base64, Server } from "./server";

const TOP = "**/cetera/v1/top";
const HOSTILE = "<img src=x onerror=alert(1)>\u202e";
const HOSTILE_SHOWN = "<img src=x onerror=alert(1)>\\u{202e}";
const ORDINARY = [HOSTILE, ...Array.from({ length: 49 }, (_, at) => `app-${at}`)];
const PASSWORD = "secret";
const VALUE = "confidential";

let browser: Browser;
let servers: [Server, Server, Server];
let page: Page;
const tokens = new Map<string, string>();
const stopped = new AbortController();

const headers = (user: string) => ({ authorization: tokens.get(user) ?? "" });
const call = (user: string, path: string, body: object) => servers[1].call(path, body, headers(user));
const put = (user: string, key: string | Buffer, value = VALUE) =>
  call(user, "/v3/kv/put", { key: base64(key), value: base64(value) });
const write = () => put("writer", "/jobs/hot", VALUE.repeat(1000));
const list = () => call("lister", "/v3/kv/range", { key: base64("/apps/"), range_end: base64("/apps0") });

/** Opens watches on one stream, and leaves them open. */
async function leak(watches: number): Promise<void> {
  // After a linearizable read, this member knows the logins and limits that other members have acknowledged.
  await servers[2].call("/v3/kv/range", { key: base64("/config/flags") }, headers("root"));
  const body = `${JSON.stringify({ create_request: { key: base64("/config/flags") } })}\n`.repeat(watches);
  const request = { method: "POST", body, headers: headers("leaker"), signal: stopped.signal };
  const response = await fetch(`${servers[2].url}/v3/watch`, request);
  void response.text().catch(() => undefined);
}

async function repeat(request: () => Promise<unknown>): Promise<void> {
  while (!stopped.signal.aborted) {
    await request().catch(() => undefined);
    await new Promise((resolve) => setTimeout(resolve, 40));
  }
}

beforeAll(async () => {
  [browser, servers] = await Promise.all([
    browse(),
    Server.group(3, "--console=read-write", "--bcrypt-cost=4") as Promise<typeof servers>,
  ]);
  const [, server] = servers;
  await server.call("/v3/auth/role/add", { name: "app" });
  const perm = { permType: "READWRITE", key: base64("\0"), range_end: base64("\0") };
  await server.call("/v3/auth/role/grant", { name: "app", perm });
  const users = ["root", "writer", "lister", "leaker", ...ORDINARY];
  await Promise.all(users.map((name) => server.call("/v3/auth/user/add", { name, password: PASSWORD })));
  await Promise.all(
    users.map((user) => server.call("/v3/auth/user/grant", { user, role: user === "root" ? user : "app" })),
  );
  await server.call("/v3/auth/enable", {});
  for (const name of users) {
    const { token } = await server.call<{ token: string }>("/v3/auth/authenticate", { name, password: PASSWORD });
    tokens.set(name, token);
  }
  await Promise.all(ORDINARY.map((user) => put(user, `/apps/${user}/state`, VALUE.repeat(20))));
  await leak(100);
  void repeat(write);
  void repeat(list);
  page = await open(browser, `${servers[0].url}/ui/`);
});
afterEach(() => expectNoComplaint(page));
afterAll(async () => {
  stopped.abort();
  await browser.close();
  await Promise.all(servers.map((server) => server.end()));
});

const dialog = () => page.getByRole("dialog");
const button = (name: string) => page.getByRole("button", { name, exact: true });
const region = (name: string) => page.getByRole("region", { name, exact: true });
const first = (name: string) => region(name).getByRole("rowheader").first();
const limit = (name: string) => region("Limits").getByRole("listitem").filter({ hasText: name });
/** Overrides earlier routes. Removing them would turn interception off while the page is making other requests. */
const passThrough = () => page.route(TOP, (route) => route.continue());

async function logIn(user: string): Promise<void> {
  await page.getByLabel("Username").fill(user);
  await page.getByLabel("Password").fill(PASSWORD);
  await button("Log in").click();
  await page.locator("main:not(.login)").waitFor();
}

async function save(fields: Record<string, string>, error?: string): Promise<void> {
  for (const [label, text] of Object.entries(fields)) await dialog().getByLabel(label, { exact: true }).fill(text);
  await dialog().locator("[type=submit]").click();
  if (error) await dialog().getByRole("alert").getByText(error).waitFor();
  else await dialog().waitFor({ state: "detached" });
}

/** Counts the requests for rankings that two polls cause. */
async function polled(): Promise<number> {
  let requests = 0;
  page.on("request", (request) => (requests += Number(request.url().endsWith("/v1/top"))));
  for (let round = 0; round < 2; round++) {
    await Promise.all([page.waitForResponse("**/v3/maintenance/status"), poll(page)]);
    await page.waitForTimeout(100);
  }
  return requests;
}

test("an operator finds and contains a hot writer, a looping lister and a watch leak", async () => {
  await logIn("root");
  await page.getByRole("link", { name: "Top" }).click();
  await page.getByText("on 3 members").waitFor();
  await page.getByRole("img", { name: "Throughput" }).waitFor();
  const names = () => region("Clients").locator("tbody th > div > span > .key-text").allInnerTexts();
  await expect.poll(async () => (await names()).slice(0, 3).sort()).toEqual(["leaker", "lister", "writer"]);
  await page.getByLabel("Period").selectOption("5 min");
  for (const [column, client, prefix, field] of [
    ["Written", "writer", "/jobs/", "Writes per second"],
    ["Read", "lister", "/apps/", "Reads per second"],
    ["Watches", "leaker", "/config/", "Open watches"],
  ] as const) {
    await region("Clients").getByRole("button", { name: column, exact: true }).click();
    await first("Prefixes").getByText(prefix, { exact: true }).waitFor();
    await first("Clients").getByText("127.0.0.1").waitFor();
    await first("Clients").getByLabel(`Limit… ${client}`).click();
    await dialog().getByText("on each member separately").waitFor();
    await save({ [field]: "2" });
    await first("Clients").getByText("Limited").waitFor();
  }
  await leak(1);
  await limit("leaker").getByText("100 of 2").waitFor();
  for (const client of ["writer", "lister", "leaker"]) await limit(client).locator("dd.warn").waitFor();
  for (const request of [write, list]) {
    await expect(Promise.all(Array.from({ length: 5 }, request))).rejects.toThrow("limit exceeded");
  }
  await Promise.all(ORDINARY.map((user) => put(user, `/apps/${user}/state`)));
  await page.getByLabel("Sort by").selectOption("Written");
  await first("Hottest keys").getByText("/jobs/hot").waitFor();
  expect(await page.content()).not.toContain(VALUE);
  await expectAccessible(page);
  stopped.abort();
});

test("a limit is validated, edited and removed", async () => {
  await button("Limit… /jobs/").click();
  await save({}, "Enter at least one value");
  await save({ Size: "lots" }, "Size: enter a positive size");
  await save({ Size: "1GiB", Keys: "0" }, "Keys: enter a whole number");
  await expectAccessible(page);
  await save({ Keys: "1" });
  await limit("/jobs/").getByText("12 kB of 1 GiB").waitFor();
  await expect(put("app-0", "/jobs/second")).rejects.toThrow("limit exceeded");

  await button("Add limit").click();
  await dialog().getByLabel("Applies to").selectOption("prefix");
  await save({ "Key prefix": "x".repeat(2000), Size: "1" }, "exceeds 1024 bytes");
  await button("Cancel").click();

  await button("Edit limit: /jobs/").click();
  expect(await dialog().getByLabel("Size").inputValue()).toBe("1 GiB");
  await save({ Keys: "" });
  await put("app-0", "/jobs/second");
  await button("Remove limit: /jobs/").click();
  await save({});
  await limit("/jobs/").waitFor({ state: "detached" });
});

test("hostile names stay text, and a limit applies to their exact bytes", async () => {
  const binary = Buffer.from("/\xff\x1b[2J/key", "latin1");
  await put(HOSTILE, binary);
  await page.getByLabel("Rows").selectOption("200");
  await region("Hottest keys").getByText(`/apps/${HOSTILE_SHOWN}/state`).waitFor();
  await button("Limit… /\\xff\\x1b[2J/").click();
  await save({ Size: "1" });
  await expect(put("app-0", binary, VALUE.repeat(200))).rejects.toThrow("limit exceeded");
  await button(`Limit… ${HOSTILE_SHOWN}`).click();
  await save({ "Open watches": "7" });
  await limit(HOSTILE_SHOWN).getByText("0 of 7").waitFor();
  expect(await page.locator("img").count()).toBe(0);
  await page.getByLabel("Rows").selectOption("10");
});

test("the view marks estimates and missing members, pauses, and fits a dark phone", async () => {
  await servers[2].kill();
  await page.getByText("m3 is not included").waitFor();
  const rows = [{ activity: { requests: "1234" }, is_estimate: true }];
  const json = { interval_ms: "10000", prefixes: { rows }, growth: `${HOSTILE} is filling the quota.` };
  await page.route(TOP, (route) => route.fulfill({ json }));
  await poll(page);
  await page.getByRole("row", { name: "(no folder) ~1,234" }).waitFor();
  await page.getByText("~ marks an estimate").waitFor();
  await page.getByText(`${HOSTILE_SHOWN} is filling`).waitFor();
  await button("Pause").click();
  await passThrough();
  await expect.poll(polled).toBe(0);
  await button("Resume").click();
  await limit("writer").waitFor();
  await page.setViewportSize({ width: 390, height: 780 });
  await page.emulateMedia({ colorScheme: "dark", reducedMotion: "reduce" });
  await expectTidy(page);
  await expectAccessible(page);
});

test("a read-only console shows limits without any action", async () => {
  await servers[2].run("--console=read-only");
  page = await open(browser, `${servers[2].url}/ui/#/top`);
  await logIn("root");
  await limit("writer").waitFor();
  expect(await page.getByRole("button", { name: /limit/i }).count()).toBe(0);
});

test("a user without root gets a message, and no further requests", async () => {
  await Promise.all([page.waitForEvent("load"), page.getByTitle("Log out").click()]);
  await logIn("app-0");
  await page.getByText("requires the root role").waitFor();
  await expect.poll(polled).toBe(0);
  expect(await page.getByRole("link", { name: "Top" }).count()).toBe(0);
  expect(await page.content()).not.toContain("writer");
});
