//! Runs cargo-semver-checks on the public crates, against the last release. See `docs/reference/stability.md`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::shell::{self, Result, at, recreate};
use crate::workspace::GATE;

/// The commit of the last release.
pub(crate) const RELEASE: &str = "2dfcce51f6f8dde7bd181b4c39576d90307d6869";

/// The libraries of `cetera-etcd`, `cetera-compat`, `cetera-embed` and `cetera-testing`.
const PUBLIC: [&str; 4] = ["cetera_etcd", "etcd_client", "cetera_embed", "cetera_testing"];

/// The items that the next release breaks on purpose. The changelog gives the upgrade step for each.
const INTENDED_BREAKS: &[&str] = &[
    "cetera_etcd::concurrency::Inside",
    "cetera_etcd::raw::Namespace::enter",
    "cetera_etcd::raw::Namespace::enter_txn",
    "cetera_etcd::raw::Namespace::in_full",
    "cetera_etcd::raw::Namespace::is_everything",
    "cetera_etcd::raw::Namespace::leave",
    "cetera_etcd::raw::Progress::ask",
    "cetera_etcd::raw::RawStream::refused",
    "cetera_etcd::raw::Repeat",
];

/// Fails unless the breaking changes since the release are exactly the intended ones. It is fastest after Clippy.
pub(crate) fn check() -> Result {
    let work = shell::target_dir().join("api");
    let (released, current) = (released(&work)?, work.join("current"));
    // With Clippy's wrapper and arguments, cargo reuses the metadata that Clippy has produced.
    document(&shell::root(), &Path::new(env!("CARGO")).with_file_name("clippy-driver"), &current)?;

    let tool = shell::locate("semver-checks", &[])?;
    let mut breaks = Vec::new();
    for found in shell::in_parallel(&PUBLIC, shell::cores(), |name| semver_checks(&tool, name, &released, &current)) {
        breaks.extend(found?);
    }
    let problems = compare(&breaks, INTENDED_BREAKS);
    if !problems.is_empty() {
        return Err(format!("{}\nrevert the change, or update INTENDED_BREAKS in {}", problems.join("\n"), file!()));
    }
    shell::say(&format!("the public crates have only the intended breaks since {}\n", &RELEASE[..8]));
    Ok(())
}

/// Returns the directory with the release's rustdoc JSON, which is generated once for each toolchain.
fn released(work: &Path) -> Result<PathBuf> {
    let cache = shell::cache_dir()?;
    let rustc = shell::output(Command::new("rustc").arg("--version"))?;
    let directory = cache.join(format!("api-{}-{}", &RELEASE[..8], rustc.split(' ').nth(1).unwrap_or_default()));
    fs::create_dir_all(&cache).map_err(at(&cache))?;
    let lock = File::create(cache.join("api.lock")).map_err(at(&cache))?;
    lock.lock().map_err(at(&cache))?;
    if directory.exists() {
        return Ok(directory);
    }

    let (source, staged) = (work.join("release"), cache.join("api.new"));
    unpack_release(&source)?;
    // Both trees share the dependencies' artifacts. A wrapper that does nothing gives the release's own crates other
    // hashes than the working tree's, which they would otherwise overwrite.
    document(&source, Path::new("env"), &staged)?;
    fs::rename(&staged, &directory).map_err(at(&directory))?;
    fs::remove_dir_all(work).map_err(at(work))?;
    Ok(directory)
}

/// Replaces the directory `source` with the files of the last release.
pub(crate) fn unpack_release(source: &Path) -> Result {
    let archive = source.with_extension("tar");
    recreate(source)?;
    shell::run(Command::new("git").current_dir(shell::root()).args(["archive", RELEASE, "--output"]).arg(&archive))
        .map_err(|error| format!("{error}; in a shallow clone, run `git fetch --unshallow`"))?;
    // New modification times keep cargo from reusing the artifacts of another release.
    shell::run(Command::new("tar").arg("-xmf").arg(&archive).arg("-C").arg(source))?;
    fs::remove_file(&archive).map_err(at(&archive))
}

/// Writes the rustdoc JSON of the public crates in the workspace at `root` into `output`.
fn document(root: &Path, wrapper: &Path, output: &Path) -> Result {
    let (target, doc) = (shell::target_dir(), shell::target_dir().join("doc"));
    recreate(&doc)?;
    recreate(output)?;
    let mut cargo = Command::new(env!("CARGO"));
    // Selecting the examples enables the features of dev-dependencies, as Clippy's `--all-targets` does.
    cargo.current_dir(root).args(["doc", "--locked", "--quiet", "--workspace", "--no-deps", "--lib", "--examples"]);
    cargo.args(["--profile", GATE.profile]).env("CARGO_TARGET_DIR", target);
    cargo.env("RUSTDOC", shell::root().join("scripts/rustdoc-json")).env("DOCUMENTED_CRATES", PUBLIC.join(" "));
    cargo.env("RUSTC_WORKSPACE_WRAPPER", wrapper).env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__");
    shell::run(&mut cargo)?;
    for name in PUBLIC {
        let file = format!("{name}.json");
        fs::copy(doc.join(&file), output.join(&file)).map_err(at(output))?;
    }
    Ok(())
}

/// Runs cargo-semver-checks on one crate, and returns its breaking changes.
fn semver_checks(tool: &str, name: &str, released: &Path, current: &Path) -> Result<Vec<String>> {
    let file = format!("{name}.json");
    let mut command = Command::new(tool);
    // Without the release type, a version such as 0.4.0 would permit every change.
    command.args(["semver-checks", "--release-type=minor", "--color=never"]).stdin(Stdio::null());
    command.arg("--baseline-rustdoc").arg(released.join(&file)).arg("--current-rustdoc").arg(current.join(&file));
    let (report, result) = shell::run_captured(&mut command);
    let breaks = breaks_in(&report);
    match result {
        Err(error) if breaks.is_empty() => Err(format!("{report}{error}")),
        _ => Ok(breaks),
    }
}

/// Returns the lint and the item of each failure in a report. The tool itself cannot allow a single item.
fn breaks_in(report: &str) -> Vec<String> {
    let mut breaks = Vec::new();
    for failure in report.split("\n--- failure ").skip(1) {
        let lint = failure.split(':').next().unwrap_or_default();
        let lines = failure.lines().skip_while(|line| *line != "Failed in:").skip(1);
        let items: Vec<_> = lines.map_while(|line| line.strip_prefix("  ").filter(|it| !it.starts_with(' '))).collect();
        if items.is_empty() {
            breaks.push(failure.to_owned());
        }
        breaks.extend(items.into_iter().map(|item| format!("{lint}: {item}")));
    }
    breaks
}

/// Describes the breaks that name no intended item, and the intended items that no break names.
fn compare(breaks: &[String], intended: &[&str]) -> Vec<String> {
    let names = |found: &str, item: &str| found.split([' ', ',']).any(|word| word == item);
    let unintended = breaks.iter().filter(|found| !intended.iter().any(|item| names(found, item)));
    let stale = intended.iter().filter(|item| !breaks.iter().any(|found| names(found, item)));
    unintended.cloned().chain(stale.map(|item| format!("{item} is listed as a break, but is compatible"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "
--- failure inherent_method_missing: pub method removed or renamed ---

Description:
A publicly-visible method or associated fn is no longer available under its prior name.

Failed in:
  a::B::enter, previously in file crates/a/src/b.rs:42
  a::B::enter_txn, previously in file crates/a/src/b.rs:48

--- failure struct_missing: pub struct removed or renamed ---

Failed in:
  struct a::C, previously in file crates/a/src/c.rs:96
     Summary semver requires new major version: 2 major and 0 minor checks failed
";

    #[test]
    fn the_breaks_must_be_exactly_the_intended_ones() {
        let breaks = breaks_in(REPORT);
        assert_eq!(compare(&breaks, &["a::B::enter", "a::B::enter_txn", "a::C"]), [""; 0]);
        assert_eq!(
            compare(&breaks, &["a::B", "a::B::enter", "a::C"]),
            [
                "inherent_method_missing: a::B::enter_txn, previously in file crates/a/src/b.rs:48",
                "a::B is listed as a break, but is compatible"
            ]
        );
    }
}
