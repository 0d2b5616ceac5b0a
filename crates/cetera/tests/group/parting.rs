//! Of two members the leader is removed, and the other goes down before it hears of that.

use std::net::TcpStream;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use cetera_testbed::calls::http_get;
use cetera_testbed::process::SIGTERM;

use super::cluster;
use super::member::{Member, Place, ctl, until};

/// What a sync of the leader takes: what happens meanwhile happens before it knows that anything is committed.
const SYNC: Duration = Duration::from_secs(1);
/// The other may have gone down before its acknowledgement left; then nothing is removed, and it is tried anew.
const ATTEMPTS: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

fn place(name: &'static str, dir: &tempfile::TempDir) -> Place {
    Place { binary: env!("CARGO_BIN_EXE_cetera-faults").into(), ..Place::new(name, dir.path()) }
}

fn faults(place: &Place) -> PathBuf {
    place.data.with_extension("faults")
}

fn slow(place: &Place, sync: Duration) {
    let text = format!("sync_delay_us {}\n", sync.as_micros());
    std::fs::write(faults(place), text).expect("a file");
}

fn start(place: &Place, arguments: &[&str]) -> Member {
    slow(place, Duration::ZERO);
    let path = faults(place).into_os_string().into_string().expect("text");
    place.start_with(&[arguments, &["--strict-reconfig-check=false"]].concat(), &[("CETERA_TEST_FAULTS", &path)])
}

fn connect(url: &str) -> std::io::Result<TcpStream> {
    TcpStream::connect(url.trim_start_matches("http://"))
}

/// How often a member has synced its log.
fn syncs(place: &Place) -> u64 {
    let text = http_get(place.client.trim_start_matches("http://"), "/metrics").expect("the metrics");
    let count = text.lines().find_map(|line| line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_count "));
    count.expect("a metric").parse().expect("a number")
}

/// Whether `place` leads, and its id.
fn status(place: &Place) -> (bool, String) {
    let status = ctl(&place.client, &["endpoint", "status"]).expect("served");
    let columns: Vec<&str> = status.trim().split(", ").collect();
    (columns.contains(&"true"), columns[1].to_owned())
}

/// `None` if it has to be tried anew.
fn the_other_goes_on(restarts: bool) -> Option<()> {
    let dir = tempfile::tempdir().expect("a directory");
    let places = ["one", "two"].map(|name| place(name, &dir));
    let all = cluster(&places.each_ref());
    let [one, two] = places.each_ref().map(|place| (place, start(place, &[&all])));
    for (_, member) in [&one, &two] {
        member.await_serving();
        member.await_log("set initial cluster version");
    }
    let ((leader, leads), (other, follows)) = if status(one.0).0 { (one, two) } else { (two, one) };
    let (is_leader, id) = status(leader);
    if !is_leader {
        return None;
    }
    slow(leader, SYNC);
    let (before_put, began) = loop {
        let (before_put, began) = (syncs(other), Instant::now());
        ctl(&leader.client, &["put", "key", "value"]).expect("served");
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
        let (endpoint, arguments) = (leader.client.clone(), arguments.iter().map(ToString::to_string));
        let arguments: Vec<String> = arguments.collect();
        thread::spawn(move || ctl(&endpoint, &arguments.iter().map(String::as_str).collect::<Vec<_>>()))
    };
    let removes = ask(&["member", "remove", &id]);
    while syncs(other) == before {
        thread::sleep(POLL_INTERVAL);
    }
    drop(follows);
    // The log of the removed one is the longer one.
    let puts = ask(&["put", "more", "value", "--command-timeout=2s"]);
    removes.join().expect("no panic").ok()?;
    slow(leader, Duration::ZERO);
    let leads = if restarts {
        // In order, so that its disk knows that it was removed.
        leads.signal(SIGTERM);
        leads.await_exit();
        start(leader, &[])
    } else {
        leads
    };
    leads.await_log("waiting for the other members to confirm");
    leads.await_log("stopped serving client requests");
    connect(&leader.client).expect_err("its clients are to find another member");
    connect(&leader.peer).expect("the other one still needs it");
    let follows = start(other, &[]);
    follows.await_serving();
    until(&other.client, &["put", "alone", "value"], |_| true);
    assert_eq!(ctl(&other.client, &["member", "list"]).expect("served").lines().count(), 1);
    let (status, log) = leads.await_exit();
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("data-dir used by this member must be removed"), "{log}");
    // It was asked of one that was removed meanwhile: nobody can tell what became of it.
    let _ = puts.join().expect("no panic");
    Some(())
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_last_of_two_members_leads_even_if_it_missed_the_removal_commit() {
    for restarts in [false, true] {
        assert!((0..ATTEMPTS).any(|_| the_other_goes_on(restarts).is_some()), "restarts: {restarts}");
    }
}
