import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
beforeAll(async () => {
  browser = await browse();
});
afterAll(() => browser.close());

const heading = (page: Page) => page.locator("article h1");

describe("keys", () => {
  let server: Server;
  let page: Page;
  beforeAll(async () => {
    server = await Server.start("--console=read-write");
  });
  beforeEach(async () => {
    await server.call("/v3/kv/deleterange", { key: "AA==", range_end: "AA==" });
  });
  afterAll(() => server.end());

  const at = async (hash = "") => {
    page = await open(browser, `${server.url}/ui/${hash}`);
  };
  const row = (name: string) => page.getByRole("treeitem", { name, exact: false });

  test("an empty store shows a hint, and a new key appears automatically", async () => {
    await at();
    await heading(page).getByText("No keys yet").waitFor();
    await server.put("greeting", "hello");
    await row("greeting").click();
    await page.getByRole("region", { name: "Value" }).getByText("hello").waitFor();
    expectNoComplaint(page);
  });

  test("the first key can be created on a phone", async () => {
    page = await open(browser, `${server.url}/ui/`, { viewport: { width: 390, height: 780 } });
    await heading(page).getByText("No keys yet").waitFor();
    await page.getByRole("button", { name: "Create a key" }).click();
    await page.getByLabel("Key", { exact: true }).fill("greeting");
    await page.getByRole("button", { name: "Create", exact: true }).click();
    await page.getByRole("button", { name: "Back" }).click();
    await row("greeting").waitFor();
  });

  test("a new key defaults to the current folder", async () => {
    await server.put("/config/web/theme", "dark");
    await server.put("/workers/a", "");
    await at("#/keys//config/web/theme");
    // The shortcut works only after the settings have loaded.
    await page.getByRole("button", { name: "New key" }).waitFor();
    await page.keyboard.press("n");
    const name = page.getByLabel("Key", { exact: true });
    expect(await name.inputValue()).toBe("/config/web/");
    await page.keyboard.press("Escape");
    await row("workers/").click();
    await page.getByRole("button", { name: "New key" }).click();
    await name.press("b");
    expect(await name.inputValue()).toBe("/workers/b");
  });

  test("an edit preserves line endings", async () => {
    await server.put("/windows.ini", "[a]\r\nb=1\r\n");
    await at("#/keys//windows.ini");
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).press("ControlOrMeta+End");
    await page.keyboard.type("c=2");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    expect(await server.get("/windows.ini")).toBe("[a]\r\nb=1\r\nc=2");
  });

  test("a key name is copied verbatim", async () => {
    await server.put("/config/颜色", "蓝色");
    const permissions = ["clipboard-read", "clipboard-write"];
    page = await open(browser, `${server.url}/ui/#/keys//config/%E9%A2%9C%E8%89%B2`, { permissions });
    await heading(page).locator("..").getByRole("button", { name: "Copy" }).click();
    await page.getByText("Copied").waitFor();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toBe("/config/颜色");
  });

  test("a key is created, edited and deleted", async () => {
    await at();
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByLabel("Key", { exact: true }).fill("/config/color");
    await page.getByRole("textbox", { name: "Value" }).fill('{"is":"blue"}');
    await page.getByRole("button", { name: "Create", exact: true }).click();
    await heading(page).getByText("/config/color").waitFor();
    expect(await server.get("/config/color")).toBe('{"is":"blue"}');
    await page.keyboard.press("e");
    await page.getByRole("textbox", { name: "Value" }).fill('{"is":"green"}');
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText('"green"').waitFor();
    expect(await server.get("/config/color")).toBe('{"is":"green"}');
    await page.getByRole("button", { name: "Delete" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await page.getByText("Key not found").waitFor();
    expect(await server.get("/config/color")).toBeUndefined();
    expectNoComplaint(page);
  });

  test("a concurrent write is not silently overwritten", async () => {
    await server.put("/config/color", "blue");
    await at("#/keys//config/color");
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).fill("green");
    await server.put("/config/color", "red");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Another client modified this key").waitFor();
    expect(await server.get("/config/color")).toBe("red");
    await page.getByRole("button", { name: "Overwrite" }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    expect(await server.get("/config/color")).toBe("green");
  });

  test("old versions can be viewed, compared and restored", async () => {
    for (const amount of [1, 2, 3]) await server.put("/limits", JSON.stringify({ amount, of: "EUR" }));
    await at("#/keys//limits");
    await page.getByRole("tab", { name: "History" }).click();
    await page.locator("del", { hasText: '"amount": 2' }).waitFor();
    await page.locator("ins", { hasText: '"amount": 3' }).waitFor();
    await page.getByRole("button", { name: "Created" }).click();
    await page.getByRole("button", { name: "Restore this version" }).click();
    await page.getByRole("button", { name: "Version 4" }).waitFor();
    expect(await server.get("/limits")).toBe('{"amount":1,"of":"EUR"}');
  });

  test("a key that never existed has no history", async () => {
    await at("#/keys//never/written");
    await page.getByText("Key not found").waitFor();
    await page.getByText("No history available.").waitFor();
  });

  test("a search matches substrings", async () => {
    for (let key = 0; key < 30; key++) await server.put(`/a/${key}/needle-${key}`, "");
    await server.put("/a/hay", "");
    await at();
    await row("a/").waitFor();
    await page.keyboard.press("/");
    await page.keyboard.type("Needle-2");
    await page.getByText("No matching keys.").waitFor();
    await page.getByRole("searchbox").fill("needle-2");
    await page.getByText("11 keys found").waitFor();
    await page.keyboard.press("Enter");
    await heading(page).getByText("/a/2/needle-2").waitFor();
    await page.getByRole("option", { name: "/a/27/needle-27" }).click();
    await heading(page).getByText("/a/27/needle-27").waitFor();
    await page.getByRole("button", { name: "Clear" }).click();
    await page.getByRole("treeitem", { name: "needle-27", selected: true }).waitFor();
    expect(await page.title()).toBe("/a/27/needle-27 – Cetera");
  });

  test("the end of a long search result is visible", async () => {
    await server.put(`/${"long/".repeat(200)}end`, "");
    await at();
    await page.getByRole("searchbox").fill("end");
    const found = page.getByRole("option", { name: "/end" });
    await found.waitFor();
    const [row, text] = await found.evaluate((element) =>
      [element, element.querySelector("bdi") ?? element].map((each) => each.getBoundingClientRect().right),
    );
    expect(text).toBeLessThanOrEqual(row ?? 0);
    expect(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth)).toBe(true);
  });

  test("a folder with thousands of keys is loaded as it is scrolled", async () => {
    const requests = Array.from({ length: 1200 }, (_, key) => `k/${String(key).padStart(4, "0")}`);
    for (let from = 0; from < requests.length; from += 100) {
      const success = requests.slice(from, from + 100).map((key) => ({ request_put: { key: base64(key) } }));
      await server.call("/v3/kv/txn", { success });
    }
    await at();
    await page.getByRole("tree").focus();
    await row("k/").waitFor();
    await page.keyboard.press("Home");
    if ((await row("k/").getAttribute("aria-expanded")) !== "true") await page.keyboard.press("ArrowRight");
    await row("0000").waitFor();
    // Only the visible rows are rendered.
    expect(await page.getByRole("treeitem").count()).toBeLessThan(100);
    while ((await row("1199").count()) === 0) await page.keyboard.press("End");
    await page.keyboard.press("Enter");
    await heading(page).getByText("k/1199").waitFor();
  });

  test("hostile keys and values are text", async () => {
    const script = "<img src=x onerror=alert(1)><script>alert(2)</script>";
    const hostile: [string | Buffer, string][] = [
      [script, script],
      ["javascript:alert(3)", "javascript:alert(3)"],
      ['"onmouseover="alert(4)', "'\"`${alert(5)}"],
      ["safe\u202Egnp.exe", "safe\\u{202e}gnp.exe"],
      ["two\nlines", "two\\nlines"],
      [Buffer.from([0x62, 0xff, 0x00]), "b\\xff\\x00"],
      ["../../ui", "../../ui"],
      ["%2e%2e%2f#?&", "%2e%2e%2f#?&"],
      ["constructor", "__proto__"],
      ["=cmd|' /C calc'!A0", "=1+1"],
    ];
    for (const [key, value] of hostile) await server.put(key, value);
    await at();
    await page.getByRole("combobox", { name: "Folder delimiter" }).selectOption(":");
    for (const [key, value] of hostile) {
      await page.evaluate((hash) => (location.hash = hash), `#/keys/${[...Buffer.from(key)].map(escaped).join("")}`);
      const shown = page.getByRole("region", { name: "Value" });
      await shown.waitFor();
      await expect.poll(() => shown.innerText()).toBe(value);
      await page.getByRole("button", { name: "Copy as" }).click();
      await page.getByRole("button", { name: "Close" }).click();
    }
    expect(await page.locator("img, script:not([src])").count()).toBe(0);
    expectNoComplaint(page);
  });

  test("large and binary values are displayed", async () => {
    await server.put("/large", "0123456789 ".repeat(95_000));
    await server.put("/binary", Buffer.from([0, 1, 2, 0xfe, 0xff]));
    await at("#/keys//large");
    await page.getByText("1.0 MB", { exact: true }).waitFor();
    await page.getByRole("region", { name: "Value" }).getByText("0123456789").first().waitFor();
    await page.evaluate(() => (location.hash = "#/keys//binary"));
    await page.getByText("000000 00 01 02 fe ff").waitFor();
  });

  test("a lost connection is reported and recovers", async () => {
    await server.put("greeting", "hello");
    await at();
    await row("greeting").waitFor();
    await server.kill();
    await page.getByRole("banner").getByText("Cannot reach the server").waitFor();
    await row("greeting").click();
    await page.getByRole("alert").getByText("Cannot reach the server").waitFor();
    await server.run();
    // The view reloads on reconnection, even though the revision is unchanged.
    await page.getByRole("region", { name: "Value" }).getByText("hello").waitFor();
    await server.put("again", "hello");
    await row("again").waitFor();
    await page.getByRole("banner").getByText("Cannot reach the server").waitFor({ state: "detached" });
  });

  test("the keys view passes accessibility checks", async () => {
    await server.put("/config/limits", '{"amount": 1, "on": true, "of": null}');
    for (const colorScheme of ["light", "dark"] as const) {
      page = await open(browser, `${server.url}/ui/#/keys//config/limits`, { colorScheme });
      await page.getByText('"amount"').waitFor();
      await expectAccessible(page);
      await page.getByRole("tab", { name: "History" }).click();
      await expectAccessible(page);
      await page.getByRole("button", { name: "Edit" }).click();
      await expectAccessible(page);
    }
    page = await open(browser, `${server.url}/ui/`, { viewport: { width: 390, height: 780 }, locale: "zh-CN" });
    await page.getByRole("searchbox", { name: "搜索所有键" }).waitFor();
    await expectAccessible(page);
  }, 60_000);
});

const escaped = (byte: number): string => `%${byte.toString(16).padStart(2, "0")}`;

test("a read-only console hides editing controls and explains how to enable them", async () => {
  const server = await Server.start();
  try {
    await server.put("greeting", "hello");
    await server.put("folder/key", "");
    const page = await open(browser, `${server.url}/ui/#/keys/greeting`);
    await page.getByText("Read-only").waitFor();
    await page.getByRole("button", { name: "Copy as" }).waitFor();
    await page.getByRole("treeitem", { name: "folder/" }).click();
    await page.getByRole("tree").press("Delete");
    expect(await page.getByRole("dialog").count()).toBe(0);
    expect(await page.getByRole("button", { name: /^(Edit|Delete|New key|Import)/ }).count()).toBe(0);

    const help = /restart the server with this flag and reload the page:\s*--console=read-write/;
    await page.getByRole("button", { name: "Enable editing" }).click();
    await page.getByRole("dialog", { name: "Enable editing" }).filter({ hasText: help }).waitFor();
    await expectAccessible(page);
    await page.keyboard.press("Escape");
    // The start page shows the same instructions without a click.
    await page.getByRole("link", { name: "Keys" }).click();
    await page.getByRole("article").filter({ hasText: help }).waitFor();
    expectNoComplaint(page);

    const phone = await open(browser, `${server.url}/ui/`, { viewport: { width: 390, height: 780 }, locale: "zh-CN" });
    await phone.getByRole("button", { name: "只读" }).click();
    const flag = await phone.getByRole("dialog", { name: "启用编辑" }).locator("code").innerText();

    // Following the instructions enables editing.
    await server.kill();
    await server.run(flag);
    await phone.reload();
    await phone.getByRole("button", { name: "新建键" }).waitFor();
    expect(await phone.getByText("只读").count()).toBe(0);
  } finally {
    await server.end();
  }
});

test("users see what their roles allow", async () => {
  const server = await Server.start("--console=read-write");
  try {
    await server.put("/team/plan", "ours");
    await server.put("/secret", "theirs");
    for (const name of ["root", "ann"]) await server.call("/v3/auth/user/add", { name, password: `${name}-pw` });
    await server.call("/v3/auth/role/add", { name: "root" });
    await server.call("/v3/auth/role/add", { name: "team" });
    const perm = { permType: "READ", key: base64("/team/"), range_end: base64("/team0") };
    await server.call("/v3/auth/role/grant", { name: "team", perm });
    await server.call("/v3/auth/user/grant", { user: "root", role: "root" });
    await server.call("/v3/auth/user/grant", { user: "ann", role: "team" });
    await server.call("/v3/auth/enable", {});

    const page = await open(browser, `${server.url}/ui/`);
    await page.getByLabel("Username").fill("ann");
    await page.getByLabel("Password").fill("wrong");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByText("Incorrect username or password.").waitFor();
    await page.getByLabel("Password").fill("ann-pw");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("treeitem", { name: "/team/" }).waitFor();
    await page.getByRole("treeitem", { name: "plan" }).click();
    await page.getByText("ours").waitFor();
    await page.getByRole("searchbox").fill("pla");
    await page.getByRole("option", { name: "/team/plan" }).waitFor();
    await page.evaluate(() => (location.hash = "#/keys//secret"));
    await page.getByText("Permission denied.").waitFor();
    expect(await page.getByText("theirs").count()).toBe(0);

    // The other views are also limited to readable keys.
    const token = await server.call<{ token: string }>("/v3/auth/authenticate", { name: "root", password: "root-pw" });
    const write = async (key: string, lease = "0") => {
      const body = { key: base64(key), value: base64("new"), lease };
      await server.call("/v3/kv/put", body, { authorization: token.token });
    };
    const body = { TTL: 600 };
    const { ID: lease } = await server.call<{ ID: string }>("/v3/lease/grant", body, { authorization: token.token });
    await write("/team/worker", lease);
    await page.evaluate(() => (location.hash = "#/live"));
    await page.getByText("Waiting for events.").waitFor();
    await page.getByRole("region", { name: "Leases" }).getByText("/team/worker").waitFor();
    const events = page.getByRole("list", { name: "Watch events" });
    while ((await events.getByText("/team/plan").count()) === 0) {
      await write("/secret");
      await write("/team/plan");
    }
    expect(await page.getByText("/secret").count()).toBe(0);
    await page.evaluate(() => (location.hash = "#/cluster"));
    await page.getByRole("button", { name: /^worker/ }).waitFor();
    expect(await page.getByText("Permission denied.").count()).toBe(0);
    expectNoComplaint(page);

    const all = await open(browser, `${server.url}/ui/#/live`);
    await all.getByLabel("Username").fill("root");
    await all.getByLabel("Password").fill("root-pw");
    await all.getByRole("button", { name: "Log in" }).click();
    await all.getByText("Waiting for events.").waitFor();
    await all.evaluate(() => (location.hash = "#/cluster"));
    await all.getByRole("row").filter({ hasText: "(this member)" }).waitFor();
    expectNoComplaint(all);
  } finally {
    await server.end();
  }
}, 60_000);
