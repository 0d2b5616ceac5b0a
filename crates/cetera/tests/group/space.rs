//! Q-1, Q-3, Q-5: a quota is used up, room is made, and writing goes on.

use std::time::Instant;

use crate::group::member::{ctl, until};
use crate::group::{cluster, three};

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

#[test]
fn writes_resume_automatically_once_space_is_freed() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let members = places.each_ref().map(|place| place.start(&[&all, QUOTA]));
    members.iter().for_each(|member| member.await_serving());
    let keys = fill(&places[0].client);
    until(&places[1].client, &["alarm", "list"], |printed| printed.contains("NOSPACE"));
    for place in &places {
        let error = ctl(&place.client, &["put", "small", "value"]).expect_err("the alarm is everybody's");
        assert!(error.contains(FULL), "{error}");
    }
    make_room(&places[0].client, keys);
    let began = Instant::now();
    for place in &places {
        until(&place.client, &["put", "small", "value"], |_| true);
    }
    println!("written again after {:?}", began.elapsed());
    assert_eq!(ctl(&places[2].client, &["alarm", "list"]), Ok(String::new()));
}

/// etcd's ritual. Another member, which need not wait, tells how long is long enough.
#[test]
fn the_nospace_alarm_must_be_disarmed_if_automatic_clearing_is_off() {
    let dir = tempfile::tempdir().expect("a directory");
    let [waits, clears, _] = three(&dir);
    let members = [(&waits, "false"), (&clears, "true")]
        .map(|(place, value)| place.start(&[&cluster(&[place]), QUOTA, &format!("--nospace-alarm-clears={value}")]));
    members.iter().for_each(|member| member.await_serving());
    for place in [&waits, &clears] {
        let keys = fill(&place.client);
        make_room(&place.client, keys);
    }
    until(&clears.client, &["put", "small", "value"], |_| true);
    let error = ctl(&waits.client, &["put", "small", "value"]).expect_err("nobody disarmed it");
    assert!(error.contains(FULL), "{error}");
    let disarmed = ctl(&waits.client, &["alarm", "disarm"]).expect("served");
    assert!(disarmed.contains("alarm:NOSPACE"), "{disarmed}");
    ctl(&waits.client, &["put", "small", "value"]).expect("there is room");
}

#[test]
fn members_log_when_a_compaction_finishes_and_when_their_hashes_match() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let members = places.each_ref().map(|place| place.start(&[&all]));
    members.iter().for_each(|member| member.await_serving());
    for value in ["old", "new"] {
        until(&places[0].client, &["put", "key", value], |_| true);
    }
    assert!(!members.iter().any(|member| member.log().contains(r#""compact-revision""#)));
    ctl(&places[0].client, &["compact", "3"]).expect("compact");
    for member in &members {
        member.await_log(r#""msg":"finished scheduled compaction","compact-revision":3}"#);
        member.await_log(r#""msg":"finished compaction hash check","compact-revision":3}"#);
    }
}
