/** Splits a list of keys into transactions that the server accepts. */
import { ApiError } from "../api/http";
import type { Bytes } from "../bytes";

/** These fit the defaults of `--max-txn-ops` and `--max-request-bytes`. */
const KEYS_MAX = 128;
const BYTES_MAX = 512 << 10;

/**
 * Calls `send` with consecutive batches, and checks `abort` between them. If the server has lower limits, it rejects a
 * batch without applying it, and the batch is halved.
 */
export async function inBatches<Item extends { key: Bytes }>(
  items: Item[],
  valueBytes: (item: Item) => number,
  send: (batch: Item[]) => Promise<void>,
  abort: AbortSignal,
): Promise<void> {
  let keysMax = KEYS_MAX;
  for (let at = 0; at < items.length;) {
    abort.throwIfAborted();
    let bytes = 0;
    // A write names its key twice. The first item is always sent, whatever its size.
    const batch = items
      .slice(at, at + keysMax)
      .filter((item, index) => (bytes += 2 * item.key.length + valueBytes(item)) <= BYTES_MAX || index === 0);
    try {
      await send(batch);
      at += batch.length;
    } catch (error) {
      if (batch.length === 1 || !isTooLarge(error)) throw error;
      keysMax = batch.length >> 1;
    }
  }
}

export const isTooLarge = (error: unknown): boolean =>
  error instanceof ApiError && error.isRejection && /too many operations|too large|larger than|413/.test(error.message);
