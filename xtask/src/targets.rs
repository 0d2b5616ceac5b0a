//! Type-checks the public crates for macOS and Windows without a C cross-compiler. Nothing is linked or run.

use crate::dist;
use crate::shell::{self, Result};

const CLIENTS: [&str; 3] = ["-pcetera-etcd", "-pcetera-client", "-pcetera-compat"];
const SERVER: [&str; 2] = ["-pcetera", "-pcetera-testing"];

pub(crate) fn check() -> Result {
    check_target("aarch64-apple-darwin", &[&CLIENTS[..], &SERVER].concat())?;
    check_target("x86_64-pc-windows-msvc", &CLIENTS)
}

fn check_target(target: &str, packages: &[&str]) -> Result {
    if !dist::libraries(target)?.is_dir() {
        shell::run(std::process::Command::new("rustup").args(["target", "add", target]))?;
    }
    let args = ["check", "--locked", "--quiet", "--config", "xtask/cross-check.toml", "--target", target];
    shell::cargo(&[&args, packages].concat(), &[])
}
