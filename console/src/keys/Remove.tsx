import { remove, type Pair } from "../api/keys";
import { ActionDialog, Refusal } from "../ui/ActionDialog";
import { KeyText } from "../ui/KeyText";
import { words } from "../words";
import { forget } from "./search";

/** Asks for confirmation, then deletes a key if it is unchanged. */
export function Remove({ pair, onClose, onWritten }: { pair: Pair; onClose: () => void; onWritten: () => void }) {
  const { remove: text, key, edit } = words.value;
  const run = async () => {
    const written = await remove(pair.key, pair.modified);
    if (!written.done) throw new Refusal(written.now ? edit.conflict : edit.conflictGone);
    forget(pair.key);
    onWritten();
  };
  return (
    <ActionDialog title={text.title} label={key.remove} done={text.done} danger run={run} onClose={onClose}>
      <p class="subject">
        <KeyText bytes={pair.key} />
      </p>
      <p>{text.text}</p>
    </ActionDialog>
  );
}
