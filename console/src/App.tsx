import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { AccessView } from "./access/AccessView";
import { fetchHealth } from "./api/health";
import { fetchPermissions } from "./api/permissions";
import { fetchSettings, fetchStatus } from "./api/server";
import { loginWanted, session } from "./api/session";
import { Edit } from "./keys/Edit";
import { KeysView } from "./keys/KeysView";
import { LiveView } from "./live/LiveView";
import { ClusterView } from "./cluster/ClusterView";
import { Login } from "./Login";
import { ReadOnlyHelp } from "./ReadOnly";
import { go, route, views, type View as Name } from "./route";
import { plain } from "./text";
import { Top } from "./Top";
import { TrafficView } from "./traffic/TrafficView";
import { Import } from "./transfer/Import";
import { Dialog } from "./ui/Dialog";
import { isShortcut } from "./ui/keyboard";
import { Notices } from "./ui/notice";
import { words } from "./words";

/** The interval between status and permission requests while the tab is visible. */
const POLL_MS = 2000;
/** The cluster's health is polled less often, because each request reaches every member. */
const HEALTH_POLL_MS = 5000;

const VIEWS: Record<Name, () => ComponentChildren> = {
  keys: KeysView,
  live: LiveView,
  cluster: ClusterView,
  access: AccessView,
  top: TrafficView,
};

export function App() {
  const [isHelping, setHelping] = useState(false);
  const [showsReadOnlyHelp, showReadOnlyHelp] = useState(false);

  // A restarted server may have another `--console` mode.
  useEffect(() => poll(POLL_MS, () => void fetchSettings().catch(() => undefined)), []);
  useEffect(
    () =>
      poll(POLL_MS, () => {
        // Failures are reported through `connected` and `loginWanted`.
        void fetchStatus().catch(() => undefined);
        if (session.value) void fetchPermissions(session.value.user).catch(() => undefined);
      }),
    [],
  );
  useEffect(() => poll(HEALTH_POLL_MS, () => void fetchHealth(), { needsLogin: false }), []);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (!isShortcut(event)) return;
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
      {!loginWanted.value && <Edit />}
      {!loginWanted.value && <Import />}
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

/** Calls `request` now and at each interval, unless the tab is hidden or needs a login. Returns a function that stops. */
function poll(intervalMs: number, request: () => void, { needsLogin = true } = {}): () => void {
  const ask = () => {
    if (!document.hidden && !(needsLogin && loginWanted.value)) request();
  };
  ask();
  const timer = setInterval(ask, intervalMs);
  document.addEventListener("visibilitychange", ask);
  return () => {
    clearInterval(timer);
    document.removeEventListener("visibilitychange", ask);
  };
}
