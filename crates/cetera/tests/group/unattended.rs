//! Tests what a member does about a filling quota, frequent restarts and expiring certificates.

use std::path::Path;

use cetera_testbed::wait::eventually;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use crate::group::member::{Place, ctl, page, until};
use crate::group::{cluster, three};

#[test]
fn history_yields_before_the_quota_stops_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let (places, value) = (three(&dir), "x".repeat(50_000));
    // Only one member has the flag, and it need not be the leader.
    let members = places.each_ref().map(|place| {
        let flag = format!("--compact-when-full={}", place.name == "two");
        place.start(&[&cluster(&places.each_ref()), "--quota-backend-bytes=2000000", &flag])
    });
    // The other two are a quorum, and could fill the quota before this member has started.
    members[1].await_serving();
    (0..100).for_each(|_| drop(until(&places[0].client, &["put", "key", &value], |_| true)));
    members[1].await_log("compacted the oldest history");
    assert!(ctl(&places[0].client, &["get", "key", "--rev=2"]).expect_err("compacted").contains("compacted"));
    ctl(&places[0].client, &["get", "key", "--rev=95"]).expect("recent history is kept");
}

#[test]
fn the_status_names_the_time_left_and_the_prefix_but_only_to_root_with_auth() {
    let dir = tempfile::tempdir().expect("a directory");
    let (place, value) = (Place::new("one", dir.path()), "x".repeat(20_000));
    let _member = place.start(&[&cluster(&[&place]), "--quota-backend-bytes=30000000", "--bcrypt-cost=4"]);
    until(&place.client, &["put", "/small/key", "v"], |_| true);
    let mut number = 0;
    let mut fill_until_named = |login: &[&str], prefix: &str| {
        let text = &format!("fastest-growing prefix is {prefix}");
        eventually(text, || {
            number += 1;
            ctl(&place.client, &[login, &["put", &format!("{prefix}{number}"), &value]].concat())?;
            let status = ctl(&place.client, &[login, &["status"]].concat())?;
            if status.contains(text) { Ok(status) } else { Err(status) }
        })
    };
    let status = fill_until_named(&[], "/tenant/logs/");
    assert!(status.contains("writes will stop in about") && status.contains("cetera limit set"), "{status}");
    ctl(&place.client, &["user", "add", "root:root"]).expect("a user");
    ctl(&place.client, &["auth", "enable"]).expect("auth is enabled");
    fill_until_named(&["--user=root:root"], "/tenant/jobs/");
    assert!(!page(&place.client, "GET /cetera/status").contains("tenant"));
}

#[test]
fn a_member_that_is_killed_within_each_retention_period_compacts() {
    let dir = tempfile::tempdir().expect("a directory");
    let place = Place::new("one", dir.path());
    let plan = || std::fs::read(place.data.join("member/compaction-plan")).ok();
    for _ in 0..40 {
        let _member = place.start(&[&cluster(&[&place]), "--auto-compaction-retention=3s"]);
        until(&place.client, &["put", "key", "value"], |_| true);
        if ctl(&place.client, &["get", "key", "--rev=1"]).is_err_and(|error| error.contains("compacted")) {
            return;
        }
        // Each check, of which a period has ten, saves the plan.
        for _ in 0..2 {
            let before = plan();
            cetera_testbed::wait::until("the plan is saved", || plan() != before);
        }
    }
    panic!("nothing was compacted");
}

/// Writes `cert.pem` and `key.pem`, valid until the start of `year`.
fn write_certificate(dir: &Path, year: i32) {
    let (mut params, key) = (CertificateParams::new(vec!["127.0.0.1".into()]).expect("a host"), KeyPair::generate());
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(year, 1, 1));
    let key = key.expect("a key");
    std::fs::create_dir_all(dir).expect("a directory");
    std::fs::write(dir.join("key.pem"), key.serialize_pem()).expect("a key file");
    std::fs::write(dir.join("cert.pem"), params.self_signed(&key).expect("a certificate").pem()).expect("a file");
}

#[test]
fn an_expired_certificate_is_reported_until_it_is_replaced() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut place, files) = (Place::new("one", dir.path()), dir.path().join("tls"));
    place.peer = place.peer.replace("http:", "https:");
    write_certificate(&files, 2021);
    let flags = [("cert", "cert"), ("key", "key"), ("trusted-ca", "cert")];
    let flags = flags.map(|(flag, file)| format!("--peer-{flag}-file={}/{file}.pem", files.display()));
    let member = place.start(&[&cluster(&[&place]), &flags[0], &flags[1], &flags[2]]);
    member.await_serving();
    let status = eventually("the expiry to be reported", || {
        let status = page(&place.client, "GET /cetera/status");
        if status.contains("of one expired") { Ok(status) } else { Err(status) }
    });
    let metrics = page(&place.client, "GET /metrics");
    for flag in ["--peer-cert-file", "--peer-trusted-ca-file"] {
        assert!(status.contains(&format!("{flag} of one expired")) && status.contains("\"healthy\":false"), "{status}");
        let series = format!("cetera_tls_certificate_expiry_timestamp_seconds{{flag=\"{flag}\"");
        assert!(metrics.lines().any(|line| line.starts_with(&series) && line.ends_with(" 1609459200")), "{flag}");
    }
    write_certificate(&files, 3000);
    until(&place.client, &["status"], |status| !status.contains("certificate"));
}

#[test]
fn a_generated_certificate_is_renewed_with_its_key() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut place = Place::new("one", dir.path());
    place.peer = place.peer.replace("http:", "https:");
    let (files, flags) = (place.data.join("fixtures/peer"), [&cluster(&[&place]), "--peer-auto-tls"]);
    place.start(&flags).await_serving();
    write_certificate(&files, 2021);
    let read = || ["key.pem", "cert.pem"].map(|name| std::fs::read(files.join(name)).expect("a file"));
    let (before, member) = (read(), place.start(&flags));
    member.await_log("renewed the generated certificate");
    assert!(!until(&place.client, &["status"], |_| true).contains("certificate"));
    assert_eq!((read()[0] == before[0], read()[1] == before[1]), (true, false));
}
