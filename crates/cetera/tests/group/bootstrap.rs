//! Tests that empty members do not bootstrap beside a listed peer that may hold data.

use std::net::TcpListener;

use crate::group::member::{Member, Place, ctl, until};
use crate::group::{cluster, three};

const WAITS: &str = "not bootstrapping an empty cluster";
const ISOLATED: &str = "has no quorum within its cluster history";
const FAST: [&str; 2] = ["--heartbeat-interval=20", "--election-timeout=200"];

fn start(place: &Place, flags: &[&str]) -> Member {
    place.start(&[flags, &FAST].concat())
}

/// The survivor's token differs from the one in the flags, as after a restore.
#[test]
fn a_wiped_majority_waits_until_the_survivor_is_empty_too() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let [survivor, wiped @ ..] = &places;
    let all = cluster(&places.each_ref());
    let [old, others @ ..] = places.each_ref().map(|place| start(place, &[&all, "--initial-cluster-token=restored"]));
    until(&survivor.client, &["put", "key", "kept"], |_| true);
    drop(others);

    // A flag that is left over from an earlier replacement permits nothing.
    let flags = [&*all, "--initial-cluster-token=usual", "--initial-cluster-replaces=abc"];
    let empty = wiped.each_ref().map(|place| {
        std::fs::remove_dir_all(&place.data).expect("removed");
        start(place, &flags)
    });
    for member in &empty {
        assert!(member.await_log(WAITS).contains("--initial-cluster-replaces="));
        member.await_log(ISOLATED);
    }
    let kept = ctl(&survivor.client, &["get", "key", "--consistency=s", "--print-value-only"]);
    assert_eq!(kept.expect("served").trim(), "kept");

    drop(old);
    for member in &empty {
        member.await_log("waiting for a quorum");
    }
    ctl(&wiped[0].client, &["put", "key", "lost", "--command-timeout=1s"]).expect_err("the data still exists");

    std::fs::remove_dir_all(&survivor.data).expect("removed");
    let last = start(survivor, &flags);
    empty.iter().chain([&last]).for_each(Member::await_serving);
}

/// A member opens its ports before it recovers its data.
#[test]
fn an_empty_majority_waits_for_a_peer_that_listens_but_does_not_respond() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let [recovering, others @ ..] = &places;
    let all = cluster(&places.each_ref());
    let listener = TcpListener::bind(recovering.peer.trim_start_matches("http://")).expect("a free port");
    let empty = others.each_ref().map(|place| start(place, &[&all]));
    for member in &empty {
        member.await_log("accepts connections but does not respond");
        assert!(!member.log().contains("started remote peer"));
    }

    drop(listener);
    empty.iter().for_each(Member::await_serving);
    until(&others[0].client, &["put", "key", "value"], |_| true);
    let late = start(recovering, &[&all]);
    late.await_serving();
    until(&recovering.client, &["get", "key", "--print-value-only"], |printed| printed.trim() == "value");
}

#[test]
fn the_error_for_another_cluster_with_data_does_not_advise_emptying_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let [one, two, _] = &three(&dir);
    let alone = start(one, &[&cluster(&[one])]);
    alone.await_serving();
    let (status, log) = start(two, &[&cluster(&[one, two])]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("that member may hold data") && !log.contains("empty its data directory"), "{log}");

    let (status, log) = start(two, &["--initial-cluster-replaces=true"]).await_exit();
    assert!(!status.success() && log.contains("must be a hexadecimal cluster ID"), "{log}");
}
