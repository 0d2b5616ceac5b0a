import { useMemo, useState } from "preact/hooks";
import { toArray, type Bytes } from "../bytes";
import { Code, Lines } from "../ui/Code";
import { download } from "../ui/download";
import { Icon } from "../ui/Icon";
import { copy } from "../ui/notice";
import { formats, show, type Format } from "../value/format";
import { line, lineCount } from "../value/hex";
import { words } from "../words";

/** The last format selected, remembered until the page reloads. */
let preferred: Format | undefined;

/** Shows a value in the detected format, or in the one the user selects. */
export function Value({ value }: { value: Bytes }) {
  const { key: text, copy: copyWord } = words.value;
  const possible = useMemo(() => formats(value), [value]);
  const [chosen, choose] = useState(preferred);
  const format = possible.find((each) => each === chosen) ?? possible[0] ?? "hex";
  const shown = useMemo(() => show(value, format), [value, format]);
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
          <button type="button" class="quiet" onClick={() => void copy(shown)}>
            <Icon name="copy" /> {copyWord}
          </button>
        )}
      </div>
      {format === "hex" ? (
        <Lines count={lineCount(value)} label={text.value} line={(at) => line(value, at)} />
      ) : (
        <Code text={shown} colours={format !== "text"} label={text.value} />
      )}
    </>
  );
}
