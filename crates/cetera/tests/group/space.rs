//! Q-1, Q-3, Q-5: a quota is used up, room is made, and writing goes on.

use cetera_testbed::wait::retry;

use crate::ctl::{Ctl as _, ctl};
use crate::group::{sole, three};

const FULL: &str = "database space exceeded";
const QUOTA: &str = "--quota-backend-bytes=1000000";

/// Writes until there is no room. How many keys there are.
fn fill(endpoint: &str) -> usize {
    let value = "x".repeat(50_000);
    for number in 0..40 {
        if let Err(error) = ctl(endpoint, &["put", &format!("key/{number:02}"), &value]) {
            assert!(error.contains(FULL), "{error}");
            return number;
        }
    }
    panic!("the quota holds nothing back");
}

/// Deletes half of the keys, and compacts.
fn make_room(endpoint: &str, keys: usize) {
    let half = format!("key/{:02}", keys / 2);
    ctl(endpoint, &["del", "key/", &half, "--range"]).expect("deletions go on");
    let status = ctl(endpoint, &["endpoint", "status", "-w", "json"]).expect("served");
    let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
    let revision = status[0]["Status"]["header"]["revision"].to_string();
    ctl(endpoint, &["compact", &revision]).expect("compactions go on");
}

/// etcd's ritual. Another member, which need not wait, tells how long is long enough.
#[test]
fn the_nospace_alarm_must_be_disarmed_if_automatic_clearing_is_off() {
    let [waits, clears] = ["one", "two"].map(sole);
    for (member, value) in [(&waits, false), (&clears, true)] {
        member.start_with(&[QUOTA, &format!("--nospace-alarm-clears={value}")]).await_ready();
    }
    for member in [&waits, &clears] {
        let keys = fill(member.address());
        make_room(member.address(), keys);
    }
    retry(&[FULL], || clears.ctl(&["put", "small", "value"]));
    let error = waits.ctl(&["put", "small", "value"]).expect_err("nobody disarmed it");
    assert!(error.contains(FULL), "{error}");
    let disarmed = waits.ok(&["alarm", "disarm"]);
    assert!(disarmed.contains("alarm:NOSPACE"), "{disarmed}");
    waits.ctl(&["put", "small", "value"]).expect("there is room");
}

#[test]
fn members_log_when_a_compaction_finishes_and_when_their_hashes_match() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    for value in ["old", "new"] {
        cluster[0].ok(&["put", "key", value]);
    }
    assert!(!cluster.iter().any(|member| member.log().contains(r#""compact-revision""#)));
    cluster[0].ctl(&["compact", "3"]).expect("compact");
    for member in cluster.iter() {
        member.await_log(r#""msg":"finished scheduled compaction","compact-revision":3}"#);
        member.await_log(r#""msg":"finished compaction hash check","compact-revision":3}"#);
    }
}
