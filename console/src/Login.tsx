import { useState } from "preact/hooks";
import { health } from "./api/health";
import { ApiError } from "./api/http";
import { logIn } from "./api/server";
import { session } from "./api/session";
import { Health } from "./cluster/Health";
import { isDirty } from "./keys/editing";
import { plainText } from "./text";
import { reason } from "./ui/notice";
import { FormError } from "./ui/FormError";
import { words } from "./words";

/** Shows the login form. Only the username and token are stored, and only for this tab. */
export function Login() {
  const { login } = words.value;
  const [user, setUser] = useState("");
  const [password, setPassword] = useState("");
  const [error, setError] = useState<string | undefined>(undefined);
  const enter = async () => {
    try {
      await logIn(user, password);
    } catch (caught) {
      const isWrong = caught instanceof ApiError && caught.message.includes("authentication failed");
      setError(isWrong ? login.wrong : reason(caught));
    }
  };
  return (
    <main class="login">
      {health.value?.healthy === false && <Health />}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void enter();
        }}
      >
        <h1>{login.title}</h1>
        <p>{login.why}</p>
        {isDirty.value && (
          <p class="message warn">{session.value ? login.editKept(plainText(session.value.user)) : login.editLost}</p>
        )}
        <label>
          <span>{login.user}</span>
          <input
            autofocus
            required
            autocomplete="username"
            value={user}
            onInput={(event) => setUser(event.currentTarget.value)}
          />
        </label>
        <label>
          <span>{login.password}</span>
          <input
            type="password"
            autocomplete="current-password"
            value={password}
            onInput={(event) => setPassword(event.currentTarget.value)}
          />
        </label>
        <FormError text={error} />
        <button type="submit" class="primary">
          {login.enter}
        </button>
      </form>
    </main>
  );
}
