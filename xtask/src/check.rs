//! Runs the static checks.

use std::process::Command;

use crate::shell::{self, Result};
use crate::workspace::GATE;
use crate::{circles, contract, links, test_files, tutorial};

/// Crates that must build without a runtime, a socket or an RPC library.
const PURE: [&str; 7] =
    ["cetera-proto", "cetera-raft", "cetera-storage", "cetera-mvcc", "cetera-state", "cetera-node", "cetera-services"];
/// Crates that a pure crate must not depend on, even indirectly.
const IMPURE: [&str; 9] = ["tokio", "hyper", "h2", "tonic", "mio", "socket2", "async-std", "rustls", "cetera-server"];
/// Crates that would slow down the build of every project that uses `cetera-embed` or `cetera-testing`.
const BACKUP: [&str; 3] = ["cetera-archive", "cetera-backup", "object_store"];

/// Crates, and a crate that each must not depend on.
const LAYERS: [(&str, &str); 7] = [
    ("cetera-tutorial", "cetera-node"),
    ("cetera-log", "cetera-etcd"),
    ("cetera-args", "cetera-etcd"),
    ("cetera-config", "cetera-etcd"),
    ("cetera-net", "cetera-node"),
    ("cetera-proxy", "cetera-node"),
    ("cetera-archive", "cetera-services"),
];

/// Runs rustfmt, the repository checks and Clippy.
pub(crate) fn run() -> Result {
    format()?;
    repository()?;
    clippy()
}

pub(crate) fn format() -> Result {
    shell::cargo(&["fmt", "--all", "--check"], &[])
}

pub(crate) fn clippy() -> Result {
    // In this profile, Clippy shares the build scripts and macros that the gate has compiled.
    let clippy = ["clippy", "--profile", GATE.profile, "--locked", "--quiet"];
    let run = |selection: [&str; 2]| shell::cargo(&[&clippy[..], &selection, &["--", "-D", "warnings"]].concat(), &[]);
    // The workspace always enables the client's `tls` feature.
    run(["--workspace", "--all-targets"]).and(run(["--package=cetera-etcd", "--no-default-features"]))
}

/// Runs the checks that compile nothing: contract rows, links, tutorial listings, module cycles, test files and purity.
pub(crate) fn repository() -> Result {
    contract::check()?;
    links::check()?;
    tutorial::pages(false)?;
    circles::check()?;
    test_files::check()?;
    purity()
}

fn purity() -> Result {
    for name in PURE {
        if let Some(dependency) = first_dependency(name, &IMPURE)? {
            return Err(format!("{name} must stay pure, but depends on {dependency}"));
        }
    }
    for (name, higher) in LAYERS {
        if first_dependency(name, &[higher])?.is_some() {
            return Err(format!("{name} must not depend on {higher}"));
        }
    }
    for name in ["cetera-embed", "cetera-testing"] {
        if let Some(dependency) = first_dependency(name, &BACKUP)? {
            return Err(format!("{name} depends on {dependency}; it must not enable the backup feature by default"));
        }
    }
    shell::say("the pure crates have no runtime or network dependencies\n");
    Ok(())
}

/// Returns the first of `candidates` that the crate `name` depends on, even indirectly.
fn first_dependency(name: &str, candidates: &[&'static str]) -> Result<Option<&'static str>> {
    let tree = shell::output(
        Command::new(env!("CARGO"))
            .current_dir(shell::root())
            .args(["tree", "--locked", "-p", name, "-e", "normal", "--prefix", "none", "--format", "{p}"]),
    )?;
    let is_in_tree = |candidate: &&str| tree.lines().any(|line| line.split(' ').next() == Some(candidate));
    Ok(candidates.iter().copied().find(is_in_tree))
}
