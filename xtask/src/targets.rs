//! Builds the public crates for macOS and Windows, and runs the tutorial's programs under Wine.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::{env, fs};

use crate::platform::add_target;
use crate::shell::{self, Result, at, script};
use crate::tutorial;

const CLIENTS: [&str; 3] = ["-pcetera-etcd", "-pcetera-client", "-pcetera-compat"];
const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-gnu";

/// Rust's standard library imports this function from a library that Windows 10 has, but Debian's Wine 8 lacks.
const PROCESS_PRNG: &str = "#include <windows.h>\n#include <ntsecapi.h>\n\
    __declspec(dllexport) BOOL WINAPI ProcessPrng(BYTE *data, SIZE_T size) { return RtlGenRandom(data, size); }\n";

/// Implements `cargo xtask targets`.
pub(crate) fn check() -> Result {
    macos().and(windows())
}

/// Links the server and the tutorial's programs with Zig, which needs no SDK. Nothing is run.
pub(crate) fn macos() -> Result {
    add_target(MACOS)?;
    let tools = shell::cache_dir()?.join("zig");
    if !tools.join("bin/pip").exists() {
        shell::run(script("test-deps").arg("python3-venv"))?;
        shell::run(Command::new("python3").args(["-m", "venv"]).arg(&tools))?;
    }
    let packages = ["install", "--quiet", "ziglang==0.14.1", "cargo-zigbuild==0.24.1"];
    shell::run(Command::new(tools.join("bin/pip")).args(packages))?;
    let mut cargo = build("zigbuild", MACOS);
    cargo.env("PATH", format!("{}/bin:{}", tools.display(), env::var("PATH").unwrap_or_default()));
    shell::run(cargo.args(["-pcetera", "-pcetera-testing", "--bin=cetera"]))
}

/// Builds the clients with MinGW, and runs the tutorial's programs against a server on this machine.
pub(crate) fn windows() -> Result {
    add_target(WINDOWS)?;
    let packages = ["x86_64-w64-mingw32-gcc:gcc-mingw-w64-x86-64-win32", "nasm", "wine", "/usr/lib/wine/wine64:wine64"];
    shell::run(script("test-deps").args(packages))?;
    shell::run(&mut build("build", WINDOWS))?;
    let (built, prefix) = (shell::target_dir().join(WINDOWS).join("debug/examples"), shell::target_dir().join("wine"));
    shell::run(Command::new("wineboot").arg("--init").env("WINEPREFIX", &prefix).env("WINEDEBUG", "-all"))?;
    let source = built.join("bcryptprimitives.c");
    fs::write(&source, PROCESS_PRNG).map_err(at(&source))?;
    shell::run(
        Command::new("x86_64-w64-mingw32-gcc").arg(&source).args(["-shared", "-o"]).arg(source.with_extension("dll")),
    )?;
    for launcher in tutorial::PROGRAMS.map(|program| built.join(program)) {
        let text = "#!/bin/sh\nWINEDEBUG=-all WINEPREFIX=${0%/*/*/*/*}/wine exec wine \"$0.exe\" \"$@\"\n";
        let written = fs::write(&launcher, text);
        written
            .and_then(|()| fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)))
            .map_err(at(&launcher))?;
    }
    tutorial::build()?;
    tutorial::compare(&shell::binary("cetera"), &built)
}

/// Returns the command that builds the clients and the tutorial's programs. Optimizing them would only take longer.
fn build(subcommand: &str, target: &str) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(shell::root()).args([subcommand, "--locked", "--quiet", "--target", target, "--lib"]);
    cargo.args(CLIENTS).args(tutorial::PROGRAMS.map(|program| format!("--example={program}")));
    cargo.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
    cargo
}
