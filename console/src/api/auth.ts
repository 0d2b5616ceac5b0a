/** Reads and changes users and roles. */
import { fromBase64, toBase64, type Bytes } from "../bytes";
import { call } from "./http";

/** The name of the administrator, and of the role that allows everything. */
export const ROOT = "root";
export const GRANT_TYPES = ["READ", "WRITE", "READWRITE"] as const;

/** A role's permission, with the range exactly as it was granted. */
export interface Grant {
  type: (typeof GRANT_TYPES)[number];
  key: Bytes;
  end: Bytes;
}

export const authStatus = (abort?: AbortSignal) =>
  call<{ enabled?: boolean; authRevision?: string }>("/v3/auth/status", {}, abort);

export const listUsers = async (abort: AbortSignal): Promise<string[]> =>
  (await call<{ users?: string[] }>("/v3/auth/user/list", {}, abort)).users ?? [];

export const listRoles = async (abort: AbortSignal): Promise<string[]> =>
  (await call<{ roles?: string[] }>("/v3/auth/role/list", {}, abort)).roles ?? [];

export const rolesOf = async (name: string, abort?: AbortSignal): Promise<string[]> =>
  (await call<{ roles?: string[] }>("/v3/auth/user/get", { name }, abort)).roles ?? [];

export async function grantsOf(role: string, abort?: AbortSignal): Promise<Grant[]> {
  interface Reply {
    perm?: { permType?: Grant["type"]; key?: string; range_end?: string }[];
  }
  const { perm = [] } = await call<Reply>("/v3/auth/role/get", { role }, abort);
  return perm.map((each) => ({
    type: each.permType ?? "READ",
    key: fromBase64(each.key),
    end: fromBase64(each.range_end),
  }));
}

/** Adds a user. Without a password, the user can authenticate only with a client certificate. */
export const addUser = (name: string, password: string | undefined) =>
  call("/v3/auth/user/add", { name, password, options: { no_password: password === undefined } });
export const deleteUser = (name: string) => call("/v3/auth/user/delete", { name });
export const setPassword = (name: string, password: string) => call("/v3/auth/user/changepw", { name, password });
export const grantRole = (user: string, role: string) => call("/v3/auth/user/grant", { user, role });
export const revokeRole = (name: string, role: string) => call("/v3/auth/user/revoke", { name, role });

export const addRole = (name: string) => call("/v3/auth/role/add", { name });
export const deleteRole = (role: string) => call("/v3/auth/role/delete", { role });
export const grantPermission = (name: string, { type, key, end }: Grant) =>
  call("/v3/auth/role/grant", { name, perm: { permType: type, key: toBase64(key), range_end: toBase64(end) } });
export const revokePermission = (role: string, { key, end }: Grant) =>
  call("/v3/auth/role/revoke", { role, key: toBase64(key), range_end: toBase64(end) });
