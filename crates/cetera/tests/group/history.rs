//! Restored members meet members of the cluster that they replace.

use std::path::Path;

use cetera_testbed::Member;

use crate::ctl::Ctl as _;
use crate::group::{id_of, three};
use crate::programs::Implementation::Cetera;

const CONFLICT: &str = "belongs to a different cluster history";
const ISOLATED: &str = "has no quorum within its cluster history";

fn restore(snapshot: &Path, member: &Member) {
    member.wipe();
    member.restore(&mut Cetera.restore(snapshot));
}

/// Saves a snapshot in which `key` exists, then deletes the key.
fn save_and_delete(member: &Member, snapshot: &Path) {
    member.ok(&["put", "key", "saved"]);
    member.ctl(&["snapshot", "save", snapshot.to_str().expect("UTF-8")]).expect("saved");
    member.ok(&["del", "key"]);
}

fn assert_restored(member: &Member) {
    assert_eq!(member.await_ready().value("key"), "saved");
}

fn assert_rejects_requests(member: &Member) {
    assert!(member.await_log(ISOLATED).contains("restore the same snapshot on every member"));
    member.await_output(&["endpoint", "status"], |printed| printed.contains("different cluster history"));
    let error = member.ctl(&["get", "key", "--consistency=s", "--command-timeout=1s"]).expect_err("rejected");
    assert!(!error.is_empty() && !member.log().contains("ready to serve client requests"));
}

/// The old cluster removed an initial member, whose ID the restore brings back. That removal must not stop the restored
/// member.
#[test]
fn a_member_of_the_old_cluster_does_not_disturb_the_restored_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (cluster, snapshot) = (three(&["--strict-reconfig-check=false"]), dir.path().join("snapshot.db"));
    let [one, two, old] = [0, 1, 2].map(|at| &cluster[at]);
    cluster.start_all().settle();
    save_and_delete(old, &snapshot);
    old.ok(&["member", "remove", &id_of(old, one)]);
    cluster.kill_all();

    old.start();
    let restored = [one, two].map(|member| {
        restore(&snapshot, member);
        member.start()
    });
    assert_rejects_requests(old);
    for member in restored {
        member.await_log(CONFLICT);
        assert_restored(member);
        assert!(!member.log().contains("the member was removed"));
    }
}
