//! Checks the libraries against the last release, by the rules in `docs/reference/stability.md`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::shell::{self, Result, at, recreate};
use crate::workspace::GATE;

/// The commit of the last release.
pub(crate) const RELEASE: &str = "5e7ed1af1f6c6a93c5d33592955dc04650b7d15c";

/// The crates in which an addition must not break a struct literal or an exhaustive match.
const PUBLIC: [&str; 7] = [
    "cetera_client",
    "cetera_embed",
    "cetera_etcd",
    "cetera_etcd_plain",
    "cetera_proto",
    "cetera_testing",
    "etcd_client",
];
/// The server's plumbing within those crates: Cetera's own messages and the method table.
const PLUMBING_FILES: [&str; 2] = ["/generated/ceterapb.rs:", "crates/proto/src/services.rs:"];
/// The lints for new fields and variants, which the plumbing may gain.
const ADDITIONS: [&str; 4] = [
    "constructible_struct_adds_field",
    "constructible_struct_adds_private_field",
    "enum_struct_variant_field_added",
    "enum_variant_added",
];
/// The lints that also report an item that moved to another crate and is re-exported. Internal crates may do that, and
/// `scripts/signatures.py` reports real removals.
const MOVES: [&str; 6] = [
    "enum_missing",
    "function_missing",
    "module_missing",
    "pub_module_level_const_missing",
    "struct_missing",
    "trait_missing",
];

/// Fails if the working tree breaks a program that compiled against the release. It is fastest right after Clippy.
pub(crate) fn check() -> Result {
    let work = shell::target_dir().join("api");
    let (released, current) = (released(&work)?, work.join("current"));
    // With Clippy's wrapper and arguments, cargo reuses the metadata that Clippy has produced.
    let clippy = Path::new(env!("CARGO")).with_file_name("clippy-driver");
    document(&shell::root(), &clippy, &current)?;
    check_features(&released, &current)?;

    let tool = shell::locate("semver-checks", &[])?;
    let mut breaks = Vec::new();
    if shell::run(Command::new("python3").arg(script("signatures.py")).args([&released, &current])).is_err() {
        breaks.push("the comparison of paths and types failed; its output is above".to_owned());
    }
    let run = |name: &String| semver_checks(&tool, name, &released, &current);
    for findings in shell::in_parallel(&crates(&released)?, shell::cores(), run) {
        breaks.extend(findings?);
    }
    if !breaks.is_empty() {
        return Err(format!("see docs/reference/stability.md for these breaking changes:\n{}", breaks.join("\n")));
    }
    shell::say(&format!("the libraries are compatible with {}\n", &RELEASE[..8]));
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

/// Writes the rustdoc JSON and the list of Cargo features of the workspace at `root` into `output`.
fn document(root: &Path, wrapper: &Path, output: &Path) -> Result {
    let (target, doc) = (shell::target_dir(), shell::target_dir().join("doc"));
    recreate(&doc)?;
    recreate(output)?;
    let mut cargo = Command::new(env!("CARGO"));
    // Selecting the examples enables the features of dev-dependencies, as Clippy's `--all-targets` does.
    cargo.current_dir(root).args(["doc", "--locked", "--quiet", "--workspace", "--no-deps", "--lib", "--examples"]);
    // The release may not define Clippy's profile.
    cargo.args(["--profile", GATE.profile, &format!("--config=profile.{}.inherits='dev'", GATE.profile)]);
    cargo.env("CARGO_TARGET_DIR", target).env("RUSTDOC", script("rustdoc-json"));
    cargo.env("RUSTC_WORKSPACE_WRAPPER", wrapper).env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__");
    shell::run(&mut cargo)?;
    for name in crates(&doc)? {
        let file = format!("{name}.json");
        fs::copy(doc.join(&file), output.join(&file)).map_err(at(output))?;
    }
    let mut features = String::new();
    for entry in fs::read_dir(root.join("crates")).map_err(at(root))? {
        let entry = entry.map_err(at(root))?;
        let manifest = fs::read_to_string(entry.path().join("Cargo.toml")).map_err(at(&entry.path()))?;
        features
            .extend(packages_and_features(&manifest).map(|line| format!("{}: {line}\n", entry.file_name().display())));
    }
    fs::write(output.join("features.txt"), features).map_err(at(output))
}

/// Returns the names of the crates whose rustdoc JSON is in `directory`.
fn crates(directory: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(at(directory))? {
        let file = entry.map_err(at(directory))?.file_name();
        names.extend(file.to_string_lossy().strip_suffix(".json").map(str::to_owned));
    }
    Ok(names)
}

/// Lists what a dependent manifest can rely on: the package's name, its features and its default features.
fn packages_and_features(manifest: &str) -> impl Iterator<Item = String> {
    let section = |name: &str| {
        let lines = manifest.lines().skip_while(|line| *line != name).skip(1).take_while(|line| !line.starts_with('['));
        lines.filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(" = ")).collect::<Vec<_>>()
    };
    let names = section("[package]").into_iter().filter(|(key, _)| *key == "name");
    let features = section("[features]").into_iter().flat_map(|(name, enabled)| match name {
        "default" => enabled.split('"').skip(1).step_by(2).map(|name| format!("default feature {name}")).collect(),
        _ => vec![format!("feature {name}")],
    });
    names.map(|(_, name)| format!("package {name}")).chain(features)
}

/// Compares the manifests, which cargo-semver-checks does not read when it is given rustdoc JSON.
fn check_features(released: &Path, current: &Path) -> Result {
    let read = |directory: &Path| fs::read_to_string(directory.join("features.txt")).map_err(at(directory));
    let (released, current) = (read(released)?, read(current)?);
    let current: BTreeSet<_> = current.lines().collect();
    let removed: Vec<_> = released.lines().filter(|line| !current.contains(line)).collect();
    if removed.is_empty() { Ok(()) } else { Err(format!("removed from crates/ since the release: {removed:?}")) }
}

/// Runs cargo-semver-checks on one crate, and returns the findings that the rules forbid.
fn semver_checks(tool: &str, name: &str, released: &Path, current: &Path) -> Result<Vec<String>> {
    let file = format!("{name}.json");
    let mut command = Command::new(tool);
    // Without the release type, a version such as 0.2.0 would permit every change.
    command.args(["semver-checks", "--release-type=minor", "--color=never"]).stdin(Stdio::null());
    command.arg("--baseline-rustdoc").arg(released.join(&file)).arg("--current-rustdoc").arg(current.join(&file));
    let (report, result) = shell::run_captured(&mut command);
    let findings = findings(&report);
    match result {
        Err(error) if findings.is_empty() => Err(format!("{report}{error}")),
        _ => {
            let forbidden = findings.into_iter().filter(|(lint, item)| !is_allowed(name, lint, item));
            Ok(forbidden.map(|(lint, item)| format!("{name}: {lint}: {item}")).collect())
        }
    }
}

/// Returns the lint and the item of each failure in a report. The tool's own settings apply to whole crates, and it
/// ignores them for rustdoc JSON.
fn findings(report: &str) -> Vec<(&str, &str)> {
    let mut findings = Vec::new();
    for failure in report.split("\n--- failure ").skip(1) {
        let lint = failure.split(':').next().unwrap_or_default();
        let lines = failure.lines().skip_while(|line| *line != "Failed in:").skip(1);
        let items: Vec<_> = lines.map_while(|line| line.strip_prefix("  ").filter(|it| !it.starts_with(' '))).collect();
        if items.is_empty() {
            findings.push((lint, failure));
        }
        findings.extend(items.into_iter().map(|item| (lint, item)));
    }
    findings
}

fn is_allowed(name: &str, lint: &str, item: &str) -> bool {
    if PUBLIC.contains(&name) {
        ADDITIONS.contains(&lint) && PLUMBING_FILES.iter().any(|file| item.contains(file))
    } else {
        ADDITIONS.contains(&lint) || MOVES.contains(&lint)
    }
}

fn script(name: &str) -> PathBuf {
    shell::root().join("scripts").join(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "
--- failure enum_variant_added: enum variant added on exhaustive enum ---

Description:
A publicly-visible enum without #[non_exhaustive] has a new variant.

Failed in:
  variant MethodId:New in crates/proto/src/services.rs:96
  variant Body:New in crates/proto/src/../generated/ceterapb.rs:10
  variant AlarmType:New in crates/proto/src/../generated/etcdserverpb.rs:10

--- failure enum_repr_variant_discriminant_changed: variant of an enum with explicit repr changed discriminant ---

Failed in:
  variant MethodId::Put 2 -> 3 in crates/proto/src/services.rs:96
     Summary semver requires new major version: 2 major and 0 minor checks failed
";

    #[test]
    fn only_additions_to_the_plumbing_are_allowed() {
        let allowed =
            |name| findings(REPORT).iter().map(|(lint, item)| is_allowed(name, lint, item)).collect::<Vec<_>>();
        assert_eq!(allowed("cetera_proto"), [true, true, false, false]);
        assert_eq!(allowed("cetera_node"), [true, true, true, false]);
    }

    #[test]
    fn a_manifest_lists_its_name_and_features() {
        let manifest =
            "[package]\nname = \"a\"\n\n[features]\ndefault = [\"b\"]\n# c = d\nb = []\n\n[lib]\nname = \"e\"\n";
        let found: Vec<_> = packages_and_features(manifest).collect();
        assert_eq!(found, ["package \"a\"", "default feature b", "feature b"]);
    }
}
