//! Implements `defrag` and `migrate` as no-ops, so that existing scripts keep working. Cetera reclaims space
//! automatically and has its own format; migrating to another etcd version fails with instructions.

use std::path::Path;

use cetera_args::exit::Exit;
use cetera_args::log;
use cetera_args::{Command, Flag, Invocation, misused};
use cetera_formats::{json_string, parse_int};

use crate::failed;

pub(super) const DEFRAG: Command = Command {
    usage: "defrag",
    short: "Defragments the storage of the etcd",
    flags: &[Flag::text("data-dir", "", "Required. Defragments a data directory not in use by etcd.")],
    run: Some(defrag),
    ..Command::EMPTY
};

pub(super) const MIGRATE: Command = Command {
    usage: "migrate",
    short: "Migrates schema of etcd data dir files to make them compatible with different etcd version",
    flags: &[
        Flag::text("data-dir", "", "Path to the etcd data dir"),
        Flag::text(
            "target-version",
            "",
            "Target etcd version to migrate contents of data dir. Minimal value 3.5. Format \"X.Y\" for example 3.6.",
        ),
        Flag::bool("force", "Ignore migration failure and forcefully override storage version. Not recommended."),
    ],
    run: Some(migrate),
    ..Command::EMPTY
};

/// The storage version that Cetera reports.
const STORAGE: (i64, i64) = (3, 7);

pub fn defrag(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    if let Some(error) = missing(invocation, &["data-dir"]) {
        return misused(invocation, &error);
    }
    let dir = invocation.flags.text("data-dir");
    let failed = |why| Exit::error(format!("Failed to defragment etcd data[{dir}] ({why})"));
    // A script may defragment before every start, including the one that converts the directory.
    let detail = match is_ours(Path::new(dir)).map_err(failed)? {
        true => "nothing to defragment: the server reclaims space automatically",
        false => "this etcd data directory was not changed: the server drops its free pages when it converts it",
    };
    // Scripts wait for etcdutl's two messages.
    let path = ("path", json_string(dir.as_bytes()));
    log::step("info", None, "defragmenting", std::slice::from_ref(&path));
    let detail = json_string(detail.as_bytes());
    let fields = [path, ("current-db-size-bytes-diff", "0".to_owned()), ("detail", detail)];
    log::line("info", None, "finished defragmenting directory", &fields);
    Ok(())
}

fn migrate(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    if let Some(error) = missing(invocation, &["data-dir", "target-version"]) {
        return misused(invocation, &error);
    }
    let (dir, target) = (invocation.flags.text("data-dir"), invocation.flags.text("target-version"));
    let Some((major, minor)) = target.split_once('.').filter(|(_, minor)| !minor.contains('.')) else {
        return Err(Exit::bad_args(format!("wrong target version format, expected \"X.Y\", got {target:?}")));
    };
    let number = |text: &str| parse_int(text, 10);
    let version = number(major).and_then(|major| Ok((major, number(minor)?)));
    let version = version.map_err(|error| Exit::bad_args(format!("failed to parse target version: {error}")))?;
    if version < (3, 5) {
        return Err(Exit::bad_args(format!("target version {target:?} not supported. Minimal \"3.5\"")));
    }
    if !is_ours(Path::new(dir)).map_err(Exit::error)? {
        return Err(Exit::error(format!(
            "{dir}: this is an etcd data directory; start the server on it to convert it, or use etcd's own etcdutl to \
             change its version"
        )));
    }
    if version != STORAGE {
        return Err(Exit::error(format!(
            "{dir}: the data is in Cetera's own format, which etcd cannot read; save a snapshot from the running \
             server, and restore it with etcdutl from etcd {target}"
        )));
    }
    log::line("info", None, "storage version up-to-date", &[("storage-version", json_string(target.as_bytes()))]);
    Ok(())
}

/// Returns Cobra's error for missing required flags, if any.
fn missing(invocation: &Invocation, required: &[&str]) -> Option<String> {
    let missing: Vec<String> =
        required.iter().filter(|name| !invocation.flags.changed(name)).map(|name| format!("{name:?}")).collect();
    (!missing.is_empty()).then(|| format!("required flag(s) {} not set", missing.join(", ")))
}

/// Returns whether `dir` is a Cetera data directory rather than etcd's. Fails if it is neither.
fn is_ours(dir: &Path) -> Result<bool, String> {
    if dir.join("member/format").exists() {
        return Ok(true);
    }
    let database = dir.join("member/snap/db");
    std::fs::metadata(&database).map(|_| false).map_err(|error| failed("stat", &database, &error))
}
