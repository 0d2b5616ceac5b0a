/** Restricts whole-keyspace views to the keys that the user has permission to read. */
import { encode, fromBase64, prefixEnd, type Bytes } from "../bytes";
import { call, ApiError } from "./http";
import { children, type Child, type Children } from "./keys";
import { session, type Session } from "./session";

export interface Readable {
  prefixes: Bytes[];
  /** Individual keys outside those prefixes. */
  keys: Bytes[];
}

/** The session that was denied the whole keyspace, remembered to avoid repeating the request. */
let refused: Session | undefined;

/** Runs `all`, or falls back to `part` with the readable ranges if permission is denied. */
export async function withReadable<Reply>(
  all: () => Promise<Reply>,
  part: (readable: Readable) => Promise<Reply>,
): Promise<Reply> {
  const asks = session.value;
  if (!asks) return all();
  let refusal = new ApiError(7, "permission denied");
  if (refused !== asks) {
    try {
      return await all();
    } catch (error) {
      if (!(error instanceof ApiError && error.isForbidden)) throw error;
      refusal = error;
    }
  }
  const readable = await ask(asks);
  if (readable.prefixes.length + readable.keys.length === 0) throw refusal;
  refused = asks;
  return part(readable);
}

/** Lists one level under a prefix. For a restricted user, the top level lists the readable ranges. */
export function level(
  request: { prefix: Bytes; delimiter: string; after?: Bytes; limit: number },
  abort?: AbortSignal,
): Promise<Children> {
  const { prefix, after = "", limit } = request;
  const delimiter = encode(request.delimiter);
  const all = () => children({ prefix, delimiter, after, limit }, abort);
  if (prefix !== "") return all();
  return withReadable(all, async (readable) => {
    const folders = readable.prefixes.map(async (name): Promise<Child> => {
      const { keys, bytes } = await children({ prefix: name, delimiter, limit: 1 }, abort);
      return { name, isPrefix: true, keys, bytes, modified: 0 };
    });
    const single = (name: Bytes): Child => ({ name, isPrefix: false, keys: 1, bytes: 0, modified: 0 });
    const found = [...(await Promise.all(folders)), ...readable.keys.map(single)];
    const sum = (of: "keys" | "bytes") => found.reduce((total, child) => total + child[of], 0);
    return { revision: 0, children: found, more: false, keys: sum("keys"), bytes: sum("bytes") };
  });
}

async function ask({ user }: Session): Promise<Readable> {
  const { roles = [] } = await call<{ roles?: string[] }>("/v3/auth/user/get", { name: user });
  interface Role {
    perm?: { permType?: string; key?: string; range_end?: string }[];
  }
  const all = await Promise.all(roles.map((role) => call<Role>("/v3/auth/role/get", { role })));
  const grants = all
    .flatMap((role) => role.perm ?? [])
    .filter((grant) => grant.permType !== "WRITE")
    .map((grant) => ({ key: fromBase64(grant.key), end: fromBase64(grant.range_end) }));
  const prefixes = outermost(grants.filter(({ key, end }) => end === prefixEnd(key)).map(({ key }) => key));
  const keys = [...new Set(grants.filter(({ end }) => end === "").map(({ key }) => key))].sort();
  return { prefixes, keys: keys.filter((key) => !prefixes.some((prefix) => key.startsWith(prefix))) };
}

/** Drops prefixes that are nested in another prefix. */
function outermost(prefixes: Bytes[]): Bytes[] {
  const sorted = [...new Set(prefixes)].sort();
  return sorted.filter((prefix, at) => !sorted.slice(0, at).some((before) => prefix.startsWith(before)));
}
