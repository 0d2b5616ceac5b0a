//! Builds the server for distribution, with fat LTO and profile-guided optimization.
//!
//! The first build is instrumented and runs the benchmark workloads; the second is optimized with the resulting profile.
//! A request wakes several threads in turn, each with cold caches, so a compact hot path matters. The binary needs a
//! glibc at least as new as the build machine's.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use crate::shell::{self, Result, output, say, target_dir};

/// Loads that the first build is counted under: a program of the benchmarks, and its cells.
const LOADS: [(&str, &str); 2] = [
    ("compare", "put-1,put-16,put,txn,get,range,keepalive,watch"),
    ("cluster", "put-1,put-1-follower,put,put-followers,get-1-follower,get"),
];

/// A server that is killed must leave its counts, so they are kept in the file itself.
const COUNTING: [&str; 3] = ["-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation", NO_VALUES];

/// Kinds of values cannot be kept there. Both builds are told, or the second one warns that it misses them.
const NO_VALUES: &str = "-Cllvm-args=-disable-vp";

/// The command.
pub(crate) fn run(args: &[String]) -> Result {
    if !args.is_empty() {
        return Err("dist takes no argument".to_owned());
    }
    say(&format!("{}\n", server()?));
    Ok(())
}

/// Builds the server, unless it is there and nothing has changed, and tells where it is.
pub(crate) fn server() -> Result<String> {
    let dir = target_dir().join("dist");
    let server = dir.join("cetera");
    let counting = build(&dir.join("counting"), &COUNTING.map(str::to_owned))?;
    if changed(&server) < changed(&counting) {
        let profile = dir.join("profile");
        train(&counting, &profile)?;
        let build_dir = dir.join("build");
        // Cargo does not look into the profile, and would keep what was built with the last one.
        remove(&build_dir)?;
        let counted = format!("-Cprofile-use={}", profile.join("merged").display());
        let built = build(&build_dir, &[counted, NO_VALUES.to_owned()])?;
        fs::copy(&built, &server).map_err(|error| format!("{}: {error}", server.display()))?;
    }
    Ok(server.to_string_lossy().into_owned())
}

/// Compiles the server into a target directory of its own. The flags are not for build scripts, so the target is named.
fn build(target_dir: &Path, flags: &[String]) -> Result<PathBuf> {
    let target = host()?;
    let args =
        ["build", "--profile=dist", "--locked", "--quiet", "-p", "cetera", "--bin", "cetera", "--target", &target];
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(shell::root()).args(args).arg("--target-dir").arg(target_dir);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
    shell::run(&mut cargo)?;
    Ok(target_dir.join(target).join("dist/cetera"))
}

/// Loads the server, and merges what it counted into `profile/merged`.
fn train(server: &Path, profile: &Path) -> Result {
    let merge = merger()?;
    remove(profile)?;
    let counts = profile.join("counts");
    for (program, cells) in LOADS {
        let bench = ["run", "--release", "--locked", "--quiet", "-p", "cetera-bench", "--bin", program, "--"];
        let mut load = Command::new(env!("CARGO"));
        load.current_dir(shell::root()).args(bench).args(["--runs", "1", "--seconds", "1", "--only", cells]);
        // Both sides are the same server, so that both teach. Nothing is written when only some cells are run.
        load.arg("--server").arg(server).arg("--peer").arg(server);
        shell::run(load.env("LLVM_PROFILE_FILE", counts.join("%p%c")).stdout(Stdio::null()))?;
    }
    shell::run(Command::new(merge).arg("merge").arg("-o").arg(profile.join("merged")).arg(&counts))?;
    remove(&counts)
}

/// LLVM's program that merges profiles, in the version of this rustc.
fn merger() -> Result<PathBuf> {
    let path = libraries(&host()?)?.join("bin/llvm-profdata");
    if !path.is_file() {
        shell::run(Command::new("rustup").args(["component", "add", "llvm-tools"]))?;
    }
    Ok(path)
}

/// Where this rustc has what belongs to a target.
pub(crate) fn libraries(target: &str) -> Result<PathBuf> {
    let root = output(Command::new("rustc").args(["--print", "sysroot"]))?;
    Ok(Path::new(root.trim()).join("lib/rustlib").join(target))
}

/// The machine that this is compiled on, as rustc names it.
fn host() -> Result<String> {
    let said = output(Command::new("rustc").arg("-vV"))?;
    let host = said.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).ok_or_else(|| format!("rustc names no host: {said:?}"))
}

/// When a file was written; a missing one never was.
fn changed(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

fn remove(dir: &Path) -> Result {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(format!("{}: {error}", dir.display())),
        _ => Ok(()),
    }
}
