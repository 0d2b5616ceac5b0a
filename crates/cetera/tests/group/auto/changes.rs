//! Tests replacing, adding and removing members.

use std::process::Command;

use cetera_testbed::cluster::{NOT_IN_SYNC, UNHEALTHY};
use cetera_testbed::shell::run;
use cetera_testbed::wait::retry;

use super::{Site, await_page};
use crate::ctl::{Ctl as _, ctl};
use crate::group::listing;
use crate::programs::CETERA;

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_existing_cluster_adopts_auto_and_replaces_every_member() {
    let mut site = Site { flags: vec!["--initial-cluster-state=new".to_owned()], ..Site::new(3) }.bootstrap();
    site.flags.clear();
    for at in 0..3 {
        site.start(at, &[]);
        await_page(&site.hosts[at], "/readyz", "200 OK");
    }
    for at in 0..3 {
        let old = site.id(at, at);
        site.hosts[at].wipe();
        site.start(at, &[]);
        site.await_full_strength();
        assert_ne!(site.id(at, at), old);
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_cluster_grows_shrinks_and_grows_again_on_the_same_volumes() {
    let mut site = Site { flags: vec!["--wal-dir={}.wal".to_owned()], ..Site::new(1) }.bootstrap();
    site.size = 3;
    (1..3).for_each(|at| site.start(at, &[]));
    site.await_full_strength();
    let endpoints = site.endpoints();
    ctl(&endpoints, &["move-leader", &site.id(0, 2)]).expect("a transfer");
    site.hosts.settle();

    let error = ctl(&endpoints, &["member", "shrink", "--keep=m0,typo"]).expect_err("a name is unknown");
    assert!(error.contains("no member is called"), "{error}");
    let output = site.hosts[2].ctl(&["member", "shrink", "--keep=m0"]).expect("it shrinks");
    assert_eq!(output.matches("Removed").count(), 2, "{output}");
    for at in 1..3 {
        await_page(&site.hosts[at], "/readyz", "It was removed from the cluster");
        await_page(&site.hosts[at], "/livez", "200 OK");
    }
    site.size = 1;
    site.await_full_strength();

    site.size = 3;
    (1..3).for_each(|at| site.start(at, &[]));
    site.await_full_strength();
    let status = run(Command::new(CETERA).args(["util", "snapshot", "status", "-w=json"]).arg(&site.set_aside(1)[0]));
    assert!(status.as_ref().is_ok_and(|status| status.contains("\"totalKey\":1")), "{status:?}");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_wiped_member_whose_list_predates_the_others_rejoins() {
    let mut site = Site::new(1).bootstrap();
    site.size = 3;
    (1..3).for_each(|at| site.start(at, &[]));
    site.await_full_strength();
    site.hosts[0].wipe();
    site.start(0, &[&listing([&site.hosts[0]])]);
    site.await_full_strength();
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_that_was_removed_while_it_was_down_rejoins_and_keeps_its_data() {
    let site = Site::new(3).bootstrap();
    site.hosts[2].kill();
    assert_eq!(site.await_status(0, "m2 is down"), Some(1));
    site.await_status(1, "cannot survive another failure");
    site.hosts.settle();
    retry(UNHEALTHY, || site.hosts[0].ctl(&["member", "remove", &site.id(0, 2)]));
    site.start(2, &[]);
    site.await_full_strength();
    assert_eq!(site.set_aside(2).len(), 1);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_starting_member_is_unready_while_the_cluster_cannot_lose_another() {
    let site = Site::new(3).bootstrap();
    site.hosts[2].kill();
    site.start(1, &[]);
    await_page(&site.hosts[1], "/readyz?exclude=fault_tolerance", "200 OK");
    await_page(&site.hosts[1], "/readyz", "[-]fault_tolerance failed");
    await_page(&site.hosts[0], "/readyz", "200 OK");
    site.start(2, &[]);
    site.await_full_strength();
}

pub(super) fn with_auth(mut site: Site) -> Site {
    let file = site.hosts.dir.path().join("password");
    std::fs::write(&file, "secret\r\n").expect("the directory is writable");
    site.flags.push(format!("--root-password-file={}", file.display()));
    site.hosts.set_user("root", "secret");
    site
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn with_auth_and_no_peer_certificates_only_known_addresses_join() {
    let mut site = with_auth(Site::new(3)).bootstrap();
    let error = ctl(site.hosts[0].address(), &["get", "key"]).expect_err("it needs a login");
    assert!(error.contains("user name is empty"), "{error}");
    site.size = 4;
    site.start(3, &[]);
    await_page(&site.hosts[3], "/readyz", "needs a verified peer certificate");
    retry(UNHEALTHY, || {
        site.hosts[0].ctl(&["member", "add", "m3", "--learner", "--peer-urls", &site.hosts[3].peer_url()])
    });
    site.hosts[3].await_log("ready to serve client requests");

    // The operator's learner neither blocks a replacement nor is promoted along with it.
    site.hosts[1].wipe();
    site.start(1, &[]);
    await_page(&site.hosts[1], "/readyz", "200 OK");
    site.await_status(0, "m3 is a learner");
    retry(&[NOT_IN_SYNC, UNHEALTHY].concat(), || site.hosts[0].ctl(&["member", "promote", &site.id(0, 3)]));
    site.await_full_strength();
}

fn with_peer_tls(mut site: Site) -> Site {
    site.hosts.iter_mut().for_each(|member| member.launch.has_peer_tls = true);
    for (flag, file) in [("cert", "usual"), ("key", "usual"), ("trusted-ca", "ca")] {
        site.flags
            .push(format!("--peer-{flag}-file={}/../tls/tests/certificates/{file}.pem", env!("CARGO_MANIFEST_DIR")));
    }
    site
}

#[test]
fn with_auth_a_verified_peer_joins_at_a_new_address() {
    let site = Site { size: 2, ..with_peer_tls(with_auth(Site::new(1))).bootstrap() };
    site.start(1, &[]);
    site.await_full_strength();
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn one_weak_member_neither_starts_a_cluster_nor_admits_another() {
    let site = with_peer_tls(Site::new(2));
    let plain = |at: usize, spare: usize| {
        format!(
            "--listen-peer-urls={},{}",
            site.hosts[at].peer_url(),
            site.hosts[spare].peer_url().replace("https:", "http:")
        )
    };
    let (second, third) = (plain(1, 3), plain(2, 4));
    site.start(0, &[]);
    site.start(1, &[&second, "--initial-cluster-state=new"]);
    site.await_status(0, "m1 would protect the data less than m0");

    let mut site = site.bootstrap();
    site.start(1, &[&second]);
    site.await_full_strength();
    ctl(&site.endpoints(), &["move-leader", &site.id(0, 1)]).expect("a transfer");
    site.size = 3;
    site.start(2, &[&third]);
    site.await_status(2, "m2 is empty. It does not require peer certificates");
}
