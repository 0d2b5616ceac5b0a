import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { connected } from "./api/http";
import { askSettings, askStatus } from "./api/server";
import { loginWanted, session } from "./api/session";
import { KeysView } from "./keys/KeysView";
import { LiveView } from "./live/LiveView";
import { ClusterView } from "./cluster/ClusterView";
import { Login } from "./Login";
import { go, route, views, type View as Name } from "./route";
import { plain } from "./text";
import { Top } from "./Top";
import { Dialog } from "./ui/Dialog";
import { Notices } from "./ui/notice";
import { words } from "./words";

/** How often the server is asked how it is, while somebody can see the answer. */
const ASK_MS = 2000;

const VIEWS: Record<Name, () => ComponentChildren> = { keys: KeysView, live: LiveView, cluster: ClusterView };

export function App() {
  const [isHelping, setHelping] = useState(false);

  useEffect(() => {
    void askSettings().catch(() => (connected.value = false));
  }, []);
  useEffect(() => {
    const ask = () => {
      // What went wrong shows in `connected` and `loginWanted`.
      if (!document.hidden && !loginWanted.value) void askStatus().catch(() => undefined);
    };
    ask();
    const timer = setInterval(ask, ASK_MS);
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

  const { help, views: names } = words.value;
  const { view, key } = route.value;
  // The browser's history menu keeps titles after a logout, so they name a key only while authentication is off.
  const title = key === undefined || session.value || loginWanted.value ? names[view] : plain(key);
  useEffect(() => {
    document.title = `${title} – Cetera`;
  }, [title]);
  const View = VIEWS[view];
  return (
    <>
      <Top onHelp={() => setHelping(true)} />
      {loginWanted.value ? <Login /> : <View />}
      {!loginWanted.value && <Notices />}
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
