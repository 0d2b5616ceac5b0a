import { expect, test, vi } from "vitest";

vi.stubGlobal("location", { hash: "" });
vi.stubGlobal("history", { state: null });
vi.stubGlobal("sessionStorage", { getItem: () => null });
vi.stubGlobal("addEventListener", () => undefined);
const { read, write } = await import("./route");

test("every key round-trips through the URL", () => {
  const all = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte)).join("");
  for (const key of ["/a/b", "", "100%", "#?&=", all, undefined]) {
    const route = { view: "keys", key } as const;
    expect(read(write(route))).toEqual(route);
    const folder = { view: "keys", key: undefined, folder: { prefix: key ?? "", tab: "deleted" } } as const;
    expect(read(write(folder))).toEqual(folder);
  }
  expect(write({ view: "keys", key: "/a b" })).toBe("#/keys//a%20b");
  expect(read("#/nothing/x").view).toBe("keys");
  expect(read("#/keys/颜色").key).toBeUndefined();
});
