//! Runs members and shell commands in a scratch directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cetera_testbed::Member;
use cetera_testbed::wait::until;

use super::CETERA;
use crate::ctl::Ctl as _;

/// Prepares a member with small segment files on `data`.
pub(super) fn member_on(data: &Path, log_level: &'static str) -> Member {
    let mut member = Member::alone(CETERA, "m", &[]);
    (member.launch.data_dir, member.launch.log_level, member.launch.inherits_env) = (data.to_owned(), log_level, false);
    member.launch.set_env("CETERA_TEST_WAL_SEGMENT_BYTES", 1 << 20);
    member.launch.set_env("CETERA_TEST_LOG_SEGMENT_BYTES", 1 << 20);
    member
}

pub(super) fn keys_of(member: &Member) -> String {
    member.line("get a --from-key --keys-only")
}

/// A scratch directory. Paths and commands are relative to it.
pub(super) struct Site(tempfile::TempDir);

impl Site {
    /// Holds a stopped member in `data`, with the key `a` and its log in `wal`.
    pub(super) fn new() -> Site {
        let site = Site(tempfile::tempdir().expect("a directory"));
        let member = site.start("data", Some("wal"));
        member.line("put a precious");
        await_record(&site.path("data"), "precious");
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("site").join(name)
    }

    pub(super) fn member(&self, data: &str, wal: Option<&str>) -> Member {
        let mut member = member_on(&self.path(data), "warn");
        member.launch.flags.extend(wal.map(|wal| format!("--wal-dir={}", self.path(wal).display())));
        member
    }

    pub(super) fn start(&self, data: &str, wal: Option<&str>) -> Member {
        let member = self.member(data, wal);
        member.start().await_ready();
        member
    }

    /// The start must fail for `reason`, and change nothing.
    pub(super) fn assert_refused(&self, data: &str, wal: Option<&str>, reason: &str) {
        let before = tree(&self.path(""));
        self.assert_fails(data, wal, reason);
        assert!(tree(&self.path("")) == before, "the refused start changed something");
    }

    pub(super) fn assert_fails(&self, data: &str, wal: Option<&str>, reason: &str) {
        let (status, log) = self.member(data, wal).start().await_exit();
        assert!(status.code() == Some(1) && log.contains(reason), "{data} with {wal:?}: {log}");
    }

    /// Runs a shell command that must succeed, and returns its output.
    pub(super) fn sh(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        let output = shell.args(["-ec", script]).env("CETERA", CETERA).current_dir(self.path("")).output();
        let Output { status, stdout, stderr } = output.expect("a shell");
        let text = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
        assert!(status.success(), "{script}: {text}");
        text
    }
}

/// Every name below `dir`, with the contents of files and the targets of links.
pub(super) fn tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        let target = fs::read_link(&path).map(|target| target.into_os_string().into_encoded_bytes());
        if target.is_err() && path.is_dir() {
            found.extend(tree(&path));
        }
        found.insert(path.clone(), target.or_else(|_| fs::read(&path)).unwrap_or_default());
    }
    found
}

/// Waits until `text` is in the revision log's files, which are written in the background.
pub(super) fn await_record(data: &Path, text: &str) {
    let mut grep = Command::new("grep");
    grep.args(["-rqsF", text]).arg(data.join("member/log"));
    until("the record to be written", || grep.status().expect("grep runs").success());
}
