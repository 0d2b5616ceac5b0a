//! Names etcd's test suites and compiles them into the user's cache directory.

use std::fmt;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::shell::{self, Result};

/// The Go module that pins the suites, relative to the repository root.
pub(super) const MODULE: &str = "conformance/upstream";

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Suite {
    Common,
    E2e,
    Robustness,
}

impl Suite {
    pub(super) const ALL: [Suite; 3] = [Suite::Common, Suite::E2e, Suite::Robustness];

    pub(super) fn parse(name: &str) -> Option<Suite> {
        Suite::ALL.into_iter().find(|suite| suite.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Suite::Common => "common",
            Suite::E2e => "e2e",
            Suite::Robustness => "robustness",
        }
    }

    /// Returns the arguments that select the suite's package for `go test`.
    fn package(self) -> &'static [&'static str] {
        match self {
            // The tag makes the suite start server processes instead of an embedded etcd.
            Suite::Common => &["-tags=e2e", "go.etcd.io/etcd/tests/v3/common"],
            Suite::E2e => &["go.etcd.io/etcd/tests/v3/e2e"],
            Suite::Robustness => &["./robustness"],
        }
    }
}

/// A top-level Go test, or a case of the robustness suite.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Test {
    pub(super) suite: Suite,
    pub(super) name: String,
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.suite.name(), self.name)
    }
}

/// Compiles the suites unless they are cached. Returns the directory that holds a binary named after each suite, and
/// the certificates in `fixtures`.
pub(crate) fn compile() -> Result<PathBuf> {
    let dir = shell::cache_dir()?.join(format!("upstream-{:016x}", sources_hash()?));
    let failed = |error| format!("{}: {error}", dir.display());
    fs::create_dir_all(&dir).map_err(failed)?;
    // A concurrent run waits, then reuses the binaries.
    let lock = File::create(dir.join("lock")).map_err(failed)?;
    lock.lock().map_err(failed)?;
    for suite in Suite::ALL.into_iter().filter(|suite| !dir.join(suite.name()).exists()) {
        let partial = dir.join("partial");
        let flags = ["test", "-c", "-trimpath", "-vet=off", "-ldflags=-s -w", "-o"];
        shell::run(go().args(flags).arg(&partial).args(suite.package()))?;
        fs::rename(partial, dir.join(suite.name())).map_err(failed)?;
    }
    let fixtures = dir.join("fixtures");
    if !fixtures.exists() {
        // The link dangles if Go's module cache was cleaned. Listing a package downloads its module again.
        let _ = fs::remove_file(&fixtures);
        let module = shell::output(go().args(["list", "-f", "{{.Module.Dir}}"]).args(Suite::E2e.package()))?;
        std::os::unix::fs::symlink(Path::new(module.trim()).join("fixtures"), fixtures).map_err(failed)?;
    }
    Ok(dir)
}

/// Returns a `go` command that yields the CPU to concurrent tests. Its settings match those of `scripts/etcd`, so that
/// both builds share compiled packages.
fn go() -> Command {
    let mut go = Command::new("nice");
    go.args(["-n", "19", "go"]).current_dir(shell::root().join(MODULE));
    go.envs([("GOFLAGS", "-mod=readonly"), ("GOWORK", "off"), ("CGO_ENABLED", "0"), ("GOEXPERIMENT", "nojsonv2")]);
    go
}

/// Hashes the files that determine the binaries.
fn sources_hash() -> Result<u64> {
    let module = shell::root().join(MODULE);
    let sources = fs::read_dir(module.join("robustness")).map_err(|error| format!("{MODULE}/robustness: {error}"))?;
    let mut paths: Vec<_> = sources.flatten().map(|entry| entry.path()).chain([module.join("go.mod")]).collect();
    paths.sort();
    let mut hasher = DefaultHasher::new();
    for path in paths {
        fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?.hash(&mut hasher);
    }
    Ok(hasher.finish())
}
