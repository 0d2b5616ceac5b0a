import { useState } from "preact/hooks";
import { mayDeleteFolder } from "../api/permissions";
import type { Bytes } from "../bytes";
import { go, openFolder, route } from "../route";
import { count, plain, size } from "../text";
import { Icon } from "../ui/Icon";
import { KeyText } from "../ui/KeyText";
import { ROW_HEIGHT, VirtualList } from "../ui/VirtualList";
import { words } from "../words";
import { RemoveFolder } from "./RemoveFolder";
import { cursor, delimiter, isOpen, loadMore, rows, toggle, type Row } from "./tree";

const marked = (): Bytes | undefined => cursor.value ?? route.value.key;

/** Returns the index of the row under the keyboard cursor. */
const place = (all: Row[]): number => {
  const name = marked();
  return all.findIndex((row) => row.kind === "child" && row.child.name === name);
};

/** Shows folders and keys as a tree. */
export function Tree() {
  const { tree } = words.value;
  const [removing, remove] = useState<Bytes | undefined>(undefined);
  const all = rows.value;
  const { key, folder } = route.value;
  const at = place(all);

  const moveTo = (row: Row | undefined) => {
    if (row?.kind === "child") cursor.value = row.child.name;
  };
  const onKeyDown = (event: KeyboardEvent) => {
    // Read the current rows, because key presses can arrive faster than renders.
    const all = rows.value;
    const at = place(all);
    const row = all[at];
    const child = row?.kind === "child" ? row.child : undefined;
    const move: Record<string, () => void> = {
      ArrowDown: () => moveTo(all[at + 1]),
      ArrowUp: () => moveTo(all[Math.max(0, at - 1)]),
      Home: () => moveTo(all[0]),
      End: () => moveTo(all.findLast((other) => other.kind === "child")),
      ArrowRight: () => {
        if (!child?.isPrefix) return;
        if (isOpen(child.name)) moveTo(all[at + 1]);
        else toggle(child.name, true);
      },
      ArrowLeft: () => {
        if (child?.isPrefix && isOpen(child.name)) toggle(child.name, false);
        else if (row?.kind === "child")
          moveTo(all.find((other) => other.kind === "child" && other.child.name === row.parent));
      },
      Enter: () => {
        if (child) choose(child);
      },
      Delete: () => {
        if (child?.isPrefix && mayDeleteFolder(child.name)) remove(child.name);
      },
    };
    const action = event.ctrlKey || event.metaKey || event.altKey ? undefined : move[event.key];
    if (!action) return;
    event.preventDefault();
    action();
  };
  const choose = (child: { name: string; isPrefix: boolean }) => {
    cursor.value = child.name;
    if (!child.isPrefix) {
      go({ view: "keys", key: child.name });
      return;
    }
    toggle(child.name);
    // On a narrow screen, the folder's pane would replace the tree, so the row has a button for it.
    if (!matchMedia("(max-width: 760px)").matches) openFolder(child.name, folder?.tab ?? "changes");
  };

  return (
    <>
      <VirtualList
        class="tree"
        role="tree"
        aria-label={tree.label}
        aria-activedescendant={at >= 0 ? `row-${at}` : undefined}
        tabIndex={0}
        rows={all.length}
        rowHeight={ROW_HEIGHT}
        reveal={at}
        onKeyDown={onKeyDown}
      >
        {(index) => {
          const row = all[index];
          if (!row) return undefined;
          if (row.kind === "more") return <More key={`more ${row.prefix}`} prefix={row.prefix} depth={row.depth} />;
          const { child, depth } = row;
          return (
            <div
              key={`${child.isPrefix ? "folder" : "key"} ${child.name}`}
              id={`row-${index}`}
              role="treeitem"
              aria-level={depth + 1}
              aria-selected={child.name === (child.isPrefix ? folder?.prefix : key)}
              aria-expanded={child.isPrefix ? isOpen(child.name) : undefined}
              class={child.name === marked() ? "row at" : "row"}
              style={{ paddingLeft: `${8 + depth * 14}px` }}
              onClick={() => choose(child)}
            >
              <span class="twist">{child.isPrefix && <Icon name="chevron" />}</span>
              <span class={child.isPrefix ? "name folder" : "name"} title={plain(child.name)}>
                <KeyText bytes={child.name.slice(row.parent.length) || delimiter.value} />
              </span>
              {child.isPrefix && (
                <button
                  type="button"
                  class="quiet square"
                  aria-label={words.value.folder.details}
                  onKeyDown={(event) => event.stopPropagation()}
                  onClick={(event) => {
                    event.stopPropagation();
                    openFolder(child.name, "changes");
                  }}
                >
                  <Icon name="clock" />
                </button>
              )}
              {child.isPrefix && mayDeleteFolder(child.name) && (
                <button
                  type="button"
                  class="quiet square remove"
                  // Keyboard users press Delete instead.
                  tabIndex={-1}
                  aria-label={tree.removeFolder}
                  title={tree.removeFolder}
                  onClick={(event) => {
                    event.stopPropagation();
                    remove(child.name);
                  }}
                >
                  <Icon name="trash" />
                </button>
              )}
              {child.isPrefix && (
                <span class="aside" title={`${tree.count(child.keys)}, ${size(child.bytes)}`}>
                  {count(child.keys)}
                </span>
              )}
            </div>
          );
        }}
      </VirtualList>
      {removing !== undefined && <RemoveFolder prefix={removing} onClose={() => remove(undefined)} />}
    </>
  );
}

/** A placeholder row that loads the folder's next page when it is rendered. */
function More({ prefix, depth }: { prefix: string; depth: number }) {
  return (
    <div
      class="row dim"
      role="treeitem"
      aria-level={depth + 1}
      aria-disabled="true"
      style={{ paddingLeft: `${28 + depth * 14}px` }}
      ref={(element) => {
        if (element) loadMore(prefix);
      }}
    >
      {words.value.tree.more}
    </div>
  );
}
