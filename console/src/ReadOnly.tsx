import { Icon } from "./ui/Icon";
import { copy } from "./ui/notice";
import { words } from "./words";

const FLAG = "--console=read-write";

/** Explains how to enable editing, with a button that copies the server flag. */
export function ReadOnlyHelp() {
  return (
    <section class="read-only">
      <p>{words.value.readOnlyHelp}</p>
      <button type="button" class="command" title={words.value.copy} onClick={() => void copy(FLAG)}>
        <code>{FLAG}</code> <Icon name="copy" />
      </button>
    </section>
  );
}
