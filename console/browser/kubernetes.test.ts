import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { find, parseYaml } from "../kubernetes/fixtures";
import type { Bytes } from "../src/bytes";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
let server: Server;
let page: Page;
beforeAll(async () => {
  [browser, [server]] = await Promise.all([browse(), Server.group(1, "--console=read-write") as Promise<[Server]>]);
});
afterEach(() => expectNoComplaint(page));
afterAll(async () => {
  await browser.close();
  await server.end();
});

const web = find("deployments/shop/web");
const upgraded = web.value.replace("cetera:test", "cetera:next");

/** Returns the revision of the write. */
async function put(key: string, value: Bytes): Promise<string> {
  const reply = (await server.put(key, Buffer.from(value, "latin1"))) as { header: { revision: string } };
  return reply.header.revision;
}

async function stored(key: string) {
  return (await server.call<{ kvs: object[] }>("/v3/kv/range", { key: base64(key) })).kvs[0];
}

const url = (key: string) => `${server.url}/ui/#/keys/${key}`;
const value = () => page.getByRole("region", { name: "Value", exact: true });
const shows = (text: string) => value().filter({ hasText: text }).waitFor();
const button = (name: string) => page.getByRole("button", { name, exact: true });

async function expectImageDiff(): Promise<void> {
  await expect
    .poll(() => page.locator(".diff del, .diff ins").allTextContents())
    .toEqual(["-         image: localhost/cetera:test\n", "+         image: localhost/cetera:next\n"]);
}

test("a Deployment has the fields that kubectl shows, and markup stays text", async () => {
  const expected = parseYaml(web.kubectl);
  expected.metadata["resourceVersion"] = await put(web.key, web.value);
  page = await open(browser, url(web.key));
  expect(await value().textContent()).not.toContain("managedFields");
  await expectAccessible(page);
  await page.getByLabel("Show managed fields").check();
  await shows("managedFields");
  expect(parseYaml(await value().innerText())).toEqual(expected);
  await put(web.key, find("configmaps/shop/settings").value);
  await page.reload();
  await shows("<b>a</b>");
});

test("the schema loads on demand, and a failed load can be retried", async () => {
  await Promise.all([put("/plain", "text"), put("/object", web.value)]);
  page = await open(browser, url("/plain"));
  await shows("text");
  const loaded = await page.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name));
  expect(loaded.join()).not.toContain("kubernetes");
  await page.route("**/kubernetes.json", (route) => route.abort(), { times: 1 });
  await page.goto(url("/object"));
  await shows("unknownField1: web");
  await page.getByRole("alert").filter({ hasText: "schema could not be loaded" }).getByRole("button").click();
  await shows("replicas: 2");
});

test("history compares YAML, while restoring, editing and copying use the stored bytes", async () => {
  await put("/history", web.value);
  await put("/history", upgraded);
  page = await open(browser, url("/history"));
  await page.getByRole("tab", { name: "History" }).click();
  await expectImageDiff();
  await page.locator(".history li button").last().click();
  await page.locator(".history").getByRole("button", { name: "Restore" }).click();
  await expect.poll(() => stored("/history")).toMatchObject({ version: "3", value: btoa(web.value) });

  const small = find("namespaces/shop").value;
  await put("/small", small);
  page = await open(browser, url("/small"));
  await shows("kind: Namespace");
  await button("Copy as").click();
  await page.getByRole("dialog").getByText(btoa(small)).waitFor();
  await button("Close").click();
  await button("Edit").click();
  await button("Save").click();
  await expect.poll(() => stored("/small")).toMatchObject({ version: "2", value: btoa(small) });
});

test("encrypted and truncated values are explained", async () => {
  await Promise.all([put("/secret", "k8s:enc:aescbc:v1:key1:\xff\x00"), put("/cut", web.value.slice(0, 100))]);
  page = await open(browser, url("/secret"));
  await page.getByText("API server encrypted this value").waitFor();
  await page.goto(url("/cut"));
  await page.getByText("truncated or corrupt").waitFor();
  await shows("6b 38 73 00");
});

test("a live event opens its object and its changes, until it is compacted", async () => {
  page = await open(browser, `${server.url}/ui/#/live`, { viewport: { width: 390, height: 800 } });
  await page.getByText("Waiting for events.").waitFor();
  await put("/live", web.value);
  const revision = await put("/live", upgraded);
  await page.getByLabel("Filter", { exact: true }).fill("kind: deployment");
  await expect.poll(() => page.getByText("kind: Deployment, name: web, namespace: shop").count()).toBe(2);
  await button("Show YAML").first().click();
  await expectImageDiff();
  await shows(`resourceVersion: "${revision}"`);
  expect(await page.getByRole("dialog").evaluate((dialog) => dialog.scrollWidth - dialog.clientWidth)).toBe(0);
  await expectAccessible(page);
  await button("Close").click();

  await server.call("/v3/kv/compaction", { revision });
  await button("Show YAML").first().click();
  await shows("cetera:next");
  await button("Close").click();
  await button("Show YAML").last().click();
  await page.getByText("This revision has been compacted.").waitFor();
});
