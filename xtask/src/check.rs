//! Runs the static checks.

use std::process::Command;

use crate::shell::{self, Result};
use crate::{circles, contract, links, tutorial};

/// Crates that must build without a runtime, a socket or an RPC library.
const PURE: [&str; 7] =
    ["cetera-proto", "cetera-raft", "cetera-storage", "cetera-mvcc", "cetera-state", "cetera-node", "cetera-services"];
/// Crates that a pure crate must not depend on, even indirectly.
const IMPURE: [&str; 9] = ["tokio", "hyper", "h2", "tonic", "mio", "socket2", "async-std", "rustls", "cetera-server"];

/// Runs rustfmt, the repository checks and Clippy.
pub(crate) fn run() -> Result {
    shell::cargo(&["fmt", "--all", "--check"], &[])?;
    repository()?;
    shell::cargo(&["clippy", "--workspace", "--all-targets", "--locked", "--quiet", "--", "-D", "warnings"], &[])
}

/// Runs the checks that compile nothing: contract rows, links, tutorial listings, module cycles and purity.
pub(crate) fn repository() -> Result {
    contract::check()?;
    links::check()?;
    tutorial::pages(false)?;
    circles::check()?;
    purity()
}

fn purity() -> Result {
    for name in PURE {
        let tree = shell::output(
            Command::new(env!("CARGO"))
                .current_dir(shell::root())
                .args(["tree", "--locked", "-p", name, "-e", "normal", "--prefix", "none", "--format", "{p}"]),
        )?;
        for line in tree.lines() {
            let dependency = line.split(' ').next().unwrap_or_default();
            if IMPURE.contains(&dependency) {
                return Err(format!("{name} must stay pure, but depends on {dependency}"));
            }
        }
    }
    shell::say("the pure crates have no runtime or network dependencies\n");
    Ok(())
}
