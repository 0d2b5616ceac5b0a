//! Data directories written by released commits open completely and keep working. `released/make` (7e0cdb9),
//! `released/make-15e4bcb` and `released/make-227d53df` generated them and recorded the old servers' responses.
//!
//! The modules check the rest of what `docs/reference/stability.md` promises.

mod interfaces;
mod programs;

use std::fs::File;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use cetera_testbed::process::Guarded;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");
/// Every first call waits until its server serves.
const PATIENCE: &str = "--command-timeout=60s";

/// A server on one of those directories.
struct Member {
    _process: Guarded,
    endpoint: String,
    /// Flags that every command needs.
    login: &'static [&'static str],
}

impl Member {
    /// Listens at `address`, as it did when the directory was made: the other members know it by that.
    fn start(directory: &Path, name: &str, address: &str) -> Member {
        Member::start_with(directory, name, address, &[&format!("--initial-cluster={name}=http://{address}:24380")])
    }

    fn start_with(directory: &Path, name: &str, address: &str, flags: &[&str]) -> Member {
        let [client, peer] = [24_379, 24_380].map(|port| format!("http://{address}:{port}"));
        let endpoint = format!("{address}:24379");
        let mut command = Command::new(CETERA);
        command.args(["--name", name, "--log-level=error", "--data-dir"]).arg(directory.join(name));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(flags).stdin(Stdio::null());
        Member { _process: Guarded(command.spawn().expect("the binary runs")), endpoint, login: &[] }
    }

    fn with_login(self, login: &'static [&'static str]) -> Member {
        Member { login, ..self }
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(CETERA);
        command.args(["ctl", PATIENCE, "--endpoints", &self.endpoint]).args(self.login).args(arguments);
        command.stdin(Stdio::null()).output().expect("the binary runs")
    }

    /// Repeats a command until it succeeds and its output contains `wanted`.
    fn until(&self, arguments: &[&str], wanted: &str) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let output = self.run(arguments);
            if output.status.success() && String::from_utf8_lossy(&output.stdout).contains(wanted) {
                return;
            }
            assert!(Instant::now() < deadline, "{arguments:?}: {output:?}");
        }
    }

    /// Adds two members to the sole member `name` at 127.0.77.1, and checks that all three have the same data.
    fn grow(self, directory: &Path, name: &str) -> Vec<Member> {
        let mut cluster = format!("--initial-cluster={name}=http://127.0.77.1:24380");
        let mut members = vec![self];
        for n in [2, 3] {
            let (name, address) = (format!("new{n}"), format!("127.0.77.{n}"));
            members[0].until(&["member", "add", &name, &format!("--peer-urls=http://{address}:24380")], "added");
            cluster += &format!(",{name}=http://{address}:24380");
            let flags = [&cluster, "--initial-cluster-state=existing"];
            let joiner = Member::start_with(directory, &name, &address, &flags).with_login(members[0].login);
            joiner.until(&["put", "joined", &name], "OK");
            members.push(joiner);
        }
        assert_equal(&members);
        for name in [name, "new2", "new3"] {
            assert!(!directory.join(name).join("member/wrong-state").exists(), "{name} was repaired");
        }
        members
    }

    /// What a command prints that succeeds.
    fn ctl(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Asks all that was asked then.
    fn assert_says(&self, recorded: &str) {
        let questions: Vec<_> = recorded.split("$ ").skip(1).collect();
        assert!(questions.len() > 4, "{recorded}");
        for question in questions {
            let (question, then) = question.split_once('\n').expect("an answer");
            let words: Vec<&str> = question.split_whitespace().collect();
            let [now, then] = [&*self.ctl(&words), then].map(|answer| without(&PASSING, answer));
            assert_eq!(now, then, "{question}");
        }
    }

    /// Goes on with the data.
    fn write(&self) -> String {
        self.ctl(&["put", "app/1", "of today"]);
        self.ctl(&["del", "txn/a"]);
        self.everything()
    }

    fn everything(&self) -> String {
        // The first one waits for all that any member has acknowledged.
        let all = ["get a --from-key -w json", "endpoint hashkv -w json", "member list -w json"];
        all.map(|line| without(&PASSING, &self.ctl(&line.split(' ').collect::<Vec<_>>()))).concat()
    }
}

fn assert_equal(members: &[Member]) {
    let data: Vec<_> = members.iter().map(|member| without(&ANSWERER, &member.everything())).collect();
    assert!(data.iter().all(|other| *other == data[0]), "{data:#?}");
}

/// Auth is enabled in the directories of 15e4bcb.
const ROOT: &[&str] = &["--user=root:secret"];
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
    let start = || Member::start(folder.path(), "one", "127.0.77.1");
    let member = start();
    member.assert_says(include_str!("released/one.txt"));
    // Its store was full.
    member.ctl(&["alarm", "disarm"]);
    let written = member.write();
    drop(member);
    let member = start();
    assert_eq!(member.everything(), written);
    member.grow(folder.path(), "one");
}

#[test]
fn a_group_opens_whole_and_goes_on() {
    let (_lock, folder) = unpack("three");
    let start = || [1, 2, 3].map(|n| Member::start(folder.path(), &format!("m{n}"), &format!("127.0.77.{n}")));
    let members = start();
    members[0].assert_says(include_str!("released/three.txt"));
    let written = members[1].write();
    drop(members);
    let members = start();
    for member in &members {
        assert_eq!(without(&ANSWERER, &member.everything()), without(&ANSWERER, &written));
    }
}

/// The responses recorded in `restored.txt` are the same on every member.
fn assert_has_restored_data(members: &[Member]) {
    members.iter().for_each(|member| member.assert_says(include_str!("released/restored.txt")));
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_restored_member_grows_to_three() {
    for name in ["unstarted", "started"] {
        let (_lock, folder) = unpack("restored");
        let member = Member::start(folder.path(), name, "127.0.77.1").with_login(ROOT);
        assert_has_restored_data(&member.grow(folder.path(), name));
    }
}

/// Only m1 has the restored data: the old release let m2 and m3 join without it.
#[test]
fn members_that_joined_without_the_restored_data_are_repaired() {
    let (_lock, folder) = unpack("diverged");
    let start = |n| Member::start(folder.path(), &format!("m{n}"), &format!("127.0.77.{n}")).with_login(ROOT);
    let members = [1, 2, 3].map(start);
    members.iter().for_each(|member| member.until(&["get", "app/1"], "round 3"));
    assert_has_restored_data(&members);
    members[2].until(&["get", "later"], "after the members joined");
    assert_equal(&members);
    assert!(!folder.path().join("m1/member/wrong-state").exists());
}

/// The members joined with `--max-learners=3`, which their logs do not record.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_migrated_cluster_keeps_its_members_without_the_learner_limit() {
    let (_lock, folder) = unpack("migrated");
    let members = [1, 2, 3].map(|n| Member::start(folder.path(), &format!("m{n}"), &format!("127.0.77.{n}")));
    members[0].until(&["put", "upgraded", "yes"], "OK");
    assert_eq!(members[0].ctl(&["member", "list"]).matches(", false\n").count(), 3);
    assert_eq!(members[2].ctl(&["get", "a", "z", "--keys-only"]), "after\n\nbefore\n\nupgraded\n\n");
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
#[ignore = "slow: run ./scripts/test --all"]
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
    let members =
        [1, 2, 3].map(|n| Member::start_with(folder.path(), &format!("a{n}"), &format!("127.0.77.{n}"), &flags));
    let deadline = Instant::now() + Duration::from_secs(60);
    members[0].until(&["put", "after", "the upgrade"], "OK");
    while let Err(output) = backup(&["restore", "--timeline=1", "--to-revision=3", "--output=latest.db"]) {
        assert!(Instant::now() < deadline, "{output:?}");
    }
    let keys = cetera(&["ctl", "export", "", "--snapshot", "latest.db"]).expect("an export");
    assert!(keys.contains("\"before\"") && keys.contains("\"after\""), "{keys}");
    assert!(!backup(&["verify"]).expect("the archive is intact").contains("Timeline 2"));
}

/// The old release granted a range for that permission. Its writes remain, but the permission now grants nothing.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_restored_permission_with_an_empty_key_grants_nothing() {
    let (_lock, folder) = unpack("keyless");
    for _ in 0..2 {
        let member = Member::start(folder.path(), "keyless", "127.0.77.1").with_login(ROOT);
        member.until(&["get", "key"], "before the upgrade");
        let member = member.with_login(&["--user=legacy:secret"]);
        for command in [&["get", "key"][..], &["put", "key", "after the upgrade"], &["del", "key"]] {
            let error = String::from_utf8(member.run(command).stderr).expect("text");
            assert!(error.contains("permission denied"), "{command:?}: {error}");
        }
    }
}
