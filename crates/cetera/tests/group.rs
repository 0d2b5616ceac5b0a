//! Members as processes: how a group is founded, what is refused to who would found it again, how a member leaves it.

#![cfg(unix)]

mod audit;
mod auth;
mod auto;
mod bootstrap;
mod bulk_delete;
mod compression;
mod damage;
mod discovery;
#[cfg(target_os = "linux")]
mod footprint;
mod history;
#[cfg(all(target_os = "linux", feature = "fault-hooks"))]
mod hosts;
#[cfg(feature = "fault-hooks")]
mod hung_disks;
mod ids;
mod metrics;
#[cfg(target_os = "linux")]
mod networks;
mod noisy;
#[cfg(feature = "fault-hooks")]
mod parting;
mod releases;
mod rotation;
#[cfg(feature = "fault-hooks")]
mod slow;
mod space;
mod supervisor;
mod traces;
mod unattended;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};

use cetera_testbed::cluster::UNHEALTHY;
use cetera_testbed::process::SIGTERM;
use cetera_testbed::wait::retry;
use cetera_testbed::{Cluster, Member};

use crate::ctl::{Ctl as _, ctl};
use crate::programs::CETERA;

/// Returns the `--initial-cluster` flag that lists `members`.
fn listing<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    format!("--initial-cluster={}", cetera_testbed::cluster::initial_cluster(members))
}

/// Prepares members with debug logs and an empty environment.
fn named(names: &[&str], flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::named(CETERA, names, flags);
    cluster.iter_mut().for_each(|member| (member.launch.log_level, member.launch.inherits_env) = ("debug", false));
    cluster
}

fn three(flags: &[&str]) -> Cluster {
    named(&["one", "two", "three"], flags)
}

/// Works like [`named`] for the only member of a cluster.
fn sole(name: &str) -> Member {
    let mut member = Member::alone(CETERA, name, &[]);
    (member.launch.log_level, member.launch.inherits_env) = ("debug", false);
    member
}

/// Makes a member run the server that obeys [`set_faults`].
#[cfg(feature = "fault-hooks")]
fn enable_faults(member: &mut Member) {
    let file = member.data_dir().with_extension("faults");
    member.launch.program = env!("CARGO_BIN_EXE_cetera-faults").into();
    member.launch.set_env("CETERA_TEST_FAULTS", file.display());
}

#[cfg(feature = "fault-hooks")]
fn set_faults(member: &Member, text: &str) {
    std::fs::write(member.data_dir().with_extension("faults"), text).expect("write the faults");
}

/// Returns the HTTP response to a request without a body, such as `GET /metrics`.
fn page(address: &str, request: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).expect("the member listens"), Vec::new());
    write!(stream, "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").expect("the member reads");
    stream.read_to_end(&mut response).expect("the member responds");
    String::from_utf8_lossy(&response).into_owned()
}

/// B-1, B-9, R-4, and what an emptied directory is told.
#[test]
fn a_cluster_bootstraps_once_and_its_leader_shuts_down_gracefully() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    for member in cluster.iter() {
        member.await_log("set initial cluster version");
    }
    for (number, member) in cluster.iter().enumerate() {
        member.ok(&["put", &format!("key{number}"), "value"]);
    }
    for member in cluster.iter() {
        let keys = member.ok(&["get", "--prefix", "key", "--keys-only"]);
        assert_eq!(keys.split_whitespace().count(), 3, "{}", member.name());
    }

    // The leader is told to end: another one leads before it is gone.
    let member = &cluster[cluster.settle()];
    let began = Instant::now();
    member.signal(SIGTERM);
    let (status, log) = member.await_exit();
    assert_eq!(status.signal(), Some(15), "{log}");
    assert!(log.contains("leadership transfer finished"), "after {:?}: {log}", began.elapsed());
    for member in cluster.iter().filter(|member| member.is_running()) {
        member.ok(&["put", "after", "value"]);
    }

    // Its directory is lost: it must not found the cluster again.
    std::fs::rename(member.data_dir(), member.data_dir().with_extension("away")).expect("moved");
    let (status, log) = member.start().await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped") && log.contains("member remove"), "{log}");
    let (status, log) = member.start_with(&["--initial-cluster-state=existing"]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped"), "{log}");
    // With its data it is welcome, whatever the flags say.
    let _ = std::fs::remove_dir_all(member.data_dir());
    std::fs::rename(member.data_dir().with_extension("away"), member.data_dir()).expect("moved back");
    member.start_with(&["--initial-cluster=nonsense"]);
    assert_eq!(member.await_ready().value("after"), "value");
}

/// All are down, one directory is lost, and the members come back one after the other: what was acknowledged stays.
#[test]
fn a_wiped_member_that_starts_first_does_not_bootstrap_again() {
    let cluster = three(&[]);
    let [one, two, three] = [0, 1, 2].map(|at| &cluster[at]);
    cluster.start_all().settle();
    one.ok(&["put", "key", "before"]);
    cluster.settle();
    one.kill();
    cluster.settle();
    two.ok(&["put", "key", "after"]);
    cluster.kill_all();
    three.wipe();
    let emptied = three.start();
    emptied.await_log("starting local member");
    // It knows `before` only, and the vote of the emptied one would make it the leader.
    one.start();
    let (status, log) = emptied.await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped") && log.contains("member remove"), "{log}");
    // What it began to store does not help it either.
    let (status, log) = three.start().await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    two.start();
    cluster.settle();
    for member in [one, two] {
        assert_eq!(member.value("key"), "after");
    }
}

/// Nobody is named in its flags whom it could ask.
#[test]
fn a_wiped_first_member_does_not_bootstrap_again_after_the_cluster_has_grown() {
    let [one, two] = &["one", "two"].map(sole);
    one.start().await_ready();
    one.ctl(&["member", "add", two.name(), &format!("--peer-urls={}", two.peer_url())]).expect("added");
    two.start_with(&["--initial-cluster-state=existing", &listing([one, two])]).await_ready();
    one.wipe();
    let (status, log) = one.start().await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("has already been bootstrapped"), "{log}");

    // Another token gives the empty member other IDs. A restart does not get it past the check.
    one.wipe();
    let flags = ["--initial-cluster-token=other"];
    let [_, log] = [(); 2].map(|()| {
        let (status, log) = one.start_with(&flags).await_exit();
        assert_eq!(status.code(), Some(1), "{log}");
        log
    });
    let flag = log.find("--initial-cluster-replaces=").expect("the log names the flag");
    let flag = log[flag..].split(['"', '\n']).next().expect("a value");
    let replacement = one.start_with(&[&flags[..], &[flag]].concat());
    replacement.await_log("request cluster ID mismatch");
    one.await_ready().ok(&["put", "key", "value"]);
}

#[test]
fn a_bootstrap_with_wrong_flags_is_reported() {
    let cluster = three(&[]);
    cluster[2].start_with(&["--initial-cluster-token=misspelt"]).await_log("starting local member");
    let begun = cluster[2].start();
    begun.await_log("its member never took part");
    let (status, log) = cluster[0].start().await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("correct them and empty its data directory"), "{log}");
    begun.kill();
    cluster[2].wipe();
    cluster.start_all().settle();
}

/// B-6: two of three are lost for good.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn force_new_cluster_lets_the_last_member_continue_alone() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    cluster[0].ok(&["put", "kept", "value"]);
    cluster.settle();
    cluster.kill_all();
    let alone = cluster[2].start_with(&["--force-new-cluster"]).await_ready();
    alone.await_log("forcing restart member");
    assert_eq!(alone.value("kept"), "value");
    assert_eq!(cluster[2].ok(&["member", "list"]).lines().count(), 1);
    cluster[2].ok(&["put", "more", "value"]);
    // The others come back: two of three, a majority of what they know. What they took now would be lost.
    let others = [cluster[0].start(), cluster[1].start()];
    for member in others {
        member.await_log("the member was removed from its cluster");
        member.ctl(&["put", "side", "value", "--command-timeout=3s"]).expect_err("a removed member takes nothing");
    }
    for member in others {
        let (_, log) = member.await_exit();
        assert!(log.contains("stops and keeps its data") && !log.contains("must be removed"), "{log}");
    }
}

/// Its host took a snapshot, say. Another member leads by then, and is given what waits.
#[test]
fn writes_to_a_paused_leader_complete_after_it_resumes() {
    const READ_TIMEOUT: Duration = Duration::from_secs(1);
    let cluster = three(&["--raft-read-timeout=1s", "--heartbeat-interval=50", "--election-timeout=500"]);
    let member = &cluster[cluster.start_all().settle()];
    let other = cluster.iter().find(|other| other.name() != member.name()).expect("two others");
    member.pause();
    cluster.settle();
    other.ok(&["put", "key", "value"]);
    let waiting: Vec<_> = (0..4)
        .map(|number| {
            let (client, key) = (member.address().to_owned(), format!("key{number}"));
            std::thread::spawn(move || ctl(&client, &["put", &key, "value"]))
        })
        .collect();
    // Nothing came from the others for too long, as far as it can tell.
    std::thread::sleep(2 * READ_TIMEOUT);
    member.resume();
    for put in waiting {
        put.join().expect("no panic").expect("done");
    }
}

/// The data of a cluster is lost or unwanted, and another one takes its place, one member after the other.
#[test]
fn a_cluster_is_replaced_in_place_by_one_with_another_token() {
    let cluster = three(&[]);
    cluster.iter().for_each(|member| _ = member.start_with(&["--initial-cluster-token=old"]));
    cluster.settle();
    cluster[0].ok(&["put", "key", "old"]);
    let started = cluster[0].await_log("starting local member");
    let id = started.split("\"cluster-id\":\"").nth(1).and_then(|rest| rest.split('"').next()).expect("a cluster ID");
    let replaces = format!("--initial-cluster-replaces={id}");
    let replace = |at: usize| {
        cluster[at].wipe();
        cluster[at].start_with(&["--initial-cluster-token=new", &replaces])
    };
    let first = replace(0);
    let waits = first.await_log("which this cluster replaces");
    assert!(waits.contains("waiting for a quorum"), "{waits}");
    assert!(!first.log().contains("ready to serve client requests"));
    assert_eq!(cluster[2].ctl(&["get", "key", "--print-value-only"]).expect("two are left").trim(), "old");
    let second = replace(1);
    first.await_ready();
    second.await_ready();
    assert_eq!(cluster[0].ctl(&["get", "key"]).expect("the new one serves"), "");
    cluster[0].ctl(&["put", "key", "new"]).expect("the new one serves");
    replace(2);
    assert_eq!(cluster[2].await_ready().value("key"), "new");
}

/// A member that waits for its group can be ended, and says of itself that it is not healthy.
#[test]
fn a_member_that_waits_for_its_peers_exits_on_sigterm() {
    let cluster = three(&[]);
    // The request timeout derives from this one, so a member that waited for it would outlast `await_exit`.
    let alone = cluster[0].start_with(&["--election-timeout=50000"]);
    alone.await_log("starting local member");
    alone.await_log("opened data directory");
    alone.signal(SIGTERM);
    let (status, log) = alone.await_exit();
    assert_eq!(status.signal(), Some(15), "{log}");
    assert!(!log.contains("ready to serve client requests"), "{log}");
}

/// The id in the first column of `member list` of the member with this peer URL.
fn id_of(asked: &Member, member: &Member) -> String {
    let list = asked.ok(&["member", "list"]);
    let line = list.lines().find(|line| line.contains(&member.peer_url())).expect("a member");
    line.split(", ").next().expect("a column").to_owned()
}

/// B-2, B-7, R-5: one joins, is removed, and stays out.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_joins_and_once_removed_stays_out() {
    let (cluster, three) = (named(&["one", "two"], &[]), sole("three"));
    let (one, two) = (&cluster[0], &cluster[1]);
    cluster.start_all().settle();
    one.ok(&["put", "before", "value"]);
    // Nobody knows it yet.
    let grown = listing([one, two, &three]);
    let (status, log) = three.start_with(&["--initial-cluster-state=existing", &grown]).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("member count is unequal"), "{log}");

    let added = retry(UNHEALTHY, || one.ctl(&["member", "add", "three", "--peer-urls", &three.peer_url()]));
    assert!(added.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\""), "{added}");
    cluster.settle();
    let joined = three.start_with(&["--initial-cluster-state=existing", &grown]).await_ready();
    joined.await_log("\"joins\":true");
    let value = three.ok(&["get", "before", "--consistency=s", "--print-value-only"]);
    assert_eq!(value.trim(), "value");
    three.ok(&["put", "through", "three"]);

    let id = id_of(one, &three);
    retry(UNHEALTHY, || one.ctl(&["member", "remove", &id]));
    let (status, log) = joined.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    for text in
        ["the member has been permanently removed from the cluster", "data-dir used by this member must be removed"]
    {
        assert!(log.contains(text), "{log}");
    }
    // As long as nobody says that they know it is there for them, for a while.
    cluster.kill_all();
    let again = three.start_with(&["--initial-cluster-state=existing", &grown]);
    again.await_log("waiting for the other members to confirm");
    cluster.start_all().settle();
    let (status, log) = again.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("data-dir used by this member must be removed"), "{log}");
    assert!(!log.contains("ready to serve client requests"), "{log}");
    two.ok(&["put", "after", "value"]);
}

/// A learner joins the same way (B-7), and the group agrees on what all its members can do.
#[test]
fn a_learner_joins_and_the_feature_level_rises() {
    let mut cluster = named(&["one"], &[]);
    cluster.start_all().settle();
    let learner = cluster.add(true);
    cluster[learner].start();
    cluster.settle();
    assert_eq!(cluster[learner].ok(&["get", "none", "--consistency=s"]), "");
    // Only a test asks for a level: nothing needs one yet.
    cluster[0].launch.set_env("CETERA_TEST_FEATURE_LEVEL", 1);
    cluster[0].start().await_ready().await_log("feature level is updated");
}
