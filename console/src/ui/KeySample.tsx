import type { Bytes } from "../bytes";
import { words } from "../words";
import { KeyText } from "./KeyText";

const SAMPLE_KEYS = 5;

/** Lists the first of the `total` keys that an action affects. */
export function KeySample({ keys, total }: { keys: Bytes[]; total: number }) {
  const shown = keys.slice(0, SAMPLE_KEYS);
  if (total === 0) return null;
  return (
    <ul class="sample">
      {shown.map((key) => (
        <li key={key}>
          <KeyText bytes={key} />
        </li>
      ))}
      {total > shown.length && <li class="dim">{words.value.live.moreKeys(total - shown.length)}</li>}
    </ul>
  );
}
