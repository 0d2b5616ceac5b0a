/** Detects dumps that have lost keys, values or digits of lease IDs, by the same rules as `cetera ctl import`. */
import { LineError, type ReadOptions } from "./format";
import { hasValue, numericLease } from "./record";
import type { Item, Place } from "./scan";

export class Losses {
  /** The pairs outside any array, in the current array, and in the current response. */
  private readonly groups = new Map<Place, { pairs: number; line: number; hasValue: boolean }>();
  /** A response with `more`, and the number of keys that the next response must count to continue it. */
  private unfinished: { line: number; rest: number } | undefined;
  /** The line of the first large lease ID that is the printed form of a double. */
  private roundedLine: number | undefined;
  /** Whether another large ID shows that the file kept its precision. */
  private hasExactId = false;

  constructor(private readonly options: ReadOptions) {}

  add(item: Item): void {
    if (item.is === "arrayEnd") {
      this.close("array");
    } else if (item.is === "response") {
      const pairs = this.close("response");
      for (const [, id = ""] of item.header.matchAll(/:\s*(\d{16,20})\s*[,}]/g)) this.checkId(id);
      if (this.options.allowPartial) return;
      if (pairs === 0 && item.count > 0) throw new LineError(item.line, "countOnly");
      const last = this.unfinished;
      if (last && (last.rest <= 0 || last.rest !== item.count)) throw new LineError(last.line, "partial");
      this.unfinished = item.more ? { line: item.line, rest: item.count - pairs } : undefined;
    } else {
      const group = this.groups.get(item.place) ?? { pairs: 0, line: item.line, hasValue: false };
      this.groups.set(item.place, group);
      group.pairs++;
      group.hasValue ||= hasValue(item);
      if (this.checkId(String(numericLease(item) ?? 0))) this.roundedLine ??= item.line;
    }
  }

  finish(): void {
    this.close("top");
    if (this.unfinished) throw new LineError(this.unfinished.line, "partial");
    if (this.roundedLine !== undefined && this.options.leases === "keep" && !this.hasExactId) {
      throw new LineError(this.roundedLine, "roundedLease");
    }
  }

  /** Returns whether `id` looks rounded, and records it if it proves the opposite. */
  private checkId(id: string): boolean {
    const isDouble = String(Number(id)) === id;
    this.hasExactId ||= !isDouble;
    return isDouble && !Number.isSafeInteger(Number(id));
  }

  /** Ends a group and returns its number of pairs. */
  private close(place: Place): number {
    const group = this.groups.get(place);
    this.groups.delete(place);
    if (group && !group.hasValue && !this.options.allowEmptyValues) throw new LineError(group.line, "keysOnly");
    return group?.pairs ?? 0;
  }
}
