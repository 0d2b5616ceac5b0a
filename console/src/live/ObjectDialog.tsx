import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../api/http";
import { get } from "../api/keys";
import type { Event } from "../api/watch";
import type { Bytes } from "../bytes";
import { Difference } from "../keys/Difference";
import { Value } from "../keys/Value";
import { Dialog } from "../ui/Dialog";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { kubernetesWords } from "../value/kubernetes/words";
import { words } from "../words";

/** Shows the object that an event wrote, and its changes. An event keeps only the first bytes, so both are read. */
export function ObjectDialog({ event: { key, revision }, onClose }: { event: Event; onClose: () => void }) {
  const [values, setValues] = useState<(Bytes | undefined)[] | undefined>(undefined);
  const [error, setError] = useState<unknown>(undefined);
  useEffect(() => {
    const abort = new AbortController();
    const reads = [revision - 1, revision].map((each) => valueAt(key, each, abort.signal));
    Promise.all(reads).then(setValues, (caught: unknown) => {
      if (!abort.signal.aborted) setError(caught);
    });
    return () => abort.abort();
  }, [key, revision]);
  const [before, after] = values ?? [];
  return (
    <Dialog title={words.value.revision(revision)} onClose={onClose} wide>
      <section class="event-object" aria-busy={!values && error === undefined}>
        <p class="subject">
          <KeyText bytes={key} />
        </p>
        {error !== undefined && <p class="message error">{reason(error)}</p>}
        {values && after === undefined && <p class="dim">{kubernetesWords.value.compacted}</p>}
        {before !== undefined && after !== undefined && (
          <>
            <h3>{words.value.history.before}</h3>
            <Difference before={before} after={after} />
            <h3>{words.value.key.value}</h3>
          </>
        )}
        {after !== undefined && <Value value={after} revision={revision} />}
      </section>
    </Dialog>
  );
}

/** Returns `undefined` if the key did not exist, or if the revision has been compacted. */
async function valueAt(key: Bytes, revision: number, abort: AbortSignal): Promise<Bytes | undefined> {
  try {
    return (await get(key, revision, abort))?.value;
  } catch (error) {
    if (error instanceof ApiError && error.message.includes("compacted")) return undefined;
    throw error;
  }
}
