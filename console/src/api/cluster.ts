/** Wraps the cluster APIs: members, recent metrics and maintenance. */
import { fromBase64, toArray } from "../bytes";
import { call, lines } from "./http";

export interface Member {
  id: string;
  name: string;
  clientUrls: string[];
  isLearner: boolean;
}

export async function members(abort?: AbortSignal): Promise<Member[]> {
  interface Reply {
    members?: { ID?: string; name?: string; clientURLs?: string[]; isLearner?: boolean }[];
  }
  const reply = await call<Reply>("/v3/cluster/member/list", {}, abort);
  const all = (reply.members ?? []).map((member) => ({
    id: member.ID ?? "0",
    name: member.name ?? "",
    clientUrls: member.clientURLs ?? [],
    isLearner: member.isLearner ?? false,
  }));
  return all.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

/** The metrics for one sampling interval. */
export interface Sample {
  reads: number;
  writes: number;
  failed: number;
  watches: number;
  slow: number;
  /** The p50 and p99 latency, in milliseconds. */
  median: number;
  slowest: number;
  /** The memory in use and its limit, in bytes. A limit of 0 means none. */
  memory: number;
  memoryLimit: number;
}

/** A member's replication progress, as seen by the leader. */
export interface Progress {
  member: string;
  behind: number;
  isActive: boolean;
  inSnapshot: boolean;
}

/** A member whose disk is slow to sync. */
export interface SlowDisk {
  member: string;
  /** The sync latency, in milliseconds. */
  latency: number;
}

export interface Numbers {
  /** The sampling interval, in seconds. */
  every: number;
  /** Oldest first. */
  samples: Sample[];
  /** Empty unless this member is the leader. */
  progress: Progress[];
  /** Every member reports the slow disks of the whole cluster. */
  slowDisks: SlowDisk[];
}

export async function numbers(abort?: AbortSignal): Promise<Numbers> {
  type Counter = "reads" | "writes" | "failed" | "watches" | "slow";
  interface Reply {
    every?: string;
    samples?: Partial<Record<Counter | "median_us" | "slowest_us" | "memory_bytes" | "memory_limit_bytes", string>>[];
    progress?: { member_id?: string; behind?: string; is_active?: boolean; in_snapshot?: boolean }[];
    slow_disks?: { member_id?: string; latency_ms?: string }[];
  }
  const reply = await call<Reply>("/cetera/v1/numbers", {}, abort);
  return {
    every: Number(reply.every ?? 1),
    samples: (reply.samples ?? []).map((sample) => ({
      reads: Number(sample.reads ?? 0),
      writes: Number(sample.writes ?? 0),
      failed: Number(sample.failed ?? 0),
      watches: Number(sample.watches ?? 0),
      slow: Number(sample.slow ?? 0),
      median: Number(sample.median_us ?? 0) / 1000,
      slowest: Number(sample.slowest_us ?? 0) / 1000,
      memory: Number(sample.memory_bytes ?? 0),
      memoryLimit: Number(sample.memory_limit_bytes ?? 0),
    })),
    progress: (reply.progress ?? []).map((member) => ({
      member: member.member_id ?? "0",
      behind: Number(member.behind ?? 0),
      isActive: member.is_active ?? false,
      inSnapshot: member.in_snapshot ?? false,
    })),
    slowDisks: (reply.slow_disks ?? []).map((disk) => ({
      member: disk.member_id ?? "0",
      latency: Number(disk.latency_ms ?? 0),
    })),
  };
}

export const moveLeader = (to: string): Promise<unknown> =>
  call("/v3/maintenance/transfer-leadership", { targetID: to });

/** Discards the history before `revision`. */
export const compact = (revision: number): Promise<unknown> => call("/v3/kv/compaction", { revision });

/** Downloads an etcd-compatible snapshot and reports progress along the way. */
export async function snapshot(onProgress: (got: number, of: number) => void, abort: AbortSignal): Promise<Blob> {
  const pieces: BlobPart[] = [];
  let got = 0;
  for await (const piece of lines<{ blob?: string; remaining_bytes?: string }>("/v3/maintenance/snapshot", {}, abort)) {
    const bytes = toArray(fromBase64(piece.blob));
    pieces.push(bytes);
    got += bytes.length;
    onProgress(got, got + Number(piece.remaining_bytes ?? 0));
  }
  return new Blob(pieces, { type: "application/octet-stream" });
}
