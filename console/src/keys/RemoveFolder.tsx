import { useEffect, useState } from "preact/hooks";
import { measure, removeAll, type Extent } from "../api/keys";
import { announceWrite } from "../api/server";
import type { Bytes } from "../bytes";
import { openFolder } from "../route";
import { plain, size } from "../text";
import { Dialog } from "../ui/Dialog";
import { KeyText } from "../ui/KeyText";
import { reason, notify, notifyError } from "../ui/notice";
import { FormError } from "../ui/FormError";
import { words } from "../words";

/** Deleting more keys than this requires typing the folder name. */
const FEW = 3;

/** Deletes all keys under a prefix, unless keys were added after they were counted. */
export function RemoveFolder({ prefix, onClose }: { prefix: Bytes; onClose: () => void }) {
  const { removeFolder: text, cancel } = words.value;
  const [extent, setExtent] = useState<Extent | undefined>(undefined);
  const [typed, setTyped] = useState("");
  const [error, setError] = useState<string | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);

  useEffect(() => {
    const abort = new AbortController();
    measure(prefix, abort.signal).then(setExtent, (caught: unknown) => {
      if (abort.signal.aborted) return;
      notifyError(caught);
      onClose();
    });
    return () => abort.abort();
    // eslint-disable-next-line react-hooks/exhaustive-deps -- a new onClose must not trigger a recount
  }, [prefix]);

  // Open the dialog only once the count is known.
  if (!extent) return undefined;
  const name = plain(prefix);
  const isSure = extent.keys <= FEW || typed === name;
  const run = async () => {
    setBusy(true);
    setError(undefined);
    try {
      const deleted = await removeAll(prefix, extent.revision);
      if (deleted === undefined) {
        setExtent(await measure(prefix));
        setError(text.grown);
        return;
      }
      notify(text.done(deleted));
      onClose();
      announceWrite();
      // The folder has left the tree, so show where the deletion can be undone.
      openFolder(prefix, "deleted");
    } catch (caught) {
      setError(reason(caught));
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title={text.title} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (isSure) void run();
        }}
      >
        <p class="subject">
          <KeyText bytes={prefix} />
        </p>
        <p>
          <strong>{text.extent(extent.keys, size(extent.bytes))}</strong> {text.text}
        </p>
        {extent.keys > FEW && (
          <label>
            <span>{text.confirm}</span>
            <input
              class="mono"
              autofocus
              value={typed}
              placeholder={name}
              autocomplete="off"
              autocapitalize="off"
              spellcheck={false}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        <FormError text={error} />
        <footer>
          <button type="button" onClick={onClose}>
            {cancel}
          </button>
          <button type="submit" class="danger filled" disabled={isBusy || !isSure}>
            {text.run(extent.keys)}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
