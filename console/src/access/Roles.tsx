import { useState } from "preact/hooks";
import { addRole, deleteRole, grantsOf, listRoles, revokePermission, ROOT, type Grant } from "../api/auth";
import { mayMaintain } from "../api/permissions";
import { ActionDialog } from "../ui/ActionDialog";
import { Icon } from "../ui/Icon";
import { IconButton } from "../ui/IconButton";
import { words } from "../words";
import { Field, Name } from "./fields";
import { NameList, type ListProps } from "./NameList";
import { GrantPermission, Permission } from "./Permission";

/** Lists roles with their permissions. */
export function Roles({ version, show, isEnabled }: ListProps) {
  const { roles: text, remove } = words.value;
  const close = () => show();
  const askDelete = (role: string) =>
    show(
      <ActionDialog title={text.remove} done={remove.done} danger run={() => deleteRole(role)} onClose={close}>
        <Name name={role} />
        <p>{text.removeText}</p>
      </ActionDialog>,
    );
  const askRevoke = (role: string, grant: Grant) =>
    show(
      <ActionDialog title={text.revoke} danger run={() => revokePermission(role, grant)} onClose={close}>
        <Name name={role} />
        <Permission grant={grant} />
        <p>{text.revokeText}</p>
      </ActionDialog>,
    );
  const mayChange = mayMaintain.value;
  return (
    <NameList
      text={text}
      version={version}
      list={listRoles}
      get={grantsOf}
      onAdd={() => show(<AddRole onClose={close} />)}
    >
      {(role, grants) => (
        <>
          <header>
            <h3>
              <Name name={role} />
            </h3>
            {mayChange && !(isEnabled && role === ROOT) && (
              <IconButton icon="trash" label={text.remove} onClick={() => askDelete(role)} />
            )}
          </header>
          {role === ROOT ? (
            <p class="dim">{text.root}</p>
          ) : (
            <div class="chips">
              {grants.map((grant) => (
                <span class="chip" key={JSON.stringify(grant)}>
                  <Permission grant={grant} />
                  {mayChange && <IconButton icon="close" label={text.revoke} onClick={() => askRevoke(role, grant)} />}
                </span>
              ))}
              {grants.length === 0 && <span class="dim">{text.noPermissions}</span>}
              {mayChange && (
                <button
                  type="button"
                  class="quiet"
                  onClick={() => show(<GrantPermission role={role} held={grants} onClose={close} />)}
                >
                  <Icon name="plus" /> {text.grant}
                </button>
              )}
            </div>
          )}
        </>
      )}
    </NameList>
  );
}

function AddRole({ onClose }: { onClose: () => void }) {
  const { roles: text } = words.value;
  const [name, setName] = useState("");
  return (
    <ActionDialog title={text.add} run={() => addRole(name)} onClose={onClose}>
      <Field label={text.name} value={name} onInput={setName} />
    </ActionDialog>
  );
}
