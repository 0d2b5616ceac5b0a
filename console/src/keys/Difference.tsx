import { useMemo } from "preact/hooks";
import type { Bytes } from "../bytes";
import { Code, escaped } from "../ui/Code";
import { compare, type Line } from "../value/compare";
import { Controls, showsManagedFields } from "../value/kubernetes/Controls";
import { isObject, isProtobuf } from "../value/kubernetes/object";
import { useSchema } from "../value/kubernetes/schema";
import { kubernetesWords } from "../value/kubernetes/words";
import { fitsWhole } from "../value/layout";
import { words } from "../words";

/** Shows a line diff of two values. JSON is pretty-printed first, and Kubernetes objects are compared as YAML. */
export function Difference({ before, after }: { before: Bytes; after: Bytes }) {
  const { history } = words.value;
  const hasObject = useMemo(() => [before, after].some(isObject), [before, after]);
  const { schema, isLoading, hasFailed } = useSchema(hasObject && [before, after].some(isProtobuf));
  const managedFields = showsManagedFields.value;
  const lines = useMemo(
    () => (isLoading ? undefined : compare(before, after, { schema, managedFields })),
    [isLoading, before, after, schema, managedFields],
  );
  if (before === after) return <p class="dim">{history.same}</p>;
  if (!lines) return <div aria-busy="true" />;
  if (lines === "long") return <p class="dim">{history.long}</p>;
  if (lines === "binary") return <p class="dim">{history.binary}</p>;
  if (!hasObject) return <DiffLines lines={lines} />;
  const hasChanges = lines.some(({ kind }) => kind === "added" || kind === "removed");
  return (
    <>
      <Controls hasFailed={hasFailed} />
      {hasChanges ? <DiffLines lines={lines} /> : <p class="dim">{kubernetesWords.value.sameFields}</p>}
    </>
  );
}

const SIGNS = { same: "  ", added: "+ ", removed: "- ", skipped: "⋯" };
const ELEMENTS = { same: "span", added: "ins", removed: "del", skipped: "span" } as const;

function DiffLines({ lines }: { lines: Line[] }) {
  const label = words.value.history.before;
  const texts = useMemo(() => lines.map(({ kind, text }) => SIGNS[kind] + text), [lines]);
  const all = useMemo(() => texts.join("\n"), [texts]);
  if (!fitsWhole(all)) return <Code text={all} label={label} />;
  return (
    <pre class="diff" tabIndex={0} role="region" aria-label={label}>
      {lines.map(({ kind }, at) => {
        const Element = ELEMENTS[kind];
        return (
          <Element key={at} class={kind}>
            {escaped(`${texts[at] ?? ""}\n`)}
          </Element>
        );
      })}
    </pre>
  );
}
