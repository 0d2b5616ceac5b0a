//! Divides the Rust tests among the tiers, and runs them. No test runs in two suites.
//!
//! The gate runs [`core`], [`quick`] and [`examples`]. `--long` runs the others, except those in [`weekly`].

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use super::{nextest, weekly};
use crate::shell::{self, Result};
use crate::workspace::GATE;
use crate::{console, everything};

/// Matches the tests that only compute. The others use sockets, processes or clocks.
const CORE: &str = "(package(/^cetera-(archive|bolt|check|fuzz|mvcc|node|raft|services|state|storage)$/) \
    | test(/^(directory::tests::crashes|forecast::trend)::/))";

/// Matches the tests that run every command as its help page shows it.
const EXAMPLES: &str = "(package(=cetera) & test(/^command_line::examples::/))";

/// Matches the tests that limit how long something takes.
const TIMING: &str = "(package(=cetera) & test(/^delays::/) | package(=cetera-testing) & test(/^users::/))";

const UPGRADE: &str = "(package(=cetera) & test(/^upgrade::/))";

/// A memory-backed directory, in which a sync never waits for another test's writes.
const MEMORY: &str = "/dev/shm";

pub(super) fn core() -> Result {
    shell::run(nextest::command(CORE)?.arg("--profile=core"))
}

/// Runs the process tests without `#[ignore]`.
pub(super) fn quick() -> Result {
    in_memory(&mut nextest::command_with(&processes(), "default")?)
}

/// Runs the process tests with `#[ignore]`.
pub(super) fn slow() -> Result {
    in_memory(nextest::command_with(&processes(), "only")?.env("REAL_ETCD", etcd()?))
}

pub(super) fn examples() -> Result {
    in_memory(nextest::command(EXAMPLES)?.env("REAL_ETCD", etcd()?))
}

pub(super) fn timing() -> Result {
    shell::run(nextest::command(TIMING)?.arg("--test-threads=1"))
}

pub(super) fn upgrade() -> Result {
    shell::run(nextest::command(UPGRADE)?.env("PREVIOUS_CETERA", everything::released_server()?))
}

pub(super) fn browser() -> Result {
    console::browser(&GATE.binary("cetera"), None)
}

/// Returns etcd's directory, and builds etcd if it is not cached.
pub(super) fn etcd() -> Result<String> {
    shell::locate("etcd", &[])
}

fn processes() -> String {
    let s3 = weekly::S3_TESTS.join("|");
    format!("not {CORE} - {EXAMPLES} - {TIMING} - {UPGRADE} - test(/::({s3})$/) - {}", weekly::VOLUME_TESTS)
}

/// Runs two tests per core, because most of them wait for servers.
fn in_memory(command: &mut Command) -> Result {
    let failed = |error| format!("the tests need a writable {MEMORY}: {error}");
    // This also removes the files of a test that was killed.
    let directory = tempfile::tempdir_in(MEMORY).map_err(failed)?;
    // Some tests run programs as another user.
    fs::set_permissions(&directory, Permissions::from_mode(0o1777)).map_err(failed)?;
    shell::run(command.arg(format!("--test-threads={}", 2 * shell::cores())).env("TMPDIR", directory.path()))
}
