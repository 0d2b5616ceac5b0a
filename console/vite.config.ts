import { defineConfig } from "vite";

// In development, API requests are proxied to a real server.
const server = process.env["CETERA"] ?? "http://127.0.0.1:2379";

export default defineConfig({
  base: "./",
  server: {
    proxy: { "/v3": server, "/cetera": server, "/version": server, "/metrics": server, "/ui/settings.json": server },
  },
  build: {
    target: "es2022",
    modulePreload: { polyfill: false },
    assetsInlineLimit: 0,
    // The release's SBOM and license texts cover the packages in this file.
    license: { fileName: "licenses.json" },
    // File names are fixed, because the server uses ETags for cache validation.
    rolldownOptions: {
      output: { entryFileNames: "console.js", chunkFileNames: "[name].js", assetFileNames: "console[extname]" },
    },
  },
});
