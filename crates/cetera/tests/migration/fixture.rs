//! Runs clusters whose members are etcd or Cetera processes on loopback.
//!
//! The API is blocking. A server is killed when it is dropped, and also when the thread that started it ends.

mod client;
mod cluster;
mod member;

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

pub(crate) use client::Client;
pub(crate) use cluster::Cluster;
pub(crate) use member::Member;

/// Bounds every wait. Only a hang takes this long, even on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Implementation {
    Etcd,
    Cetera,
}

impl Implementation {
    /// Returns the path of the server binary.
    pub(crate) fn program(self) -> PathBuf {
        match self {
            Self::Etcd => etcd_program("etcd"),
            Self::Cetera => std::env::var_os("CETERA_SERVER").unwrap_or(env!("CARGO_BIN_EXE_cetera").into()).into(),
        }
    }
}

/// Returns the path of `etcd`, `etcdctl` or `etcdutl`.
pub(crate) fn etcd_program(name: &str) -> PathBuf {
    Path::new(&std::env::var_os("REAL_ETCD").expect("REAL_ETCD=$(./scripts/etcd)")).join(name)
}

/// Returns the minor version of the etcd under test: 5, 6 or 7.
pub(crate) fn etcd_minor() -> u32 {
    let text = run(&etcd_program("etcd"), &["--version"]).expect("etcd runs");
    text.split('.').nth(1).and_then(|minor| minor.parse().ok()).expect("etcd prints its version")
}

/// Runs a program to completion. Returns its standard output, or everything that it printed if it fails.
pub(crate) fn run(program: &Path, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot run {}: {error}", program.display()));
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
}

/// Runs the `cetera` command.
pub(crate) fn cetera(arguments: &[&str]) -> Result<String, String> {
    run(&Implementation::Cetera.program(), arguments)
}

/// Runs the stock `etcdutl`.
pub(crate) fn etcdutl(arguments: &[&str]) -> Result<String, String> {
    run(&etcd_program("etcdutl"), arguments)
}

/// Repeats `attempt` until it succeeds. Panics with the last error after [`TIMEOUT`].
#[track_caller]
pub(crate) fn eventually<T, E: Debug>(condition: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(started.elapsed() < TIMEOUT, "timed out waiting for {condition}: {error:?}"),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Waits until `holds` returns true.
#[track_caller]
pub(crate) fn until(condition: &str, mut holds: impl FnMut() -> bool) {
    eventually(condition, || holds().then_some(()).ok_or("it does not hold"));
}
