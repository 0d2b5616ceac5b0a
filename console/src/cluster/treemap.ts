/** Lays out a squarified treemap: near-square rectangles with areas proportional to the given sizes. */
export interface Box {
  x: number;
  y: number;
  width: number;
  height: number;
}

/** Returns one box per size; `sizes` must be in descending order. A row grows while its aspect ratios improve. */
export function layOut(sizes: number[], width: number, height: number): Box[] {
  const total = sizes.reduce((sum, size) => sum + size, 0);
  if (total === 0) return [];
  const scale = (width * height) / total;
  const boxes: Box[] = [];
  let free: Box = { x: 0, y: 0, width, height };
  let at = 0;
  while (at < sizes.length) {
    const side = Math.min(free.width, free.height);
    let count = 1;
    let area = (sizes[at] ?? 0) * scale;
    const first = area;
    for (;;) {
      const next = (sizes[at + count] ?? 0) * scale;
      if (
        next === 0 ||
        worst(first, next, area + next, side) > worst(first, (sizes[at + count - 1] ?? 0) * scale, area, side)
      )
        break;
      area += next;
      count++;
    }
    free = fill(free, sizes.slice(at, at + count), area, scale, boxes);
    at += count;
    if (area === 0) break;
  }
  return boxes;
}

/** Returns the worst aspect ratio in a row. */
function worst(largest: number, smallest: number, area: number, side: number): number {
  return Math.max((side * side * largest) / (area * area), (area * area) / (side * side * smallest));
}

/** Places a row along the shorter side of `free` and returns the remaining area. */
function fill(free: Box, row: number[], area: number, scale: number, boxes: Box[]): Box {
  const isColumn = free.width >= free.height;
  const depth = area / (isColumn ? free.height : free.width) || 0;
  let along = isColumn ? free.y : free.x;
  for (const size of row) {
    const length = depth > 0 ? (size * scale) / depth : 0;
    boxes.push(
      isColumn
        ? { x: free.x, y: along, width: depth, height: length }
        : { x: along, y: free.y, width: length, height: depth },
    );
    along += length;
  }
  return isColumn
    ? { ...free, x: free.x + depth, width: free.width - depth }
    : { ...free, y: free.y + depth, height: free.height - depth };
}
