import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { browse, expectAccessible, expectNoComplaint, open, poll } from "./page";
import { Server } from "./server";

test("the backup status follows the archive", async () => {
  const directory = mkdtempSync(join(tmpdir(), "cetera-console-"));
  const archive = join(directory, "archive");
  mkdirSync(join(directory, "real"));
  symlinkSync("real", archive);
  const browser = await browse();
  const [server] = (await Server.group(1, `--backup-url=file://${archive}`, "--backup-interval=100ms")) as [Server];
  onTestFinished(async () => {
    await Promise.all([browser.close(), server.end()]);
    rmSync(directory, { recursive: true });
  });
  await server.put("key", "value");
  const page = await open(browser, `${server.url}/ui/#/cluster`);
  const shown = (role: "region" | "banner", name = "") =>
    expect.poll(() => poll(page).then(() => page.getByRole(role, { name }).innerText()));
  await shown("region", "Backup").toMatch(/On\s+Timeline 1.*Restorable to\s+Revision 2\s+\d{4}-/s);
  // The automatic check must not pass for a run of `cetera backup verify`.
  await shown("region", "Backup").toMatch(/Base last read back\s+\d{4}-.*run: cetera backup verify/s);
  await shown("region", "Backup").not.toMatch(/verification|verified/i);

  // A file in place of the directory makes every upload fail.
  // Replacing a link is atomic, so the server cannot recreate the directory in between.
  writeFileSync(join(directory, "file"), "");
  renameSync(join(directory, "file"), archive);
  await server.put("key", "later");
  await shown("region", "Backup").toMatch(/Needs attention.*Warning.*backup is failing.*See this member's log/s);
  await expectAccessible(page);
  await page.getByRole("link", { name: "Keys" }).click();
  await shown("banner").toContain("Degraded");
  expectNoComplaint(page);
});
