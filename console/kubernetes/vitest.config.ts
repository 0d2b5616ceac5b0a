import { defineConfig } from "vitest/config";

export default defineConfig({ test: { include: ["kubernetes/*.test.ts"], testTimeout: 300_000 } });
