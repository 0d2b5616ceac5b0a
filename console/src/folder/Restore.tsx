import { useEffect, useRef, useState } from "preact/hooks";
import { ConnectionError } from "../api/http";
import { announceWrite } from "../api/server";
import { loginWanted } from "../api/session";
import { Progress } from "../transfer/Progress";
import { Dialog } from "../ui/Dialog";
import { FormError } from "../ui/FormError";
import { KeySample } from "../ui/KeySample";
import { notify, reason } from "../ui/notice";
import { words } from "../words";
import { OUTCOMES, restore, type Outcome, type Selection } from "./restoring";

/** Asks for confirmation, restores deleted keys, and reports what happened to them. */
export function Restore({ selection, onClose }: { selection: Selection; onClose: () => void }) {
  const { restore: text, cancel, close, tree } = words.value;
  const [dropLeases, setDropLeases] = useState(false);
  const [stage, setStage] = useState<"asking" | "running" | "ended">("asking");
  const [counts, setCounts] = useState<Partial<Record<Outcome, number>>>({});
  const [error, setError] = useState<string | undefined>(undefined);
  const abort = useRef(new AbortController()).current;
  useEffect(() => () => abort.abort(), [abort]);

  const run = async () => {
    setStage("running");
    const report = (outcome: Outcome, keys: number) =>
      setCounts((all) => ({ ...all, [outcome]: (all[outcome] ?? 0) + keys }));
    try {
      await restore(selection, dropLeases, report, abort.signal);
    } catch (caught) {
      // The login form replaces this dialog.
      if (loginWanted.value) notify(text.stopped, true);
      setError(
        abort.signal.aborted
          ? text.stopped
          : `${text.stopped} ${caught instanceof ConnectionError ? words.value.importing.lost : reason(caught)}`,
      );
    }
    setStage("ended");
    announceWrite();
  };
  const leave = stage === "running" ? () => abort.abort() : onClose;
  const done = Object.values(counts).reduce((sum, keys) => sum + keys, 0);
  return (
    <Dialog title={text.title} onClose={leave}>
      <form
        class="transfer"
        onSubmit={(event) => {
          event.preventDefault();
          void run();
        }}
      >
        {stage === "asking" && (
          <>
            <KeySample keys={selection.changes.map(({ key }) => key)} total={selection.keys} />
            <p>{text.text}</p>
            <label class="check">
              <input type="checkbox" checked={dropLeases} onChange={() => setDropLeases(!dropLeases)} />
              {text.dropLeases}
            </label>
          </>
        )}
        {stage === "running" && (
          <Progress label={text.progress(done, selection.keys)} done={done} of={selection.keys} />
        )}
        {stage === "ended" && (
          <div class={counts.restored === selection.keys ? "message done" : "message warn"} role="status">
            {OUTCOMES.filter((each) => each === "restored" || counts[each]).map((each) => (
              <p key={each}>{text.outcomes[each](counts[each] ?? 0)}</p>
            ))}
          </div>
        )}
        <FormError text={error} />
        <footer>
          <button type="button" onClick={leave}>
            {{ asking: cancel, running: tree.stop, ended: close }[stage]}
          </button>
          {stage === "asking" && (
            <button type="submit" class="primary" disabled={selection.keys === 0}>
              {text.run(selection.keys)}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
