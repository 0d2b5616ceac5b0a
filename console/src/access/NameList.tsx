import type { ComponentChildren, VNode } from "preact";
import { useCallback, useId, useState } from "preact/hooks";
import { loadAll } from "../api/loadAll";
import { mayMaintain } from "../api/permissions";
import { count } from "../text";
import { Filter } from "../ui/Filter";
import { Icon } from "../ui/Icon";
import { useLoaded } from "../ui/loaded";
import { LoadError } from "../ui/LoadError";
import { words } from "../words";

export interface ListProps {
  /** Changes whenever users or roles do. */
  version: string;
  /** Opens a dialog, or closes it. */
  show: (dialog?: VNode) => void;
  /** Whether authentication is on. The server then protects the `root` user and role. */
  isEnabled: boolean;
}

/** Each row costs a request, so further names are found with the filter. */
const ROWS_MAX = 50;

/** Shows a filtered list of users or roles with their details. */
export function NameList<Details>(props: {
  text: { title: string; add: string; filter: string; none: string };
  version: string;
  list: (abort: AbortSignal) => Promise<string[]>;
  get: (name: string, abort: AbortSignal) => Promise<Details>;
  onAdd: () => void;
  children: (name: string, details: Details) => ComponentChildren;
}) {
  const { text, list, get } = props;
  const title = useId();
  const [filter, setFilter] = useState("");
  const load = useCallback(
    async (abort: AbortSignal) => {
      const names = await list(abort);
      const matches = names.filter((name) => name.toLowerCase().includes(filter.toLowerCase()));
      const shown = matches.filter((name, at) => at < ROWS_MAX || name === filter);
      const rows = await loadAll(shown.map((name) => async () => ({ name, details: await get(name, abort) })));
      return { rows, total: names.length };
    },
    [list, get, filter],
  );
  const { value, error, reload } = useLoaded(load, props.version);
  const { rows, total } = value ?? { rows: [], total: 0 };
  return (
    <section class="card" aria-labelledby={title}>
      <header>
        <h2 id={title}>{text.title}</h2>
        {total > 0 && (
          <span class="dim">{rows.length < total ? words.value.live.firstOf(rows.length, total) : count(total)}</span>
        )}
        {mayMaintain.value && (
          <button type="button" onClick={props.onAdd}>
            <Icon name="plus" /> {text.add}
          </button>
        )}
      </header>
      {(total > 0 || filter) && <Filter label={text.filter} value={filter} onInput={setFilter} />}
      <LoadError error={error} onRetry={reload} />
      {value?.total === 0 && <p class="nothing">{text.none}</p>}
      <ul class="names">
        {rows.map(({ name, details }) => (
          <li key={name}>{props.children(name, details)}</li>
        ))}
      </ul>
    </section>
  );
}
