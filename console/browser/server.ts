/** Runs real servers for the tests, each with its own data directory and ports. */
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

const program = process.env["CETERA"];

export class Server {
  private process: ChildProcess | undefined;
  private log = "";
  /** Other members that stop together with this one. */
  private others: Server[] = [];

  private constructor(
    readonly url: string,
    private readonly directory: string,
    private readonly args: string[],
  ) {}

  /** Starts a three-member cluster and returns its first member. */
  static async start(...args: string[]): Promise<Server> {
    const [server, ...others] = await Server.group(3, ...args);
    if (!server) throw new Error("no server was started");
    server.others = others;
    return server;
  }

  /** Starts a cluster and returns its members. */
  static group(count: number, ...args: string[]): Promise<Server[]> {
    const names = Array.from({ length: count }, (_, member) => `m${member + 1}`);
    return Server.named(names, ...args);
  }

  /** Starts a cluster whose members have these names. */
  static async named(names: string[], ...args: string[]): Promise<Server[]> {
    const members: { name: string; client: string; peer: string }[] = [];
    for (const name of names) {
      const url = async () => `http://127.0.0.1:${await freePort()}`;
      members.push({ name, client: await url(), peer: await url() });
    }
    const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(",");
    const servers = members.map(({ name, client, peer }) => {
      const directory = mkdtempSync(join(tmpdir(), "cetera-console-"));
      const own = [
        `--name=${name}`,
        `--data-dir=${directory}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        `--initial-cluster=${cluster}`,
      ];
      return new Server(client, directory, [...own, ...args]);
    });
    await Promise.all(servers.map((server) => server.run()));
    return servers;
  }

  /** Starts or restarts the process and waits until it is healthy. */
  async run(...extraArgs: string[]): Promise<void> {
    if (!program) throw new Error("set CETERA to the path of the server binary");
    const child = spawn(program, [...this.args, ...extraArgs], { stdio: ["ignore", "pipe", "pipe"] });
    this.process = child;
    child.stderr.on("data", (text: Buffer) => (this.log += text.toString()));
    child.stdout.resume();
    const ended = once(child, "exit").then(() => {
      throw new Error(`the server exited:\n${this.log}`);
    });
    ended.catch(() => undefined);
    const up = async () => {
      while (
        !(await fetch(`${this.url}/health`).then(
          (reply) => reply.ok,
          () => false,
        ))
      ) {
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    };
    await Promise.race([up(), ended]);
  }

  /** Returns the process's resident anonymous memory (Linux only). */
  anonymousBytes(): number {
    const status = readFileSync(`/proc/${this.process?.pid}/status`, "utf8");
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]);
  }

  async kill(): Promise<void> {
    const child = this.process;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, "exit");
    child.kill("SIGKILL");
    await ended;
  }

  async end(): Promise<void> {
    await Promise.all([this.kill(), ...this.others.map((other) => other.end())]);
    rmSync(this.directory, { recursive: true, force: true });
  }

  async call<Reply>(path: string, body: object, headers: Record<string, string> = {}): Promise<Reply> {
    const reply = await fetch(this.url + path, { method: "POST", body: JSON.stringify(body), headers });
    const text = await reply.text();
    if (!reply.ok) throw new Error(`${path}: ${reply.status} ${text}`);
    return JSON.parse(text) as Reply;
  }

  /** Runs `cetera ctl` against this member and returns its output. */
  ctl(...args: string[]): Buffer {
    return execFileSync(program ?? "", ["ctl", `--endpoints=${this.url}`, ...args], { stdio: "pipe" });
  }

  put(key: string | Buffer, value: string | Buffer, lease = "0"): Promise<unknown> {
    return this.call("/v3/kv/put", { key: base64(key), value: base64(value), lease });
  }

  async get(key: string): Promise<string | undefined> {
    const { kvs } = await this.call<{ kvs?: { value?: string }[] }>("/v3/kv/range", { key: base64(key) });
    return kvs?.[0] && Buffer.from(kvs[0].value ?? "", "base64").toString();
  }
}

/** Returns the current leader. */
export async function leader(servers: Server[]): Promise<Server> {
  for (const server of servers) {
    const status = await server.call<{ leader?: string; header?: { member_id?: string } }>(
      "/v3/maintenance/status",
      {},
    );
    if (status.leader === status.header?.member_id) return server;
  }
  throw new Error("the cluster has no leader");
}

export const base64 = (text: string | Buffer): string => Buffer.from(text).toString("base64");

/**
 * Finds a port below the ephemeral range, so that no outgoing connection takes it while a server is down. A UDP socket
 * on the same port reserves it until this process exits. The Rust and Go tests follow the same convention.
 */
async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < 1000; attempt++) {
    const port = randomInt(11_000, 20_000);
    const reservation = createSocket("udp4").unref();
    try {
      await once(reservation.bind(port, "127.0.0.1"), "listening");
      const probe = createServer().listen(port, "127.0.0.1");
      await once(probe, "listening");
      await once(probe.close(), "close");
      return port;
    } catch {
      reservation.close();
    }
  }
  throw new Error("failed to allocate a TCP port");
}
