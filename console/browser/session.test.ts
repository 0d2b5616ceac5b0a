/** Checks that nothing a user has seen or typed reaches the next user of the same tab. */
import type { Browser, Page, Route } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { browse, expectNoComplaint, open } from "./page";
import { base64, Server } from "./server";

let browser: Browser;
let server: Server;
let root: Record<string, string> = {};
const asRoot = <Reply>(path: string, body: object) => server.call<Reply>(path, body, root);
const put = (key: string, value: string, lease = "0") =>
  asRoot("/v3/kv/put", { key: base64(key), value: base64(value), lease });

// Ann may use `/secret/` and Bob `/public/`. Everything that Bob must not see contains the word "secret".
beforeAll(async () => {
  browser = await browse();
  [server] = (await Server.group(1, "--console=read-write", "--bcrypt-cost=4")) as [Server];
  for (const name of ["root", "ann", "bob"]) {
    await asRoot("/v3/auth/user/add", { name, password: name });
    await asRoot("/v3/auth/role/add", { name });
    await asRoot("/v3/auth/user/grant", { user: name, role: name });
  }
  for (const [name, folder] of Object.entries({ ann: "/secret", bob: "/public" })) {
    const perm = { permType: "READWRITE", key: base64(`${folder}/`), range_end: base64(`${folder}0`) };
    await asRoot("/v3/auth/role/grant", { name, perm });
    for (const key of ["one", "two"]) await put(`${folder}/${key}`, `value in ${folder}`);
  }
  const { ID } = await asRoot<{ ID: string }>("/v3/lease/grant", { TTL: 3600 });
  await put(`/secret/election/${BigInt(ID).toString(16)}`, "secret leader", ID);
  await enableAuth();
});
afterAll(async () => {
  await browser.close();
  await server.end();
});

async function enableAuth(): Promise<void> {
  await server.call("/v3/auth/enable", {});
  const { token } = await server.call<{ token: string }>("/v3/auth/authenticate", { name: "root", password: "root" });
  root = { authorization: token };
}

const row = (page: Page, name: string) => page.getByRole("treeitem", { name });
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const editor = (page: Page) => page.getByRole("dialog").getByRole("textbox", { name: "Value" });

async function logIn(page: Page, name: string): Promise<void> {
  await page.getByLabel("Username").fill(name);
  await page.getByLabel("Password").fill(name);
  await button(page, "Log in").click();
  await page.locator("main:not(.login)").waitFor();
}

async function openAsAnn(hash: string): Promise<Page> {
  const page = await open(browser, `${server.url}/ui/${hash}`);
  await logIn(page, "ann");
  return page;
}

async function logOut(page: Page): Promise<void> {
  await page.getByTitle("Log out").click();
  await button(page, "Log in").waitFor();
}

/** Setting a password invalidates the user's tokens. */
async function expire(page: Page): Promise<void> {
  await asRoot("/v3/auth/user/changepw", { name: "ann", password: "ann" });
  await button(page, "Log in").waitFor();
}

async function expectNoSecret(page: Page): Promise<void> {
  const visible = await page.evaluate(() => {
    const fields = [...document.querySelectorAll<HTMLInputElement>("input, textarea")].map((field) => field.value);
    const kept = JSON.stringify([history.state, sessionStorage, localStorage]);
    return [location.href, document.title, kept, ...fields].join("\n");
  });
  expect(`${visible}\n${await page.content()}`.match(/.{0,40}secret.{0,40}/g)).toBeNull();
}

/**
 * Intercepts the request for `path` that `send` causes. Later requests pass through. The route stays installed, because
 * removing it turns interception off while the page is making other requests.
 */
async function holdRequest(page: Page, path: string, send: () => Promise<void>): Promise<Route> {
  let held: Route | undefined;
  await page.route(`**${path}`, async (route) => {
    if (held) await route.continue();
    else held = route;
  });
  await send();
  return vi.waitUntil(() => held, { timeout: 60_000 });
}

/** Holds back the response to the next request for `path`. Resolves to a function that delivers it. */
async function holdResponse(page: Page, path: string, send: () => Promise<void>): Promise<() => Promise<void>> {
  const route = await holdRequest(page, path, send);
  const response = await route.fetch();
  return async () => {
    await route.fulfill({ response });
    // One more round trip gives the page time to handle the response.
    const roundTrip = () => fetch("/version", { signal: AbortSignal.timeout(5000) }).then((version) => version.text());
    await vi.waitFor(() => page.evaluate(roundTrip), { timeout: 60_000 });
  };
}

describe.each([
  ["a logout", logOut],
  ["an expired token", expire],
])("after %s, the next user", (_, leave) => {
  test("sees no events, leases or elections", async () => {
    const page = await openAsAnn("#/live");
    const events = page.getByRole("list", { name: "Watch events" }).getByRole("listitem");
    await page.getByRole("region", { name: "Leases" }).getByText("/secret/election").waitFor();
    await page.getByText("secret leader").waitFor();
    await expect.poll(() => put("/secret/event", "secret event").then(() => events.count())).toBeGreaterThan(0);
    await page.getByLabel("Filter").fill("secret");
    await button(page, "Pause").click();
    await leave(page);
    await expectNoSecret(page);
    await logIn(page, "bob");
    await expectNoSecret(page);
    const countAfterWrites = async () => {
      await put("/secret/event", "secret event");
      await put("/public/event", "");
      return events.count();
    };
    await expect.poll(countAfterWrites).toBeGreaterThan(0);
    await expectNoSecret(page);
    expectNoComplaint(page);
  });

  test("sees no folders, search or open key, even with Back", async () => {
    const page = await openAsAnn("#/keys//secret/one");
    await row(page, "two").click();
    await page.getByRole("searchbox").fill("secret/o");
    await page.getByRole("option", { name: "/secret/one" }).click();
    await page.getByText("value in /secret").waitFor();
    await leave(page);
    await expectNoSecret(page);
    await page.goBack();
    await expect.poll(() => page.url()).toBe(`${server.url}/ui/#/keys`);
    await logIn(page, "bob");
    await row(page, "/public/").waitFor();
    await expectNoSecret(page);
    await page.goBack();
    await expect.poll(() => page.url()).toBe(`${server.url}/ui/#/keys`);
    await expectNoSecret(page);
    expectNoComplaint(page);
  });

  test("does not receive a response that was in flight", async () => {
    const page = await openAsAnn("#/keys");
    await row(page, "one").waitFor();
    const deliver = await holdResponse(page, "/keys/search", () => page.getByRole("searchbox").fill("one"));
    await leave(page);
    await logIn(page, "bob");
    await deliver();
    await expectNoSecret(page);
    await row(page, "/public/").waitFor();
  });
});

test("a logout blanks the page and drops the token without waiting for the server", async () => {
  const page = await openAsAnn("#/keys//secret/one");
  await page.getByText("value in /secret").waitFor();
  const left = await page.getByTitle("Log out").evaluate((logOut: HTMLElement) => {
    logOut.click();
    return [document.body.innerText, location.hash, document.title, sessionStorage.length];
  });
  expect(left).toEqual(["", "#/keys", "Keys – Cetera", 0]);
  // The next test closes this page, which must not happen in the middle of its reload.
  await button(page, "Log in").waitFor();
});

test("a save that completes after the token expired does not reveal its key", async () => {
  const page = await openAsAnn("#/keys");
  await button(page, "New key").click();
  await page.getByRole("dialog").getByRole("textbox").first().fill("/secret/new");
  const deliver = await holdResponse(page, "/v3/kv/txn", () => button(page, "Create").click());
  await expire(page);
  await deliver();
  await expectNoSecret(page);
});

test("an expired token keeps the open key and the edit for the same user, and a logout does not", async () => {
  const page = await openAsAnn("#/keys//secret/one");
  await button(page, "Edit").click();
  await editor(page).fill("secret draft");
  await expire(page);
  await expectNoSecret(page);
  await page.getByText("You have an unsaved edit. Log in as ann to continue it.").waitFor();
  await logIn(page, "ann");
  expect(await editor(page).inputValue()).toBe("secret draft");
  expect(page.url()).toBe(`${server.url}/ui/#/keys//secret/one`);

  await expire(page);
  await page.getByTitle("Log out").click();
  await page.getByTitle("Log out").waitFor({ state: "detached" });
  await logIn(page, "ann");
  await row(page, "one").waitFor();
  expect(await editor(page).count()).toBe(0);
  expectNoComplaint(page);
});

test("a late rejection of the expired token does not end the new login", async () => {
  const page = await openAsAnn("#/keys");
  await row(page, "one").waitFor();
  const held = await holdRequest(page, "/keys/search", () => page.getByRole("searchbox").fill("one"));
  await expire(page);
  await logIn(page, "ann");
  await held.continue();
  await page.getByText("invalid auth token").waitFor();
  expect(await button(page, "Log in").count()).toBe(0);
});

test("Back, reload and links work within a session", async () => {
  const page = await openAsAnn("#/keys//secret/one");
  await row(page, "two").click();
  await page.reload();
  await page.getByRole("heading", { name: "/secret/two" }).waitFor();
  await page.goBack();
  await page.getByRole("heading", { name: "/secret/one" }).waitFor();
  await logOut(page);
  await page.goto(`${server.url}/ui/#/keys//public/two`);
  await logIn(page, "bob");
  await page.getByRole("heading", { name: "/public/two" }).waitFor();
});

test("a page restored from the back/forward cache after a logout asks for a login", async () => {
  const page = await openAsAnn("#/keys//secret/one");
  await page.getByText("value in /secret").waitFor();
  // Playwright disables this cache, so the test reproduces what a restored page observes.
  await page.evaluate(() => {
    sessionStorage.clear();
    dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }));
  });
  await button(page, "Log in").waitFor();
  await expectNoSecret(page);
});

test("the first user sees nothing from before authentication was enabled", async () => {
  await asRoot("/v3/auth/disable", {});
  const page = await open(browser, `${server.url}/ui/`);
  await row(page, "secret/").waitFor();
  await button(page, "New key").click();
  await editor(page).fill("secret draft");
  await enableAuth();
  await logIn(page, "bob");
  await expectNoSecret(page);
  await row(page, "/public/").waitFor();
  await expectNoSecret(page);
});
