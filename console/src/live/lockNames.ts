/** Guesses from its name whether a leased key is a lock. The store does not distinguish a lock from a registration. */
import type { Bytes } from "../bytes";

/** Every poll examines every leased key, so only the end of a long one counts. */
const LENGTH_MAX = 1024;

/** Splits `jobLock`, `job-lock` or `JOB_LOCK` into lowercase words. */
const wordsOf = (segment: string): string[] =>
  segment
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .match(/[a-z]+/g) ?? [];

export function roleOf(key: Bytes): "lock" | "election" | undefined {
  const folders = key.slice(-LENGTH_MAX).split(/[/:]/).map(wordsOf);
  const name = folders.pop() ?? [];
  // Only a folder's last word describes its keys: `/job-locks/` holds locks, but `/lock-service/` does not.
  const words = [...folders.map((folder) => folder.at(-1) ?? ""), ...name];
  if (words.some((word) => /^(locks?|mutex(es)?)$/.test(word))) return "lock";
  return words.some((word) => /^(leaders?|elections?)$/.test(word)) ? "election" : undefined;
}
