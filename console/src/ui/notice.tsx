/** Shows brief success and error notifications. */
import { effect, signal } from "@preact/signals";
import { ConnectionError, ApiError } from "../api/http";
import { loginWanted } from "../api/session";
import { plainText } from "../text";
import { words } from "../words";

interface Notice {
  text: string;
  isError: boolean;
}

const SHOWN_MS = 4000;
const notice = signal<Notice | undefined>(undefined);

// The login form hides notices, so their time starts after it.
effect(() => {
  if (!notice.value || loginWanted.value) return;
  const timer = setTimeout(() => (notice.value = undefined), SHOWN_MS);
  return () => clearTimeout(timer);
});

export function notify(text: string, isError = false): void {
  notice.value = { text, isError };
}

/** Returns the message to display for an error. */
export function reason(error: unknown): string {
  const { forbidden, failed, lost } = words.value;
  if (error instanceof ApiError) return error.isForbidden ? forbidden : failed(plainText(error.message));
  return error instanceof ConnectionError ? lost : failed(plainText(String(error)));
}

export const notifyError = (error: unknown): void => notify(reason(error), true);

export async function copy(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // The Clipboard API is unavailable over plain HTTP, except on localhost.
    const area = document.createElement("textarea");
    area.value = text;
    (document.querySelector("dialog[open]") ?? document.body).append(area);
    area.select();
    // eslint-disable-next-line @typescript-eslint/no-deprecated
    document.execCommand("copy");
    area.remove();
  }
  notify(words.value.copied);
}

export function Notices() {
  return (
    <div class="notices" role="status">
      {notice.value && <p class={notice.value.isError ? "notice error" : "notice"}>{notice.value.text}</p>}
    </div>
  );
}
