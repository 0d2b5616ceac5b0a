import { useEffect, useState } from "preact/hooks";
import { timeToLive } from "../api/leases";

const POLL_MS = 1000;

/**
 * Polls a lease's remaining seconds while `isWanted`. Returns 0 if the lease has ended, and `undefined` if that is
 * unknown. The browser cannot count down by itself, because it does not see renewals.
 */
export function useTimeLeft(id: string, isWanted = true): number | undefined {
  const [left, setLeft] = useState<number | undefined>(undefined);
  useEffect(() => {
    if (!isWanted) return;
    const abort = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const ask = async () => {
      if (!document.hidden) {
        setLeft(
          await timeToLive(id, false, abort.signal).then(
            (lease) => lease?.left ?? 0,
            () => undefined,
          ),
        );
      }
      if (!abort.signal.aborted) timer = setTimeout(() => void ask(), POLL_MS);
    };
    void ask();
    return () => {
      abort.abort();
      clearTimeout(timer);
      setLeft(undefined);
    };
  }, [id, isWanted]);
  return left;
}
