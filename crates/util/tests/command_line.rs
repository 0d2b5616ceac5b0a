//! Each command as etcdutl has it: what it prints, where, and how it ends. And what bad input gets.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cetera_bolt::schema::{Record, Tables};
use cetera_bolt::snapshot::{Planner, SUM_BYTES};
use cetera_storage::revision::Revision;

fn ours() -> Command {
    Command::new(env!("CARGO_BIN_EXE_etcdutl"))
}

/// A small good snapshot in a folder of its own.
fn snapshot() -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("good");
    fs::write(&path, snapshot_of(1)).expect("a file");
    (folder, path)
}

/// `a` with the value `1`, put so often.
fn snapshot_of(puts: u8) -> Vec<u8> {
    // Created at 2; changed at 2 and so on, with versions from 1 on.
    let payload = |put: u8| [b"\n\x01a\x10\x02\x18", &[put + 2][..], b"\x20", &[put + 1], b"\x2a\x011"].concat();
    let mut planner = Planner::new(Tables::default()).expect("a plan");
    for put in 0..puts {
        planner.record(Revision::new(i64::from(put) + 2, 0), false, payload(put).len()).expect("a record");
    }
    let mut writer = planner.finish().and_then(|plan| plan.writer(Vec::new())).expect("a writer");
    for put in 0..puts {
        let (revision, payload) = (Revision::new(i64::from(put) + 2, 0), payload(put));
        writer.record(&Record { revision, tombstone: false, payload: &payload }).expect("as planned");
    }
    writer.finish().expect("as planned")
}

/// Exit code, what was printed, and the last line of what went wrong.
fn outcome(output: &Output) -> (Option<i32>, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let last = text(&output.stderr).lines().last().unwrap_or_default().to_owned();
    (output.status.code(), text(&output.stdout), last)
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn output_matches_etcdutl() {
    let (folder, good) = snapshot();
    let bytes = fs::read(&good).expect("it is there");
    fs::write(folder.path().join("without-sum"), &bytes[..bytes.len() - SUM_BYTES]).expect("a file");
    fs::create_dir_all(folder.path().join("taken/member/snap/db")).expect("a directory");
    let (good, mut differences) = (good.display().to_string(), String::new());
    for line in [
        "",
        "help",
        "--help",
        "help snapshot",
        "nonsense",
        "version",
        "version --help",
        "snapshot",
        "snapshot status",
        "snapshot status missing",
        "snapshot status GOOD",
        "snapshot status GOOD -w table",
        "snapshot status GOOD -w fields",
        "snapshot status GOOD -w json",
        "snapshot status GOOD -w protobuf",
        "snapshot status GOOD -w yaml",
        "snapshot restore",
        "snapshot restore --help",
        "snapshot restore missing",
        "snapshot restore GOOD --mark-compacted",
        "snapshot restore GOOD --bump-revision=5",
        "snapshot restore GOOD --bump-revision=-5",
        "snapshot restore GOOD --name=other",
        "snapshot restore GOOD --data-dir=taken",
        "snapshot restore without-sum --data-dir=one",
        "hashkv",
        "hashkv --help",
        "hashkv missing",
        "hashkv GOOD",
        "hashkv GOOD -w table",
        "hashkv GOOD -w fields",
        "hashkv GOOD -w protobuf",
        "hashkv GOOD --rev=9",
        "defrag",
        "defrag --help",
        "defrag --data-dir=missing",
        "migrate",
        "migrate --help",
        "migrate --data-dir=missing --target-version=3",
        "migrate --data-dir=missing --target-version=3.a",
        "migrate --data-dir=missing --target-version=3.4",
        "migrate --data-dir=missing --target-version=3.6",
    ] {
        let args: Vec<&str> = line.split_whitespace().map(|word| if word == "GOOD" { &*good } else { word }).collect();
        let run = |program: &mut Command| {
            let output = program.args(&args).current_dir(folder.path()).output().expect("it runs");
            outcome(&output)
        };
        let (ours, mut theirs) = (run(&mut ours()), run(&mut cetera_testbed::etcd::etcdutl()));
        // Cetera also names the entry that is in the way (T-24).
        if line.ends_with("--data-dir=taken") {
            theirs.2 += ": found member/snap";
        }
        if ours != theirs {
            differences += &format!("{line}\n{ours:#?}\n{theirs:#?}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

/// Restores a file; the exit code and the last line. Whatever is wrong, nothing is left.
fn restored(folder: &Path, file: &Path, flags: &[&str]) -> (Option<i32>, String) {
    let data = folder.join("data");
    let output = ours().args(["snapshot", "restore", "--data-dir"]).arg(&data).args(flags).arg(file).output();
    let (code, _, last) = outcome(&output.expect("it runs"));
    let names: Vec<_> = fs::read_dir(folder).expect("a folder").map(|it| it.expect("a name").file_name()).collect();
    assert_eq!(data.exists(), code == Some(0), "{last}");
    assert!(!names.iter().any(|name| name.to_string_lossy().ends_with("restore")), "{names:?}");
    (code, last)
}

#[test]
fn a_restore_logs_its_progress() {
    let (folder, good) = snapshot();
    let members = "m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380";
    let mut restore = ours();
    restore.args(["snapshot", "restore", "--name=m2", "--initial-advertise-peer-urls=http://10.0.0.2:2380"]);
    restore.args(["--initial-cluster", members]).arg(&good).current_dir(folder.path());
    let output = restore.output().expect("it runs");
    let log = String::from_utf8(output.stderr).expect("text");
    let told: Vec<_> = log.lines().filter_map(|line| line.split("\"msg\":\"").nth(1)?.split('"').next()).collect();
    // As etcdutl 3.7.4 has it.
    let trimming = "Trimming membership information from the backend...";
    assert_eq!(told, ["restoring snapshot", trimming, "added member", "added member", "restored snapshot"]);
    for url in ["http://10.0.0.1:2380", "http://10.0.0.2:2380"] {
        assert!(log.contains(&format!("\"added-peer-peer-urls\":[\"{url}\"]")), "{log}");
    }
}

#[test]
fn a_bad_file_leaves_nothing() {
    let (folder, good) = snapshot();
    let folder = folder.path();
    let bytes = fs::read(&good).expect("it is there");
    let bad = folder.join("bad");
    let check = |bytes: &[u8], flags: &[&str], expected: &str| {
        fs::write(&bad, bytes).expect("a file");
        let (code, last) = restored(folder, &bad, flags);
        assert!(code == Some(1) && last.contains(expected), "{expected}: {last}");
    };
    let end = bytes.len() - SUM_BYTES;
    check(b"", &[], "snapshot missing hash but --skip-hash-check=false");
    check(b"", &["--skip-hash-check"], "not an etcd database");
    check(&bytes[..end], &[], "snapshot missing hash but --skip-hash-check=false");
    check(&bytes[..end / 2], &["--skip-hash-check"], "the file is truncated");
    check(&vec![b'x'; 8_192], &["--skip-hash-check"], "not an etcd database");
    let mut flipped = bytes.clone();
    flipped[end - 5_000] ^= 1;
    check(&flipped, &[], "expected sha256");
    // A record that belongs to another revision.
    let at = bytes.windows(4).position(|window| window == b"\x18\x02\x20\x01").expect("the record");
    let mut moved = bytes.clone();
    moved[at + 1] = 3;
    check(&moved, &["--skip-hash-check"], "revision 2, change 0: its key-value pair belongs to another revision");
}

/// Every command reads any file to an end, and says that it is bad.
#[test]
fn every_command_rejects_a_bad_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let good = snapshot_of(125);
    let page_bytes = 4 << 10;
    // A branch whose first child is itself.
    let mut cyclic = good.clone();
    let is_branch = |page: &usize| good[page * page_bytes + 8] == 1;
    let branch = (2..good.len() / page_bytes).find(is_branch).expect("records on several pages");
    let child = branch * page_bytes + 16 + 8;
    cyclic[child..child + 8].copy_from_slice(&(branch as u64).to_le_bytes());
    for (name, bytes) in [
        ("cut", &good[..good.len() / 2]),
        ("cyclic", &cyclic),
        ("packed", b"\x1f\x8b\x08\0\0\0\0\0"),
        ("text", b"no database\n"),
        ("zeros", &[0; 40_000]),
        ("empty", b""),
    ] {
        let file = folder.path().join(name);
        fs::write(&file, bytes).expect("a file");
        for command in [&["snapshot", "status"][..], &["hashkv"]] {
            let (code, out, last) = outcome(&ours().args(command).arg(&file).output().expect("it runs"));
            assert_eq!((code, &*out), (Some(1), ""), "{command:?} {name}: {last}");
            assert!(last.starts_with(&format!("Error: {}: ", file.display())), "{command:?} {name}: {last}");
        }
        for flags in [&["--skip-hash-check"][..], &[]] {
            let (code, last) = restored(folder.path(), &file, flags);
            assert!(code == Some(1) && last.starts_with("Error: "), "{name} {flags:?}: {last}");
        }
    }
}

#[test]
fn leftovers_of_a_killed_restore_do_not_block_the_next() {
    let (folder, good) = snapshot();
    let left = folder.path().join("data/.cetera-restore/member/wal");
    fs::create_dir_all(&left).expect("a folder");
    fs::write(left.join("0000000000000001.wal"), "half of it").expect("a file");
    assert_eq!(restored(folder.path(), &good, &[]).0, Some(0));
    let _server = cetera_testing::Server::on(folder.path().join("data")).expect("it starts");
}

#[test]
fn an_occupied_directory_is_left_unchanged() {
    let (folder, good) = snapshot();
    let data = folder.path().join("data");
    fs::create_dir(&data).expect("a folder");
    // An empty one is taken.
    assert_eq!(restored(folder.path(), &good, &[]).0, Some(0));
    let args = ["snapshot", "restore", "--data-dir"];
    let again = outcome(&ours().args(args).arg(&data).arg(&good).output().expect("it runs"));
    assert_eq!(again.0, Some(1));
    let name = data.display().to_string();
    assert_eq!(again.2, format!("Error: data-dir {name:?} not empty or could not be read: found member/checkpoint"));
    let other = folder.path().join("other");
    let mut taken = ours();
    taken.args(args).arg(&other).arg("--wal-dir").arg(&data).arg(&good);
    assert_eq!(outcome(&taken.output().expect("it runs")).2, format!("Error: wal-dir {name:?} exists: found member"));
    assert!(!other.exists());
}

#[test]
fn restore_supports_a_separate_wal_directory() {
    let (folder, good) = snapshot();
    let [data, wal] = ["data", "wal"].map(|name| folder.path().join(name));
    let mut restore = ours();
    restore.args(["snapshot", "restore", "--data-dir"]).arg(&data).arg("--wal-dir").arg(&wal).arg(&good);
    let output = restore.output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(fs::read_dir(&wal).expect("a folder").next().is_some());
    let _server = cetera_testing::Server::on(&data).expect("it starts");
}

#[test]
fn there_is_nothing_to_defragment_or_migrate() {
    let (folder, good) = snapshot();
    let data = folder.path().join("data");
    assert_eq!(restored(folder.path(), &good, &[]).0, Some(0));
    let run = |args: &[&str]| outcome(&ours().args(args).arg("--data-dir").arg(&data).output().expect("it runs"));
    let (code, _, last) = run(&["defrag"]);
    assert!(code == Some(0) && last.contains("nothing to defragment"), "{last}");
    assert!(last.contains("finished defragmenting directory"), "{last}");
    let (code, _, last) = run(&["migrate", "--target-version=3.7"]);
    assert!(code == Some(0) && last.contains("storage version up-to-date"), "{last}");
    let (code, _, last) = run(&["migrate", "--target-version=3.5"]);
    assert!(code == Some(1) && last.contains("save a snapshot"), "{last}");
}
