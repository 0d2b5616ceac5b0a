import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { connected } from "./api/http";
import { fetchSettings, fetchStatus } from "./api/server";
import { loginWanted, session } from "./api/session";
import { KeysView } from "./keys/KeysView";
import { LiveView } from "./live/LiveView";
import { ClusterView } from "./cluster/ClusterView";
import { Login } from "./Login";
import { ReadOnlyHelp } from "./ReadOnly";
import { go, route, views, type View as Name } from "./route";
import { plain } from "./text";
import { Top } from "./Top";
import { Dialog } from "./ui/Dialog";
import { Notices } from "./ui/notice";
import { words } from "./words";

/** The interval between status requests while the tab is visible. */
const POLL_MS = 2000;

const VIEWS: Record<Name, () => ComponentChildren> = { keys: KeysView, live: LiveView, cluster: ClusterView };

export function App() {
  const [isHelping, setHelping] = useState(false);
  const [showsReadOnlyHelp, showReadOnlyHelp] = useState(false);

  useEffect(() => {
    void fetchSettings().catch(() => (connected.value = false));
  }, []);
  useEffect(() => {
    const ask = () => {
      // Failures are reported through `connected` and `loginWanted`.
      if (!document.hidden && !loginWanted.value) void fetchStatus().catch(() => undefined);
    };
    ask();
    const timer = setInterval(ask, POLL_MS);
    document.addEventListener("visibilitychange", ask);
    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", ask);
    };
  }, []);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (event.target instanceof Element && event.target.closest("input, textarea, select, dialog")) return;
      const view = views[Number(event.key) - 1];
      if (view) go({ view, key: undefined });
      if (event.key === "?") setHelping(true);
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);

  const { enableEditing, help, views: names } = words.value;
  const { view, key } = route.value;
  // The browser's history menu keeps titles after a logout, so they name a key only while authentication is off.
  const title = key === undefined || session.value || loginWanted.value ? names[view] : plain(key);
  useEffect(() => {
    document.title = `${title} – Cetera`;
  }, [title]);
  const View = VIEWS[view];
  return (
    <>
      <Top onHelp={() => setHelping(true)} onReadOnly={() => showReadOnlyHelp(true)} />
      {loginWanted.value ? <Login /> : <View />}
      {!loginWanted.value && <Notices />}
      {showsReadOnlyHelp && (
        <Dialog title={enableEditing} onClose={() => showReadOnlyHelp(false)}>
          <ReadOnlyHelp />
        </Dialog>
      )}
      {isHelping && (
        <Dialog title={help.title} onClose={() => setHelping(false)}>
          <dl class="shortcuts">
            {help.keys.map(([key, does]) => (
              <div key={key}>
                <dt>
                  {key.split(" ").map((each) => (
                    <kbd key={each}>{each}</kbd>
                  ))}
                </dt>
                <dd>{does}</dd>
              </div>
            ))}
          </dl>
        </Dialog>
      )}
    </>
  );
}
