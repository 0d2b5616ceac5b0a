//! Tests that bad input and lost data produce an explanation and no change.

use super::{FLAGS, Site, await_page};
use crate::ctl::Ctl as _;
use crate::group::{listing, sole};

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_bootstrap_waits_for_every_member_and_for_equal_lists() {
    let site = Site::new(3);
    (0..2).for_each(|at| site.start(at, &[]));
    site.hosts[0].await_log("m2 is unreachable");
    await_page(&site.hosts[0], "/livez", "200 OK");
    site.start(2, &[&listing(&site.hosts[1..3])]);
    assert_eq!(site.await_status(0, "m2 has a different --initial-cluster"), Some(1));
    site.start(2, &["--initial-cluster-bootstrap=false"]);
    site.await_status(0, "--initial-cluster-bootstrap is false");
    let nested = site.hosts[2].data_dir().join("data/member");
    std::fs::create_dir_all(&nested).expect("the directory is writable");
    site.start(2, &[]);
    site.await_status(0, "its data directory contains another one");
    site.hosts[2].wipe();
    assert!(site.hosts.iter().all(|member| !member.log().contains("starting local member")));
    site.start(2, &[]);
    site.await_status(0, "is healthy");
}

#[test]
fn a_duplicate_name_or_a_wrong_token_changes_nothing() {
    let site = Site::new(3).bootstrap();
    let before = site.hosts[0].ok(&["member", "list"]);
    let twin = sole("m2");
    twin.start_with(&[&FLAGS[..], &[&listing([&site.hosts[0], &site.hosts[1], &twin])]].concat());
    await_page(&twin, "/readyz", "Duplicate name");
    await_page(&twin, "/health", r#"{"health":"false","reason":"This member is not ready. "#);
    site.start(3, &[&listing(&site.hosts[..4]), "--initial-cluster-token=other"]);
    await_page(&site.hosts[3], "/readyz", "--initial-cluster-token differs");
    site.start(2, &[]);
    site.await_full_strength();
    assert_eq!(site.hosts[0].ok(&["member", "list"]), before);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_volume_from_another_cluster_is_kept_and_never_served() {
    let site = Site::new(1).bootstrap();
    let foreign = site.hosts.dir.path().join("foreign");
    site.hosts[0].kill();
    std::fs::rename(site.hosts[0].data_dir(), &foreign).expect("the volume moves");
    let site = Site { size: 3, ..site }.bootstrap();
    let before = site.hosts[0].ok(&["member", "list"]);
    // The volume was created at the first address.
    for (at, expected) in [(1, "belongs to member m0"), (0, "from a different cluster or history")] {
        site.hosts[at].kill();
        site.await_status(2, "is available but degraded");
        site.start(at, &[&format!("--data-dir={}", foreign.display())]);
        let (status, log) = site.hosts[at].await_exit();
        assert_eq!(status.code(), Some(1), "{log}");
        assert!(log.contains(expected) && !log.contains("ready to serve client requests"), "{log}");
        site.start(at, &[]);
        site.await_full_strength();
    }
    assert_eq!(site.hosts[0].ok(&["member", "list"]), before);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_lost_majority_waits_for_the_operator() {
    let site = Site::new(3).bootstrap();
    let request = site.hosts[2].data_dir().join("force-new-cluster");
    site.hosts[2].kill();
    std::fs::write(&request, "").expect("the directory is writable");
    site.start(2, &[]);
    site.hosts[2].await_log("ignoring the file force-new-cluster");
    (0..2).for_each(|at| site.hosts[at].wipe());
    site.start_all();
    site.hosts[0].await_log("--force-new-cluster");
    for at in 0..3 {
        assert_eq!(site.await_status(at, "continue from m2, which has the newest"), Some(1));
    }
    site.hosts[0].ctl(&["get", "key", "--consistency=s", "--command-timeout=200ms"]).expect_err("no store");

    std::fs::write(&request, "").expect("the directory is writable");
    site.await_full_strength();
    let before = site.hosts[0].ok(&["member", "list"]);
    site.hosts.kill_all();
    site.start_all();
    site.await_full_strength();
    assert_eq!(site.hosts[0].ok(&["member", "list"]), before);
}
