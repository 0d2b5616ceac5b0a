import { useMemo, useState } from "preact/hooks";
import { toArray, type Bytes } from "../bytes";
import { Code, Lines } from "../ui/Code";
import { download } from "../ui/download";
import { Icon } from "../ui/Icon";
import { copy } from "../ui/notice";
import { formats, show, type Format } from "../value/format";
import { line, lineCount } from "../value/hex";
import { Controls, showsManagedFields } from "../value/kubernetes/Controls";
import { isEncrypted, isProtobuf } from "../value/kubernetes/object";
import { useSchema } from "../value/kubernetes/schema";
import { kubernetesWords } from "../value/kubernetes/words";
import { words } from "../words";

/** The last format selected, remembered until the page reloads. */
let preferred: Format | undefined;

/** Shows a value in the detected format, or in the one the user selects. `revision` is its mod revision. */
export function Value({ value, revision }: { value: Bytes; revision?: number }) {
  const { key: text, copy: copyWord } = words.value;
  const possible = useMemo(() => formats(value), [value]);
  const [chosen, choose] = useState(preferred);
  const format = possible.find((each) => each === chosen) ?? possible[0] ?? "hex";
  const { schema, isLoading, hasFailed } = useSchema(format === "kubernetes" && isProtobuf(value));
  const managedFields = showsManagedFields.value;
  const shown = useMemo(
    () => (isLoading ? "" : show(value, format, { schema, revision, managedFields })),
    [isLoading, value, format, schema, revision, managedFields],
  );
  if (value === "") return <p class="message dim">{text.emptyValue}</p>;
  return (
    <>
      <div class="formats">
        <div class="choice" role="group" aria-label={text.format}>
          {possible.map((each) => (
            <button
              type="button"
              key={each}
              aria-pressed={each === format}
              onClick={() => {
                preferred = each;
                choose(each);
              }}
            >
              {text.formats[each]}
            </button>
          ))}
        </div>
        {format === "hex" ? (
          <button type="button" class="quiet" onClick={() => download(new Blob([toArray(value)]), "value.bin")}>
            <Icon name="download" /> {text.download}
          </button>
        ) : (
          <button type="button" class="quiet" disabled={isLoading} onClick={() => void copy(shown)}>
            <Icon name="copy" /> {copyWord}
          </button>
        )}
      </div>
      {format === "kubernetes" && <Controls hasFailed={hasFailed} />}
      {isEncrypted(value) && <p class="value-note">{kubernetesWords.value.encrypted}</p>}
      {isProtobuf(value) && !possible.includes("kubernetes") && (
        <p class="value-note">{kubernetesWords.value.corrupt}</p>
      )}
      {isLoading ? (
        <div aria-busy="true" />
      ) : format === "hex" ? (
        <Lines count={lineCount(value)} label={text.value} line={(at) => line(value, at)} />
      ) : (
        <Code text={shown} colours={format !== "text"} label={text.value} />
      )}
    </>
  );
}
