//! Runs each test in its own network and PID namespaces.
//!
//! The suites use fixed ports and sometimes leave servers running. The namespaces let tests run in parallel, keep them
//! off the real network, and end their processes.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::suites::{Suite, Test};
use super::verdict::Outcome;
use crate::shell::{self, Result};

/// The time limit of each test. The slowest takes about three minutes on an idle machine.
const TIME_LIMIT: &str = "8m";
/// Runs its arguments as a child of the shell, which is PID 1 and reaps orphans. Debian keeps `ip` in `/usr/sbin`.
const INIT: &str = r#"PATH=$PATH:/usr/sbin:/sbin ip link set lo up && "$@"; exit"#;
/// How many lines of a failed test's log are printed.
const EXCERPT_LINES: usize = 30;
/// These tests read the files that `etcdutl` writes, so they run with etcd's own.
const WITH_STOCK_ETCDUTL: [&str; 1] = ["TestRestoreCompactionRevBump"];

pub(super) struct Sandbox {
    /// The directory of the compiled suites.
    suites: PathBuf,
    /// Holds `bin`, `fixtures` and a working directory for each test. The tests open `../fixtures`.
    scratch: PathBuf,
    logs: PathBuf,
    is_root: bool,
    is_real_etcd: bool,
    runs: AtomicUsize,
}

impl Sandbox {
    /// Links `server` under the names of etcd's three programs. A real etcd must have its tools in the same directory.
    pub(super) fn new(server: &Path, suites: PathBuf) -> Result<Sandbox> {
        let server = server.canonicalize().map_err(|error| format!("--server {}: {error}", server.display()))?;
        let sandbox = Sandbox {
            suites,
            scratch: std::env::temp_dir().join(format!("cetera-upstream-{}", std::process::id())),
            logs: std::path::absolute(shell::target_dir().join("upstream")).map_err(|error| error.to_string())?,
            is_root: shell::is_root()?,
            is_real_etcd: shell::output(Command::new(&server).arg("--version"))?.contains("Go Version: go"),
            runs: AtomicUsize::new(0),
        };
        sandbox.prepare(&server).map_err(|error| format!("cannot prepare {}: {error}", sandbox.scratch.display()))?;
        shell::output(sandbox.isolated().arg("true")).map_err(|error| {
            format!("cannot create namespaces ({error}); install iproute2, and run as root or enable user namespaces")
        })?;
        Ok(sandbox)
    }

    pub(super) fn is_real_etcd(&self) -> bool {
        self.is_real_etcd
    }

    /// Returns the tests of all suites.
    pub(super) fn list(&self) -> Result<Vec<Test>> {
        let mut tests = Vec::new();
        for suite in Suite::ALL {
            let flag = if suite == Suite::Robustness { "-list-cases" } else { "-test.list=^Test" };
            let names = shell::output(self.command(suite).arg(flag).current_dir(self.scratch.join("bin")))?;
            let names = names.lines().filter(|name| name.starts_with("Test"));
            tests.extend(names.map(|name| Test { suite, name: name.to_owned() }));
        }
        Ok(tests)
    }

    pub(super) fn run(&self, test: &Test) -> Result<Outcome> {
        let dir = self.scratch.join(self.runs.fetch_add(1, Ordering::Relaxed).to_string());
        let outcome = self.run_in(test, &dir).map_err(|error| format!("cannot run the test: {error}"));
        let _ = fs::remove_dir_all(dir);
        outcome
    }

    /// Returns the path and the last lines of a test's log, without the framework's progress messages.
    pub(super) fn log_excerpt(&self, test: &Test) -> String {
        let log = fs::read(self.log(test)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().filter(|line| !line.contains("\tINFO\t")).collect();
        let last = lines[lines.len().saturating_sub(EXCERPT_LINES)..].iter().map(|line| format!("  | {line:.200}\n"));
        format!("{}  log: {}\n", last.collect::<String>(), self.log(test).display())
    }

    fn prepare(&self, server: &Path) -> io::Result<()> {
        let bin = self.scratch.join("bin");
        // An interrupted run with the same process ID may have left the directory behind.
        let _ = fs::remove_dir_all(&self.scratch);
        fs::create_dir(&self.scratch)?;
        fs::create_dir(&bin)?;
        fs::create_dir_all(&self.logs)?;
        symlink(server, bin.join("etcd"))?;
        for tool in ["etcdctl", "etcdutl"] {
            symlink(if self.is_real_etcd { server.with_file_name(tool) } else { server.to_owned() }, bin.join(tool))?;
        }
        symlink(self.suites.join("fixtures"), self.scratch.join("fixtures"))
    }

    fn run_in(&self, test: &Test, dir: &Path) -> io::Result<Outcome> {
        fs::create_dir(dir)?;
        let pattern: Vec<_> = test.name.split('/').map(|part| format!("^{part}$")).collect();
        let mut command = self.command(test.suite);
        command.args(["-test.v", "-test.timeout", TIME_LIMIT, "-test.run", &pattern.join("/")]);
        if !self.is_real_etcd && WITH_STOCK_ETCDUTL.contains(&test.name.as_str()) {
            // The last occurrence of a flag counts.
            command.arg("-bin-dir").arg(self.link_stock_etcdutl(dir)?);
        }
        if test.suite == Suite::Robustness {
            command.arg(format!("-control={}", self.is_real_etcd)).arg("-histories").arg(&self.logs);
            // A random failure may not recur, so always record the servers' output.
            command.env("EXPECT_DEBUG", "true");
        }
        let log = File::create(self.log(test))?;
        command.current_dir(dir).env("TMPDIR", dir).stdout(log.try_clone()?).stderr(log).status()?;
        Ok(Outcome::parse(&test.name, &String::from_utf8_lossy(&fs::read(self.log(test))?)))
    }

    /// Creates a directory in `dir` with the server under test and etcd's `etcdutl`.
    fn link_stock_etcdutl(&self, dir: &Path) -> io::Result<PathBuf> {
        let stock = shell::output(&mut Command::new(shell::root().join("scripts/etcd"))).map_err(io::Error::other)?;
        let bin = dir.join("bin");
        fs::create_dir(&bin)?;
        for program in ["etcd", "etcdctl"] {
            symlink(self.scratch.join("bin").join(program), bin.join(program))?;
        }
        symlink(Path::new(stock.trim()).join("etcdutl"), bin.join("etcdutl"))?;
        Ok(bin)
    }

    fn log(&self, test: &Test) -> PathBuf {
        self.logs.join(format!("{test}.log").replace([' ', '/'], "-"))
    }

    /// Returns the command that runs a suite's binary. The user's etcd and proxy settings do not reach it.
    fn command(&self, suite: Suite) -> Command {
        let mut command = self.isolated();
        command.arg(self.suites.join(suite.name())).arg("-bin-dir").arg(self.scratch.join("bin"));
        let inherited = ["PATH", "HOME", "EXPECT_DEBUG"].map(|name| Some((name, std::env::var_os(name)?)));
        command.env_clear().envs(inherited.into_iter().flatten());
        command
    }

    /// Returns a command that runs its further arguments in new namespaces.
    fn isolated(&self) -> Command {
        let mut command = Command::new("unshare");
        if !self.is_root {
            command.args(["--user", "--map-root-user"]);
        }
        command.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", INIT, "sh"]);
        command.stdin(Stdio::null());
        command
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.scratch);
    }
}
