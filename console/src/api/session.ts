/**
 * Tracks the logged-in user. A document serves only one user: a logout, or a login as a different user, reloads the page.
 * The browser then discards every store, cache, draft, timer and request, so no other module needs cleanup code. Only web
 * storage and history entries (see `route.ts`) survive a reload; keep keys and values out of both.
 */
import { batch, signal } from "@preact/signals";

const STORED = "cetera.session";

export interface Session {
  /** Marks the history entries of this session. It stays the same when the user replaces an expired token. */
  id: string;
  user: string;
  token: string;
}

export const session = signal<Session | undefined>(stored());
/** The server requires a login: there is no token, or it has expired. */
export const loginWanted = signal(false);
/** The document is waiting to be reloaded and must show nothing. */
export const isDiscarded = signal(false);

function stored(): Session | undefined {
  const text = sessionStorage.getItem(STORED);
  return text ? (JSON.parse(text) as Session) : undefined;
}

/** Starts a session, or resumes the current one if the same user has logged in again. */
export function startSession(user: string, token: string): void {
  const resumed = session.value?.user === user ? session.value : undefined;
  const next = { id: resumed?.id ?? crypto.getRandomValues(new Uint32Array(2)).join("-"), user, token };
  sessionStorage.setItem(STORED, JSON.stringify(next));
  if (!resumed) {
    discard();
    return;
  }
  batch(() => {
    session.value = next;
    loginWanted.value = false;
  });
}

export function logOut(): void {
  sessionStorage.removeItem(STORED);
  discard();
}

/** Reloads the page. The server may be slow to respond, so this first drops the token and blanks the page. */
function discard(): void {
  batch(() => {
    session.value = undefined;
    loginWanted.value = true;
    isDiscarded.value = true;
  });
  // Cancels the requests in flight.
  window.stop();
  location.reload();
}

// The back/forward cache can restore a document whose session has since ended in another document of this tab.
addEventListener("pageshow", (event) => {
  if (event.persisted && (isDiscarded.value || stored()?.id !== session.value?.id)) discard();
});
