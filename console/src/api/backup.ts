/** Reads the backup's figures from the member's Prometheus metrics. Its health comes from `health.ts`. */
import { signal } from "@preact/signals";

const CAUSES = ["foreign", "unencrypted", "denied", "unavailable", "other"] as const;
export type Cause = (typeof CAUSES)[number];

/** A restorable point. Times are Unix seconds, and unknown values are 0. */
export interface Point {
  revision: number;
  time: number;
}

export interface Backup {
  causes: Cause[];
  /** Whether this member uploads. Only the leader does. */
  isArchiving: boolean;
  timeline: number;
  /** The earliest and latest restorable points, if they are known. */
  from: Point | undefined;
  to: Point | undefined;
  lagSeconds: number;
  lagEntries: number;
  lastBase: number;
  /** When the leader last read a base back. `cetera backup verify` leaves no record. */
  lastReadBack: number;
  gaps: number;
  lastGap: number;
}

/** `undefined` until the first response. It is `"unknown"` if the metrics cannot be read, for example behind a proxy. */
export const backup = signal<Backup | "off" | "unknown" | undefined>(undefined);

export async function fetchBackup(): Promise<void> {
  try {
    const response = await fetch("/metrics");
    backup.value = response.ok ? readBackup(await response.text()) : "unknown";
  } catch {
    backup.value = "unknown";
  }
}

/** Parses the Prometheus text format. */
export function readBackup(metrics: string): Backup | "off" | "unknown" {
  const samples = metrics.matchAll(/^cetera_backup_(\S+) (\S+)/gm);
  const values = new Map(Array.from(samples, ([, name, value]) => [name, Number(value)]));
  if (values.size === 0) return /^etcd_server_/m.test(metrics) ? "off" : "unknown";
  const value = (name: string) => values.get(name) ?? 0;
  const point = (name: string) => ({ revision: value(`${name}_revision`), time: value(`${name}_timestamp_seconds`) });
  const causes = CAUSES.filter((cause) => value(`failing{cause="${cause}"}`) > 0);
  const from = value("oldest_revision") > 0 ? point("oldest") : undefined;
  const to = value("restorable") > 0 ? point("archived") : undefined;
  return {
    causes,
    isArchiving: value("archiving") > 0,
    timeline: value("timeline"),
    // Times are shown in whole seconds, which must stay inside the range.
    from: from && { ...from, time: Math.ceil(from.time) },
    to,
    lagSeconds: value("lag_seconds"),
    lagEntries: value("lag_entries"),
    lastBase: value("last_base_timestamp_seconds"),
    lastReadBack: value("last_verified_timestamp_seconds"),
    gaps: value("gaps"),
    lastGap: value("last_gap_timestamp_seconds"),
  };
}
