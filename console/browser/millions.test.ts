/** Checks the console's latency with millions of keys. Set KEYS and run it alone on an idle machine. */
import type { Page } from "playwright-core";
import { describe, expect, test } from "vitest";
import { browse, open } from "./page";
import { base64, Server } from "./server";

const KEYS = Number(process.env["KEYS"] ?? 0);
/** The number of top-level folders, and of subfolders in each. */
const [OUTER, INNER] = [6, 5000] as const;
const OPS = 5000;

/** Memory use has settled once it stops falling for this long. */
const SETTLED_MS = 5000;

const FIRST_PAINT_MS = 1000;
const OPENED_MS = 200;
const FIRST_HIT_MS = 1000;
const GROWN_BYTES = 20_000_000;

/** Writes keys to 30,000 folders, plus one key outside them to search for. */
async function fill(server: Server): Promise<void> {
  let put: object[] = [];
  const write = async () => {
    await server.call("/v3/kv/txn", { success: put });
    put = [];
  };
  const each = Math.ceil(KEYS / OUTER / INNER);
  for (let folder = 0; folder < OUTER * INNER; folder++) {
    const path = `/zone-${Math.floor(folder / INNER)}/host-${folder % INNER}`;
    for (let key = 0; key < each; key++) {
      put.push({ request_put: { key: base64(`${path}/key-${key}`), value: base64(`value ${key}`) } });
      if (put.length === OPS) await write();
    }
  }
  put.push({ request_put: { key: base64("/last/needle") } });
  await write();
}

/** Returns the member's memory use once it has settled after the writes. */
async function settled(server: Server): Promise<number> {
  let [least, since] = [server.anonymousBytes(), Date.now()];
  while (Date.now() - since < SETTLED_MS) {
    await new Promise((resolve) => setTimeout(resolve, 100));
    const now = server.anonymousBytes();
    if (now < least - 1_000_000) [least, since] = [now, Date.now()];
  }
  return server.anonymousBytes();
}

/** Measures, inside the page, the milliseconds from clicking a folder until its first child appears. */
function opening(page: Page, folder: string, first: string): Promise<number> {
  const look = async (names: string[]) => {
    const shown = () => [...document.querySelectorAll<HTMLElement>("[role=treeitem] .name")];
    const [row, ...others] = shown().filter(({ textContent }) => textContent === names[0]);
    if (!row || others.length > 0) throw new Error(`expected exactly one row named ${names[0]}`);
    const began = performance.now();
    row.click();
    while (!shown().some(({ textContent }) => textContent === names[1])) {
      if (performance.now() - began > 10_000) throw new Error(`${names[1]} does not appear`);
      await new Promise(requestAnimationFrame);
    }
    return performance.now() - began;
  };
  return page.evaluate(look, [folder, first]);
}

describe("millions of keys", () => {
  test("the console stays responsive", { timeout: 600_000 }, async () => {
    const flags = ["--console=read-write", `--max-txn-ops=${OPS}`];
    const [browser, [server]] = await Promise.all([browse(), Server.group(1, ...flags)]);
    if (!server) throw new Error("no server was started");
    let looking: NodeJS.Timeout | undefined;
    try {
      await fill(server);
      const before = await settled(server);
      let most = before;
      looking = setInterval(() => (most = Math.max(most, server.anonymousBytes())), 20);

      const page = await open(browser, `${server.url}/ui/`);
      await page.getByRole("treeitem", { name: "zone-0/" }).waitFor();
      const painted = await page.evaluate(() => performance.now());
      const opened = [await opening(page, "zone-0/", "host-0/"), await opening(page, "host-0/", "key-0")];

      const search = async (text: string, hit: string) => {
        const began = performance.now();
        await page.getByRole("searchbox").fill(text);
        await page.getByRole("option", { name: hit }).first().waitFor();
        return performance.now() - began;
      };
      const found = [await search("-99/key-1", "/host-99/key-1"), await search("needle", "/last/needle")];
      await page.getByRole("searchbox").fill("not there");
      await page.getByRole("button", { name: "Stop" }).click();
      await page.getByRole("button", { name: "Stop" }).waitFor({ state: "detached" });

      const grown = most - before;
      const ms = (times: number[]) => times.map((time) => `${Math.round(time)} ms`).join(", ");
      console.log(`${KEYS} keys, ${Math.round(before / 1e6)} MB: first paint ${ms([painted])}; levels ${ms(opened)};`);
      console.log(`searches ${ms(found)}; the member grew by ${(grown / 1e6).toFixed(1)} MB`);
      expect(painted).toBeLessThan(FIRST_PAINT_MS);
      expect(Math.max(...opened)).toBeLessThan(OPENED_MS);
      expect(Math.max(...found)).toBeLessThan(FIRST_HIT_MS);
      expect(grown).toBeLessThan(GROWN_BYTES);
    } finally {
      clearInterval(looking);
      await browser.close();
      await server.end();
    }
  });
});
