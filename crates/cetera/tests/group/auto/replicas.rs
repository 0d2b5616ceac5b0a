//! Tests read replicas.

use cetera_testbed::wait::until;

use super::{Site, await_page};
use crate::group::cluster;
use crate::group::member::ctl;

const REPLICA: usize = 3;

impl Site {
    fn start_replica(&mut self, at: usize, flags: &[&str]) {
        let listed: Vec<_> = self.places[..self.size].iter().chain([&self.places[at]]).collect();
        self.start(at, &[&[cluster(&listed).as_str()], flags].concat());
    }

    fn with_replica(mut self) -> Site {
        self.start_replica(REPLICA, &["--read-replica"]);
        await_page(&self.places[REPLICA], "/readyz", "200 OK");
        self
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_replica_serves_every_client_and_never_votes() {
    let mut site = Site::new(3).bootstrap().with_replica();
    until("a healthy status", || site.await_status(REPLICA, "m3 is a read replica, and is up to date") == Some(0));
    site.await_status(0, "3 of 3 voting members");
    let error = ctl(&site.places[0].client, &["member", "promote", &site.id(0, REPLICA)]).expect_err("it is refused");
    assert!(error.contains("cannot promote a read replica"), "{error}");

    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.ctl(REPLICA, &command.split(' ').collect::<Vec<_>>());
    }
    ctl(&site.places[REPLICA].client, &["get", "key"]).expect_err("a login is required");
    site.login = vec!["--user=root:secret"];
    let granted = site.ctl(REPLICA, &["lease", "grant", "60"]);
    let lease = granted.split(' ').nth(1).expect("a lease ID");
    site.ctl(REPLICA, &["put", "leased", "value", "--lease", lease]);
    site.ctl(REPLICA, &["lease", "keep-alive", "--once", lease]);
    assert_eq!(site.ctl(REPLICA, &["lock", "name", "echo", "held"]).trim(), "held");
    assert_eq!(site.ctl(REPLICA, &["get", "leased", "--print-value-only"]).trim(), "value");

    // Its address stays trusted, but only for a replica.
    site.wipe(REPLICA);
    site.start_replica(REPLICA, &[]);
    await_page(&site.places[REPLICA], "/readyz", "Add --read-replica");
    site = site.with_replica();
    site.members[0] = None;
    site.start(0, &["--read-replica"]);
    let (_, log) = site.members[0].take().expect("it was started").await_exit();
    assert!(log.contains("which is not a read replica"), "{log}");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_dead_replica_does_not_block_the_replacement_of_a_voter() {
    let mut site = Site::new(3).bootstrap().with_replica();
    site.members[REPLICA] = None;
    site.await_status(0, "The read replica m3 is down");
    site.wipe(2);
    site.start(2, &[]);
    await_page(&site.places[2], "/readyz", "200 OK");
    site.await_status(0, "can survive the failure of 1 member");
    site.ctl(0, &["member", "add", "m4", "--learner", "--peer-urls", &site.places[4].peer]);
    assert!(site.ctl(0, &["member", "shrink", "--keep=m0,m1,m2"]).contains("The members are m0, m1, m2, m3."));
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_replicas_quota_does_not_stop_the_voters_writes() {
    let mut site = Site::new(1).bootstrap();
    site.start_replica(REPLICA, &["--read-replica", "--quota-backend-bytes=65536"]);
    await_page(&site.places[REPLICA], "/readyz", "200 OK");
    let error = ctl(&site.places[REPLICA].client, &["put", "large", &"x".repeat(65_536)]).expect_err("it is too large");
    assert!(error.contains("database space exceeded"), "{error}");
    assert_eq!(site.ctl(0, &["alarm", "list"]), "");
    ctl(&site.places[0].client, &["put", "key", "value"]).expect("the voter accepts writes");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_cluster_continues_from_a_replica_after_every_voter_is_lost() {
    let mut site = Site::new(3).bootstrap().with_replica();
    (0..3).for_each(|at| site.wipe(at));
    await_page(&site.places[REPLICA], "/readyz", "503");
    ctl(&site.places[REPLICA].client, &["--command-timeout=1s", "get", "key"]).expect_err("there is no quorum");
    assert_eq!(site.ctl(REPLICA, &["get", "key", "--consistency=s", "--print-value-only"]).trim(), "kept");
    site.await_status(REPLICA, "continue from m3");
    std::fs::write(site.places[REPLICA].data.join("force-new-cluster"), "").expect("the directory is writable");
    site.ctl(REPLICA, &["put", "other", "value"]);
    site.size = 4;
    (0..3).for_each(|at| site.start(at, &[]));
    site.await_full_strength();
}
