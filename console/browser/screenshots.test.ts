/** Generates the screenshots in the docs. It runs only on request, because the images differ on every run. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Page } from "playwright-core";
import { describe, test } from "vitest";
import { browse, open } from "./page";
import { base64, leader, Server } from "./server";

/** Takes one screenshot in each color scheme. */
async function shoot(page: Page, name: string): Promise<void> {
  for (const colorScheme of ["dark", "light"] as const) {
    const file = colorScheme === "dark" ? `${name}-dark` : name;
    const path = fileURLToPath(new URL(`../../docs/images/${file}.png`, import.meta.url));
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path, animations: "disabled" });
    // If installed, pngquant shrinks the file to about a third.
    spawnSync("pngquant", ["--force", "--ext=.png", "--skip-if-larger", "--strip", path]);
  }
}

const limits = (amount: number, regions: string[]) =>
  JSON.stringify({ currency: "EUR", daily: { amount, transactions: 40 }, regions, alerts: true });

const PLOTTED_MS = 90_000;

describe("screenshots", () => {
  test("keys, history, live and cluster views", async () => {
    const [browser, servers] = await Promise.all([browse(), Server.group(3, "--console=read-write")]);
    try {
      const server = await leader(servers);
      await server.put("/config/payments/limits", limits(25_000, ["eu-west", "eu-north"]));
      await server.put("/config/payments/limits", limits(50_000, ["eu-west", "us-east"]));
      await server.put("/config/payments/retries", "5");
      for (const name of ["banner", "server.yaml", "theme"]) await server.put(`/config/web/${name}`, "x");
      for (let host = 1; host <= 40; host++) await server.put(`/services/checkout/10.0.0.${host}:8080`, "{}");
      await server.put("/cron/jobs/backup", "0 3 * * *");
      await server.put("greeting", "hello");
      const size = { viewport: { width: 1120, height: 640 } };
      const page = await open(browser, `${server.url}/ui/#/keys//config/payments/limits`, size);
      await page.getByText('"currency"').waitFor();
      await page.getByRole("treeitem", { name: "limits" }).waitFor();
      await shoot(page, "console-keys");
      await page.getByRole("tab", { name: "History" }).click();
      await page.locator("ins").first().waitFor();
      await shoot(page, "console-history");

      const live = await open(browser, `${server.url}/ui/#/live`, size);
      const lease = async (ttl: number) => {
        const { ID: id = "" } = await server.call<{ ID?: string }>("/v3/lease/grant", { TTL: ttl });
        return { id, hex: BigInt(id).toString(16) };
      };
      // The watch starts shortly after the page loads.
      while ((await live.locator(".event").count()) === 0) await server.put("/config/web/theme", "dark");
      const worker = await lease(20);
      await server.put("/workers/host-a", "alive", worker.id);
      for (const ttl of [60, 60]) {
        const { id, hex } = await lease(ttl);
        await server.put(`/locks/report/${hex}`, "", id);
      }
      await server.put("/cron/jobs/backup", "30 2 * * *");
      await server.put("greeting", "hello");
      await server.call("/v3/kv/deleterange", { key: base64("/config/web/banner") });
      await live.getByText("Holder").waitFor();
      await live.locator(".event").filter({ hasText: "deleted" }).waitFor();
      await shoot(live, "console-live");

      const folders = { sessions: 9000, "media/covers": 5000, "jobs/reports": 3500, users: 2500, registry: 1500 };
      for (const [folder, bytes] of Object.entries(folders)) {
        for (const name of ["a", "b", "c"]) await server.put(`/${folder}/${name}`, "x".repeat(bytes));
      }
      // Generate load so that the charts have data.
      const cluster = await open(browser, `${server.url}/ui/#/cluster`, { viewport: { width: 1120, height: 980 } });
      const began = Date.now();
      while (Date.now() - began < PLOTTED_MS) {
        const times = 5 + Math.round(4 * Math.sin((Date.now() - began) / 9000));
        await Promise.all(Array.from({ length: times }, (_, at) => server.put(`/services/load/${at}`, "x".repeat(99))));
        for (let at = 0; at < times * 3; at++) await server.get("greeting");
      }
      await cluster.getByRole("img", { name: "Requests", exact: true }).waitFor();
      await shoot(cluster, "console-cluster");
    } finally {
      await browser.close();
      await Promise.all(servers.map((server) => server.end()));
    }
  }, 300_000);
});
