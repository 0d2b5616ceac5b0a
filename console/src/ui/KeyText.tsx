import type { Bytes } from "../bytes";
import { pieces } from "../text";

/** Shows bytes on one line, with escapes in a different color. Highlights the search text `mark`. */
export function KeyText({ bytes, mark }: { bytes: Bytes; mark?: string | undefined }) {
  return (
    <bdi class="key-text">
      {pieces(bytes).map((piece) => (piece.isEscape ? <i class="escape">{piece.text}</i> : marked(piece.text, mark)))}
    </bdi>
  );
}

function marked(text: string, mark: string | undefined) {
  if (!mark) return text;
  const at = text.toLowerCase().indexOf(mark.toLowerCase());
  if (at < 0) return text;
  return [text.slice(0, at), <mark key="mark">{text.slice(at, at + mark.length)}</mark>, text.slice(at + mark.length)];
}
