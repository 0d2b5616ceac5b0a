//! Builds the Rust tests, and runs their executables.
//!
//! `cargo test` would run one executable at a time, although most of them wait for servers, and it would wait for
//! Clippy to release the build directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::shell::{self, Result, say};

/// The directories of the packages whose tests only compute.
const CORE: [&str; 10] = [
    "crates/archive",
    "crates/bolt",
    "crates/mvcc",
    "crates/node",
    "crates/raft",
    "crates/services",
    "crates/state",
    "crates/storage",
    "fuzz",
    "tools/check",
];

/// The number of executables that run at once. Each of them runs one test per core.
const OVERLAP: usize = 2;

/// The executables that check how long something takes, and so run after the others.
const ALONE: [&str; 2] = ["crates/cetera (delays)", "crates/testing (users)"];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    /// The tests of the deterministic crates.
    Core,
    /// The tests that use sockets, processes or clocks.
    Shell,
}

#[derive(Debug, PartialEq)]
struct Executable {
    path: PathBuf,
    package_dir: PathBuf,
    target: String,
}

/// Builds the binaries and tests of these packages, and saves cargo's list of them for [`run`].
pub(super) fn build(packages: &[&str]) -> Result {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(shell::root()).args(["build", "--lib", "--bins", "--tests"]).args(packages);
    let messages = shell::output(cargo.arg("--message-format=json-render-diagnostics"))?;
    fs::write(list(), messages).map_err(|error| format!("{}: {error}", list().display()))
}

/// Runs one part of the tests from the last [`build`]. Given etcd's directory, includes the ignored tests, except those
/// for S3.
pub(super) fn run(part: Part, etcd: Option<&str>) -> Result {
    let messages = fs::read_to_string(list()).map_err(|error| format!("{}: {error}", list().display()))?;
    let mut executables = parse(&messages)?;
    let is_core = |executable: &Executable| CORE.iter().any(|dir| executable.package_dir == shell::root().join(dir));
    executables.retain(|executable| is_core(executable) == (part == Part::Core));
    if executables.is_empty() {
        return Err("cargo listed no test executables".to_owned());
    }
    // The server's process tests take the longest, so they start first.
    executables.sort_by_key(|executable| (!executable.package_dir.ends_with("crates/cetera"), executable.name()));

    let run = |executable: &Executable| executable.run(etcd).err().map(|output| (executable.name(), output));
    let (alone, shared): (Vec<_>, Vec<_>) = executables.into_iter().partition(|it| ALONE.contains(&it.name().as_str()));
    let workers = if part == Part::Core { 1 } else { OVERLAP };
    let failures: Vec<_> =
        shell::in_parallel(&shared, workers, run).into_iter().chain(alone.iter().map(run)).flatten().collect();
    // Failures come last, where a reader of the log looks first.
    failures.iter().for_each(|(name, output)| say(&format!("--- {name}\n{output}")));
    let names: Vec<_> = failures.into_iter().map(|(name, _)| name).collect();
    if names.is_empty() { Ok(()) } else { Err(format!("tests failed in {}", names.join(", "))) }
}

fn list() -> PathBuf {
    shell::target_dir().join("steps/artifacts.jsonl")
}

/// Returns the test executables in cargo's JSON messages.
fn parse(messages: &str) -> Result<Vec<Executable>> {
    let mut executables = Vec::new();
    for line in messages.lines() {
        let message: Value = serde_json::from_str(line).map_err(|error| format!("cargo printed {line:?}: {error}"))?;
        if message["profile"]["test"] == true {
            executables.push(Executable::of(&message).ok_or_else(|| format!("cargo listed no executable in {line}"))?);
        }
    }
    Ok(executables)
}

impl Executable {
    fn of(artifact: &Value) -> Option<Executable> {
        Some(Executable {
            path: artifact["executable"].as_str()?.into(),
            package_dir: Path::new(artifact["manifest_path"].as_str()?).parent()?.to_owned(),
            target: artifact["target"]["name"].as_str()?.to_owned(),
        })
    }

    /// Runs the tests. Prints the output if they pass, and returns it as the error otherwise.
    fn run(&self, etcd: Option<&str>) -> Result {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.package_dir);
        if let Some(etcd) = etcd {
            command.env("REAL_ETCD", etcd).arg("--include-ignored");
            command.args(super::weekly::S3_TESTS.map(|name| format!("--skip={name}")));
        }
        let (output, result) = shell::run_captured(&mut command);
        result.map_err(|error| format!("{output}{error}\n"))?;
        say(&format!("--- {}\n{output}", self.name()));
        Ok(())
    }

    fn name(&self) -> String {
        let dir = self.package_dir.strip_prefix(shell::root()).unwrap_or(&self.package_dir);
        format!("{} ({})", dir.display(), self.target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_test_executables_are_listed() {
        let artifact = |test: bool, executable: Value| {
            let (profile, target) = (serde_json::json!({ "test": test }), serde_json::json!({ "name": "group" }));
            serde_json::json!({
                "manifest_path": "/a/Cargo.toml", "profile": profile, "target": target, "executable": executable
            })
        };
        let messages = format!("{}\n{}\n{{}}\n", artifact(false, "/server".into()), artifact(true, "/test".into()));
        let test = Executable { path: "/test".into(), package_dir: "/a".into(), target: "group".to_owned() };
        assert_eq!(parse(&messages), Ok(vec![test]));
        assert!(parse(&artifact(true, Value::Null).to_string()).is_err());
    }
}
