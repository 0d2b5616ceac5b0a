/** Checks that the key tree does not keep a listing that predates a change. */
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { browse, expectNoComplaint, open, poll } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  [browser, [server]] = await Promise.all([browse(), Server.group(1) as Promise<[Server]>]);
});
beforeEach(async () => {
  await server.call("/v3/kv/deleterange", { key: "AA==", range_end: "AA==" });
  for (const key of ["app/a:old", "web/old"]) await server.put(key, "");
  page = await open(browser, `${server.url}/ui/`);
  await row("app/").waitFor();
});
afterEach(() => expectNoComplaint(page));
afterAll(async () => {
  await browser.close();
  await server.end();
});

const row = (name: string) => page.getByRole("treeitem", { name });
const show = (hash: string) => page.evaluate((hash) => (location.hash = hash), hash);

/** Writes a key, and waits until the page knows the new revision. */
async function put(key: string): Promise<void> {
  const { header } = (await server.put(key, "")) as { header: { revision: string } };
  await poll(page);
  await page
    .getByRole("banner")
    .getByText(new RegExp(`Revision ${header.revision}$`))
    .waitFor();
}

/** Runs `change` after the server has answered the listing that `request` causes, but before the page has the answer. */
async function whileListing(prefix: string, request: () => Promise<unknown>, change: () => Promise<unknown>) {
  let [isAnswered, isChanged] = [false, false];
  await page.route("**/keys/children", async (route) => {
    const listed = (route.request().postDataJSON() as { prefix: string }).prefix;
    if (isChanged || listed !== base64(prefix)) return route.continue();
    const response = await route.fetch();
    isAnswered = true;
    await vi.waitUntil(() => isChanged, { timeout: 60_000 });
    await route.fulfill({ response });
  });
  await request();
  await vi.waitUntil(() => isAnswered, { timeout: 60_000 });
  await change();
  isChanged = true;
}

test("a link reveals a key in a folder that was created while another view was open", async () => {
  await show("#/live");
  await page.getByText("Waiting for events.").waitFor();
  await put("jobs/nightly/first");
  await page.getByRole("button", { name: "jobs/nightly/first" }).click();
  await page.getByRole("treeitem", { name: "first", selected: true }).waitFor();
});

test("a link reveals a key that was written while its folder was collapsed", async () => {
  await row("web/").click();
  await row("old").waitFor();
  await row("web/").click();
  await put("web/new");
  await show("#/keys/web/new");
  await page.getByRole("treeitem", { name: "new", selected: true }).waitFor();
});

test.each([
  ["a click", () => row("web/").click()],
  ["a link to another key", () => show("#/keys/web/old")],
])("%s refreshes the expanded folders inside a collapsed one", async (_, expand) => {
  await put("web/pages/home");
  await show("#/keys/web/pages/home");
  await row("home").waitFor();
  await row("web/").click();
  await put("web/pages/about");
  await expand();
  await row("about").waitFor();
});

test("an expanded folder that is deleted and created again shows its new keys", async () => {
  await row("web/").click();
  await row("old").waitFor();
  server.ctl("del", "--prefix", "web/");
  await poll(page);
  await row("web/").waitFor({ state: "detached" });
  await put("web/new");
  await row("new").waitFor();
});

test("Retry reloads the folder that failed", async () => {
  let isFailing = true;
  await page.route("**/keys/children", (route) => (isFailing ? route.fulfill({ status: 500 }) : route.continue()));
  await row("web/").click();
  const retry = page.getByRole("alert").getByRole("button");
  await retry.waitFor();
  await retry.focus();
  isFailing = false;
  await page.keyboard.press("Enter");
  await row("old").waitFor();
});

test("a folder's error stays while it is expanded, even if other folders load", async () => {
  await page.route("**/keys/children", (route) => {
    const { prefix } = route.request().postDataJSON() as { prefix: string };
    return prefix === base64("web/") ? route.fulfill({ status: 500 }) : route.continue();
  });
  await row("web/").click();
  await page.getByRole("alert").waitFor();
  await row("app/").click();
  await row("a:old").waitFor();
  expect(await page.getByRole("alert").count()).toBe(1);
  await row("web/").click();
  await page.getByRole("alert").waitFor({ state: "detached" });
});

/** Creates and expands a folder with the keys from `x/10-0` on, in hundreds. */
async function expandLongFolder(hundreds: number): Promise<void> {
  for (let batch = 0; batch < hundreds; batch++) {
    const success = Array.from({ length: 100 }, (_, at) => ({ request_put: { key: base64(`x/${10 + batch}-${at}`) } }));
    await server.call("/v3/kv/txn", { success });
  }
  await poll(page);
  await row("x/").click();
}

const scrollToEnd = () => page.getByRole("tree").evaluate((tree) => (tree.scrollTop = tree.scrollHeight));
const countAtEnd = (name: string) => () => scrollToEnd().then(() => row(name).count());

test("a refresh repeats the request for a page that failed", async () => {
  let isFailing = true;
  await page.route("**/keys/children", (route) => {
    const { after } = route.request().postDataJSON() as { after?: string };
    return isFailing && after ? route.fulfill({ status: 500 }) : route.continue();
  });
  await expandLongFolder(6);
  await expect.poll(() => scrollToEnd().then(() => page.getByRole("alert").count())).toBe(1);
  isFailing = false;
  await put("web/new");
  await row("15-0").waitFor();
  await page.getByRole("alert").waitFor({ state: "detached" });
});

test("a long folder keeps its position, and shows a key that is added to its end", async () => {
  await expandLongFolder(12);
  await expect.poll(countAtEnd("21-99")).toBe(1);
  await put("x/21-98b");
  await row("21-98b").waitFor();
  await put("x/last");
  await expect.poll(countAtEnd("last")).toBe(1);
});

test("a key that is written while its folder loads appears", async () => {
  await whileListing(
    "web/",
    () => row("web/").click(),
    () => put("web/new"),
  );
  await row("new").waitFor();
});

test("a delimiter that is chosen during a refresh takes effect", async () => {
  await whileListing(
    "",
    () => put("other"),
    () => page.getByRole("combobox", { name: "Folder delimiter" }).selectOption(":"),
  );
  await row("app/a:").waitFor();
});
