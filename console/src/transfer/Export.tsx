import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api/http";
import { encode, type Bytes } from "../bytes";
import { plain, size } from "../text";
import { Dialog } from "../ui/Dialog";
import { download } from "../ui/download";
import { FormError } from "../ui/FormError";
import { notify, reason } from "../ui/notice";
import { words } from "../words";
import { exportPrefix } from "./exportPrefix";
import { FILE_BYTES_MAX } from "./format";
import { Progress } from "./Progress";

/** Downloads the keys under a prefix, which is initially `folder`. */
export function Export({ folder, onClose }: { folder: Bytes; onClose: () => void }) {
  const { exporting: text, cancel, tree } = words.value;
  // The field shows escapes for binary keys, so the folder's bytes are used until the user edits it.
  const [typed, setTyped] = useState<string | undefined>(undefined);
  const [revision, setRevision] = useState("");
  const [progress, setProgress] = useState<{ done: number; of: number } | undefined>(undefined);
  const [error, setError] = useState<string | undefined>(undefined);
  const abort = useRef<AbortController | undefined>(undefined);
  useLayoutEffect(() => () => abort.current?.abort(), []);

  const explain = (caught: unknown) => {
    if (!(caught instanceof ApiError)) return reason(caught);
    if (caught.isForbidden) return text.forbidden;
    if (caught.message.includes("compacted")) return text.compacted;
    return caught.message.includes("future revision") ? text.future : reason(caught);
  };
  const run = async () => {
    const { signal } = (abort.current = new AbortController());
    setError(undefined);
    setProgress({ done: 0, of: 0 });
    try {
      const prefix = typed === undefined ? folder : encode(typed);
      const result = await exportPrefix(prefix, Number(revision), (done, of) => setProgress({ done, of }), signal);
      if (!result) setError(text.tooLarge(size(FILE_BYTES_MAX)));
      else if (result.keys === 0) setError(text.none);
      else {
        download(result.file, `cetera-${result.revision}.jsonl`);
        notify(text.done(result.keys, result.revision));
        onClose();
      }
    } catch (caught) {
      if (!signal.aborted) setError(explain(caught));
    } finally {
      setProgress(undefined);
    }
  };
  return (
    <Dialog title={text.title} onClose={onClose}>
      <form
        class="transfer"
        onSubmit={(event) => {
          event.preventDefault();
          if (!progress) void run();
        }}
      >
        <label>
          <span>{text.prefix}</span>
          <input
            class="mono"
            autofocus
            value={typed ?? plain(folder)}
            placeholder={tree.everything}
            readOnly={progress !== undefined}
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
        <label>
          <span>{text.revision}</span>
          <input
            type="number"
            min={1}
            max={Number.MAX_SAFE_INTEGER}
            value={revision}
            placeholder={text.latest}
            readOnly={progress !== undefined}
            onInput={(event) => setRevision(event.currentTarget.value)}
          />
        </label>
        <p class="hint dim">
          {text.limit(size(FILE_BYTES_MAX))} <code>cetera ctl export PREFIX</code>
        </p>
        {progress && <Progress label={text.progress(progress.done, progress.of)} {...progress} />}
        <FormError text={error} />
        <footer>
          <button type="button" onClick={onClose}>
            {cancel}
          </button>
          <button type="submit" class="primary" disabled={progress !== undefined}>
            {text.run}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
