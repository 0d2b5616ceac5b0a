import { useMemo } from "preact/hooks";
import type { Bytes } from "../bytes";
import { compare } from "../value/compare";
import { words } from "../words";

/** Shows a line diff of two values. JSON is pretty-printed first. */
export function Difference({ before, after }: { before: Bytes; after: Bytes }) {
  const { history } = words.value;
  const lines = useMemo(() => compare(before, after), [before, after]);
  if (before === after) return <p class="dim">{history.same}</p>;
  if (lines === "long") return <p class="dim">{history.long}</p>;
  if (lines === "binary") return <p class="dim">{history.binary}</p>;
  return (
    <pre class="diff" tabIndex={0} role="region" aria-label={history.before}>
      {lines.map(({ kind, text }, at) => {
        const sign = { same: " ", added: "+", removed: "-", skipped: "" }[kind];
        const element = { same: "span", added: "ins", removed: "del", skipped: "span" } as const;
        const Element = element[kind];
        return (
          <Element key={at} class={kind}>
            {kind === "skipped" ? "⋯" : `${sign} ${text}`}
            {"\n"}
          </Element>
        );
      })}
    </pre>
  );
}
