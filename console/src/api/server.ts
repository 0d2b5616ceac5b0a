/** What the server says of itself, and who may use it. */
import { computed, signal } from "@preact/signals";
import { call, returns } from "./http";
import type { Header } from "./keys";
import { startSession } from "./session";

export interface Status {
  version: string;
  /** Of the member asked, and of the leader (`"0"`: there is none). */
  member: string;
  leader: string;
  revision: number;
  /** What is stored, and how much may be; 0: no limit is told. */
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

/** Renewed every two seconds while the page can be seen. */
export const status = signal<Status | undefined>(undefined);

/** Without a leader nothing can be changed, and what is read may be old. */
export const hasLeader = computed(() => status.value?.leader !== "0");

/** Another one whenever what was read may no longer be so, or can be read again. `undefined` until the server answers. */
export const moment = computed(
  () => status.value && `${status.value.revision} ${hasLeader.value ? 1 : 0} ${returns.value}`,
);

export async function askStatus(abort?: AbortSignal): Promise<Status> {
  const answer = await call<StatusJson>("/v3/maintenance/status", {}, abort);
  const next = {
    version: answer.version ?? "",
    member: answer.header?.member_id ?? "0",
    leader: answer.leader ?? "0",
    revision: Number(answer.header?.revision ?? 0),
    bytes: Number(answer.dbSize ?? 0),
    bytesMax: Number(answer.dbSizeQuota ?? 0),
  };
  status.value = next;
  return next;
}

/** What `--console` allows: `read-only` offers no change. */
export const mayEdit = signal(false);

export async function askSettings(): Promise<void> {
  const response = await fetch("./settings.json");
  const settings = (await response.json()) as { mode?: string };
  mayEdit.value = settings.mode === "read-write";
}

export async function logIn(user: string, password: string): Promise<void> {
  const { token } = await call<{ token?: string }>("/v3/auth/authenticate", { name: user, password });
  startSession(user, token ?? "");
}
