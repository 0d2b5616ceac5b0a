/** Opens and checks pages in the Chromium found on PATH. */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { chromium, type Browser, type BrowserContextOptions, type Page } from "playwright-core";
import { expect } from "vitest";

const places = (process.env["PATH"] ?? "").split(delimiter).map((directory) => join(directory, "chromium"));

export function browse(): Promise<Browser> {
  const found = places.find((place) => existsSync(place));
  if (!found) throw new Error("chromium was not found on PATH");
  return chromium.launch({ executablePath: found, args: ["--disable-background-networking"] });
}

/** Script errors and Content Security Policy violations, by page. */
const complaints = new WeakMap<Page, string[]>();

/** Closes all other pages and opens a new one. */
export async function open(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Page> {
  await Promise.all(browser.contexts().map((context) => context.close()));
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: "en-GB", ...options });
  const page = await context.newPage();
  // Shorter than the test timeout, so that a failure names the locator it waited for.
  page.setDefaultTimeout(60_000);
  const said: string[] = [];
  complaints.set(page, said);
  page.on("pageerror", (error) => said.push(error.message));
  page.on("dialog", (dialog) => {
    said.push(`a dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on("console", (message) => {
    // The console reports failed requests itself.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) said.push(message.text());
  });
  await page.goto(url);
  return page;
}

/** Makes the page poll the server now, as it does when its tab becomes visible. */
export async function poll(page: Page): Promise<void> {
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
}

export function expectNoComplaint(page: Page): void {
  expect(complaints.get(page)).toEqual([]);
}

const axe = createRequire(import.meta.url).resolve("axe-core/axe.min.js");

interface Finding {
  id: string;
  impact?: string | null;
  nodes: { html: string }[];
}

/** Fails on serious or critical accessibility violations. */
export async function expectAccessible(page: Page): Promise<void> {
  // The Content Security Policy blocks injected scripts, so load axe through the DevTools protocol.
  const session = await page.context().newCDPSession(page);
  const { readFileSync } = await import("node:fs");
  await session.send("Runtime.evaluate", { expression: readFileSync(axe, "utf8") });
  const found = await page.evaluate(async () => {
    const { axe } = globalThis as unknown as { axe: { run: () => Promise<{ violations: Finding[] }> } };
    return (await axe.run()).violations;
  });
  const grave = found.filter(({ impact }) => impact === "serious" || impact === "critical");
  expect(grave.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join("\n")}`)).toEqual([]);
}

/** Fails if the parts of a heading row touch, a short heading wraps, or anything sticks out sideways. */
export async function expectTidy(page: Page): Promise<void> {
  const problems = await page.evaluate(() => {
    const found: string[] = [];
    for (const box of document.querySelectorAll("html, main, dialog, header, .card, .state")) {
      if (box.scrollWidth > box.clientWidth + 1) found.push(`overflows: ${box.textContent}`);
    }
    for (const row of document.querySelectorAll(".top, .card > header, .change-list header, .bar, figcaption")) {
      const parts = Array.from(row.children, (part) => part.getBoundingClientRect()).filter(({ width }) => width > 0);
      const touch = (a: DOMRect, b: DOMRect) =>
        a !== b && a.left < b.right + 4 && b.left < a.right + 4 && a.top < b.bottom && b.top < a.bottom;
      if (parts.some((a) => parts.some((b) => touch(a, b)))) found.push(`collides: ${row.textContent}`);
    }
    for (const title of document.querySelectorAll(".card > header > :is(h1, h2)")) {
      if (title.clientHeight > 1.5 * parseFloat(getComputedStyle(title).lineHeight))
        found.push(`wraps: ${title.textContent}`);
    }
    return found;
  });
  expect(problems).toEqual([]);
}
