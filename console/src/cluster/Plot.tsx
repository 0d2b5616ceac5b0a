import { useState } from "preact/hooks";
import { words } from "../words";

export interface Line {
  name: string;
  values: number[];
}

interface Props {
  title: string;
  lines: Line[];
  /** The sampling interval, in seconds. The last value is the newest. */
  every: number;
  /** The time span of the x axis, in seconds. */
  span: number;
  format: (value: number) => string;
}

const WIDTH = 600;
const HEIGHT = 100;

/** Draws a time series chart. The legend shows the values under the pointer, or the latest ones. */
export function Plot({ title, lines, every, span, format }: Props) {
  const { cluster } = words.value;
  const [under, setUnder] = useState<number | undefined>(undefined);
  const length = lines[0]?.values.length ?? 0;
  const top = ceiling(Math.max(0, ...lines.flatMap((line) => line.values)));
  const x = (at: number) => WIDTH - ((length - 1 - at) * every * WIDTH) / span;
  const y = (value: number) => HEIGHT - (value / top) * HEIGHT;
  const at = under ?? length - 1;
  const onPointerMove = (event: PointerEvent & { currentTarget: SVGSVGElement }) => {
    const place = event.currentTarget.getBoundingClientRect();
    const back = ((place.right - event.clientX) / place.width) * (span / every);
    setUnder(Math.max(0, Math.min(length - 1, Math.round(length - 1 - back))));
  };
  return (
    <figure class="plot">
      <figcaption>
        <h3>{title}</h3>
        <span class="dim">{under === undefined ? "" : cluster.ago((length - 1 - at) * every)}</span>
      </figcaption>
      <ul>
        {lines.map((line, which) => (
          <li key={line.name} class={`line-${which}`}>
            {line.name} <strong>{format(line.values[at] ?? 0)}</strong>
          </li>
        ))}
      </ul>
      <svg
        viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
        preserveAspectRatio="none"
        role="img"
        aria-label={title}
        onPointerMove={onPointerMove}
        onPointerLeave={() => setUnder(undefined)}
      >
        {[0.25, 0.5, 0.75].map((part) => (
          <path key={part} class="grid" d={`M0 ${HEIGHT * part}H${WIDTH}`} />
        ))}
        {lines.map((line, which) => {
          const points = line.values.map((value, place) => `${x(place).toFixed(1)} ${y(value).toFixed(1)}`).join("L");
          return (
            length > 0 && (
              <g key={line.name} class={`line-${which}`}>
                <path class="area" d={`M${points}L${WIDTH} ${HEIGHT}L${x(0).toFixed(1)} ${HEIGHT}Z`} />
                <path class="stroke" d={`M${points}`} />
              </g>
            )
          );
        })}
        {under !== undefined && <path class="under" d={`M${x(at).toFixed(1)} 0V${HEIGHT}`} />}
      </svg>
      <div class="scale dim">
        <span>{cluster.ago(span)}</span>
        <span>{cluster.most(format(top))}</span>
        <span>{cluster.now}</span>
      </div>
    </figure>
  );
}

/** Rounds up to 1, 2 or 5 times a power of ten. */
export function ceiling(value: number): number {
  if (value <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((step) => step * power >= value) ?? 10) * power;
}
