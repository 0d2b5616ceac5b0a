//! Locates and runs the programs under test.

#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "the migration tests need Linux"))]

use std::path::{Path, PathBuf};
use std::process::Command;

use cetera_testbed::etcd::etcd_program;

pub(crate) const CETERA: &str = env!("CARGO_BIN_EXE_cetera");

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
            Self::Cetera => std::env::var_os("CETERA_SERVER").unwrap_or(CETERA.into()).into(),
        }
    }

    /// Returns this implementation's `snapshot restore` command, for `Member::restore`.
    pub(crate) fn restore(self, snapshot: impl AsRef<Path>) -> Command {
        let (mut command, subcommand) = match self {
            Self::Etcd => (Command::new(etcd_program("etcdutl")), None),
            Self::Cetera => (Command::new(self.program()), Some("util")),
        };
        command.args(subcommand).args(["snapshot", "restore"]).arg(snapshot.as_ref());
        command
    }
}

impl From<Implementation> for PathBuf {
    fn from(implementation: Implementation) -> PathBuf {
        implementation.program()
    }
}

/// Returns the minor version of the etcd under test: 5, 6 or 7.
pub(crate) fn etcd_minor() -> u32 {
    let text = run(&etcd_program("etcd"), &["--version"]).expect("etcd runs");
    text.split('.').nth(1).and_then(|minor| minor.parse().ok()).expect("etcd prints its version")
}

/// Runs a program to completion. Returns its standard output, or everything that it printed if it fails.
pub(crate) fn run(program: &Path, arguments: &[&str]) -> Result<String, String> {
    cetera_testbed::shell::run(Command::new(program).args(arguments))
}

/// Runs the `cetera` command.
pub(crate) fn cetera(arguments: &[&str]) -> Result<String, String> {
    run(&Implementation::Cetera.program(), arguments)
}
