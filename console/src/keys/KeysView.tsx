import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { mayCreate } from "../api/permissions";
import { isReadOnly } from "../api/server";
import type { Bytes } from "../bytes";
import { FolderPane } from "../folder/FolderPane";
import { ReadOnlyHelp } from "../ReadOnly";
import { go, openFolder, route } from "../route";
import { size } from "../text";
import { Export } from "../transfer/Export";
import { openImport } from "../transfer/importing";
import { Icon } from "../ui/Icon";
import { IconButton } from "../ui/IconButton";
import { isComposing, isShortcut } from "../ui/keyboard";
import { LoadError } from "../ui/LoadError";
import { copy } from "../ui/notice";
import { words } from "../words";
import { create } from "./editing";
import { Hits } from "./Hits";
import { KeyPane } from "./KeyPane";
import { Tree } from "./Tree";
import { begin, current, followSearch } from "./search";
import { cursor, delimiter, failure, follow, here, refresh, reveal, separate, top } from "./tree";

const DELIMITERS = ["/", ":", ".", "-"];

/** Shows the key tree next to the selected key or folder. */
export function KeysView() {
  const { tree, empty, exporting, importing } = words.value;
  const [exported, setExported] = useState<Bytes | undefined>(undefined);
  const input = useRef<HTMLInputElement>(null);
  const { key, folder } = route.value;
  const prefix = folder?.prefix;
  const search = current.value;

  useEffect(follow, []);
  useEffect(followSearch, []);
  // A deferred effect would undo an arrow key pressed before the next paint.
  useLayoutEffect(() => {
    cursor.value = key ?? prefix;
    if (key !== undefined) void reveal(key);
    // The folder itself stays expanded or collapsed.
    else if (prefix) void reveal(prefix.slice(0, -1));
  }, [key, prefix]);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (!isShortcut(event)) return;
      if (event.key === "/") {
        event.preventDefault();
        input.current?.focus();
      }
      if (event.key === "n" && mayCreate.value) {
        event.preventDefault();
        create(here.value);
      }
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);

  const { keys, bytes } = top.value ?? { keys: 0, bytes: 0 };
  const isEmpty = top.value?.keys === 0;
  return (
    <main class={`keys ${key !== undefined || folder ? "has-pane" : isEmpty ? "is-empty" : ""}`}>
      <section class="side">
        <header>
          <div class="search">
            <Icon name="search" />
            <input
              ref={input}
              type="search"
              aria-label={tree.search}
              placeholder={tree.search}
              value={search?.text ?? ""}
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => begin(event.currentTarget.value)}
              onKeyDown={(event) => {
                if (isComposing(event)) return;
                if (event.key === "Escape") begin("");
                if (event.key === "ArrowDown") {
                  event.preventDefault();
                  document.querySelector<HTMLElement>(".side .tree")?.focus();
                }
                const first = search?.keys[0];
                if (event.key === "Enter" && first !== undefined) go({ view: "keys", key: first });
              }}
            />
            {search ? (
              <button type="button" class="quiet square" aria-label={tree.clear} onClick={() => begin("")}>
                <Icon name="close" />
              </button>
            ) : (
              <kbd aria-hidden="true">/</kbd>
            )}
          </div>
          <IconButton icon="revert" label={words.value.folder.open} onClick={() => openFolder("", "deleted")} />
          <IconButton icon="download" label={exporting.title} onClick={() => setExported(here.value)} />
          {mayCreate.value && <IconButton icon="upload" label={importing.title} onClick={openImport} />}
        </header>
        {!search && <LoadError error={failure.value} onRetry={refresh} />}
        {search ? <Hits search={search} /> : <Tree />}
        <footer>
          <span>
            {tree.count(keys)}
            {keys > 0 && <span class="dim"> · {size(bytes)}</span>}
          </span>
          <label class="delimiter" title={tree.delimiter}>
            <select
              aria-label={tree.delimiter}
              value={delimiter.value}
              onChange={(event) => separate(event.currentTarget.value)}
            >
              {DELIMITERS.map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </label>
          {mayCreate.value && (
            <button type="button" onClick={() => create(here.value)}>
              <Icon name="plus" /> {tree.newKey}
            </button>
          )}
        </footer>
      </section>
      {key !== undefined ? (
        <KeyPane name={key} />
      ) : folder ? (
        <FolderPane key={prefix} {...folder} />
      ) : isEmpty ? (
        <article class="pane welcome">
          <h1>{empty.title}</h1>
          <p>{empty.text}</p>
          <button type="button" class="command" onClick={() => void copy("etcdctl put greeting hello")}>
            <code>etcdctl put greeting hello</code> <Icon name="copy" />
          </button>
          {mayCreate.value && (
            <button type="button" class="primary" onClick={() => create(here.value)}>
              {empty.create}
            </button>
          )}
          {mayCreate.value && (
            // A narrow screen hides the sidebar of an empty store.
            <button type="button" class="only-narrow" onClick={openImport}>
              {importing.title}
            </button>
          )}
          <button type="button" class="only-narrow" onClick={() => openFolder("", "deleted")}>
            {words.value.folder.open}
          </button>
          {isReadOnly.value && <ReadOnlyHelp />}
        </article>
      ) : (
        <article class="pane welcome">
          <h1>{empty.pick}</h1>
          <p>{empty.pickText}</p>
          {isReadOnly.value && <ReadOnlyHelp />}
        </article>
      )}
      {exported !== undefined && <Export folder={exported} onClose={() => setExported(undefined)} />}
    </main>
  );
}
