import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import { valuePieces } from "../text";
import { fitsWhole } from "../value/layout";
import { VirtualList } from "./VirtualList";

const LINE_HEIGHT = 20;
/** In text that is not rendered in full, longer lines are split. */
const PIECE_LENGTH = 1000;
/** More escapes than this have no color, which costs an element each. */
const COLOURED_MAX = 100;

/** Shows text of any length, with optional JSON and YAML highlighting. */
export function Code({ text, colours = false, label }: { text: string; colours?: boolean; label: string }) {
  const isWhole = useMemo(() => fitsWhole(text), [text]);
  const lines = useMemo(() => (isWhole ? text.split("\n") : text.split("\n").flatMap(cut)), [text, isWhole]);
  const render = colours ? coloured : escaped;
  if (isWhole) {
    return (
      <pre class="code" tabIndex={0} role="region" aria-label={label}>
        {colours ? lines.map((line, at) => [at > 0 && "\n", render(line)]) : render(text)}
      </pre>
    );
  }
  return <Lines count={lines.length} label={label} line={(at) => render(lines[at] ?? "")} />;
}

/** Shows part of a value, with its control characters escaped. */
export function escaped(text: string): ComponentChildren {
  const pieces = valuePieces(text);
  if (pieces.length > 2 * COLOURED_MAX) return pieces.map((piece) => piece.text).join("");
  return pieces.map((piece) => (piece.isEscape ? <i class="escape">{piece.text}</i> : piece.text));
}

/** Renders only the visible lines. */
export function Lines(props: { count: number; label: string; line: (at: number) => ComponentChildren }) {
  return (
    <VirtualList
      class="code lines"
      role="region"
      aria-label={props.label}
      tabIndex={0}
      rows={props.count}
      rowHeight={LINE_HEIGHT}
    >
      {(at) => (
        <div key={at} class="line">
          {props.line(at)}
        </div>
      )}
    </VirtualList>
  );
}

function cut(line: string): string | string[] {
  if (line.length <= PIECE_LENGTH) return line;
  return line.match(new RegExp(`.{1,${PIECE_LENGTH}}`, "gsu")) ?? [];
}

/** An unterminated string extends to the end of the line, so that no character is scanned from many starts. */
const TOKENS =
  /(?<name>"(?:[^"\\]|\\.)*"(?=\s*:)|^\s*(?:- )*[\w./-]+(?=:(?:\s|$)))|(?<string>"(?:[^"\\]|\\.)*"?|'[^']*')|(?<remark>^\s*#.*)|(?<literal>(?<![\w.+-])(?:-?\d[\d.eE+-]*|true|false|null)(?![\w.:-]))/g;

function coloured(line: string) {
  const out = [];
  let end = 0;
  for (const match of line.matchAll(TOKENS)) {
    const groups: Record<string, string | undefined> = match.groups ?? {};
    const kind = Object.keys(groups).find((name) => groups[name] !== undefined);
    out.push(escaped(line.slice(end, match.index)), <span class={kind}>{escaped(match[0])}</span>);
    end = match.index + match[0].length;
  }
  out.push(escaped(line.slice(end)));
  return out;
}
