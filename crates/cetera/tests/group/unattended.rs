//! Tests what a member does about a filling quota, frequent restarts and expiring certificates.

use std::path::Path;
use std::time::Instant;

use cetera_testbed::wait::{eventually, retry};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use crate::ctl::Ctl as _;
use crate::group::{page, sole, three};

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn history_yields_before_the_quota_stops_writes() {
    let (cluster, value) = (three(&[]), "x".repeat(50_000));
    // Only one member has the flag, and it need not be the leader.
    for member in cluster.iter() {
        let flag = format!("--compact-when-full={}", member.name() == "two");
        member.start_with(&["--quota-backend-bytes=2000000", &flag]);
    }
    cluster.settle();
    // A write can outrun the compaction.
    (0..100).for_each(|_| drop(retry(&["database space exceeded"], || cluster[0].ctl(&["put", "key", &value]))));
    cluster[1].await_log("compacted the oldest history");
    assert!(cluster[0].ctl(&["get", "key", "--rev=2"]).expect_err("compacted").contains("compacted"));
    cluster[0].ctl(&["get", "key", "--rev=95"]).expect("recent history is kept");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_status_names_the_time_left_and_the_prefix_but_only_to_root_with_auth() {
    let (member, value) = (sole("one"), "x".repeat(20_000));
    member.start_with(&["--quota-backend-bytes=30000000"]).await_ready();
    member.ok(&["put", "/small/key", "v"]);
    let fill_until_named = |login: &[&str], prefix: &str| {
        let text = &format!("fastest-growing prefix is {prefix}");
        let client = member.client().login("root", "root").expect("a login");
        let (started, mut number) = (Instant::now(), 0);
        eventually(text, || {
            // The forecast needs 250 KB per second, however long each status command takes.
            let due = started.elapsed().as_millis() / 50;
            while number <= due {
                number += 1;
                client.put(&format!("{prefix}{number}"), &value).expect("a put");
            }
            let status = member.ctl(&[login, &["status"]].concat())?;
            if status.contains(text) { Ok(status) } else { Err(status) }
        })
    };
    let status = fill_until_named(&[], "/tenant/logs/");
    assert!(status.contains("writes will stop in about") && status.contains("cetera limit set"), "{status}");
    member.ctl(&["user", "add", "root:root"]).expect("a user");
    member.ctl(&["auth", "enable"]).expect("auth is enabled");
    fill_until_named(&["--user=root:root"], "/tenant/jobs/");
    assert!(!page(member.address(), "GET /cetera/status").contains("tenant"));
}

#[test]
fn a_member_that_is_killed_within_each_retention_period_compacts() {
    let member = sole("one");
    let plan = || std::fs::read(member.data_dir().join("member/compaction-plan")).ok();
    for _ in 0..40 {
        member.start_with(&["--auto-compaction-retention=3s"]).await_ready();
        member.ok(&["put", "key", "value"]);
        if member.ctl(&["get", "key", "--rev=1"]).is_err_and(|error| error.contains("compacted")) {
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
    let (mut member, files) = (sole("one"), dir.path().join("tls"));
    member.launch.has_peer_tls = true;
    write_certificate(&files, 2021);
    let flags = [("cert", "cert"), ("key", "key"), ("trusted-ca", "cert")];
    let flags = flags.map(|(flag, file)| format!("--peer-{flag}-file={}/{file}.pem", files.display()));
    member.start_with(&[&flags[0], &flags[1], &flags[2]]).await_ready();
    let status = eventually("the expiry to be reported", || {
        let status = page(member.address(), "GET /cetera/status");
        if status.contains("of one expired") { Ok(status) } else { Err(status) }
    });
    let metrics = page(member.address(), "GET /metrics");
    for flag in ["--peer-cert-file", "--peer-trusted-ca-file"] {
        assert!(status.contains(&format!("{flag} of one expired")) && status.contains("\"healthy\":false"), "{status}");
        let series = format!("cetera_tls_certificate_expiry_timestamp_seconds{{flag=\"{flag}\"");
        assert!(metrics.lines().any(|line| line.starts_with(&series) && line.ends_with(" 1609459200")), "{flag}");
    }
    write_certificate(&files, 3000);
    member.await_output(&["status"], |status| !status.contains("certificate"));
}

#[test]
fn a_generated_certificate_is_renewed_with_its_key() {
    let mut member = sole("one");
    member.launch.has_peer_tls = true;
    let (files, flags) = (member.data_dir().join("fixtures/peer"), ["--peer-auto-tls"]);
    member.start_with(&flags).await_ready().kill();
    write_certificate(&files, 2021);
    let read = || ["key.pem", "cert.pem"].map(|name| std::fs::read(files.join(name)).expect("a file"));
    let before = read();
    member.start_with(&flags).await_log("renewed the generated certificate");
    assert!(!member.await_ready().ok(&["status", "--wait=60s"]).contains("certificate"));
    assert_eq!((read()[0] == before[0], read()[1] == before[1]), (true, false));
}
