/** Browsers open six connections to a server. The others stay free for the watch and the user's actions. */
const AT_ONCE = 3;

/** Runs a few loaders at a time, and returns the items that still exist. */
export async function loadAll<Item>(loaders: (() => Promise<Item | undefined>)[]): Promise<Item[]> {
  const found: Item[] = [];
  for (let at = 0; at < loaders.length; at += AT_ONCE) {
    const some = await Promise.all(loaders.slice(at, at + AT_ONCE).map((load) => load()));
    for (const item of some) if (item) found.push(item);
  }
  return found;
}
