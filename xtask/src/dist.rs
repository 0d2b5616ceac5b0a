//! Builds the server for distribution, with fat LTO and profile-guided optimization.
//!
//! An instrumented build runs the benchmark workloads, and a second build is optimized with the resulting profile.
//! A request wakes several threads in turn, each with cold caches, so a compact hot path matters. The binary needs a
//! glibc at least as new as the build machine's.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use crate::shell::{self, Result, output, say, target_dir};

/// The training workloads: a benchmark and the parts to run.
const LOADS: [(&str, &str); 2] = [
    ("--single", "put-1,put-16,put,txn,get,range,keepalive,watch,put-large,get-large,put-mtls,get-mtls,watch-mtls"),
    ("--cluster", "put-1,put-1-follower,put,put-followers,get-1-follower,get,put-mtls"),
];

/// Instrumentation flags. The counters are mapped to the profile file, so they survive when the server is killed.
const INSTRUMENT: [&str; 3] = ["-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation", NO_VALUES];

/// Value profiling does not work with mapped counters. Both builds disable it, or the second warns about missing data.
const NO_VALUES: &str = "-Cllvm-args=-disable-vp";

/// Has the linker group the code that the training never ran, so that it stays out of resident memory.
const GROUP_COLD_CODE: &str = "-Clink-arg=-Wl,-z,keep-text-section-prefix";

/// Implements `cargo xtask dist`.
pub(crate) fn run(args: &[String]) -> Result {
    if !args.is_empty() {
        return Err("usage: cargo xtask dist".to_owned());
    }
    say(&format!("{}\n", server()?));
    Ok(())
}

/// Builds the server, unless it is up to date, and returns its path.
pub(crate) fn server() -> Result<String> {
    let dir = target_dir().join("dist");
    let server = dir.join("cetera");
    let merge = profdata()?;
    let instrumented = build(&dir.join("counting"), &INSTRUMENT.map(str::to_owned))?;
    if modified(&server) < modified(&instrumented) {
        let profile = dir.join("profile");
        train(&instrumented, &merge, &profile)?;
        let build_dir = dir.join("build");
        // Cargo does not track the profile's contents, and would reuse artifacts built with the previous one.
        remove(&build_dir)?;
        let use_profile = format!("-Cprofile-use={}", profile.join("merged").display());
        let mut flags = vec![use_profile, NO_VALUES.to_owned()];
        flags.extend(cfg!(target_os = "linux").then(|| GROUP_COLD_CODE.to_owned()));
        let built = build(&build_dir, &flags)?;
        fs::copy(&built, &server).map_err(|error| format!("{}: {error}", server.display()))?;
    }
    Ok(server.to_string_lossy().into_owned())
}

/// Compiles the server in a separate target directory. An explicit `--target` keeps the flags away from build scripts.
fn build(target_dir: &Path, flags: &[String]) -> Result<PathBuf> {
    let target = host()?;
    let args =
        ["build", "--profile=lto", "--locked", "--quiet", "-p", "cetera", "--bin", "cetera", "--target", &target];
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(shell::root()).args(args).arg("--target-dir").arg(target_dir);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
    shell::run(&mut cargo)?;
    Ok(target_dir.join(target).join("lto/cetera"))
}

/// Runs the training workloads and merges their counters into `profile/merged`.
fn train(server: &Path, merge: &Path, profile: &Path) -> Result {
    remove(profile)?;
    let counts = profile.join("counts");
    for (benchmark, parts) in LOADS {
        let bench =
            ["run", "--release", "--locked", "--quiet", "-p", "cetera-bench", "--bin", "suite", "--", benchmark];
        let mut load = Command::new(env!("CARGO"));
        load.current_dir(shell::root()).args(bench).args(["--runs", "2", "--seconds", "1", "--only", parts]);
        load.arg("--server").arg(server);
        shell::run(load.env("LLVM_PROFILE_FILE", counts.join("%p%c")).stdout(Stdio::null()))?;
    }
    shell::run(Command::new(merge).arg("merge").arg("-o").arg(profile.join("merged")).arg(&counts))?;
    remove(&counts)
}

/// Returns the path of the `llvm-profdata` that matches this rustc, installing it with rustup or from conda-forge.
fn profdata() -> Result<PathBuf> {
    let path = libraries(&host()?)?.join("bin/llvm-profdata");
    if path.is_file() || shell::run(Command::new("rustup").args(["component", "add", "llvm-tools"])).is_ok() {
        return Ok(path);
    }
    let package = format!("llvm-tools={}", rustc_property("LLVM version")?);
    Ok(Path::new(&shell::locate("conda", &[&package])?).join("llvm-profdata"))
}

/// Returns the sysroot directory for a target.
pub(crate) fn libraries(target: &str) -> Result<PathBuf> {
    Ok(shell::sysroot()?.join("lib/rustlib").join(target))
}

/// Returns the host's target triple.
fn host() -> Result<String> {
    rustc_property("host")
}

fn rustc_property(name: &str) -> Result<String> {
    let version = output(Command::new("rustc").arg("-vV"))?;
    let value = version.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    value.map(str::to_owned).ok_or_else(|| format!("`rustc -vV` printed no {name}: {version:?}"))
}

/// Returns a file's modification time, or `None` if the file is missing.
fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

fn remove(dir: &Path) -> Result {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(format!("{}: {error}", dir.display())),
        _ => Ok(()),
    }
}
