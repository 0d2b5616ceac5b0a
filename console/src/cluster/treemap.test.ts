import { expect, test } from "vitest";
import { layOut } from "./treemap";

test("boxes fill the area in proportion to their sizes", () => {
  for (const sizes of [[1], [6, 6, 4, 3, 2, 2, 1], [1000, 1, 1, 1], Array.from({ length: 40 }, (_, at) => 40 - at)]) {
    const boxes = layOut(sizes, 600, 400);
    const total = sizes.reduce((sum, size) => sum + size, 0);
    expect(boxes).toHaveLength(sizes.length);
    for (const [at, box] of boxes.entries()) {
      expect(box.width * box.height).toBeCloseTo(((sizes[at] ?? 0) / total) * 240_000, 3);
      expect(box.x + box.width).toBeLessThanOrEqual(600.001);
      expect(box.y + box.height).toBeLessThanOrEqual(400.001);
    }
  }
  // Every aspect ratio is below 3.
  for (const { width, height } of layOut([6, 6, 4, 3, 2, 2, 1], 6, 4)) {
    expect(Math.max(width / height, height / width)).toBeLessThan(3);
  }
  expect(layOut([], 10, 10)).toEqual([]);
  expect(layOut([0, 0], 10, 10)).toEqual([]);
});
