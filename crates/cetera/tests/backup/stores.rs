//! Tests servers and `cetera backup check` against stores with restrictions.

use cetera_testbed::s3::{Behavior, Conditions, NOT_IMPLEMENTED, R2_LOCK, S3Double};

use crate::backup::archive::{Archive, FAST, await_archived};

fn bucket(behavior: Behavior) -> (S3Double, Archive) {
    let server = S3Double::start(behavior).unwrap();
    let env = S3Double::CREDENTIALS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let archive = Archive { url: server.url(), env, ..Archive::new() };
    (server, archive)
}

/// Runs a check that must pass, and returns the operations that it warns about.
fn warnings(archive: &Archive) -> Vec<String> {
    let report = archive.json("check", &[]);
    let findings = report["checks"].as_array().unwrap().iter().filter(|check| check["result"] != "ok");
    let findings = findings.inspect(|check| assert!(check["result"] == "warning" && check["remedy"].is_string()));
    findings.map(|check| check["operation"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_locked_bucket_without_conditions_or_path_style_gets_a_backup() {
    let conditions = Conditions::Rejected(NOT_IMPLEMENTED);
    let (server, mut archive) =
        bucket(Behavior { object_lock: true, conditions, virtual_hosts_only: true, ..Behavior::default() });
    archive.url = archive.url.replace("127.0.0.1", "s3.localhost");
    assert_eq!(warnings(&archive), ["Refuse a second create"]);
    assert!(server.keys().is_empty());
    let cluster = archive.cluster(1, &FAST);
    let revision = await_archived(&cluster);
    assert_eq!(archive.restore(&[]).1["revision"], revision);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_bucket_lock_allows_a_backup_across_leaders() {
    survives_a_new_leader(Behavior { write_once: Some(R2_LOCK), ..Behavior::default() });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_policy_that_requires_conditions_allows_a_backup_across_leaders() {
    survives_a_new_leader(Behavior { conditions: Conditions::Required, ..Behavior::default() });
}

fn survives_a_new_leader(behavior: Behavior) {
    let (server, archive) = bucket(behavior);
    let cluster = archive.cluster(3, &FAST);
    let mut revisions = vec![await_archived(&cluster), await_archived(&cluster)];
    let leader = cluster.leader();
    cluster.members[leader].kill();
    revisions.push(await_archived(&cluster));
    for revision in revisions {
        assert_eq!(archive.restore(&["--to-revision", &revision.to_string()]).1["revision"], revision);
    }
    assert_eq!(archive.json("verify", &[])["timelines"].as_array().unwrap().len(), 1);
    assert!(server.keys().iter().any(|key| key.starts_with("prod/00000001/heads/")));
}

#[test]
fn check_leaves_no_trace_in_a_directory() {
    let mut archive = Archive::new();
    archive.url += "/new/cluster";
    assert!(warnings(&archive).is_empty());
    assert_eq!(std::fs::read_dir(archive.root()).unwrap().count(), 0);

    std::fs::write(archive.root().join("new"), "").unwrap();
    let output = archive.run("check", &[]).unwrap_err();
    assert!(output.starts_with("failed   List the archive") && output.contains("skipped  Delete objects"), "{output}");
}

#[test]
fn check_passes_a_write_once_bucket_with_advice() {
    let (_server, archive) = bucket(Behavior { write_once: Some(R2_LOCK), ..Behavior::default() });
    assert_eq!(warnings(&archive), ["Replace an object", "Delete objects"]);
}

#[test]
fn check_names_the_cause_and_the_remedy() {
    for (refusal, remedy) in [((400, "KMS.DisabledException"), "key policy"), ((403, "AccessDenied"), "s3:PutObject")] {
        let (_server, archive) = bucket(Behavior { broken: Some(refusal), ..Behavior::default() });
        let output = archive.run("check", &[]).unwrap_err();
        assert!(output.starts_with("ok       List the archive") && output.contains(refusal.1), "{output}");
        assert!(output.lines().any(|line| line.contains("Remedy: ") && line.contains(remedy)), "{output}");
    }
}
