import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { authStatus } from "../api/auth";
import { returns } from "../api/http";
import { permissions } from "../api/permissions";
import { status } from "../api/server";
import { useLoaded } from "../ui/loaded";
import { LoadError } from "../ui/LoadError";
import { words } from "../words";
import { Roles } from "./Roles";
import { Users } from "./Users";

/** Shows users and roles to an administrator. */
export function AccessView() {
  const known = permissions.value;
  return (
    <main class="access">
      {known && (known.isRoot ? <Lists /> : <p class="message">{words.value.access.needsRoot}</p>)}
    </main>
  );
}

function Lists() {
  const [dialog, setDialog] = useState<VNode | undefined>(undefined);
  // A new status arrives with every poll and after every write.
  const { value: auth, error, reload } = useLoaded(authStatus, status.value);
  const props = {
    version: `${auth?.authRevision ?? ""} ${returns.value}`,
    isEnabled: auth?.enabled ?? false,
    show: (next?: VNode) => setDialog(next),
  };
  return (
    <>
      <LoadError error={error} onRetry={reload} />
      {auth && !auth.enabled && (
        <p class="message warn">
          {words.value.access.disabled} <code>etcdctl auth enable</code>
        </p>
      )}
      {auth && <Users {...props} />}
      {auth && <Roles {...props} />}
      {dialog}
    </>
  );
}
