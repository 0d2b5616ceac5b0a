import { defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    include: ["browser/*.test.ts"],
    // The screenshot generator, the benchmark and the manual's test run only on request.
    exclude: [
      ...(process.env["SCREENSHOTS"] ? [] : ["browser/screenshots.test.ts"]),
      ...(process.env["KEYS"] ? [] : ["browser/millions.test.ts"]),
      ...(process.env["SITE"] ? [] : ["browser/site.test.ts"]),
    ],
    reporters: ["verbose"],
    // Only a hang reaches these timeouts, even on an overloaded machine.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    // The console polls the server, so it can lag by seconds on a busy machine.
    expect: { poll: { timeout: 60_000 } },
    // Run one browser and cluster at a time, to fit small machines.
    fileParallelism: false,
  },
});
