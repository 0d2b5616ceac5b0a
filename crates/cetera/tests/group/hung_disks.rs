//! Tests how a member behaves while every write and sync of its disk hangs.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cetera_testbed::process::{Server, free_address};
use cetera_testbed::{Cluster, Member, wait};

use crate::ctl::{Ctl as _, ctl};
use crate::group::{enable_faults, named, set_faults};
use crate::programs::CETERA;

/// Longer than any test runs.
const HANG: Duration = Duration::from_secs(3_600);
const STALE: &str = "this member cannot keep up with the leader or cannot reach it";

fn delay_disk(member: &Member, delay: Duration) {
    let text = format!("sync_delay_us {0}\nwrite_delay_us {0}\n", delay.as_micros());
    set_faults(member, &text);
}

fn start(names: &[&str]) -> Cluster {
    let mut cluster = named(names, &["--heartbeat-interval=30", "--election-timeout=300", "--memory-limit=128MiB"]);
    cluster.iter_mut().for_each(enable_faults);
    cluster.start_all().settle();
    cluster
}

fn ctl_command(member: &Member, arguments: &[&str]) -> Command {
    let mut command = Command::new(CETERA);
    command.args(["ctl", "--endpoints", member.address()]).args(arguments);
    command
}

fn page(member: &Member, path: &str) -> String {
    member.http_get(path).expect("a response")
}

fn readiness(member: &Member) -> String {
    page(member, "/readyz")
}

/// Starts a `grpc-proxy` for both members, and a watch of `key` that it serves from `first`. The watch requires a leader.
fn watch_through_proxy(first: &Member, second: &Member, dir: &Path) -> (Server, Server) {
    let (address, endpoints) = (free_address(), format!("{},{}", first.address(), second.address()));
    let mut proxy = Command::new(CETERA);
    proxy.args(["grpc-proxy", "start", "--listen-addr", &address, "--endpoints", &endpoints]).current_dir(dir);
    let proxy = Server::spawn(&mut proxy, &dir.join("proxy.log")).expect("the binary runs");
    wait::eventually("the proxy to listen", || std::net::TcpStream::connect(&address));
    ctl(&address, &["put", "key", "watched"]).expect("a put");
    let mut attempt = 0;
    // The proxy takes the members in turn.
    let watch = wait::eventually("a watch on the first member", || {
        attempt += 1;
        let mut watch = Command::new(CETERA);
        watch.args(["ctl", "--endpoints", &address, "watch", "key", "--rev=1"]);
        let watch = Server::spawn(&mut watch, &dir.join(format!("proxied-{attempt}.log"))).expect("the binary runs");
        watch.await_log("watched");
        let is_idle = |member| page(member, "/metrics").contains("\netcd_debugging_mvcc_watcher_total 0\n");
        if !is_idle(first) && is_idle(second) { Ok(watch) } else { Err("the second member has a watch".to_owned()) }
    });
    (proxy, watch)
}

#[test]
fn a_sole_member_serves_renewals_and_reads_while_its_disk_hangs() {
    const TTL: u64 = 6;
    let cluster = start(&["one"]);
    let member = &cluster[0];
    let granted = member.ctl(&["lease", "grant", &TTL.to_string()]).expect("a lease");
    let lease = granted.split(' ').nth(1).expect("an ID");
    member.ok(&["put", "session", "alive", "--lease", lease]);
    let renew = || {
        let renewed = member.ctl(&["lease", "keep-alive", "--once", lease]).expect("a renewal");
        assert!(renewed.contains(&format!("TTL({TTL})")), "{renewed}");
    };

    delay_disk(member, HANG);
    let mut value = String::new();
    wait::until("a put that hangs", || {
        renew();
        value.push('x');
        member.ctl(&["put", "key", &value, "--command-timeout=500ms"]).is_err() && member.value("key") != value
    });
    renew();
    assert_eq!(member.value("session"), "alive");
    assert_ne!(member.value("key"), value, "the put was applied without a sync");

    delay_disk(member, Duration::ZERO);
    member.ctl(&["put", "key", "after"]).expect("the disk has recovered");
    renew();
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_follower_with_a_hung_disk_and_a_full_backlog_sends_its_clients_away_and_recovers() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(&["one", "two", "three"]);
    let healthy = &cluster[cluster.leader()];
    let hung = cluster.iter().find(|member| member.name() != healthy.name()).expect("a follower");
    let (_proxy, proxied) = watch_through_proxy(hung, healthy, dir.path());
    let mut watch = ctl_command(hung, &["watch", "key", "--rev=1"]);
    let watch = Server::spawn(&mut watch, &dir.path().join("watch.log")).expect("the binary runs");

    // The follower delivers changes while its backlog has room.
    delay_disk(hung, HANG);
    healthy.ok(&["put", "key", "delivered"]);
    watch.await_log("delivered");

    // The memory limit allows a backlog of 8 MiB.
    let value = dir.path().join("value");
    fs::write(&value, "x".repeat(1 << 20)).expect("a file");
    for _ in 0..10 {
        let put = ctl_command(healthy, &["put", "large"]).stdin(File::open(&value).expect("a file")).output();
        assert!(put.as_ref().is_ok_and(|put| put.status.success()), "{put:?}");
    }
    healthy.ok(&["put", "key", "missed"]);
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
    assert_eq!(hung.value("key"), "missed");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_shrink_does_not_keep_a_member_whose_disk_hangs_or_is_the_only_full_one() {
    let cluster = start(&["one", "two", "three"]);
    let leader = cluster.leader();
    let (healthy, sick) = (&cluster[leader], &cluster[(leader + 1) % 3]);
    let keep = format!("--keep={},{}", healthy.name(), sick.name());
    let await_refusal = |reason: &str| {
        wait::until(reason, || {
            let output = ctl_command(healthy, &["member", "shrink", &keep, "--timeout=0s"]).output().expect("it runs");
            assert!(!output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stderr).contains(&format!("{} is not healthy. {reason}", sick.name()))
        });
    };
    delay_disk(sick, HANG);
    // The fault takes effect asynchronously.
    wait::until("the disk to hang", || readiness(sick).contains("this member's disk hangs"));
    await_refusal("Its disk hangs");
    let fill = |member: &Member| {
        set_faults(member, "sync_delay_us 0\nwrite_delay_us 0\nno_free_space 1\n");
        wait::until("a full disk", || page(member, "/health").contains("DISK FULL"));
    };
    fill(sick);
    await_refusal("Its disk is nearly full");
    cluster.iter().for_each(fill);
    healthy.ok(&["member", "shrink", &keep]);
}
