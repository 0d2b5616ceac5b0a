//! Builds the public crates for macOS and Windows, and runs the tutorial's programs under Wine.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::platform::add_target;
use crate::shell::{self, Result, at, script};
use crate::tutorial;
use crate::workspace::QUICK;

const CLIENTS: [&str; 2] = ["-pcetera-etcd", "-pcetera-compat"];
const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-gnu";

/// The symbols of Apple's frameworks that the programs use, all for certificate verification.
const FRAMEWORKS: [(&str, &str); 2] = [
    (
        "CoreFoundation",
        "CFArrayCreate CFArrayGetCount CFArrayGetValueAtIndex CFDataCreate CFDataGetBytePtr CFDataGetLength \
         CFDateCreate CFDictionaryGetValueIfPresent CFEqual CFErrorCopyDescription CFErrorGetCode CFNumberGetValue \
         CFRelease CFRetain CFStringCreateWithBytes CFStringCreateWithBytesNoCopy CFStringGetBytes \
         CFStringGetCStringPtr CFStringGetLength kCFAbsoluteTimeIntervalSince1970 kCFAllocatorDefault \
         kCFAllocatorNull kCFTypeArrayCallBacks",
    ),
    (
        "Security",
        "SecCertificateCopyData SecCertificateCopySubjectSummary SecCertificateCreateWithData \
         SecCopyErrorMessageString SecPolicyCreateSSL SecTrustCreateWithCertificates SecTrustEvaluateWithError \
         SecTrustSetAnchorCertificates SecTrustSetAnchorCertificatesOnly SecTrustSetOCSPResponse \
         SecTrustSetVerifyDate SecTrustSettingsCopyCertificates SecTrustSettingsCopyTrustSettings",
    ),
];

/// The declarations that mimalloc needs and Zig lacks.
const HEADERS: [(&str, &str); 2] = [
    ("CommonCryptoError.h", "#define kCCSuccess 0\n"),
    ("CommonRandom.h", "int CCRandomGenerateBytes(void *, unsigned long);\n"),
];

/// Rust's standard library imports this function from a library that Windows 10 has, but Debian's Wine 8 lacks.
const PROCESS_PRNG: &str = "#include <windows.h>\n#include <ntsecapi.h>\n\
    __declspec(dllexport) BOOL WINAPI ProcessPrng(BYTE *data, SIZE_T size) { return RtlGenRandom(data, size); }\n";

/// Implements `cargo xtask targets`.
pub(crate) fn check() -> Result {
    macos().and(windows())
}

/// Links the server and the tutorial's programs without Apple's SDK, and type-checks the default tier. Nothing is run.
pub(crate) fn macos() -> Result {
    add_target(MACOS)?;
    let tools = shell::cache_dir()?.join("zig");
    // A cached environment stops working when the system's Python is upgraded.
    if shell::output(Command::new(tools.join("bin/pip")).arg("--version")).is_err() {
        shell::run(script("test-deps").arg("python3-venv"))?;
        shell::run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&tools))?;
    }
    let packages = ["install", "--quiet", "ziglang==0.14.1", "cargo-zigbuild==0.24.1"];
    shell::run(Command::new(tools.join("bin/pip")).args(packages))?;
    let sdk = macos_stubs(&tools)?.display().to_string();
    // Zig compiles the C code, but its linker crashes on these programs.
    let flags = ["-Clinker=rust-lld", "-Clinker-flavor=ld64.lld", &format!("-L{sdk}"), &format!("-Lframework={sdk}")];
    let path = format!("{}/bin:{}", tools.display(), env::var("PATH").unwrap_or_default());
    let variables = [("CARGO_ENCODED_RUSTFLAGS", &flags.join("\x1f")), ("CPATH", &sdk), ("PATH", &path)];
    let check = |packages: Vec<String>| {
        let mut cargo = Command::new(tools.join("bin/cargo-zigbuild"));
        cargo.current_dir(shell::root()).args(["check", "--keep-going", "--bins", "--tests", "--target", MACOS]);
        shell::run(cargo.args(packages).envs(variables))
    };
    check(QUICK.selection().collect())?;
    check(vec!["--locked".to_owned(), "-pxtask".to_owned()])?;
    let server = ["-pcetera", "-pcetera-embed", "-pcetera-testing", "--bin=cetera"];
    shell::run(build("zigbuild", MACOS).args(server).envs(variables))
}

/// Writes the headers and the lists of symbols that replace the SDK, and returns their directory.
fn macos_stubs(tools: &Path) -> Result<PathBuf> {
    let sdk = shell::target_dir().join("macos-sdk");
    let write = |name: String, text: &str| {
        let path = sdk.join(name);
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, text)).map_err(at(&path))
    };
    for (name, text) in HEADERS {
        write(format!("CommonCrypto/{name}"), text)?;
    }
    for (name, symbols) in FRAMEWORKS {
        let (library, symbols) = (format!("{name}.framework/{name}"), symbols.replace(' ', ", _"));
        let text = format!(
            "--- !tapi-tbd\ntbd-version: 4\ntargets: [ arm64-macos ]\n\
             install-name: /System/Library/Frameworks/{library}\n\
             exports:\n  - targets: [ arm64-macos ]\n    symbols: [ _{symbols} ]\n...\n"
        );
        write(format!("{library}.tbd"), &text)?;
    }
    let mut locate = Command::new(tools.join("bin/python3"));
    let zig = shell::output(locate.args(["-c", "import ziglang; print(ziglang.__path__[0], end='')"]))?;
    let system = Path::new(&zig).join("lib/libc/darwin/libSystem.tbd");
    let text = fs::read_to_string(&system).map_err(at(&system))?;
    for name in ["System", "c", "m", "iconv"] {
        write(format!("lib{name}.tbd"), &text)?;
    }
    Ok(sdk)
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
    tutorial::compare(&QUICK, &QUICK.binary("cetera"), &built)
}

/// Returns the command that builds the clients and the tutorial's programs.
fn build(subcommand: &str, target: &str) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(shell::root()).args([subcommand, "--locked", "--quiet", "--target", target, "--lib"]);
    cargo.args(CLIENTS).args(tutorial::PROGRAMS.map(|program| format!("--example={program}")));
    cargo
}
