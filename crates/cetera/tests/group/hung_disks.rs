//! Tests how a member behaves while every write and sync of its disk hangs.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use cetera_testbed::calls::http_get;
use cetera_testbed::process::free_address;
use cetera_testbed::wait;

use super::member::{CETERA, Member, Place, ctl, until};
use super::{cluster, leader};

/// Longer than any test runs.
const HANG: Duration = Duration::from_secs(3_600);
const STALE: &str = "this member cannot keep up with the leader or cannot reach it";

fn place(name: &'static str, dir: &tempfile::TempDir) -> Place {
    Place { binary: env!("CARGO_BIN_EXE_cetera-faults").into(), ..Place::new(name, dir.path()) }
}

fn delay_disk(place: &Place, delay: Duration) {
    let text = format!("sync_delay_us {0}\nwrite_delay_us {0}\n", delay.as_micros());
    fs::write(place.data.with_extension("faults"), text).expect("a file");
}

fn start(place: &Place, initial_cluster: &str) -> Member {
    let faults = place.data.with_extension("faults");
    let flags = [initial_cluster, "--heartbeat-interval=30", "--election-timeout=300", "--memory-limit=128MiB"];
    place.start_with(&flags, &[("CETERA_TEST_FAULTS", faults.to_str().expect("text"))])
}

fn get(place: &Place, key: &str) -> String {
    ctl(&place.client, &["get", key, "--print-value-only"]).expect("a linearizable read").trim().to_owned()
}

fn ctl_command(place: &Place, arguments: &[&str]) -> Command {
    let mut command = Command::new(CETERA);
    command.args(["ctl", "--endpoints", &place.client]).args(arguments);
    command
}

fn page(place: &Place, path: &str) -> String {
    http_get(place.client.trim_start_matches("http://"), path).expect("a response")
}

fn readiness(place: &Place) -> String {
    page(place, "/readyz")
}

/// Starts a `grpc-proxy` for both members, and a watch of `key` that it serves from `first`. The watch requires a leader.
fn watch_through_proxy(first: &Place, second: &Place, dir: &Path) -> (Member, Member) {
    let (address, endpoints) = (free_address(), format!("{},{}", first.client, second.client));
    let mut proxy = Command::new(CETERA);
    proxy.args(["grpc-proxy", "start", "--listen-addr", &address, "--endpoints", &endpoints]).current_dir(dir);
    let proxy = Member::spawn(&mut proxy, &dir.join("proxy.log")).expect("the binary runs");
    until(&address, &["put", "key", "watched"], |_| true);
    let mut attempt = 0;
    // The proxy takes the members in turn.
    let watch = wait::eventually("a watch on the first member", || {
        attempt += 1;
        let mut watch = Command::new(CETERA);
        watch.args(["ctl", "--endpoints", &address, "watch", "key", "--rev=1"]);
        let watch = Member::spawn(&mut watch, &dir.join(format!("proxied-{attempt}.log"))).expect("the binary runs");
        watch.await_log("watched");
        let is_idle = |place| page(place, "/metrics").contains("\netcd_debugging_mvcc_watcher_total 0\n");
        if !is_idle(first) && is_idle(second) { Ok(watch) } else { Err("the second member has a watch".to_owned()) }
    });
    (proxy, watch)
}

#[test]
fn a_sole_member_serves_renewals_and_reads_while_its_disk_hangs() {
    const TTL: u64 = 6;
    let dir = tempfile::tempdir().expect("a directory");
    let place = place("one", &dir);
    let member = start(&place, &cluster(&[&place]));
    member.await_serving();
    let granted = ctl(&place.client, &["lease", "grant", &TTL.to_string()]).expect("a lease");
    let lease = granted.split(' ').nth(1).expect("an ID");
    ctl(&place.client, &["put", "session", "alive", "--lease", lease]).expect("a put");
    let renew = || {
        let renewed = ctl(&place.client, &["lease", "keep-alive", "--once", lease]).expect("a renewal");
        assert!(renewed.contains(&format!("TTL({TTL})")), "{renewed}");
    };

    delay_disk(&place, HANG);
    let mut value = String::new();
    wait::until("a put that hangs", || {
        renew();
        value.push('x');
        ctl(&place.client, &["put", "key", &value, "--command-timeout=500ms"]).is_err() && get(&place, "key") != value
    });
    let hung = Instant::now();
    wait::until("the lease to outlive its TTL", || {
        renew();
        assert_eq!(get(&place, "session"), "alive");
        // Each round starts two processes.
        std::thread::sleep(Duration::from_millis(200));
        hung.elapsed() > Duration::from_secs(TTL)
    });
    assert_ne!(get(&place, "key"), value, "the put was applied without a sync");

    delay_disk(&place, Duration::ZERO);
    ctl(&place.client, &["put", "key", "after"]).expect("the disk has recovered");
    renew();
}

#[test]
fn a_follower_with_a_hung_disk_and_a_full_backlog_sends_its_clients_away_and_recovers() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = ["one", "two", "three"].map(|name| place(name, &dir));
    let all = cluster(&places.each_ref());
    let members: Vec<(&Place, Member)> = places.iter().map(|place| (place, start(place, &all))).collect();
    members.iter().for_each(|(_, member)| member.await_serving());
    let healthy = leader(&members).0;
    let hung = places.iter().find(|place| place.name != healthy.name).expect("a follower");
    let (_proxy, proxied) = watch_through_proxy(hung, healthy, dir.path());
    let mut watch = ctl_command(hung, &["watch", "key", "--rev=1"]);
    let watch = Member::spawn(&mut watch, &dir.path().join("watch.log")).expect("the binary runs");

    // The follower delivers changes while its backlog has room.
    delay_disk(hung, HANG);
    until(&healthy.client, &["put", "key", "delivered"], |_| true);
    watch.await_log("delivered");

    // The memory limit allows a backlog of 8 MiB.
    let value = dir.path().join("value");
    fs::write(&value, "x".repeat(1 << 20)).expect("a file");
    for _ in 0..10 {
        wait::until("a large put", || {
            let mut put = ctl_command(healthy, &["put", "large"]);
            put.stdin(File::open(&value).expect("a file")).output().expect("the binary runs").status.success()
        });
    }
    until(&healthy.client, &["put", "key", "missed"], |_| true);
    let (status, log) = watch.await_exit();
    assert!(!status.success() && log.contains("no leader") && !log.contains("missed"), "{log}");
    let report = readiness(hung);
    assert!(report.contains(&format!("[-]linearizable_read failed: {STALE}\n")), "{report}");
    assert_eq!(page(hung, "/health").trim(), format!(r#"{{"health":"false","reason":"STALE MEMBER:{STALE}"}}"#));
    assert_eq!(page(hung, "/health?serializable=true"), r#"{"health":"true","reason":""}"#);
    assert_eq!(page(hung, "/livez"), "ok\n");
    proxied.await_log("missed");
    wait::until("the healthy member to be ready", || readiness(healthy) == "ok\n");

    delay_disk(hung, Duration::ZERO);
    wait::until("the follower to be ready", || readiness(hung) == "ok\n");
    assert_eq!(get(hung, "key"), "missed");
}

#[test]
fn an_idle_follower_with_a_hung_disk_is_not_ready() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = ["one", "two", "three"].map(|name| place(name, &dir));
    let all = cluster(&places.each_ref());
    let members: Vec<(&Place, Member)> = places.iter().map(|place| (place, start(place, &all))).collect();
    members.iter().for_each(|(_, member)| member.await_serving());
    let hung = places.iter().find(|place| place.name != leader(&members).0.name).expect("a follower");
    let await_ready = |place| wait::until("a member to be ready", || readiness(place) == "ok\n");
    places.iter().for_each(await_ready);

    delay_disk(hung, HANG);
    wait::until("the follower to be unready", || readiness(hung).contains("this member's disk hangs"));
    places.iter().filter(|place| place.name != hung.name).for_each(await_ready);
    assert!(page(hung, "/cetera/status").contains(r#""healthy":false"#));
    assert_eq!(page(hung, "/livez"), "ok\n");

    delay_disk(hung, Duration::ZERO);
    await_ready(hung);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_member_is_not_ready_while_only_its_disk_is_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = ["one", "two", "three"].map(|name| place(name, &dir));
    let all = cluster(&places.each_ref());
    let members: Vec<Member> = places.iter().map(|place| start(place, &all)).collect();
    members.iter().for_each(Member::await_serving);
    let set_faults = |text| fs::write(places[0].data.with_extension("faults"), text).expect("a file");
    wait::until("the member to be ready", || readiness(&places[0]) == "ok\n");
    set_faults("no_free_space 1\n");
    wait::until("the member to be unready", || readiness(&places[0]) != "ok\n");
    until(&places[1].client, &["put", "key", "value"], |_| true);
    wait::until("another member to be ready", || readiness(&places[1]) == "ok\n");
    set_faults("no_free_space 0\n");
    wait::until("the member to be ready again", || readiness(&places[0]) == "ok\n");
    assert_eq!(get(&places[0], "key"), "value");
}
