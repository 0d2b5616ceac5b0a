// Compares the build output with the bundle embedded in crates/server, and with licenses.json. --write updates both.
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";

const BYTES_MAX = 300_000;
const built = new URL("dist/", import.meta.url);
const kept = new URL("../crates/server/console/", import.meta.url);
const write = process.argv.includes("--write");

let bytes = 0;
const behind = [];
for (const name of readdirSync(built)) {
  const content = readFileSync(new URL(name, built));
  if (name === "licenses.json") {
    const place = new URL(name, import.meta.url);
    if (write) writeFileSync(place, content);
    if (!readFileSync(place).equals(content)) behind.push(name);
    continue;
  }
  const compressed = gzipSync(content, { level: 9 });
  bytes += compressed.length;
  const place = new URL(`${name}.gz`, kept);
  // Compare decompressed content, because gzip output varies between zlib versions.
  if (existsSync(place) && gunzipSync(readFileSync(place)).equals(content)) continue;
  behind.push(name);
  if (write) {
    mkdirSync(kept, { recursive: true });
    writeFileSync(place, compressed);
  }
}
if (bytes > BYTES_MAX) throw new Error(`the bundle is ${bytes} bytes compressed; the limit is ${BYTES_MAX}`);
if (behind.length > 0 && !write) {
  console.error(`the embedded bundle is out of date (${behind.join(", ")}); run: cargo xtask console --write`);
  process.exit(1);
}
console.log(`the embedded bundle is up to date: ${bytes} bytes compressed`);
