/** Keeps the current view and key in the URL, so that Back, reload and bookmarks work. */
import { computed, effect, signal } from "@preact/signals";
import { loginWanted, session } from "./api/session";
import type { Bytes } from "./bytes";

export const views = ["keys", "live", "cluster"] as const;
export type View = (typeof views)[number];

export interface Route {
  view: View;
  /** The open key, if any. */
  key: Bytes | undefined;
}

/** Parses a URL fragment such as `#/keys/KEY`, where the key is percent-encoded. */
export function read(hash: string): Route {
  const [, name, rest] = /^#\/(\w+)(?:\/(.*))?$/s.exec(hash) ?? [];
  const view = views.find((known) => known === name) ?? "keys";
  const key = rest?.replace(/%([0-9a-f]{2})/gi, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
  return { view, key: key === undefined || /[^\0-\xff]/.test(key) ? undefined : key };
}

export function write({ view, key }: Route): string {
  const escape = (byte: string) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0").toUpperCase()}`;
  return key === undefined ? `#/${view}` : `#/${view}/${key.replace(/[^\w./:@=+-]/g, escape)}`;
}

/** The ID of the session in use; `undefined` without a session and while its token is expired. */
const activeId = computed(() => (loginWanted.value ? undefined : session.value?.id));

/**
 * Returns the route of the current history entry and marks the entry as the active session's. A page cannot delete history
 * entries, so an entry that another session marked loses its key here instead.
 */
function claimEntry(): Route {
  const found = read(location.hash);
  const owner: unknown = history.state;
  const id = activeId.peek() ?? null;
  if (owner === id) return found;
  const allowed = owner === null ? found : { ...found, key: undefined };
  history.replaceState(id, "", write(allowed));
  return allowed;
}

export const route = signal<Route>(claimEntry());

addEventListener("hashchange", () => {
  route.value = claimEntry();
});

// The key leaves the address when the session ends or its token expires, and returns if the same user logs in again.
effect(() => {
  if (activeId.value === undefined) claimEntry();
  else history.replaceState(activeId.value, "", write(route.peek()));
});

export function go(to: Route): void {
  // A request that completes after the session has ended must not put its key in the address.
  if (loginWanted.value && to.key !== undefined) return;
  location.hash = write(to);
  route.value = to;
  claimEntry();
}
