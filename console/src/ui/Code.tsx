import { useMemo } from "preact/hooks";
import { VirtualList } from "./VirtualList";

const LINE_HEIGHT = 20;
/** Text within these limits is rendered in full, so it wraps and can be selected at once. */
const WHOLE_LINES = 2000;
const WHOLE_LENGTH = 100_000;
/** Longer lines are split, because browsers render them slowly. */
const PIECE_LENGTH = 2000;

/** Shows text of any length, with optional JSON and YAML highlighting. */
export function Code({ text, colours = false, label }: { text: string; colours?: boolean; label: string }) {
  const lines = useMemo(() => text.split("\n").flatMap(cut), [text]);
  const render = (line: string) => (colours ? coloured(line) : line);
  if (text.length <= WHOLE_LENGTH && lines.length <= WHOLE_LINES) {
    return (
      <pre class="code" tabIndex={0} role="region" aria-label={label}>
        {colours ? lines.map((line, at) => [at > 0 && "\n", render(line)]) : text}
      </pre>
    );
  }
  return <Lines count={lines.length} label={label} line={(at) => render(lines[at] ?? "")} />;
}

/** Renders only the visible lines. */
export function Lines(props: {
  count: number;
  label: string;
  line: (at: number) => ReturnType<typeof coloured> | string;
}) {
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

function cut(line: string): string[] {
  if (line.length <= PIECE_LENGTH) return [line];
  return line.match(new RegExp(`.{1,${PIECE_LENGTH}}`, "gsu")) ?? [];
}

const TOKENS =
  /(?<name>"(?:[^"\\]|\\.)*"(?=\s*:)|^\s*(?:- )*[\w./-]+(?=:(?:\s|$)))|(?<string>"(?:[^"\\]|\\.)*"|'[^']*')|(?<remark>^\s*#.*)|(?<literal>(?<![\w.-])(?:-?\d[\d.eE+-]*|true|false|null)(?![\w.:-]))/g;

function coloured(line: string) {
  const out = [];
  let end = 0;
  for (const match of line.matchAll(TOKENS)) {
    const groups: Record<string, string | undefined> = match.groups ?? {};
    const kind = Object.keys(groups).find((name) => groups[name] !== undefined);
    out.push(line.slice(end, match.index), <span class={kind}>{match[0]}</span>);
    end = match.index + match[0].length;
  }
  out.push(line.slice(end));
  return out;
}
