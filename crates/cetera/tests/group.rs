//! Members as processes: how a group is founded, what is refused to who would found it again, how a member leaves it.

#![cfg(unix)]

mod audit;
mod auth;
mod auto;
mod bootstrap;
mod compression;
mod discovery;
#[cfg(target_os = "linux")]
mod footprint;
mod history;
#[cfg(all(target_os = "linux", feature = "fault-hooks"))]
mod hosts;
#[cfg(feature = "fault-hooks")]
mod hung_disks;
mod ids;
mod member;
mod metrics;
mod networks;
mod noisy;
#[cfg(feature = "fault-hooks")]
mod parting;
mod rotation;
#[cfg(feature = "fault-hooks")]
mod slow;
mod space;
mod supervisor;
mod unattended;

use cetera_testbed::process::{SIGCONT, SIGSTOP, SIGTERM};
use cetera_testbed::wait::eventually;
use member::{Member, Place, ctl, until};
use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};

/// `--initial-cluster` of these places.
fn cluster(places: &[&Place]) -> String {
    let pairs: Vec<String> = places.iter().map(|place| format!("{}={}", place.name, place.peer)).collect();
    format!("--initial-cluster={}", pairs.join(","))
}

fn three(dir: &tempfile::TempDir) -> [Place; 3] {
    ["one", "two", "three"].map(|name| Place::new(name, dir.path()))
}

fn leader<'a>(members: &'a [(&Place, Member)]) -> &'a (&'a Place, Member) {
    // The sixth column of `endpoint status` says whether the member leads.
    let leads = |place: &Place| {
        ctl(&place.client, &["endpoint", "status"]).unwrap_or_default().split(", ").any(|column| column == "true")
    };
    eventually("a leader", || members.iter().find(|(place, _)| leads(place)).ok_or("there is none"))
}

/// B-1, B-9, R-4, and what an emptied directory is told.
#[test]
fn a_cluster_bootstraps_once_and_its_leader_shuts_down_gracefully() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let mut members: Vec<(&Place, Member)> = places.iter().map(|place| (place, place.start(&[&all]))).collect();
    for (_, member) in &members {
        member.await_serving();
        member.await_log("set initial cluster version");
    }
    for (number, place) in places.iter().enumerate() {
        ctl(&place.client, &["put", &format!("key{number}"), "value"]).expect(place.name);
    }
    for place in &places {
        let keys = ctl(&place.client, &["get", "--prefix", "key", "--keys-only"]).expect("served");
        assert_eq!(keys.split_whitespace().count(), 3, "{}", place.name);
    }

    // The leader is told to end: another one leads before it is gone.
    let at = members.iter().position(|(place, _)| std::ptr::eq(*place, leader(&members).0)).expect("one of them");
    let (place, member) = members.remove(at);
    let began = Instant::now();
    member.signal(SIGTERM);
    let (status, log) = member.await_exit();
    assert_eq!(status.signal(), Some(15), "{log}");
    assert!(log.contains("leadership transfer finished"), "after {:?}: {log}", began.elapsed());
    for (place, _) in &members {
        ctl(&place.client, &["put", "after", "value"]).expect(place.name);
    }

    // Its directory is lost: it must not found the cluster again.
    std::fs::rename(&place.data, place.data.with_extension("away")).expect("moved");
    let (status, log) = place.start(&[&all]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped") && log.contains("member remove"), "{log}");
    let (status, log) = place.start(&["--initial-cluster-state=existing", &all]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped"), "{log}");
    // With its data it is welcome, whatever the flags say.
    let _ = std::fs::remove_dir_all(&place.data);
    std::fs::rename(place.data.with_extension("away"), &place.data).expect("moved back");
    let back = place.start(&["--initial-cluster=nonsense"]);
    back.await_serving();
    until(&place.client, &["get", "after", "--print-value-only"], |printed| printed.trim() == "value");
}

/// All are down, one directory is lost, and the members come back one after the other: what was acknowledged stays.
#[test]
fn a_wiped_member_that_starts_first_does_not_bootstrap_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let [one, two, three] = &places;
    let all = cluster(&places.each_ref());
    let mut members = places.each_ref().map(|place| Some(place.start(&[&all])));
    members.iter().flatten().for_each(Member::await_serving);
    ctl(&one.client, &["put", "key", "before"]).expect("a group");
    until(&one.client, &["get", "key", "--consistency=s", "--print-value-only"], |printed| printed.trim() == "before");
    members[0] = None;
    until(&two.client, &["put", "key", "after"], |_| true);
    drop(members);
    std::fs::remove_dir_all(&three.data).expect("removed");
    let emptied = three.start(&[&all]);
    emptied.await_log("starting local member");
    // It knows `before` only, and the vote of the emptied one would make it the leader.
    let behind = one.start(&[&all]);
    let (status, log) = emptied.await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped") && log.contains("member remove"), "{log}");
    // What it began to store does not help it either.
    let (status, log) = three.start(&[&all]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    let ahead = two.start(&[&all]);
    behind.await_serving();
    ahead.await_serving();
    for place in [one, two] {
        until(&place.client, &["get", "key", "--print-value-only"], |printed| printed.trim() == "after");
    }
}

/// Nobody is named in its flags whom it could ask.
#[test]
fn a_wiped_first_member_does_not_bootstrap_again_after_the_cluster_has_grown() {
    let dir = tempfile::tempdir().expect("a directory");
    let [one, two, _] = &three(&dir);
    let alone = cluster(&[one]);
    let first = one.start(&[&alone]);
    first.await_serving();
    ctl(&one.client, &["member", "add", two.name, &format!("--peer-urls={}", two.peer)]).expect("added");
    let second = two.start(&["--initial-cluster-state=existing", &cluster(&[one, two])]);
    second.await_serving();
    drop(first);
    std::fs::remove_dir_all(&one.data).expect("removed");
    let (status, log) = one.start(&[&alone]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped"), "{log}");

    // Another token gives the empty member other IDs. A restart does not get it past the check.
    std::fs::remove_dir_all(&one.data).expect("removed");
    let flags = [&*alone, "--initial-cluster-token=other"];
    let [_, log] = [(); 2].map(|()| {
        let (status, log) = one.start(&flags).await_exit();
        assert_eq!(status.code(), Some(1), "{log}");
        log
    });
    let flag = log.find("--initial-cluster-replaces=").expect("the log names the flag");
    let flag = log[flag..].split(['"', '\n']).next().expect("a value");
    let replacement = one.start(&[&flags[..], &[flag]].concat());
    replacement.await_log("request cluster ID mismatch");
    until(&one.client, &["put", "key", "value"], |_| true);
}

#[test]
fn a_bootstrap_with_wrong_flags_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    places[2].start(&[&all, "--initial-cluster-token=misspelt"]).await_log("starting local member");
    let begun = places[2].start(&[&all]);
    begun.await_log("its member never took part");
    let (status, log) = places[0].start(&[&all]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("correct them and empty its data directory"), "{log}");
    drop(begun);
    std::fs::remove_dir_all(&places[2].data).expect("removed");
    let members = places.each_ref().map(|place| place.start(&[&all]));
    members.iter().for_each(Member::await_serving);
}

/// B-6: two of three are lost for good.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn force_new_cluster_lets_the_last_member_continue_alone() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let members: Vec<Member> = places.iter().map(|place| place.start(&[&all])).collect();
    members.iter().for_each(Member::await_serving);
    ctl(&places[0].client, &["put", "kept", "value"]).expect("a group");
    until(&places[2].client, &["get", "kept", "--consistency=s", "--print-value-only"], |printed| {
        printed.trim() == "value"
    });
    drop(members);
    let alone = places[2].start(&[&all, "--force-new-cluster"]);
    alone.await_serving();
    assert!(alone.log().contains("forcing restart member"));
    let value = ctl(&places[2].client, &["get", "kept", "--print-value-only"]).expect("served");
    assert_eq!(value.trim(), "value");
    assert_eq!(ctl(&places[2].client, &["member", "list"]).expect("served").lines().count(), 1);
    ctl(&places[2].client, &["put", "more", "value"]).expect("served");
    // The others come back: two of three, a majority of what they know. What they took now would be lost.
    let others = [&places[0], &places[1]].map(|place| (place, place.start(&[&all])));
    for (place, member) in &others {
        member.await_log("the member was removed from its cluster");
        ctl(&place.client, &["put", "side", "value"]).expect_err("a removed member takes nothing");
    }
    for (_, member) in others {
        let (_, log) = member.await_exit();
        assert!(log.contains("stops and keeps its data") && !log.contains("must be removed"), "{log}");
    }
}

/// Its host took a snapshot, say. Another member leads by then, and is given what waits.
#[test]
fn writes_to_a_paused_leader_complete_after_it_resumes() {
    const READ_TIMEOUT: Duration = Duration::from_secs(1);
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let flags = [&*all, "--raft-read-timeout=1s", "--heartbeat-interval=50", "--election-timeout=500"];
    let members: Vec<(&Place, Member)> = places.iter().map(|place| (place, place.start(&flags))).collect();
    members.iter().for_each(|(_, member)| member.await_serving());
    let (place, member) = leader(&members);
    let other = places.iter().find(|other| other.name != place.name).expect("two others");
    member.signal(SIGSTOP);
    until(&other.client, &["put", "key", "value"], |_| true);
    let waiting: Vec<_> = (0..4)
        .map(|number| {
            let (client, key) = (place.client.clone(), format!("key{number}"));
            std::thread::spawn(move || ctl(&client, &["put", &key, "value"]))
        })
        .collect();
    // Nothing came from the others for too long, as far as it can tell.
    std::thread::sleep(2 * READ_TIMEOUT);
    member.signal(SIGCONT);
    for put in waiting {
        put.join().expect("no panic").expect("done");
    }
}

/// The data of a cluster is lost or unwanted, and another one takes its place, one member after the other.
#[test]
fn a_cluster_is_replaced_in_place_by_one_with_another_token() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let all = cluster(&places.each_ref());
    let mut old: Vec<Member> = places.iter().map(|place| place.start(&[&all, "--initial-cluster-token=old"])).collect();
    old.iter().for_each(Member::await_serving);
    ctl(&places[0].client, &["put", "key", "old"]).expect("a group");
    let started = old[0].await_log("starting local member");
    let id = started.split("\"cluster-id\":\"").nth(1).and_then(|rest| rest.split('"').next()).expect("a cluster ID");
    let replaces = format!("--initial-cluster-replaces={id}");
    let mut replace = |place: &Place| {
        old.remove(0);
        std::fs::remove_dir_all(&place.data).expect("removed");
        place.start(&[&all, "--initial-cluster-token=new", &replaces])
    };
    let first = replace(&places[0]);
    let waits = first.await_log("which this cluster replaces");
    assert!(waits.contains("waiting for a quorum"), "{waits}");
    assert!(!first.log().contains("ready to serve client requests"));
    assert_eq!(ctl(&places[2].client, &["get", "key", "--print-value-only"]).expect("two are left").trim(), "old");
    let second = replace(&places[1]);
    first.await_serving();
    second.await_serving();
    assert_eq!(ctl(&places[0].client, &["get", "key"]).expect("the new one serves"), "");
    ctl(&places[0].client, &["put", "key", "new"]).expect("the new one serves");
    let third = replace(&places[2]);
    third.await_serving();
    until(&places[2].client, &["get", "key", "--print-value-only"], |printed| printed.trim() == "new");
}

/// A member that waits for its group can be ended, and says of itself that it is not healthy.
#[test]
fn a_member_that_waits_for_its_peers_exits_on_sigterm() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    // The request timeout derives from this one, so a member that waited for it would outlast `await_exit`.
    let alone = places[0].start(&[&cluster(&places.each_ref()), "--election-timeout=50000"]);
    alone.await_log("starting local member");
    alone.await_log("opened data directory");
    alone.signal(SIGTERM);
    let (status, log) = alone.await_exit();
    assert_eq!(status.signal(), Some(15), "{log}");
    assert!(!log.contains("ready to serve client requests"), "{log}");
}

/// The id in the first column of `member list` of the member with this peer URL.
fn id_of(endpoint: &str, place: &Place) -> String {
    let list = ctl(endpoint, &["member", "list"]).expect("served");
    let line = list.lines().find(|line| line.contains(&place.peer)).expect("a member");
    line.split(", ").next().expect("a column").to_owned()
}

/// B-2, B-7, R-5: one joins, is removed, and stays out.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_member_joins_and_once_removed_stays_out() {
    let dir = tempfile::tempdir().expect("a directory");
    let [one, two, three] = three(&dir);
    let members = [&one, &two].map(|place| place.start(&[&cluster(&[&one, &two])]));
    members.iter().for_each(Member::await_serving);
    ctl(&one.client, &["put", "before", "value"]).expect("served");
    // Nobody knows it yet.
    let all = cluster(&[&one, &two, &three]);
    let (status, log) = three.start(&["--initial-cluster-state=existing", &all]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("member count is unequal"), "{log}");

    let added = until(&one.client, &["member", "add", "three", "--peer-urls", &three.peer], |_| true);
    assert!(added.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\""), "{added}");
    let joined = three.start(&["--initial-cluster-state=existing", &all]);
    joined.await_serving();
    assert!(joined.log().contains("\"joins\":true"));
    let value = ctl(&three.client, &["get", "before", "--consistency=s", "--print-value-only"]).expect("served");
    assert_eq!(value.trim(), "value");
    ctl(&three.client, &["put", "through", "three"]).expect("served");

    let id = id_of(&one.client, &three);
    until(&one.client, &["member", "remove", &id], |_| true);
    let (status, log) = joined.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    for text in
        ["the member has been permanently removed from the cluster", "data-dir used by this member must be removed"]
    {
        assert!(log.contains(text), "{log}");
    }
    // As long as nobody says that they know it is there for them, for a while.
    drop(members);
    let again = three.start(&["--initial-cluster-state=existing", &all]);
    again.await_log("waiting for the other members to confirm");
    let members = [&one, &two].map(|place| place.start(&[]));
    members.iter().for_each(Member::await_serving);
    let (status, log) = again.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("data-dir used by this member must be removed"), "{log}");
    assert!(!log.contains("ready to serve client requests"), "{log}");
    ctl(&two.client, &["put", "after", "value"]).expect("served");
}

/// A learner joins the same way (B-7), and the group agrees on what all its members can do.
#[test]
fn a_learner_joins_and_the_feature_level_rises() {
    let dir = tempfile::tempdir().expect("a directory");
    let [one, two, _] = three(&dir);
    let first = one.start(&[&cluster(&[&one])]);
    first.await_serving();
    until(&one.client, &["member", "add", "two", "--learner", "--peer-urls", &two.peer], |_| true);
    let learner = two.start(&["--initial-cluster-state=existing", &cluster(&[&one, &two])]);
    learner.await_serving();
    until(&two.client, &["get", "none", "--consistency=s"], |printed| printed.is_empty());
    drop(first);
    // Only a test asks for a level: nothing needs one yet.
    let first = one.start_with(&[], &[("CETERA_TEST_FEATURE_LEVEL", "1")]);
    first.await_serving();
    first.await_log("feature level is updated");
}
