/** Fetches the server's status and console settings, and logs in. */
import { computed, signal } from "@preact/signals";
import { call, returns } from "./http";
import type { Header } from "./keys";
import { startSession } from "./session";

export interface Status {
  version: string;
  /** The IDs of this member and of the leader (`"0"` if there is none). */
  member: string;
  leader: string;
  revision: number;
  /** The database size and quota (0 if the server reports none). */
  bytes: number;
  bytesMax: number;
}

interface StatusJson {
  header?: Header & { member_id?: string };
  version?: string;
  leader?: string;
  dbSize?: string;
  dbSizeQuota?: string;
}

/** Refreshed every two seconds while the tab is visible. */
export const status = signal<Status | undefined>(undefined);

/** Without a leader, writes fail and reads may be stale. */
export const hasLeader = computed(() => status.value?.leader !== "0");

/**
 * Changes whenever views should reload: on a new revision, on losing or regaining a leader, and on reconnection. It is
 * `undefined` until the first status arrives.
 */
export const moment = computed(
  () => status.value && `${status.value.revision} ${hasLeader.value ? 1 : 0} ${returns.value}`,
);

export async function fetchStatus(abort?: AbortSignal): Promise<Status> {
  const reply = await call<StatusJson>("/v3/maintenance/status", {}, abort);
  const next = {
    version: reply.version ?? "",
    member: reply.header?.member_id ?? "0",
    leader: reply.leader ?? "0",
    revision: Number(reply.header?.revision ?? 0),
    bytes: Number(reply.dbSize ?? 0),
    bytesMax: Number(reply.dbSizeQuota ?? 0),
  };
  status.value = next;
  return next;
}

/** Makes every view reload after a write, without waiting for the next poll. */
export const announceWrite = (): void => void fetchStatus().catch(() => undefined);

/** The server's `--console` mode; `undefined` until the settings have loaded. */
const mode = signal<string | undefined>(undefined);
export const isReadWrite = computed(() => mode.value === "read-write");
export const isReadOnly = computed(() => mode.value === "read-only");

export async function fetchSettings(): Promise<void> {
  const response = await fetch("./settings.json");
  const settings = response.status === 404 ? {} : ((await response.json()) as { mode?: string });
  mode.value = settings.mode;
}

export async function logIn(user: string, password: string): Promise<void> {
  const { token } = await call<{ token?: string }>("/v3/auth/authenticate", { name: user, password });
  startSession(user, token ?? "");
}
