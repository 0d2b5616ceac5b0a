//! Installs the toolchains for other platforms, and builds static servers with them.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::shell::{self, Result, output, script};

pub(crate) const STATIC: &str = "-Ctarget-feature=+crt-static";

/// An architecture of the release files. They are built on Debian.
pub(crate) struct Linux {
    /// Debian's name.
    architecture: &'static str,
    /// The kernel's name.
    machine: &'static str,
}

impl Linux {
    pub(crate) fn named(name: &str) -> Result<Linux> {
        match name {
            "amd64" => Ok(Linux { architecture: "amd64", machine: "x86_64" }),
            "arm64" => Ok(Linux { architecture: "arm64", machine: "aarch64" }),
            _ => Err(format!("unknown architecture {name:?}; use amd64 or arm64")),
        }
    }

    pub(crate) fn target(&self) -> String {
        format!("{}-unknown-linux-gnu", self.machine)
    }

    pub(crate) fn is_host(&self) -> Result<bool> {
        Ok(self.target() == host()?)
    }

    fn compiler(&self) -> String {
        format!("{}-linux-gnu-gcc", self.machine)
    }

    /// Installs the compiler, glibc and Rust's standard library.
    pub(crate) fn install(&self) -> Result {
        if self.is_host()? {
            return Ok(());
        }
        let compiler = format!("{}:gcc-{}-linux-gnu", self.compiler(), self.machine.replace('_', "-"));
        let glibc = format!("/usr/{}-linux-gnu/lib/libc.a:{}", self.machine, self.glibc_package()?);
        shell::run(script("test-deps").args([compiler, glibc]))?;
        add_target(&self.target())
    }

    fn glibc_package(&self) -> Result<String> {
        Ok(format!(
            "libc6-dev{}",
            if self.is_host()? { String::new() } else { format!("-{}-cross", self.architecture) }
        ))
    }

    /// Returns the version of the package whose glibc a static server contains.
    pub(crate) fn glibc_version(&self) -> Result<String> {
        output(Command::new("dpkg-query").args(["--show", "--showformat=${Version}", &self.glibc_package()?]))
    }

    /// Builds a static server with a Cargo profile, and returns its path.
    pub(crate) fn build_static(&self, profile: &str, target_dir: &Path) -> Result<String> {
        let (target, mut cargo) = (self.target(), Command::new(env!("CARGO")));
        cargo.current_dir(shell::root()).args(["build", "--locked", "--quiet", "-p", "cetera", "--bin", "cetera"]);
        cargo.args(["--profile", profile, "--target", &target, "--target-dir"]).arg(target_dir);
        cargo.arg(format!("--config=target.{target}.linker='{}'", self.compiler()));
        shell::run(cargo.env("CARGO_ENCODED_RUSTFLAGS", STATIC))?;
        Ok(target_dir.join(target).join(profile).join("cetera").to_string_lossy().into_owned())
    }
}

/// Installs Rust's standard library for a target, unless it is present.
pub(crate) fn add_target(target: &str) -> Result {
    if libraries(target)?.is_dir() {
        Ok(())
    } else {
        shell::run(Command::new("rustup").args(["target", "add", target]))
    }
}

/// Returns the sysroot directory for a target.
pub(crate) fn libraries(target: &str) -> Result<PathBuf> {
    Ok(shell::sysroot()?.join("lib/rustlib").join(target))
}

/// Returns the host's target triple.
pub(crate) fn host() -> Result<String> {
    rustc_property("host")
}

pub(crate) fn rustc_property(name: &str) -> Result<String> {
    let version = output(Command::new("rustc").arg("-vV"))?;
    let value = version.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    value.map(str::to_owned).ok_or_else(|| format!("`rustc -vV` printed no {name}: {version:?}"))
}
