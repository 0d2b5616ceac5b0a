//! Tests that bad input and lost data produce an explanation and no change.

use super::{FLAGS, Site, await_page};
use crate::group::cluster;
use crate::group::member::{Place, ctl};

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_bootstrap_waits_for_every_member_and_for_equal_lists() {
    let mut site = Site::new(3);
    (0..2).for_each(|at| site.start(at, &[]));
    site.member(0).await_log("m2 is unreachable");
    await_page(&site.places[0], "/livez", "200 OK");
    site.start(2, &[&cluster(&site.places.each_ref()[1..3])]);
    assert_eq!(site.await_status(0, "m2 has a different --initial-cluster"), Some(1));
    site.start(2, &["--initial-cluster-bootstrap=false"]);
    site.await_status(0, "--initial-cluster-bootstrap is false");
    let nested = site.places[2].data.join("data/member");
    std::fs::create_dir_all(&nested).expect("the directory is writable");
    site.start(2, &[]);
    site.await_status(0, "its data directory contains another one");
    site.wipe(2);
    assert!(site.members.iter().flatten().all(|member| !member.log().contains("starting local member")));
    site.start(2, &[]);
    site.await_status(0, "is healthy");
}

#[test]
fn a_duplicate_name_or_a_wrong_token_changes_nothing() {
    let mut site = Site::new(3).bootstrap();
    let before = site.ctl(0, &["member", "list"]);
    let twin = Place::new("m2", &site.dir.path().join("twin"));
    let _twin = twin.start(&[&FLAGS[..], &[&cluster(&[&site.places[0], &site.places[1], &twin])]].concat());
    await_page(&twin, "/readyz", "Duplicate name");
    await_page(&twin, "/health", r#"{"health":"false","reason":"This member is not ready. "#);
    site.start(3, &[&cluster(&site.places.each_ref()[..4]), "--initial-cluster-token=other"]);
    await_page(&site.places[3], "/readyz", "--initial-cluster-token differs");
    site.start(2, &[]);
    site.await_full_strength();
    assert_eq!(site.ctl(0, &["member", "list"]), before);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_volume_from_another_cluster_is_kept_and_never_served() {
    let mut site = Site::new(1).bootstrap();
    let foreign = site.dir.path().join("foreign");
    site.members[0] = None;
    std::fs::rename(&site.places[0].data, &foreign).expect("the volume moves");
    let mut site = Site { size: 3, ..site }.bootstrap();
    let before = site.ctl(0, &["member", "list"]);
    // The volume was created at the first address.
    for (at, expected) in [(1, "belongs to member m0"), (0, "from a different cluster or history")] {
        site.members[at] = None;
        site.await_status(2, "is available but degraded");
        site.start(at, &[&format!("--data-dir={}", foreign.display())]);
        let (status, log) = site.members[at].take().expect("it was started").await_exit();
        assert_eq!(status.code(), Some(1), "{log}");
        assert!(log.contains(expected) && !log.contains("ready to serve client requests"), "{log}");
        site.start(at, &[]);
        site.await_full_strength();
    }
    assert_eq!(site.ctl(0, &["member", "list"]), before);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_lost_majority_waits_for_the_operator() {
    let mut site = Site::new(3).bootstrap();
    let request = site.places[2].data.join("force-new-cluster");
    site.members[2] = None;
    std::fs::write(&request, "").expect("the directory is writable");
    site.start(2, &[]);
    site.member(2).await_log("ignoring the file force-new-cluster");
    (0..2).for_each(|at| site.wipe(at));
    site.start_all();
    site.member(0).await_log("--force-new-cluster");
    for at in 0..3 {
        assert_eq!(site.await_status(at, "continue from m2, which has the newest"), Some(1));
    }
    ctl(&site.places[0].client, &["get", "key", "--consistency=s", "--command-timeout=200ms"]).expect_err("no store");

    std::fs::write(&request, "").expect("the directory is writable");
    site.await_full_strength();
    let before = site.ctl(0, &["member", "list"]);
    site.members = Default::default();
    site.start_all();
    site.await_full_strength();
    assert_eq!(site.ctl(0, &["member", "list"]), before);
}
