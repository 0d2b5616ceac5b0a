//! Restored members meet members of the cluster that they replace.

use std::path::Path;
use std::process::Command;

use crate::group::member::{CETERA, Member, Place, ctl, until};
use crate::group::{cluster, id_of, three};

const CONFLICT: &str = "belongs to a different cluster history";
const ISOLATED: &str = "has no quorum within its cluster history";

fn restore(snapshot: &Path, place: &Place, initial_cluster: &str) {
    std::fs::remove_dir_all(&place.data).expect("removed");
    let mut command = Command::new(CETERA);
    command.args(["util", "snapshot", "restore"]).arg(snapshot).arg("--data-dir").arg(&place.data);
    command.args(["--name", place.name, initial_cluster, "--initial-advertise-peer-urls", &place.peer]);
    let output = command.output().expect("the binary runs");
    assert!(output.status.success(), "{output:?}");
}

/// Saves a snapshot in which `key` exists, then deletes the key.
fn save_and_delete(place: &Place, snapshot: &Path) {
    ctl(&place.client, &["put", "key", "saved"]).expect("served");
    ctl(&place.client, &["snapshot", "save", snapshot.to_str().expect("UTF-8")]).expect("saved");
    ctl(&place.client, &["del", "key"]).expect("served");
}

fn assert_restored(place: &Place) {
    until(&place.client, &["get", "key", "--print-value-only"], |printed| printed.trim() == "saved");
}

fn assert_rejects_requests(place: &Place, member: &Member) {
    assert!(member.await_log(ISOLATED).contains("restore the same snapshot on every member"));
    until(&place.client, &["endpoint", "status"], |printed| printed.contains("different cluster history"));
    let error = ctl(&place.client, &["get", "key", "--consistency=s", "--command-timeout=1s"]).expect_err("rejected");
    assert!(!error.is_empty() && !member.log().contains("ready to serve client requests"));
}

#[test]
fn a_member_that_is_restored_alone_keeps_its_data_until_the_others_are_restored() {
    let dir = tempfile::tempdir().expect("a directory");
    let (places, snapshot) = (three(&dir), dir.path().join("snapshot.db"));
    let all = cluster(&places.each_ref());
    let members = places.each_ref().map(|place| place.start(&[&all]));
    members.iter().for_each(Member::await_serving);
    save_and_delete(&places[0], &snapshot);
    drop(members);

    restore(&snapshot, &places[0], &all);
    let restored = places[0].start(&[&all]);
    restored.await_log("starting local member");
    let empty = [&places[1], &places[2]].map(|place| {
        std::fs::remove_dir_all(&place.data).expect("removed");
        place.start(&[&all])
    });
    assert_rejects_requests(&places[0], &restored);
    for member in &empty {
        member.await_log(CONFLICT);
    }
    drop(empty);

    let _others = [&places[1], &places[2]].map(|place| {
        restore(&snapshot, place, &all);
        place.start(&[&all])
    });
    restored.await_serving();
    places.iter().for_each(assert_restored);
}

/// The old cluster removed an initial member, whose ID the restore brings back. That removal must not stop the restored
/// member.
#[test]
fn a_member_of_the_old_cluster_does_not_disturb_the_restored_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (places, snapshot) = (three(&dir), dir.path().join("snapshot.db"));
    let [one, two, old] = &places;
    let all = cluster(&places.each_ref());
    let flags = [&*all, "--strict-reconfig-check=false"];
    let members = places.each_ref().map(|place| place.start(&flags));
    members.iter().for_each(Member::await_serving);
    save_and_delete(old, &snapshot);
    until(&old.client, &["member", "remove", &id_of(&old.client, one)], |_| true);
    drop(members);

    let returned = old.start(&flags);
    let restored = [one, two].map(|place| {
        restore(&snapshot, place, &all);
        place.start(&flags)
    });
    assert_rejects_requests(old, &returned);
    for (place, member) in [one, two].into_iter().zip(&restored) {
        member.await_log(CONFLICT);
        assert_restored(place);
        assert!(!member.log().contains("the member was removed"));
    }
}
