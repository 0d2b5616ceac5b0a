/** Tracks the user's permissions, so that the console offers only the actions that the server would allow. */
import { computed, signal } from "@preact/signals";
import type { Bytes } from "../bytes";
import { ALL_KEYS, covers, intersect, prefixRange, range, union, type Range } from "../ranges";
import { authStatus, grantsOf, rolesOf, ROOT } from "./auth";
import { isReadWrite, status } from "./server";
import { session } from "./session";

export interface Permissions {
  isRoot: boolean;
  /** The ranges that the user's roles may read, as they were granted. */
  readGrants: Range[];
  /** The union of `readGrants`. */
  readable: Range[];
  /** The keys that the console can change. Its writes compare revisions, which requires READ as well as WRITE. */
  editable: Range[];
}

const UNRESTRICTED: Permissions = { isRoot: true, readGrants: [ALL_KEYS], readable: [ALL_KEYS], editable: [ALL_KEYS] };

const fetched = signal<Permissions | undefined>(undefined);
/** Identifies the auth state that `fetched` was read from. */
let fetchedAt: string | undefined;
let inFlight: Promise<Permissions> | undefined;

/** `undefined` until they are known. A status request without a token succeeds only if authentication is off. */
export const permissions = computed(() => (session.value ? fetched.value : status.value && UNRESTRICTED));

const editable = computed(() => (isReadWrite.value ? (permissions.value?.editable ?? []) : []));

export const mayCreate = computed(() => editable.value.length > 0);
export const mayEdit = (key: Bytes): boolean => covers(editable.value, range(key));
export const mayDeleteFolder = (prefix: Bytes): boolean => covers(editable.value, prefixRange(prefix));
export const mayEditSome = (prefix: Bytes): boolean => intersect(editable.value, [prefixRange(prefix)]).length > 0;
/** Snapshots, compaction, leadership transfers and changes to users and roles require the `root` role. */
export const mayMaintain = computed(() => isReadWrite.value && permissions.value?.isRoot === true);

/** Refreshes a user's permissions. This takes one request unless users or roles have changed. */
export function fetchPermissions(user: string): Promise<Permissions> {
  inFlight ??= refresh(user).finally(() => (inFlight = undefined));
  return inFlight;
}

async function refresh(user: string): Promise<Permissions> {
  const { enabled, authRevision } = await authStatus();
  const at = enabled ? authRevision : "disabled";
  if (fetched.value && at === fetchedAt) return fetched.value;
  const found = enabled ? await readRoles(user) : UNRESTRICTED;
  fetchedAt = at;
  fetched.value = found;
  return found;
}

async function readRoles(user: string): Promise<Permissions> {
  const roles = await rolesOf(user);
  // A user can have the `root` role without that role having been created.
  if (roles.includes(ROOT)) return UNRESTRICTED;
  const all = (await Promise.all(roles.map((role) => grantsOf(role)))).flat();
  const granted = (wanted: "READ" | "WRITE") =>
    all.filter(({ type }) => type === wanted || type === "READWRITE").map(({ key, end }) => range(key, end));
  const readGrants = granted("READ");
  const readable = union(readGrants);
  return { isRoot: false, readGrants, readable, editable: intersect(readable, union(granted("WRITE"))) };
}
