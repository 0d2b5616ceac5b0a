//! Data directories written by released commits open completely and keep working. `released/make` (7e0cdb9),
//! `released/make-15e4bcb` and `released/make-227d53df` generated them and recorded the old servers' responses.
//!
//! `interfaces` opens the data of later releases, and checks the rest of what the stability page promises.

mod interfaces;

use std::fs::File;
use std::path::Path;
use std::process::Command;

use cetera_testbed::wait::retry;
use cetera_testbed::{Cluster, Member};

use crate::ctl::Ctl as _;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");

/// Prepares members on unpacked directories. They keep their recorded addresses, which count up from 127.0.77.`first`.
fn prepare(directory: &Path, names: &[&str], first: usize, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::named(CETERA, names, flags);
    for (member, host) in cluster.iter_mut().zip(first..) {
        member.launch.data_dir = directory.join(member.name());
        let place = &mut member.launch.place;
        [place.client, place.peer, place.advertised] =
            [24_379, 24_380, 24_380].map(|port| format!("127.0.77.{host}:{port}"));
    }
    cluster.update_initial_cluster();
    cluster
}

fn start(directory: &Path, names: &[&str], flags: &[&str]) -> Cluster {
    let cluster = prepare(directory, names, 1, flags);
    cluster.start_all().settle();
    cluster
}

/// Works like [`start`] for the directories of 15e4bcb, in which auth is enabled.
fn start_as_root(directory: &Path, names: &[&str]) -> Cluster {
    let mut cluster = prepare(directory, names, 1, &[]);
    cluster.set_user("root", "secret");
    cluster.start_all().settle();
    cluster
}

/// Adds two members to a sole member, and checks that all three have the same data.
fn grow(cluster: &mut Cluster) {
    for _ in 0..2 {
        let joiner = cluster.add(false);
        cluster[joiner].start();
        cluster.settle();
        cluster[joiner].ok(&["put", "joined", cluster[joiner].name()]);
    }
    assert_equal(cluster);
    for member in cluster.iter() {
        assert!(!member.data_dir().join("member/wrong-state").exists(), "{} was repaired", member.name());
    }
}

/// Repeats the recorded commands, and compares their output.
fn assert_says(member: &Member, recorded: &str) {
    let questions: Vec<_> = recorded.split("$ ").skip(1).collect();
    assert!(questions.len() > 4, "{recorded}");
    for question in questions {
        let (question, then) = question.split_once('\n').expect("an answer");
        let words: Vec<&str> = question.split_whitespace().collect();
        let [now, then] = [&*member.ok(&words), then].map(|answer| without(&PASSING, answer));
        assert_eq!(now, then, "{question}");
    }
}

/// Changes two keys, and returns the resulting state.
fn write(member: &Member) -> String {
    member.ok(&["put", "app/1", "of today"]);
    member.ok(&["del", "txn/a"]);
    everything(member)
}

fn everything(member: &Member) -> String {
    // The first one waits for all that any member has acknowledged.
    let all = ["get a --from-key -w json", "endpoint hashkv -w json", "member list -w json"];
    all.map(|line| without(&PASSING, &member.ok(&line.split(' ').collect::<Vec<_>>()))).concat()
}

fn assert_equal(members: &[Member]) {
    let data: Vec<_> = members.iter().map(|member| without(&ANSWERER, &everything(member))).collect();
    assert!(data.iter().all(|other| *other == data[0]), "{data:#?}");
}

const THREE: &[&str] = &["m1", "m2", "m3"];
/// What any start changes: terms, and the time that leases have left.
const PASSING: [&str; 2] = ["raft_term", "ttl"];
/// Who answered.
const ANSWERER: [&str; 2] = ["member_id", "Endpoint"];

/// An answer in JSON without the values of these fields.
fn without(fields: &[&str], answer: &str) -> String {
    fields.iter().fold(answer.to_owned(), |text, field| {
        let name = format!("\"{field}\":");
        let mut parts = text.split(&name);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| text + &name + part.trim_start_matches(|next| next != ',' && next != '}'))
    })
}

/// Unpacks directories. The lock keeps their addresses to one test at a time on this machine, until both are dropped.
fn unpack(name: &str) -> (File, tempfile::TempDir) {
    // Another user may own the file, and locking needs only read access.
    let path = std::env::temp_dir().join("cetera-released.lock");
    let lock = File::open(&path).or_else(|_| File::create(&path)).expect("a file for the lock");
    lock.lock().expect("a lock");
    let folder = tempfile::tempdir().expect("a folder");
    let packed = format!("{}/tests/released/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let status = Command::new("tar").args(["-xzf", &packed, "-C"]).arg(folder.path()).status();
    assert!(status.expect("tar runs").success());
    (lock, folder)
}

#[test]
fn a_member_opens_whole_and_goes_on() {
    let (_lock, folder) = unpack("one");
    let mut cluster = start(folder.path(), &["one"], &[]);
    let member = &cluster[0];
    assert_says(member, include_str!("released/one.txt"));
    // Its store was full.
    member.ok(&["alarm", "disarm"]);
    let written = write(member);
    cluster.start_all().settle();
    assert_eq!(everything(member), written);
    grow(&mut cluster);
}

#[test]
fn a_group_opens_whole_and_goes_on() {
    let (_lock, folder) = unpack("three");
    let members = start(folder.path(), THREE, &[]);
    assert_says(&members[0], include_str!("released/three.txt"));
    let written = write(&members[1]);
    members.start_all().settle();
    for member in members.iter() {
        assert_eq!(without(&ANSWERER, &everything(member)), without(&ANSWERER, &written));
    }
}

/// The responses recorded in `restored.txt` are the same on every member.
fn assert_has_restored_data(members: &[Member]) {
    members.iter().for_each(|member| assert_says(member, include_str!("released/restored.txt")));
}

#[test]
fn a_restored_member_grows_to_three() {
    for name in ["unstarted", "started"] {
        let (_lock, folder) = unpack("restored");
        let mut cluster = start_as_root(folder.path(), &[name]);
        grow(&mut cluster);
        assert_has_restored_data(&cluster);
    }
}

/// Only m1 has the restored data: the old release let m2 and m3 join without it.
#[test]
fn members_that_joined_without_the_restored_data_are_repaired() {
    let (_lock, folder) = unpack("diverged");
    let members = start_as_root(folder.path(), THREE);
    members.iter().for_each(|member| _ = member.await_output(&["get", "app/1"], |found| found.contains("round 3")));
    assert_has_restored_data(&members);
    assert!(members[2].ok(&["get", "later"]).contains("after the members joined"));
    assert_equal(&members);
    assert!(!folder.path().join("m1/member/wrong-state").exists());
}

/// The members joined with `--max-learners=3`, which their logs do not record.
#[test]
fn a_migrated_cluster_keeps_its_members_without_the_learner_limit() {
    let (_lock, folder) = unpack("migrated");
    let members = start(folder.path(), THREE, &[]);
    members[0].ok(&["put", "upgraded", "yes"]);
    assert_eq!(members[0].ok(&["member", "list"]).matches(", false\n").count(), 3);
    assert_eq!(members[2].ok(&["get", "a", "z", "--keys-only"]), "after\n\nbefore\n\nupgraded\n\n");
    assert_equal(&members);
}

#[test]
fn an_archive_restores_although_the_learner_limit_changed_after_its_base() {
    let (_lock, folder) = unpack("archive");
    let cetera = |arguments: &[&str]| {
        let output = Command::new(CETERA).args(arguments).current_dir(&folder).output().expect("the binary runs");
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let url = format!("file://{}/archive", folder.path().display());
    cetera(&["backup", "verify", &url]);
    cetera(&["backup", "restore", &url, "--output", "latest.db"]);
    let keys = cetera(&["ctl", "export", "", "--snapshot", "latest.db"]);
    assert!(keys.contains("\"before\"") && keys.contains("\"after\""), "{keys}");
}

#[test]
fn an_archive_is_continued() {
    let (_lock, folder) = unpack("continued");
    let (url, key) = (format!("file://{}/encrypted", folder.path().display()), folder.path().join("key"));
    let cetera = |arguments: &[&str]| {
        let output = Command::new(CETERA).args(arguments).current_dir(&folder).output().expect("the binary runs");
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned()).ok_or(output)
    };
    let backup = |arguments: &[&str]| cetera(&[&["backup"], arguments, &[&url, "--key-file=key"]].concat());
    backup(&["verify"]).expect("the old archive is intact");
    let flags = [
        &format!("--backup-url={url}")[..],
        &format!("--backup-key-file={}", key.display()),
        "--backup-interval=200ms",
    ];
    let members = start(folder.path(), &["a1", "a2", "a3"], &flags);
    members[0].ok(&["put", "after", "the upgrade"]);
    retry(&["cannot restore revision 3"], || {
        backup(&["restore", "--timeline=1", "--to-revision=3", "--output=latest.db"])
    });
    let keys = cetera(&["ctl", "export", "", "--snapshot", "latest.db"]).expect("an export");
    assert!(keys.contains("\"before\"") && keys.contains("\"after\""), "{keys}");
    assert!(!backup(&["verify"]).expect("the archive is intact").contains("Timeline 2"));
}

/// The old release granted a range for that permission. Its writes remain, but the permission now grants nothing.
#[test]
fn a_restored_permission_with_an_empty_key_grants_nothing() {
    let (_lock, folder) = unpack("keyless");
    for _ in 0..2 {
        let mut cluster = start_as_root(folder.path(), &["keyless"]);
        assert!(cluster[0].value("key").contains("before the upgrade"));
        cluster.set_user("legacy", "secret");
        for command in [&["get", "key"][..], &["put", "key", "after the upgrade"], &["del", "key"]] {
            let error = cluster[0].ctl(command).expect_err("it is denied");
            assert!(error.contains("permission denied"), "{command:?}: {error}");
        }
    }
}
