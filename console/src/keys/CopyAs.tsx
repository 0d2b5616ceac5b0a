import type { Pair } from "../api/keys";
import { count } from "../text";
import { Dialog } from "../ui/Dialog";
import { Icon } from "../ui/Icon";
import { copy } from "../ui/notice";
import { BYTES_MAX, toRead, toWrite, type Snippet } from "../value/copy";
import { words } from "../words";

/** Shows commands and code snippets that read or write a key. */
export function CopyAs({ pair, onClose }: { pair: Pair; onClose: () => void }) {
  const { copyAs, key } = words.value;
  const part = (title: string, snippets: Snippet[]) => (
    <section class="snippets">
      <h3>{title}</h3>
      {snippets.length === 0 && <p class="dim">{copyAs.tooLong(count(BYTES_MAX))}</p>}
      {snippets.map(({ name, text }) => (
        <button type="button" key={name} title={words.value.copy} onClick={() => void copy(text)}>
          <span>{name}</span>
          <code>{text}</code>
          <Icon name="copy" />
        </button>
      ))}
    </section>
  );
  return (
    <Dialog title={key.copyAs} onClose={onClose} wide>
      {part(copyAs.read, toRead(pair.key, location.origin))}
      {part(copyAs.write, toWrite(pair.key, pair.value, location.origin))}
    </Dialog>
  );
}
