import { useEffect, useRef, useState } from "preact/hooks";

/**
 * Returns the latest result of `load`, and loads again when `load` or `version` changes. A new version waits for the
 * request in flight instead of canceling it, so that a slow request completes on a busy store.
 */
export function useLoaded<Value>(load: (abort: AbortSignal) => Promise<Value>, version?: unknown) {
  const [result, setResult] = useState<{ value?: Value; error?: unknown }>({});
  const request = useRef<() => void>(undefined);
  useEffect(() => {
    const abort = new AbortController();
    let last = Promise.resolve();
    let isQueued = false;
    const run = async () => {
      isQueued = false;
      const began = performance.now();
      const next = await load(abort.signal).then(
        (value) => ({ value, error: undefined }),
        (error: unknown) => ({ error }),
      );
      if (!abort.signal.aborted) setResult((before) => ({ ...before, ...next }));
      // Keeps a scan of millions of keys from occupying the server without a break.
      await new Promise((resolve) => setTimeout(resolve, performance.now() - began));
    };
    request.current = () => {
      if (!isQueued) last = last.then(run);
      isQueued = true;
    };
    return () => abort.abort();
  }, [load]);
  useEffect(() => request.current?.(), [load, version]);
  return { ...result, reload: () => request.current?.() };
}
