//! Tests `cetera migrate check`, `status` and `finalize` against running clusters.

use std::process::{Command, Stdio};

use cetera_testbed::wait::{eventually, until};
use cetera_testbed::{Cluster, Member};
use serde_json::{Value, json};

use crate::ctl::Ctl as _;
use crate::programs::Implementation::{Cetera, Etcd};
use crate::programs::etcd_minor;

const FAST: [&str; 2] = ["--heartbeat-interval=20", "--election-timeout=200"];

/// Runs a command with `member` as its only endpoint. Returns the report, after checking it against the exit code.
fn migrate(member: &Member, arguments: &[&str]) -> Value {
    let mut command = Command::new(Cetera.program());
    command.args(["migrate", "-w", "json"]).args(arguments).stdin(Stdio::null());
    let output = command.env_clear().env("ETCDCTL_ENDPOINTS", member.launch.address()).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(output.status.code(), Some(i32::from(report["ok"] != true)), "{report:#}");
    let is_actionable = |finding: &Value| finding["severity"] == "note" || finding["remedy"] != "";
    assert!(report["findings"].as_array().unwrap().iter().all(is_actionable), "{report:#}");
    report
}

#[track_caller]
fn succeed(member: &Member, arguments: &[&str]) -> Value {
    let report = migrate(member, arguments);
    assert_eq!(report["ok"], true, "{report:#}");
    report
}

fn codes<'a>(report: &'a Value, severity: &str) -> Vec<&'a str> {
    let findings = report["findings"].as_array().unwrap().iter().filter(|finding| finding["severity"] == severity);
    findings.map(|finding| finding["code"].as_str().unwrap()).collect()
}

fn column(members: &Value, name: &str) -> Value {
    members.as_array().unwrap().iter().map(|member| member[name].clone()).collect()
}

fn enable_auth(cluster: &mut Cluster) {
    let member = &cluster[0];
    for line in ["user add root:pw", "user grant-role root root", "user add guest:pw", "put a b", "auth enable"] {
        member.ctl(&line.split(' ').collect::<Vec<_>>()).unwrap();
    }
    cluster.set_user("root", "pw");
}

#[test]
fn a_cluster_that_never_ran_etcd_has_nothing_to_migrate() {
    let cluster = Cluster::start(Cetera, 1, &FAST);
    let member = &cluster[0];
    let report = succeed(member, &["check", member.launch.data_dir.to_str().unwrap()]);
    assert_eq!((&report["procedure"], &report["directory"]["contents"]), (&json!("none"), &json!("cetera")));
    assert_eq!(succeed(member, &["status", "--wait"])["finalized"], true);
    assert_eq!(succeed(member, &["finalize"])["changed"], false);

    // With a directory, only endpoints on the command line have to respond.
    cluster[0].kill();
    let member = &cluster[0];
    let check = ["check", "--dial-timeout=200ms", "--command-timeout=200ms", member.launch.data_dir.to_str().unwrap()];
    assert!(codes(&succeed(member, &check), "unchecked").contains(&"no-endpoint"));
    let endpoints = format!("--endpoints={}", member.launch.address());
    assert_eq!(codes(&migrate(member, &[&check[..], &[endpoints.as_str()]].concat()), "blocker"), ["no-endpoint"]);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn check_reports_what_it_can_about_an_etcd_cluster() {
    let mut cluster = Cluster::start(Etcd, 3, &[]);
    enable_auth(&mut cluster);
    let leader = cluster.leader();
    let member = &cluster[leader];
    let dir = member.launch.data_dir.to_str().unwrap().to_owned();
    succeed(member, &["status", "--wait", "--user=root:pw"]);
    let report = succeed(member, &["check", "--user=root:pw", "--data-dir", &dir]);
    assert_eq!(report["procedure"], if etcd_minor() == 5 { "stop_all" } else { "rolling" });
    assert_eq!(column(&report["cluster"]["members"], "implementation"), json!(["etcd", "etcd", "etcd"]));
    for fact in ["auth_enabled", "hashes_agree", "tolerates_one_down"] {
        assert_eq!(report["cluster"][fact], true, "{fact}");
    }
    assert_eq!((&report["directory"]["in_use"], &report["directory"]["name"]), (&json!(true), &json!(member.name())));

    let report = migrate(member, &["check", "--user=guest:pw", "--", "--enable-v2"]);
    assert_eq!(codes(&report, "blocker"), ["flag-rejected", "permission"]);
    assert_eq!(report["cluster"]["hashes_agree"], Value::Null);
    assert_eq!(codes(&migrate(member, &["check"]), "blocker"), ["permission"]);

    let stopped = (leader + 1) % 3;
    cluster[stopped].kill();
    let report = migrate(&cluster[leader], &["check", "--user=root:pw", "--dial-timeout=4s"]);
    assert_eq!(codes(&report, "blocker"), ["unreachable"]);
    assert_eq!(report["cluster"]["members"][stopped]["reachable"], false);
    assert_eq!(report["cluster"]["tolerates_one_down"], false);
    let report = migrate(&cluster[leader], &["status", "--user=root:pw", "--wait", "--timeout=100ms"]);
    assert_eq!(codes(&report, "blocker").last(), Some(&"timeout"));
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn status_leads_through_a_rolling_migration_and_finalize_ends_it() {
    assert!(etcd_minor() > 5, "this test needs etcd 3.6 or newer, because 3.5 cannot share a cluster with Cetera");
    let mut cluster = Cluster::start(Etcd, 3, &[]);
    cluster[0].client().put("a", "b").unwrap();
    let mut report = succeed(&cluster[0], &["status", "--wait"]);
    assert_eq!(report["phase"], "not_started");
    for remaining in (1..=3).rev() {
        let at = cluster.iter().position(|member| report["next_member"] == member.name()).unwrap();
        if remaining == 1 {
            let refusal = migrate(&cluster[at], &["finalize"]);
            assert_eq!(refusal["findings"][0]["subjects"], json!([cluster[at].name()]));
        }
        cluster[at].stop();
        cluster[at].start_as(Cetera);
        report = succeed(&cluster[0], &["status", "--wait", "--timeout=60s"]);
        assert_eq!(
            (&report["phase"], &report["members"][at]["implementation"]),
            (&json!("migrating"), &json!("cetera"))
        );
        assert_eq!(column(&report["members"], "hash"), json!(["agrees", "agrees", "agrees"]));
    }
    assert_eq!(succeed(&cluster[0], &["finalize"])["changed"], true);
    assert_eq!(succeed(&cluster[0], &["status", "--wait"])["finalized"], true);
}

#[test]
fn status_finds_a_lost_directory_through_that_member_alone() {
    let mut cluster = Cluster::start(Cetera, 3, &[]);
    enable_auth(&mut cluster);
    let status = ["status", "--wait", "--timeout=60s", "--user=root:pw"];
    succeed(&cluster[0], &status);
    until("the directory is deleted", || std::fs::remove_dir_all(cluster[0].data_dir()).is_ok());
    cluster[0].await_log("the data directory was deleted");
    let report = migrate(&cluster[0], &status);
    let blockers = codes(&report, "blocker");
    assert!(blockers.contains(&"directory-lost") && !blockers.contains(&"timeout"), "{report:#}");
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_member_without_its_directory_outlives_a_recovery_that_etcd_forces() {
    let mut cluster = Cluster::start(Etcd, 3, &[]);
    cluster[0].stop();
    cluster[0].start_as(Cetera);
    succeed(&cluster[2], &["status", "--wait", "--timeout=60s"]);
    cluster[2].stop();
    eventually("a write without that member", || cluster[0].ctl(&["put", "key", "latest"]));
    cluster[1].kill();
    until("the directory is deleted", || std::fs::remove_dir_all(cluster[0].data_dir()).is_ok());
    cluster[0].await_log("the data directory was deleted");

    cluster[2].start_with(&["--force-new-cluster"]);
    cluster[0].await_log("this member keeps running");
    let endpoint = cluster[0].launch.address().to_string();
    until("the status reports the removal", || {
        let status = Command::new(Cetera.program()).args(["status", "--endpoints", &endpoint]).output();
        String::from_utf8_lossy(&status.expect("the binary runs").stdout).contains("It has been removed")
    });
    let scratch = tempfile::tempdir().expect("a directory");
    let file = scratch.path().join("last.db");
    cluster[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
    assert!(std::fs::read(file).expect("a snapshot").windows(6).any(|bytes| bytes == b"latest"));
}

/// Such a member applies no login, so it cannot return its own status.
#[test]
#[ignore = "needs REAL_ETCD"]
fn status_finds_a_lost_directory_although_that_member_rejects_new_tokens() {
    for converted in 1..=3 {
        let mut cluster = Cluster::start(Etcd, 3, &[]);
        enable_auth(&mut cluster);
        let status = ["status", "--wait", "--timeout=60s", "--user=root:pw"];
        for at in 0..converted {
            cluster[at].stop();
            cluster[at].start_as(Cetera);
            succeed(&cluster[2], &status);
        }
        until("the directory is deleted", || std::fs::remove_dir_all(cluster[0].data_dir()).is_ok());
        cluster[0].await_log("the data directory was deleted");
        eventually("a write without that member", || cluster[2].ctl(&["put", "a", "c"]));
        let report = migrate(&cluster[2], &status);
        assert_eq!(codes(&report, "blocker"), ["directory-lost"], "{report:#}");
        assert_eq!(migrate(&cluster[2], &["check", "--user=root:pw"])["cluster"]["tolerates_one_down"], false);
        let refusal = migrate(&cluster[2], &["finalize", "--user=root:pw"]).to_string();
        assert!(refusal.contains("data directory") && !refusal.contains("outcome-unknown"), "{refusal}");
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn compression_starts_only_after_the_migration_is_finalized() {
    let mut cluster = Cluster::start(Etcd, 1, &FAST);
    let member = &mut cluster.members[0];
    member.client().put("a", "b").unwrap();
    member.stop();
    member.launch.flags.push("--compression=on".to_owned());
    member.start_as(Cetera).await_ready();
    assert_eq!(succeed(member, &["status", "--wait"])["finalized"], false);
    assert!(member.http_get("/cetera/status").unwrap().contains("compression once the migration is finalized"));
    assert_eq!(succeed(member, &["finalize"])["changed"], true);
    member.await_log("started compression");
}
