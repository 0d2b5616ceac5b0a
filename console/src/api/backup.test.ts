import { expect, test } from "vitest";
import { readBackup } from "./backup";

const read = (...samples: string[]) =>
  readBackup(["etcd_server_has_leader 1", ...samples.map((sample) => `cetera_backup_${sample}`)].join("\n"));

test("backup is off only if the page has the member's other metrics", () => {
  expect(read()).toBe("off");
  expect(readBackup("<html>")).toBe("unknown");
});

test("only active causes are listed", () => {
  expect(read('failing{cause="denied"} 1', 'failing{cause="other"} 0')).toMatchObject({ causes: ["denied"] });
});

test("values in exponent notation are read", () => {
  expect(read("restorable 1", "archived_revision 1.234567e+06", "archived_timestamp_seconds 1.7e+09")).toMatchObject({
    to: { revision: 1_234_567, time: 1_700_000_000 },
  });
});
