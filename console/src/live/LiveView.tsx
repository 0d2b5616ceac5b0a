import { Contests } from "./Contests";
import { Leases } from "./Leases";
import { Watch } from "./Watch";

/** Shows watch events, leases, locks and elections in real time. */
export function LiveView() {
  return (
    <main class="live">
      <Watch />
      <div class="beside">
        <Leases />
        <Contests />
      </div>
    </main>
  );
}
