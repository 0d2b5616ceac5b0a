import { expect, test } from "vitest";
import { readBackup } from "./backup";

const read = (...samples: string[]) =>
  readBackup(["etcd_server_has_leader 1", ...samples.map((sample) => `cetera_backup_${sample}`)].join("\n"));

test("backup is off only if the page has the member's other metrics", () => {
  expect(read()).toBe("off");
  expect(readBackup("<html>")).toBe("unknown");
});

test.each([
  ["starting", ["restorable 0", "lag_seconds 900"]],
  ["interrupted", ["restorable 0", "oldest_revision 5"]],
  ["healthy", ["restorable 1", "lag_seconds 4.5", 'failing{cause="denied"} 0']],
  ["lagging", ["restorable 1", "lag_seconds 900"]],
  ["failing", ["restorable 0", 'failing{cause="denied"} 1']],
])("the state is %s", (state, samples) => {
  expect(read(...samples)).toMatchObject({ state });
});

test("values in exponent notation are read", () => {
  expect(read("restorable 1", "archived_revision 1.234567e+06", "archived_timestamp_seconds 1.7e+09")).toMatchObject({
    to: { revision: 1_234_567, time: 1_700_000_000 },
  });
});
