import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { announceWrite } from "../api/server";
import { words } from "../words";
import { Dialog } from "./Dialog";
import { FormError } from "./FormError";
import { notify, reason } from "./notice";

/** The console declined to run an action. The message is displayed as it is. */
export class Refusal extends Error {}

interface Props {
  title: string;
  /** The label of the submit button, if it differs from the title. */
  label?: string;
  /** The notification after a success. */
  done?: string;
  danger?: boolean;
  disabled?: boolean;
  run: () => Promise<unknown>;
  onClose: () => void;
  children: ComponentChildren;
}

/** Shows a form that makes one change. It closes after a success, and stays open to show an error. */
export function ActionDialog({ title, label = title, done, danger, disabled, run, onClose, children }: Props) {
  const [error, setError] = useState<string | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const submit = async () => {
    setBusy(true);
    setError(undefined);
    try {
      await run();
      notify(done ?? words.value.edit.saved);
      onClose();
      announceWrite();
    } catch (caught) {
      setError(caught instanceof Refusal ? caught.message : reason(caught));
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void submit();
        }}
      >
        {children}
        <FormError text={error} />
        <footer>
          <button type="button" onClick={onClose}>
            {words.value.cancel}
          </button>
          <button type="submit" class={danger ? "danger filled" : "primary"} disabled={isBusy || disabled}>
            {label}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
