import { useState } from "preact/hooks";
import { addUser, setPassword } from "../api/auth";
import { logIn } from "../api/server";
import { ActionDialog, Refusal } from "../ui/ActionDialog";
import { words } from "../words";
import { Field, Name } from "./fields";

/** Adds a user, or changes the password of `user`. */
export function UserForm({ user, isSelf, onClose }: { user?: string; isSelf?: boolean; onClose: () => void }) {
  const { users: text, login } = words.value;
  const [name, setName] = useState("");
  const [first, setFirst] = useState("");
  const [second, setSecond] = useState("");
  const [hasPassword, setHasPassword] = useState(true);
  const run = async () => {
    if (hasPassword && first !== second) throw new Refusal(text.mismatch);
    if (user === undefined) {
      await addUser(name, hasPassword ? first : undefined);
      return;
    }
    await setPassword(user, first);
    // The change has invalidated this tab's token.
    if (isSelf) await logIn(user, first);
  };
  return (
    <ActionDialog title={user === undefined ? text.add : text.setPassword} run={run} onClose={onClose}>
      {user === undefined ? <Field label={login.user} value={name} onInput={setName} /> : <Name name={user} />}
      {hasPassword && <Field secret label={login.password} value={first} onInput={setFirst} />}
      {hasPassword && <Field secret label={text.repeat} value={second} onInput={setSecond} />}
      {user === undefined ? (
        <label class="check">
          <input type="checkbox" checked={!hasPassword} onChange={() => setHasPassword(!hasPassword)} />
          {text.noPassword}
        </label>
      ) : (
        <p>{text.passwordText}</p>
      )}
    </ActionDialog>
  );
}
