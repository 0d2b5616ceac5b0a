//! Runs members and shell commands in a scratch directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cetera_testbed::process::{Launch, Server};
use cetera_testbed::shell::run;

use super::CETERA;

/// Prepares a member with small segment files on `data`, with its own log in `logs`.
pub(super) fn launch(logs: &Path, data: &Path) -> Launch {
    let launch = Launch::new(CETERA.as_ref(), logs).expect("free ports");
    let env = ["WAL", "LOG"].map(|log| (format!("CETERA_TEST_{log}_SEGMENT_BYTES"), "1048576".to_owned())).into();
    let log = logs.join(format!("{}.log", launch.address()));
    Launch { data_dir: data.to_owned(), log, env, inherits_env: false, ..launch }
}

/// A scratch directory. Paths and commands are relative to it.
pub(super) struct Site(tempfile::TempDir);

pub(super) struct Member {
    pub(super) server: Server,
    pub(super) endpoint: String,
}

impl Site {
    /// Holds a stopped member in `data`, with the key `a` and its log in `wal`.
    pub(super) fn new() -> Site {
        let site = Site(tempfile::tempdir().expect("a directory"));
        let member = site.start("data", Some("wal"));
        member.ctl("put a precious");
        await_record(&site.path("data"), "precious");
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("site").join(name)
    }

    fn launch(&self, data: &str, wal: Option<&str>) -> Launch {
        launch(self.0.path(), &self.path(data))
            .with_flags(wal.map(|wal| format!("--wal-dir={}", self.path(wal).display())))
    }

    pub(super) fn start(&self, data: &str, wal: Option<&str>) -> Member {
        self.start_as(data, wal, "get any")
    }

    /// Starts a member, and waits for it with the `etcdctl` command `probe`.
    pub(super) fn start_as(&self, data: &str, wal: Option<&str>, probe: &str) -> Member {
        let launch = self.launch(data, wal);
        let member = Member::start(&launch);
        assert!(member.try_ctl(probe).is_ok(), "{}", launch.last_lines());
        member
    }

    /// The start must fail for `reason`, and change nothing.
    pub(super) fn assert_refused(&self, data: &str, wal: Option<&str>, reason: &str) {
        let before = tree(&self.path(""));
        self.assert_fails(data, wal, reason);
        assert!(tree(&self.path("")) == before, "the refused start changed something");
    }

    pub(super) fn assert_fails(&self, data: &str, wal: Option<&str>, reason: &str) {
        let (status, log) = Member::start(&self.launch(data, wal)).server.await_exit();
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

impl Member {
    pub(super) fn start(launch: &Launch) -> Member {
        Member { server: launch.start().expect("the binary runs"), endpoint: launch.address() }
    }

    pub(super) fn try_ctl(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(CETERA);
        command.args(["ctl", "--command-timeout=30s", "--dial-timeout=30s", "--endpoints", &self.endpoint]);
        run(command.args(line.split(' ')))
    }

    pub(super) fn ctl(&self, line: &str) -> String {
        let output = self.try_ctl(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    pub(super) fn keys(&self) -> String {
        self.ctl("get a --from-key --keys-only")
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
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while !grep.status().expect("grep runs").success() {
        assert!(std::time::Instant::now() < deadline, "{text} does not reach the revision log");
    }
}
