/** Checks the manual's site, which `cargo xtask site` builds, as a reader sees it after unpacking the archive. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { browse, expectNoComplaint, open } from "./page";

const site = process.env["SITE"] ?? "";
const url = (name: string) => pathToFileURL(join(site, name)).href;
const WIDE = { width: 1400, height: 900 };
const NARROW = { width: 360, height: 740 };

let browser: Browser;
beforeAll(async () => {
  browser = await browse();
});
afterAll(() => browser.close());

test("every page fits a wide and a narrow window, and every link and image resolves", async () => {
  const generated = ["404.html", "print.html", "toc.html"];
  const names = readdirSync(site, { recursive: true, encoding: "utf8" }).filter(
    (name) => name.endsWith(".html") && !generated.includes(name),
  );
  expect(names).toContain("docs/operations/recovery.html");
  const page = await open(browser, url("index.html"), { viewport: NARROW });
  const [anchors, links, problems] = [new Set<string>(), new Map<string, string>(), [] as string[]];
  for (const name of names) {
    for (const viewport of [NARROW, WIDE]) {
      // Resizing a loaded page animates its layout, so resize first.
      await page.setViewportSize(viewport);
      await page.goto(url(name));
      // Tables and code blocks scroll by themselves.
      const excess = await page.locator(".content").evaluate((it) => it.scrollWidth - it.clientWidth);
      if (excess > 0) problems.push(`${name} is ${excess} pixels too wide for ${viewport.width}`);
    }
    const found = await page.evaluate(() => ({
      ids: [...document.querySelectorAll("[id]")].map((it) => it.id),
      links: [...document.querySelectorAll<HTMLAnchorElement>("a[href]")].map((it) => it.href),
      brokenImages: [...document.images].filter((it) => it.naturalWidth === 0).map((it) => it.src),
    }));
    for (const id of found.ids) anchors.add(new URL(`#${id}`, url(name)).href);
    for (const link of found.links.filter((it) => it.startsWith("file:"))) links.set(link.replace(/#$/, ""), name);
    problems.push(...found.brokenImages.map((image) => `${name}: broken image ${image}`));
  }
  for (const [link, name] of links) {
    const resolves = link.includes("#") ? anchors.has(link) : existsSync(fileURLToPath(link));
    if (!resolves) problems.push(`${name}: broken link ${link}`);
  }
  expect(problems).toEqual([]);
  expectNoComplaint(page);
}, 900_000);

test.for([WIDE, NARROW])("a search leads to a flag in a window of $width pixels", async (viewport) => {
  const page = await open(browser, url("index.html"), { viewport });
  await page.getByRole("button", { name: /search/i }).click();
  await page.getByRole("searchbox").pressSequentially("--tls-min-version");
  await page.locator('li a[href*="reference/flags.html"][href$="#--tls-min-version"]').click();
  await page.waitForURL(/flags\.html/);
  const top = () => page.locator('[id="--tls-min-version"]').evaluate((it) => it.getBoundingClientRect().top);
  await expect.poll(async () => Math.abs(await top())).toBeLessThan(viewport.height);
  expectNoComplaint(page);
});
