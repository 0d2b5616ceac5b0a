/** Decides what an import does with each key, by the same rules as `cetera ctl import`. */
import type { Put } from "../api/bulk";
import type { Entry, ReadOptions } from "./format";

export interface Options extends ReadOptions {
  overwrite: boolean;
}

/** A file entry and the state of the cluster when it was compared. */
export interface Compared extends Entry {
  /** The existing key, if any. */
  current: { modified: number; hasSameValue: boolean } | undefined;
  isLeaseGone: boolean;
}

export const ACTIONS = ["create", "overwrite", "unchanged", "exists", "leaseGone"] as const;
export type Action = (typeof ACTIONS)[number];

export interface Plan {
  /** The number of keys for each action, and the first of those keys. */
  groups: Record<Action, { count: number; examples: Entry["key"][] }>;
  puts: Put[];
}

/** The preview lists this many keys per action, so that it renders quickly. */
const EXAMPLES_MAX = 100;

export function plan(entries: Compared[], options: Options): Plan {
  const group = () => ({ count: 0, examples: [] });
  const groups: Plan["groups"] = {
    create: group(),
    overwrite: group(),
    unchanged: group(),
    exists: group(),
    leaseGone: group(),
  };
  const puts: Put[] = [];
  for (const entry of entries) {
    const { key, value, lease, current } = entry;
    const action = actionFor(entry, options);
    if (groups[action].count++ < EXAMPLES_MAX) groups[action].examples.push(key);
    if (action !== "create" && action !== "overwrite") continue;
    puts.push({ key, value, lease, modified: current?.modified ?? 0 });
  }
  return { groups, puts };
}

function actionFor({ current, isLeaseGone }: Compared, { overwrite }: Options): Action {
  if (current?.hasSameValue) return "unchanged";
  if (current && !overwrite) return "exists";
  if (isLeaseGone) return "leaseGone";
  return current ? "overwrite" : "create";
}
