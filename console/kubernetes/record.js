// Creates workload.yaml in a disposable cluster, then records every value under /registry/ with kubectl's view of it.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { parse, stringify } from "yaml";

/** The API server keeps these keys for itself, so kubectl cannot read them. */
const INTERNAL = /^\/registry\/(ranges|masterleases|peerserverleases)\//;
/** An object that changes between the two reads is read again, up to this many times. */
const ATTEMPTS = 10;

const [endpoint] = process.argv.slice(2);
if (!endpoint || !process.env.KUBECONFIG) throw new Error("usage: KUBECONFIG=FILE node record.js STORE_URL");

const kubectl = (args, input) =>
  execFileSync("kubectl", args.split(" "), { cwd: import.meta.dirname, encoding: "utf8", maxBuffer: 1 << 28, input });

kubectl("create -f workload.yaml");
kubectl("-n shop rollout status --timeout=180s deployment/web");
kubectl("-n shop rollout status --timeout=180s daemonset/agent");
kubectl("wait --for=condition=Established crd/teas.example.com");
kubectl("create -f -", "apiVersion: example.com/v1\nkind: Tea\nmetadata: {name: green}\nspec: {price: 2.5, hot: 'on'}");

const resources = kubectl("api-resources --verbs=list -o name").trim().split("\n");
// This is a second view of the core events.
const listed = resources.filter((name) => name !== "events.events.k8s.io").join(",");
const records = new Map();
for (let attempt = 1; ; attempt++) {
  const body = JSON.stringify({ key: btoa("/registry/"), range_end: btoa("/registry0") });
  const headers = { connection: "close" };
  const { kvs } = await (await fetch(`${endpoint}/v3/kv/range`, { method: "POST", headers, body })).json();
  const { items } = parse(kubectl(`get ${listed} -A -o yaml --show-managed-fields`), { intAsBigInt: true });
  for (const kv of kvs) {
    const key = atob(kv.key);
    const object = items.find(({ metadata }) => metadata.resourceVersion === kv.mod_revision);
    if (!object && !INTERNAL.test(key)) continue;
    const [value, shown] = [atob(kv.value), stringify(object, { compat: "yaml-1.1" })].map(
      (text) => text && anonymize(text, items),
    );
    if (/PRIVATE KEY|eyJhbGci/.test(value)) throw new Error(`${key} contains a credential; use a new cluster`);
    records.set(key, { key, revision: Number(kv.mod_revision), value, kubectl: shown });
  }
  const missing = kvs.map(({ key }) => atob(key)).filter((key) => !records.has(key));
  if (missing.length === 0) break;
  if (attempt === ATTEMPTS) throw new Error(`kubectl did not return ${missing.join(", ")}`);
}
const json = JSON.stringify([...records.values()]);
writeFileSync(new URL("recorded.json.gz", import.meta.url), gzipSync(json, { level: 9 }));
console.log(`recorded ${records.size} keys`);

/** Masks the machine's identifiers. Their lengths stay the same, so the protobuf encoding remains valid. */
function anonymize(text, objects) {
  return objects
    .flatMap(({ status }) => ["machineID", "systemUUID", "bootID", "kernelVersion"].map((id) => status?.nodeInfo?.[id]))
    .filter(Boolean)
    .reduce((masked, id) => masked.replaceAll(id, "x".repeat(id.length)), text);
}
