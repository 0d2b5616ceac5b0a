/** Fetches `/cetera/status`, which needs no login or quorum. Every view takes the cluster's health from it. */
import { computed, signal } from "@preact/signals";

/** The server writes the sentences, in English. */
export interface Finding {
  code: string;
  severity: "notice" | "warning" | "critical";
  text: string;
}

export interface MemberHealth {
  name: string;
  /** In hexadecimal. */
  id: string;
  role: "leader" | "voter" | "learner" | "replica";
  /** `"ok"`, `"unknown"`, or the code of its most severe condition. */
  state: string;
  db_bytes?: number | null;
  quota_bytes?: number | null;
  has_backup?: boolean | null;
  archived_revision?: number | null;
}

interface Health {
  healthy: boolean;
  quorum: boolean;
  summary: string;
  round_trips: { between: string[]; ms: number }[];
  findings: Finding[];
  members: MemberHealth[];
}

const TIMEOUT_MS = 10_000;

/** `undefined` until the first response, and `null` if the member did not report the status. */
export const health = signal<Health | null | undefined>(undefined);

export const verdict = computed(
  () => health.value && (health.value.healthy ? "healthy" : health.value.quorum ? "degraded" : "unavailable"),
);

/** The most severe comes first. */
export const findings = computed(() => health.value?.findings ?? []);
export const backupFindings = computed(() => findings.value.filter(({ code }) => /^(backup|auto_restore)_/.test(code)));
export const spaceFindings = computed(() => findings.value.filter(({ code }) => /_full|_filling|space/.test(code)));

let isFetching = false;

export async function fetchHealth(): Promise<void> {
  if (isFetching) return;
  isFetching = true;
  try {
    const response = await fetch("/cetera/status", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    health.value = response.ok ? ((await response.json()) as Health) : null;
  } catch {
    // An earlier response would be misleading once the member is unreachable.
    health.value = null;
  } finally {
    isFetching = false;
  }
}
