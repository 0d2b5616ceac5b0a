//! Of two members the leader is removed, and the other goes down before it hears of that.

use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use cetera_testbed::Member;

use crate::ctl::{Ctl as _, ctl};
use crate::group::{enable_faults, named, set_faults};

/// What a sync of the leader takes: what happens meanwhile happens before it knows that anything is committed.
const SYNC: Duration = Duration::from_secs(1);
/// The other may have gone down before its acknowledgement left; then nothing is removed, and it is tried anew.
const ATTEMPTS: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

fn slow(member: &Member, sync: Duration) {
    let text = format!("sync_delay_us {}\n", sync.as_micros());
    set_faults(member, &text);
}

/// How often a member has synced its log.
fn syncs(member: &Member) -> u64 {
    let text = member.http_get("/metrics").expect("the metrics");
    let count = text.lines().find_map(|line| line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_count "));
    count.expect("a metric").parse().expect("a number")
}

fn await_only_peer_port(removed: &Member) {
    removed.await_log("waiting for the other members to confirm");
    removed.await_log("stopped serving client requests");
    TcpStream::connect(removed.address()).expect_err("its clients are to find another member");
    TcpStream::connect(&removed.launch.place.peer).expect("the other one still needs it");
}

/// `None` if it has to be tried anew.
fn the_other_goes_on() -> Option<()> {
    let mut cluster = named(&["one", "two"], &["--strict-reconfig-check=false"]);
    cluster.iter_mut().for_each(enable_faults);
    cluster.start_all().iter().for_each(|member| _ = member.await_log("set initial cluster version"));
    let at = cluster.settle();
    let (leader, other, id) = (&cluster[at], &cluster[1 - at], format!("{:x}", cluster.id(at)));
    slow(leader, SYNC);
    let (before_put, began) = loop {
        let (before_put, began) = (syncs(other), Instant::now());
        leader.ok(&["put", "key", "value"]);
        if began.elapsed() >= SYNC / 2 {
            break (before_put, began);
        }
    };
    // The follower syncs the put, and then its commit index. That sync must not be taken for the removal's.
    while syncs(other) < before_put + 2 && began.elapsed() < 3 * SYNC {
        thread::sleep(POLL_INTERVAL);
    }

    let before = syncs(other);
    let ask = |arguments: &[&str]| {
        let (endpoint, arguments) = (leader.address().to_owned(), arguments.iter().map(ToString::to_string));
        let arguments: Vec<String> = arguments.collect();
        thread::spawn(move || ctl(&endpoint, &arguments.iter().map(String::as_str).collect::<Vec<_>>()))
    };
    let removes = ask(&["member", "remove", &id]);
    while syncs(other) == before {
        thread::sleep(POLL_INTERVAL);
    }
    other.kill();
    // The log of the removed one is the longer one.
    let puts = ask(&["put", "more", "value", "--command-timeout=2s"]);
    removes.join().expect("no panic").ok()?;
    slow(leader, Duration::ZERO);
    await_only_peer_port(leader);
    // In order, so that its disk knows that it was removed.
    leader.stop();
    await_only_peer_port(leader.start());
    other.start().await_ready();
    other.ok(&["put", "alone", "value"]);
    assert_eq!(other.ok(&["member", "list"]).lines().count(), 1);
    let (status, log) = leader.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("data-dir used by this member must be removed"), "{log}");
    // It was asked of one that was removed meanwhile: nobody can tell what became of it.
    let _ = puts.join().expect("no panic");
    Some(())
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_removed_member_serves_only_its_peer_until_the_peer_knows_of_the_removal() {
    assert!((0..ATTEMPTS).any(|_| the_other_goes_on().is_some()));
}
