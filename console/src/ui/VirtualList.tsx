import type { ComponentChildren, HTMLAttributes } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** Browsers do not render taller elements reliably, so a longer list scrolls faster instead. */
const HEIGHT_MAX = 15_000_000;
/** The number of extra rows rendered above and below the viewport. */
const AROUND = 12;

/** The height of a `.row` element. Touch screens need larger targets. */
export const ROW_HEIGHT = matchMedia("(pointer: coarse)").matches ? 40 : 28;

interface Props extends Omit<HTMLAttributes<HTMLDivElement>, "children"> {
  rows: number;
  rowHeight: number;
  /** The row to scroll into view whenever this value changes. */
  reveal?: number | undefined;
  children: (row: number) => ComponentChildren;
}

/** Renders only the visible part of a list of fixed-height rows. */
export function VirtualList({ rows, rowHeight, reveal, children, ...rest }: Props) {
  const list = useRef<HTMLDivElement>(null);
  const [{ top, height }, setView] = useState({ top: 0, height: 800 });
  const total = Math.min(rows * rowHeight, HEIGHT_MAX);
  const speed = total < HEIGHT_MAX ? 1 : (rows * rowHeight - height) / (total - height);

  useLayoutEffect(() => {
    const element = list.current;
    if (!element) return;
    const measure = () => setView({ top: element.scrollTop, height: element.clientHeight });
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener("scroll", measure, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener("scroll", measure);
    };
  }, []);

  useLayoutEffect(() => {
    const element = list.current;
    if (!element || reveal === undefined || reveal < 0) return;
    const at = reveal * rowHeight;
    const offset = element.scrollTop * speed;
    if (at < offset) element.scrollTop = at / speed;
    else if (at + rowHeight > offset + element.clientHeight) {
      element.scrollTop = (at + rowHeight - element.clientHeight) / speed;
    }
  }, [reveal, rowHeight, speed]);

  const offset = top * speed;
  const first = Math.max(0, Math.floor(offset / rowHeight) - AROUND);
  const last = Math.min(rows, Math.ceil((offset + height) / rowHeight) + AROUND);
  const visible = [];
  for (let row = first; row < last; row++) visible.push(children(row));
  return (
    <div {...rest} ref={list}>
      <div
        role="presentation"
        class="virtual"
        style={{ height: `${total}px`, paddingTop: `${Math.max(0, first * rowHeight - offset + top)}px` }}
      >
        {visible}
      </div>
    </div>
  );
}
