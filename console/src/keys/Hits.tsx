import { useSignal } from "@preact/signals";
import { go, route } from "../route";
import { plain } from "../text";
import { Icon } from "../ui/Icon";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { ROW_HEIGHT, VirtualList } from "../ui/VirtualList";
import { words } from "../words";
import { HITS_MAX, stop, type Search } from "./search";

/** Lists the search results received so far. */
export function Hits({ search }: { search: Search }) {
  const { tree } = words.value;
  const { keys, looked, of, isOver } = search;
  const at = useSignal(-1);
  const onKeyDown = (event: KeyboardEvent) => {
    const to = { ArrowDown: at.value + 1, ArrowUp: at.value - 1, Home: 0, End: keys.length - 1 }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    const next = Math.max(0, Math.min(keys.length - 1, to));
    at.value = next;
    go({ view: "keys", key: keys[next] });
  };
  const isFull = keys.length >= HITS_MAX;
  return (
    <>
      <div class="progress" role="status">
        <span>
          {search.error !== undefined
            ? reason(search.error)
            : isFull
              ? tree.foundMax(keys.length)
              : isOver
                ? keys.length > 0
                  ? tree.found(keys.length)
                  : tree.none
                : tree.looked(looked, of)}
        </span>
        {!isOver && (
          <button type="button" class="quiet" onClick={stop}>
            <Icon name="close" /> {tree.stop}
          </button>
        )}
        {!isOver && <progress max={Math.max(1, of)} value={looked} aria-label={tree.looked(looked, of)} />}
      </div>
      <VirtualList
        class="tree"
        role="listbox"
        aria-label={tree.found(keys.length)}
        aria-activedescendant={at.value >= 0 ? `hit-${at.value}` : undefined}
        tabIndex={0}
        rows={keys.length}
        rowHeight={ROW_HEIGHT}
        reveal={at.value}
        onKeyDown={onKeyDown}
      >
        {(index) => {
          const key = keys[index] ?? "";
          return (
            <div
              key={key}
              id={`hit-${index}`}
              role="option"
              aria-selected={key === route.value.key}
              class={key === route.value.key ? "row at" : "row"}
              onClick={() => {
                at.value = index;
                go({ view: "keys", key });
              }}
            >
              <span class="name tail" title={plain(key)}>
                <KeyText bytes={key} mark={search.text} />
              </span>
            </div>
          );
        }}
      </VirtualList>
    </>
  );
}
