//! Tests that empty members do not bootstrap beside a listed peer that may hold data.

use std::net::TcpListener;

use cetera_testbed::Member;

use crate::ctl::Ctl as _;
use crate::group::{listing, named, three};

const WAITS: &str = "not bootstrapping an empty cluster";
const ISOLATED: &str = "has no quorum within its cluster history";
const FAST: [&str; 2] = ["--heartbeat-interval=20", "--election-timeout=200"];

/// The survivor's token differs from the one in the flags, as after a restore.
#[test]
fn a_wiped_majority_waits_until_the_survivor_is_empty_too() {
    let cluster = three(&FAST);
    let (survivor, wiped) = (&cluster[0], &cluster[1..]);
    cluster.iter().for_each(|member| _ = member.start_with(&["--initial-cluster-token=restored"]));
    cluster.settle();
    survivor.ok(&["put", "key", "kept"]);
    wiped.iter().for_each(Member::wipe);

    // A flag that is left over from an earlier replacement permits nothing.
    let flags = ["--initial-cluster-token=usual", "--initial-cluster-replaces=abc"];
    wiped.iter().for_each(|member| _ = member.start_with(&flags));
    for member in wiped {
        assert!(member.await_log(WAITS).contains("--initial-cluster-replaces="));
        member.await_log(ISOLATED);
    }
    let kept = survivor.ctl(&["get", "key", "--consistency=s", "--print-value-only"]);
    assert_eq!(kept.expect("served").trim(), "kept");

    survivor.kill();
    for member in wiped {
        member.await_log("waiting for a quorum");
    }
    wiped[0].ctl(&["put", "key", "lost", "--command-timeout=1s"]).expect_err("the data still exists");

    survivor.wipe();
    survivor.start_with(&flags);
    cluster.settle();
}

/// A member opens its ports before it recovers its data.
#[test]
fn an_empty_majority_waits_for_a_peer_that_listens_but_does_not_respond() {
    let cluster = three(&FAST);
    let (recovering, others) = (&cluster[0], &cluster[1..]);
    let listener = TcpListener::bind(&recovering.launch.place.peer).expect("a free port");
    others.iter().for_each(|member| _ = member.start());
    for member in others {
        member.await_log("accepts connections but does not respond");
        assert!(!member.log().contains("started remote peer"));
    }

    drop(listener);
    cluster.settle();
    others[0].ok(&["put", "key", "value"]);
    recovering.start();
    assert_eq!(recovering.await_ready().value("key"), "value");
}

#[test]
fn the_error_for_another_cluster_with_data_does_not_advise_emptying_it() {
    let cluster = named(&["one", "two"], &FAST);
    let (one, two) = (&cluster[0], &cluster[1]);
    one.start_with(&[&listing([one])]).await_ready();
    let (status, log) = two.start().await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("that member may hold data") && !log.contains("empty its data directory"), "{log}");

    let (status, log) = two.start_with(&["--initial-cluster-replaces=true"]).await_exit();
    assert!(!status.success() && log.contains("must be a hexadecimal cluster ID"), "{log}");
}
