/** Detects whether the pairs outside a response hold text or base64, by the same rules as `cetera ctl import`. */
import { type Bytes, decode } from "../bytes";
import { LineError } from "./format";
import { fieldsIfBase64, hasRevisions, hasValue, keyIfBase64, numericLease } from "./record";
import type { Item } from "./scan";

const EXPORT_ORDER = "key,value,create_revision,mod_revision,version";
const GET_ORDER = "key,create_revision,mod_revision,version";

const isText = (bytes: Bytes) => !/\p{Cc}/u.test(decode(bytes) ?? "\0");

/** Throws a `LineError` if the encoding is ambiguous. */
export function detectEncoding(items: Iterable<Item>): "text" | "base64" {
  let [pairs, inTextOrder, inGetOrder, withRevisions, readable] = [0, 0, 0, 0, 0];
  // These are the first pair, the first that cannot be base64, and the first that looks like `etcdctl get` output.
  let [firstLine, textLine, base64Line] = [0, 0, 0];
  let [hasEncodedKey, hasGetTrait] = [false, false];
  // For keys and for values: how many could be the base64 of a `get` pair, and whether one is unlikely to be text.
  const fields = [0, 1].map(() => ({ count: 0, isEncoded: false }));
  for (const pair of items) {
    if (pair.is !== "pair" || pair.place === "response") continue;
    pairs++;
    firstLine ||= pair.line;
    const order = [...pair.sources.keys()].join();
    if (hasRevisions(pair) && !order.startsWith(EXPORT_ORDER)) {
      const decoded = fieldsIfBase64(pair);
      fields.forEach((seen, index) => {
        const field = decoded[index];
        if (field === undefined) return;
        seen.count++;
        seen.isEncoded ||= field.length > 0 && (field.length % 3 !== 0 || isText(field));
      });
    }
    const key = keyIfBase64(pair);
    if (key === undefined) {
      textLine ||= pair.line;
      continue;
    }
    const isReadable = isText(key);
    const isPath = isReadable && key.includes("/");
    // Text is unlikely to decode to other text, or to end with padding.
    const isEncoded = isReadable || key.length % 3 !== 0;
    const isDump = !hasValue(pair) || numericLease(pair) !== undefined;
    const isTextOrder = order.startsWith(EXPORT_ORDER) && ((pair.place === "top" && !isDump) || !isEncoded);
    const isGetOrder = order.startsWith(GET_ORDER);
    if (isGetOrder || (isPath && !isTextOrder)) base64Line ||= pair.line;
    if (isTextOrder) inTextOrder++;
    if (isGetOrder) inGetOrder++;
    if (hasRevisions(pair)) withRevisions++;
    if (isReadable) readable++;
    hasEncodedKey ||= isEncoded;
    hasGetTrait ||= isPath || isDump;
  }
  if (textLine > 0 && base64Line > 0) throw new LineError(textLine, "mixed", String(base64Line));
  if (textLine > 0 && fields.some((it) => it.count === pairs && it.isEncoded)) throw new LineError(textLine, "half");
  if (textLine > 0 || inTextOrder === pairs) return "text";
  if (inGetOrder === pairs || (withRevisions === pairs && readable * 2 > pairs && hasGetTrait)) return "base64";
  if (withRevisions === 0 && !hasEncodedKey) return "text";
  throw new LineError(firstLine, "ambiguous");
}
