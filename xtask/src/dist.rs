//! Builds the server for distribution, with fat LTO and profile-guided optimization.
//!
//! An instrumented build runs the benchmark workloads, and a second build is optimized with the resulting profile.
//! A request wakes several threads in turn, each with cold caches, so a compact hot path matters.
//!
//! By default, the binary needs a glibc at least as new as the build machine's. A static binary contains glibc instead.
//! It does not use musl, whose `memcpy` nearly doubles the cost of a read.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use crate::platform::{Linux, STATIC, host, libraries, rustc_property};
use crate::shell::{self, Result, say, target_dir};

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

/// The first glibc that resolves names without loading modules.
const STATIC_GLIBC_MIN: u32 = 34;

/// Implements `cargo xtask dist`.
pub(crate) fn run(args: &[String]) -> Result {
    let server = match args {
        [] => server()?,
        [option, architecture] if option == "--static" => static_server(architecture)?,
        _ => return Err("usage: cargo xtask dist [--static amd64|arm64]".to_owned()),
    };
    say(&format!("{server}\n"));
    Ok(())
}

/// Builds the server, unless it is up to date, and returns its path.
pub(crate) fn server() -> Result<String> {
    trained(&target_dir().join("dist"), &[])
}

/// Builds a static server. One for another architecture cannot be trained here, so it gets only LTO.
fn static_server(architecture: &str) -> Result<String> {
    let (target, dir) = (Linux::named(architecture)?, target_dir().join(format!("dist-{architecture}")));
    target.install()?;
    let glibc = target.glibc_version()?;
    if glibc.split(['.', '-']).nth(1).and_then(|minor| minor.parse().ok()) < Some(STATIC_GLIBC_MIN) {
        return Err(format!("a static build needs glibc 2.{STATIC_GLIBC_MIN} or later, but this system has {glibc}"));
    }
    if target.is_host()? { trained(&dir, &[STATIC]) } else { target.build_static("lto", &dir) }
}

/// Builds a server for this machine with profile-guided optimization.
fn trained(dir: &Path, linking: &[&str]) -> Result<String> {
    let server = dir.join("cetera");
    let merge = profdata()?;
    // Instrumentation keeps unused functions, and some of those do not link statically. The profile fits either build.
    let instrumented = build(&target_dir().join("dist/counting"), &INSTRUMENT)?;
    if modified(&server) < modified(&instrumented) {
        let profile = dir.join("profile");
        train(&instrumented, &merge, &profile)?;
        let build_dir = dir.join("build");
        // Cargo does not track the profile's contents, and would reuse artifacts built with the previous one.
        remove(&build_dir)?;
        let use_profile = format!("-Cprofile-use={}", profile.join("merged").display());
        let mut flags = [&[&use_profile, NO_VALUES], linking].concat();
        flags.extend(cfg!(target_os = "linux").then_some(GROUP_COLD_CODE));
        let built = build(&build_dir, &flags)?;
        fs::copy(&built, &server).map_err(|error| format!("{}: {error}", server.display()))?;
    }
    Ok(server.to_string_lossy().into_owned())
}

/// Compiles the server in a separate target directory. An explicit `--target` keeps the flags away from build scripts.
fn build(target_dir: &Path, flags: &[&str]) -> Result<PathBuf> {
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
