import { useState } from "preact/hooks";
import { GRANT_TYPES, grantPermission, type Grant } from "../api/auth";
import { encode, prefixEnd } from "../bytes";
import { ALL_KEYS, prefixRange } from "../ranges";
import { ActionDialog, Refusal } from "../ui/ActionDialog";
import { KeyText } from "../ui/KeyText";
import { words } from "../words";
import { Choice, Field, Name } from "./fields";

const SCOPES = ["prefix", "key", "range", "from", "all"] as const;
type Scope = (typeof SCOPES)[number];

function scopeOf({ key, end }: Grant): Scope {
  if (end === "") return "key";
  if (end === "\0") return key === "\0" ? "all" : "from";
  return end === prefixEnd(key) ? "prefix" : "range";
}

/** Describes a permission. */
export function Permission({ grant }: { grant: Grant }) {
  const { roles: text } = words.value;
  const scope = scopeOf(grant);
  return (
    <span>
      {text.types[grant.type]} <span class="dim">· {text.scopes[scope]}</span>{" "}
      {scope === "range" ? (
        <>
          [<KeyText bytes={grant.key} />, <KeyText bytes={grant.end} />)
        </>
      ) : (
        scope !== "all" && <KeyText bytes={grant.key} />
      )}
    </span>
  );
}

/** Grants a role a permission, which replaces any that it holds for the same range. */
export function GrantPermission({ role, held, onClose }: { role: string; held: Grant[]; onClose: () => void }) {
  const { roles: text } = words.value;
  const [type, setType] = useState<Grant["type"]>("READ");
  const [scope, setScope] = useState<Scope>("prefix");
  const [first, setFirst] = useState("");
  const [last, setLast] = useState("");
  const [key, end] = [encode(first), encode(last)];
  const range = {
    prefix: prefixRange(key),
    key: { key, end: "" },
    range: { key, end },
    from: { key, end: "\0" },
    all: ALL_KEYS,
  }[scope];
  const replaced = (key || scope === "all") && held.find((each) => each.key === range.key && each.end === range.end);
  const run = async () => {
    if (scope === "range" && end <= key) throw new Refusal(text.emptyRange);
    await grantPermission(role, { type, ...range });
  };
  return (
    <ActionDialog title={text.grant} run={run} onClose={onClose}>
      <Name name={role} />
      <Choice
        label={text.type}
        options={GRANT_TYPES}
        describe={(each) => text.types[each]}
        value={type}
        onChange={setType}
      />
      <Choice
        label={text.scope}
        options={SCOPES}
        describe={(each) => text.scopes[each]}
        value={scope}
        onChange={setScope}
      />
      {scope !== "all" && (
        <Field
          label={scope === "prefix" || scope === "key" ? text.scopes[scope] : text.start}
          value={first}
          onInput={setFirst}
        />
      )}
      {scope === "range" && <Field label={text.end} value={last} onInput={setLast} />}
      {replaced && (
        <p class="message warn">
          {text.replaces} <Permission grant={replaced} />
        </p>
      )}
    </ActionDialog>
  );
}
