import { useState } from "preact/hooks";
import { grantRole, listRoles, ROOT } from "../api/auth";
import { plainText } from "../text";
import { ActionDialog } from "../ui/ActionDialog";
import { useLoaded } from "../ui/loaded";
import { LoadError } from "../ui/LoadError";
import { words } from "../words";
import { Choice, Name } from "./fields";

/** Grants a user one of the roles that it does not hold. */
export function GrantRole({ user, held, onClose }: { user: string; held: string[]; onClose: () => void }) {
  const { users: text } = words.value;
  const { value: all, error, reload } = useLoaded(listRoles);
  // `root` can be granted without having been created. It is last, so that any other role is the default.
  const options = all ? [...all.filter((role) => role !== ROOT), ROOT].filter((role) => !held.includes(role)) : [];
  const [chosen, choose] = useState<string | undefined>(undefined);
  const role = chosen ?? options[0] ?? "";
  return (
    <ActionDialog title={text.grant} disabled={!role} run={() => grantRole(user, role)} onClose={onClose}>
      <Name name={user} />
      <LoadError error={error} onRetry={reload} />
      {role && <Choice label={text.role} options={options} describe={plainText} value={role} onChange={choose} />}
      {all && !role && <p>{text.hasAll}</p>}
      {role === ROOT && <p class="message warn">{text.grantRoot}</p>}
    </ActionDialog>
  );
}
