//! Tests how the program exits when it cannot start or continue: with code 1 and one line that gives the reason.

mod directories;
mod offline;
mod site;
mod terminal;
mod usage;
mod wal_dir;

use std::path::Path;

use cetera_testbed::Member;
use cetera_testbed::process::{await_ready, free_address, notify_socket};
use site::member_on;

use crate::ctl::Ctl as _;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");

/// Starts a member and waits until it notifies systemd, as the unit files of etcd's packages require.
fn serving(data: &Path) -> Member {
    let (mut member, path) = (member_on(data, "info"), data.with_extension("notify"));
    member.launch.set_env("NOTIFY_SOCKET", path.display());
    let systemd = notify_socket(&path);
    member.start().await_ready();
    await_ready(&systemd).expect("a readiness notification");
    member
}

/// Returns whether the write succeeded.
fn put(member: &Member, key: &str, value: &str) -> bool {
    member.ctl(&["put", key, value, "--command-timeout=5s", "--dial-timeout=2s"]).is_ok()
}

/// A start on `data` must be refused with one line that contains all of `parts`.
fn refused(data: &Path, parts: &[&str]) {
    let (status, text) = member_on(data, "error").start().await_exit();
    assert_eq!((status.code(), text.lines().count()), (Some(1), 1), "{text}");
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

#[test]
fn two_processes_never_share_a_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let first = serving(&data);
    refused(&data, &["another process is using this data directory", &data.display().to_string()]);
    assert!(put(&first, "a", "1"));
    drop(first);
    // A killed process holds nothing.
    drop(serving(&data));
}

#[test]
fn bootstrap_logs_the_peer_that_it_waits_for() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut member, missing) = (member_on(&dir.path().join("data"), "info"), free_address());
    member.launch.place.cluster += &format!(",two=http://{missing}");
    let line = member.start().await_log("no response from an initial member");
    assert!(line.contains(&missing) && line.contains("refused"), "{line}");
}

#[test]
fn foreign_directories_are_rejected_and_left_unchanged() {
    let dir = tempfile::tempdir().expect("a directory");
    let etcds = dir.path().join("etcd");
    std::fs::create_dir_all(etcds.join("member/snap")).expect("made");
    std::fs::create_dir_all(etcds.join("member/wal")).expect("made");
    std::fs::write(etcds.join("member/snap/db"), b"theirs").expect("written");
    refused(&etcds, &["cannot convert the etcd data directory", "no write-ahead log", "files were not changed"]);
    let mut names: Vec<_> = std::fs::read_dir(etcds.join("member"))
        .expect("there")
        .map(|entry| entry.expect("an entry").file_name())
        .collect();
    names.sort();
    assert_eq!(names, ["snap", "wal"]);

    let newer = dir.path().join("newer");
    drop(serving(&newer));
    std::fs::write(newer.join("member/format"), b"cetera 99\n").expect("written");
    refused(&newer, &["format 99", "use the version that wrote it"]);
}

#[test]
fn corruption_is_reported_with_file_and_offset() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let member = serving(&data);
    for n in 0..20 {
        assert!(put(&member, &format!("key{n}"), "value"));
    }
    drop(member);
    let wal = data.join("member/wal");
    let mut names: Vec<_> = std::fs::read_dir(&wal)
        .expect("there")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "wal"))
        .collect();
    names.sort();
    let mut bytes = std::fs::read(&names[0]).expect("a segment");
    let at = bytes.windows(4).position(|window| window == b"key3").expect("it was written");
    bytes[at] ^= 1;
    std::fs::write(&names[0], &bytes).expect("written");
    refused(&data, &["is corrupt at offset", &names[0].display().to_string()]);
}

/// If the revision log cannot create its next file, the member must exit, and neither hang nor lose a write.
#[test]
fn a_fatal_storage_error_exits_without_losing_acknowledged_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let member = serving(&data);
    let value = "v".repeat(100 << 10);
    assert!(put(&member, "key0", &value));
    site::await_record(&data, "key0");
    let segments = (1..8).map(|id| data.join(format!("member/log/segment-{id:08x}")));
    let obstacles: Vec<_> = segments.filter(|path| !path.exists()).collect();
    obstacles.iter().for_each(|path| std::fs::create_dir(path).expect("created"));
    let mut acknowledged = 1;
    while put(&member, &format!("key{acknowledged}"), &value) {
        acknowledged += 1;
        assert!(acknowledged < 20, "it writes where nothing is");
    }
    let (status, text) = member.await_exit();
    assert_eq!(status.code(), Some(1), "{text}");
    // The last request waits until the member exits, so it may be logged as slow.
    let expected = ["\"level\":\"info\"", "took too long", "request stats"];
    let is_complaint = |line: &&str| !expected.iter().any(|other| line.contains(other));
    let complaints: Vec<&str> = text.lines().filter(|line| !line.is_empty()).filter(is_complaint).collect();
    assert!(complaints.len() == 1 && complaints[0].contains("revision log: write segment-"), "{complaints:#?}");
    obstacles.iter().for_each(|path| std::fs::remove_dir(path).expect("removed"));
    let keys = serving(&data).line("get --prefix key --keys-only").split_whitespace().count();
    assert!(keys >= acknowledged, "{keys} of {acknowledged}");
}
