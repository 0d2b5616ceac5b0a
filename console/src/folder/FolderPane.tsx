import { useCallback } from "preact/hooks";
import { level } from "../api/readable";
import { moment } from "../api/server";
import { folderTabs, go, openFolder, type FolderRoute } from "../route";
import { size } from "../text";
import { Icon } from "../ui/Icon";
import { KeyText } from "../ui/KeyText";
import { useLoaded } from "../ui/loaded";
import { words } from "../words";
import { ChangeList } from "./ChangeList";

/** Shows a folder's size, recent changes and deleted keys. The folder need not have any keys left. */
export function FolderPane({ prefix, tab }: FolderRoute) {
  const { folder: text, tree, back } = words.value;
  const load = useCallback((abort: AbortSignal) => level({ prefix, delimiter: "", limit: 1 }, abort), [prefix]);
  const { value: extent, error } = useLoaded(load, moment.value);
  return (
    <article class="pane">
      <header class="key-head">
        <button
          type="button"
          class="quiet square only-narrow"
          aria-label={back}
          onClick={() => go({ view: "keys", key: undefined })}
        >
          <Icon name="back" />
        </button>
        <h1>{prefix ? <KeyText bytes={prefix} /> : tree.everything}</h1>
      </header>
      <p class="facts">{extent && error === undefined ? `${tree.count(extent.keys)} · ${size(extent.bytes)}` : "–"}</p>
      <div class="bar">
        <div class="tabs" role="tablist">
          {folderTabs.map((each) => (
            <button
              type="button"
              key={each}
              role="tab"
              id={`tab-${each}`}
              aria-selected={tab === each}
              aria-controls="panel"
              onClick={() => openFolder(prefix, each)}
            >
              {text.tabs[each]}
            </button>
          ))}
        </div>
      </div>
      <div id="panel" class="panel" role="tabpanel" aria-labelledby={`tab-${tab}`}>
        <ChangeList key={tab} prefix={prefix} deleted={tab === "deleted"} />
      </div>
    </article>
  );
}
