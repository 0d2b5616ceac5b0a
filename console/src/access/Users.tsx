import { deleteUser, listUsers, revokeRole, rolesOf, ROOT } from "../api/auth";
import { mayMaintain } from "../api/permissions";
import { logOut, session } from "../api/session";
import { ActionDialog } from "../ui/ActionDialog";
import { Icon } from "../ui/Icon";
import { IconButton } from "../ui/IconButton";
import { words } from "../words";
import { Name } from "./fields";
import { GrantRole } from "./GrantRole";
import { NameList, type ListProps } from "./NameList";
import { UserForm } from "./UserForm";

/** Lists users with their roles. */
export function Users({ version, show, isEnabled }: ListProps) {
  const { users: text, remove } = words.value;
  const close = () => show();
  const isSelf = (name: string) => isEnabled && name === session.value?.user;
  const isProtected = (name: string) => isEnabled && name === ROOT;

  const askDelete = (name: string) => {
    const run = async () => {
      await deleteUser(name);
      if (isSelf(name)) logOut();
    };
    show(
      <ActionDialog title={text.remove} done={remove.done} danger run={run} onClose={close}>
        <Name name={name} />
        <p>{text.removeText}</p>
        {isSelf(name) && <p class="message warn">{text.removeSelf}</p>}
      </ActionDialog>,
    );
  };
  const askRevoke = (name: string, role: string) =>
    show(
      <ActionDialog title={text.revoke} danger run={() => revokeRole(name, role)} onClose={close}>
        <p>
          <Name name={name} /> · <Name name={role} />
        </p>
        <p>{text.revokeText}</p>
        {isSelf(name) && role === ROOT && <p class="message warn">{text.revokeSelf}</p>}
      </ActionDialog>,
    );
  const mayChange = mayMaintain.value;
  return (
    <NameList
      text={text}
      version={version}
      list={listUsers}
      get={rolesOf}
      onAdd={() => show(<UserForm onClose={close} />)}
    >
      {(name, roles) => (
        <>
          <header>
            <h3>
              <Name name={name} /> {isSelf(name) && <span class="dim">{text.you}</span>}
            </h3>
            {mayChange && (
              <IconButton
                icon="lock"
                label={text.setPassword}
                onClick={() => show(<UserForm user={name} isSelf={isSelf(name)} onClose={close} />)}
              />
            )}
            {mayChange && !isProtected(name) && (
              <IconButton icon="trash" label={text.remove} onClick={() => askDelete(name)} />
            )}
          </header>
          <div class="chips">
            {roles.map((role) => (
              <span class="chip" key={role}>
                <Name name={role} />
                {mayChange && !(isProtected(name) && role === ROOT) && (
                  <IconButton icon="close" label={text.revoke} onClick={() => askRevoke(name, role)} />
                )}
              </span>
            ))}
            {roles.length === 0 && <span class="dim">{text.noRoles}</span>}
            {mayChange && (
              <button
                type="button"
                class="quiet"
                onClick={() => show(<GrantRole user={name} held={roles} onClose={close} />)}
              >
                <Icon name="plus" /> {text.grant}
              </button>
            )}
          </div>
        </>
      )}
    </NameList>
  );
}
