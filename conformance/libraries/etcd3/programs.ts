// Implements the programs of conformance/libraries/README.md with etcd3.

import assert from "node:assert";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { noop } from "cockatiel";
import { Etcd3, type IOptions, type Lease } from "etcd3";

const TTL_SECONDS = 10;
const PAUSE_MS = 20;

const [program, endpoints, ca, certificate, username, password] = process.argv.slice(2);
assert(program && endpoints, "too few arguments");
// The default policy resends a write whose outcome is unknown, which can apply it twice on any server.
const options: IOptions = { hosts: endpoints.split(","), faultHandling: { global: noop } };
if (ca && certificate && username && password) {
  const pem = readFileSync(certificate);
  options.credentials = { rootCertificate: readFileSync(ca), certChain: pem, privateKey: pem };
  options.auth = { username, password };
  // grpc-js sends the host as the TLS server name, and Node rejects an IP address there.
  options.hosts = endpoints.replaceAll("127.0.0.1:", "localhost:").split(",");
}
const client = new Etcd3(options);
const inputEnded = once(process.stdin.resume(), "end");

async function lease(): Promise<void> {
  const key = "/cron/lock/job1";
  const lease = grant();
  await lease.put(key).value("");
  console.log(`attached ${await lease.grant()}`);
  await inputEnded;
  lease.release();
  while (await retry(() => client.get(key).exists())) await sleep(10 * PAUSE_MS);
  console.log("expired");
}

async function watch(): Promise<void> {
  const key = "/cron/jobs/job7";
  const next = BigInt((await client.get(key).exec()).header.revision) + 1n;
  console.log(`from ${next}`);
  await inputEnded;
  await new Promise<void>((resolve, reject) => {
    const watcher = client.watch().key(key).startRevision(String(next)).watcher();
    watcher.on("error", reject).on("disconnected", report);
    watcher.on("delete", (kv) => console.log(`event delete ${kv.mod_revision}`));
    watcher.on("put", (kv) => {
      console.log(`event put ${kv.mod_revision} ${kv.value.toString()}`);
      if (kv.value.toString() === "end") resolve();
    });
  });
}

async function op(): Promise<void> {
  for (let n = 0; !process.stdin.readableEnded; n++) {
    const key = `/cron/jobs/job8/${n}`;
    const put = await client.put(key).value(n).exec().catch(report);
    if (put) {
      const [kv] = (await retry(() => client.get(key).exec())).kvs;
      assert(kv, "the key is missing");
      console.log("written", key, put.header.revision, kv.create_revision, kv.mod_revision, kv.value.toString());
    }
    await sleep(PAUSE_MS);
  }
}

async function lock(): Promise<void> {
  const key = "/cron/lock/job9";
  const lease = grant();
  const put = client.put(key).value(process.pid).lease(lease.grant());
  for (;;) {
    const response = await retry(() => client.if(key, "Create", "==", 0).then(put).else(client.get(key)).commit());
    if (response.succeeded) break;
    console.log("taken", response.responses[0]?.response_range.kvs[0]?.value.toString());
    await sleep(10 * PAUSE_MS);
  }
  console.log("working");
  await inputEnded;
  await retry(() => lease.revoke());
}

/** Grants a lease, which the library renews. */
function grant(): Lease {
  const lease = client.lease(TTL_SECONDS);
  lease.on("keepaliveSucceeded", (response) => console.log(`renewed ${response.ID} ${response.TTL}`));
  lease.on("keepaliveFailed", report);
  lease.on("lost", (error) => assert.fail(error));
  return lease;
}

async function retry<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      report(error);
    }
    await sleep(10 * PAUSE_MS);
  }
}

function report(error: unknown): undefined {
  console.log(`error ${String(error)}`);
}

const run = Object.entries({ lease, watch, op, lock }).find(([name]) => name === program)?.[1];
assert(run, `unknown program ${program}`);
await run();
// The library's timers and channels would keep the process alive.
process.stdout.write("", () => process.exit());
