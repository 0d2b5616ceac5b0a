//! Runs the Rust tests with cargo-nextest. `.config/nextest.toml` limits their time.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::shell::{self, Result, at};
use crate::workspace::GATE;

/// Builds the tests, and saves the descriptions with which [`command`] runs them.
pub(super) fn build() -> Result {
    GATE.compile()?;
    let mut list = nextest("list")?;
    list.args(["--tests", "--list-type=binaries-only", "--message-format=json", "--cargo-profile", GATE.profile]);
    save("binaries", list.args(GATE.selection()))?;
    let mut cargo = Command::new(env!("CARGO"));
    save("cargo", cargo.current_dir(shell::root()).args(["metadata", "--locked", "--no-deps", "--format-version=1"]))
}

/// Returns the command that runs the matching tests of the last [`build`], including the ignored ones. It
/// does not call Cargo, which would wait for Clippy to release the build directory.
pub(super) fn command(filter: &str) -> Result<Command> {
    command_with(filter, "all")
}

/// Works like [`command`], with a value for nextest's `--run-ignored`.
pub(super) fn command_with(filter: &str, ignored: &str) -> Result<Command> {
    let mut command = nextest("run")?;
    command.args(["--filterset", filter, "--run-ignored", ignored, "--no-tests=fail", "--retries=0"]);
    command.arg("--binaries-metadata").arg(metadata("binaries")).arg("--cargo-metadata").arg(metadata("cargo"));
    Ok(command)
}

fn nextest(subcommand: &str) -> Result<Command> {
    let mut command = Command::new(shell::locate("nextest", &[])?);
    command.current_dir(shell::root()).args(["nextest", subcommand]);
    Ok(command)
}

fn save(name: &str, command: &mut Command) -> Result {
    let path = metadata(name);
    fs::write(&path, shell::output(command)?).map_err(at(&path))
}

fn metadata(name: &str) -> PathBuf {
    shell::target_dir().join(format!("steps/{name}-metadata.json"))
}
