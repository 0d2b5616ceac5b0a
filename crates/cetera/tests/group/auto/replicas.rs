//! Tests read replicas.

use std::process::Command;

use cetera_testbed::cluster::UNHEALTHY;
use cetera_testbed::wait::{eventually, retry, until};

use super::{Site, await_page};
use crate::ctl::Ctl as _;
use crate::group::listing;
use crate::programs::CETERA;

pub(super) const REPLICA: usize = 3;

impl Site {
    pub(super) fn start_replica(&self, at: usize, flags: &[&str]) {
        let listed: Vec<_> = self.hosts[..self.size].iter().chain([&self.hosts[at]]).collect();
        self.start(at, &[&[listing(listed).as_str()], flags].concat());
    }

    pub(super) fn with_replica(self) -> Site {
        self.start_replica(REPLICA, &["--read-replica"]);
        await_page(&self.hosts[REPLICA], "/readyz", "200 OK");
        self
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_replica_serves_every_client_and_never_votes() {
    let mut site = Site::new(3).bootstrap().with_replica();
    until("a healthy status", || site.await_status(REPLICA, "m3 is a read replica, and is up to date") == Some(0));
    site.await_status(0, "3 of 3 voting members");
    let error = site.hosts[0].ctl(&["member", "promote", &site.id(0, REPLICA)]).expect_err("it is refused");
    assert!(error.contains("cannot promote a read replica"), "{error}");

    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.hosts[REPLICA].ok(&command.split(' ').collect::<Vec<_>>());
    }
    site.hosts[REPLICA].ctl(&["get", "key"]).expect_err("a login is required");
    site.hosts.set_user("root", "secret");
    let granted = site.hosts[REPLICA].ok(&["lease", "grant", "60"]);
    let lease = granted.split(' ').nth(1).expect("a lease ID");
    site.hosts[REPLICA].ok(&["put", "leased", "value", "--lease", lease]);
    site.hosts[REPLICA].ok(&["lease", "keep-alive", "--once", lease]);
    assert_eq!(site.hosts[REPLICA].ok(&["lock", "name", "echo", "held"]).trim(), "held");
    assert_eq!(site.hosts[REPLICA].ok(&["get", "leased", "--print-value-only"]).trim(), "value");

    // Its address stays trusted, but only for a replica.
    site.hosts[REPLICA].wipe();
    site.start_replica(REPLICA, &[]);
    await_page(&site.hosts[REPLICA], "/readyz", "Add --read-replica");
    site = site.with_replica();
    site.hosts[0].kill();
    site.start(0, &["--read-replica"]);
    let (_, log) = site.hosts[0].await_exit();
    assert!(log.contains("which is not a read replica"), "{log}");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_dead_replica_does_not_block_the_replacement_of_a_voter() {
    let site = Site::new(3).bootstrap().with_replica();
    site.hosts[REPLICA].kill();
    site.await_status(0, "The read replica m3 is down");
    site.hosts[2].wipe();
    site.start(2, &[]);
    await_page(&site.hosts[2], "/readyz", "200 OK");
    site.await_status(0, "can survive the failure of 1 member");
    retry(UNHEALTHY, || {
        site.hosts[0].ctl(&["member", "add", "m4", "--learner", "--peer-urls", &site.hosts[4].peer_url()])
    });
    assert!(site.hosts[0].ok(&["member", "shrink", "--keep=m0,m1,m2"]).contains("The members are m0, m1, m2, m3."));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_replicas_quota_does_not_stop_the_voters_writes() {
    let site = Site::new(1).bootstrap();
    site.start_replica(REPLICA, &["--read-replica", "--quota-backend-bytes=65536"]);
    await_page(&site.hosts[REPLICA], "/readyz", "200 OK");
    // The replica applies its own quota until it has learned the voters'.
    retry(&["database space exceeded"], || site.hosts[REPLICA].ctl(&["put", "large", &"x".repeat(65_536)]));
    assert_eq!(site.hosts[0].ok(&["alarm", "list"]), "");
    site.hosts[0].ctl(&["put", "key", "value"]).expect("the voter accepts writes");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn writes_through_a_replica_stop_at_the_voters_quota() {
    let site = Site::new(1).bootstrap();
    site.start(0, &["--quota-backend-bytes=1000000"]);
    site.start_replica(REPLICA, &["--read-replica"]);
    await_page(&site.hosts[REPLICA], "/readyz", "200 OK");
    let (client, value) = (site.hosts[REPLICA].client(), "x".repeat(50_000));
    let refusal = (0..30).find_map(|_| client.put("key", &value).err()).expect("the quota stops the writes");
    assert!(refusal.message.contains("database space exceeded"), "{refusal:?}");
    site.hosts[0].await_output(&["alarm", "list"], |printed| printed.contains("NOSPACE"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_empty_voters_status_compares_the_replica() {
    let site = Site::new(3).bootstrap().with_replica();
    // Without a leader, each expected status lasts until the test's next step.
    let await_advice = |endpoints: &str, texts: &[&str]| {
        eventually("advice that covers the replica", || {
            let output = Command::new(CETERA).args(["status", "--endpoints", endpoints]).output().expect("it runs");
            let printed = String::from_utf8_lossy(&output.stdout).into_owned();
            let is_wrong = ["is down", "may have newer data", "view of"].iter().any(|text| printed.contains(text));
            if !is_wrong && texts.iter().all(|text| printed.contains(text)) { Ok(()) } else { Err(printed) }
        });
    };
    site.hosts[2].await_output(&["member", "list"], |printed| printed.contains(", m3,"));
    (0..2).for_each(|at| site.hosts[at].wipe());
    site.await_status(2, "a quorum needs 2");
    (0..2).for_each(|at| site.start(at, &[]));
    let (empty, all) = (site.hosts[0].address(), site.hosts.endpoints()[..=REPLICA].join(","));
    for endpoints in [empty, all.as_str()] {
        await_advice(endpoints, &["m0 has lost its data", "m1 has lost its data", "continue from"]);
    }

    // No voter lists the replica now, so they know it only from its calls.
    await_page(&site.hosts[0], "/readyz", "has data but no quorum");
    site.hosts[2].wipe();
    site.start(2, &[]);
    await_advice(empty, &["m2 has lost its data", "continue from m3"]);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_cluster_continues_from_a_replica_after_every_voter_is_lost() {
    let mut site = Site::new(3).bootstrap().with_replica();
    (0..3).for_each(|at| site.hosts[at].wipe());
    await_page(&site.hosts[REPLICA], "/readyz", "503");
    site.hosts[REPLICA].ctl(&["--command-timeout=1s", "get", "key"]).expect_err("there is no quorum");
    assert_eq!(site.hosts[REPLICA].ok(&["get", "key", "--consistency=s", "--print-value-only"]).trim(), "kept");
    site.await_status(REPLICA, "continue from m3");
    std::fs::write(site.hosts[REPLICA].data_dir().join("force-new-cluster"), "").expect("the directory is writable");
    site.hosts[REPLICA].await_ready().ok(&["put", "other", "value"]);
    site.size = 4;
    (0..3).for_each(|at| site.start(at, &[]));
    site.await_full_strength();
}
