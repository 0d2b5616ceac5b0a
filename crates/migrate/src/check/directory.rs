//! Checks a data directory with the conversion's own inspection, which only reads.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use cetera_interop::directory::{self, Blocker, Inspection, Sidecar, Summary};
use cetera_storage::datadir::FORMAT_FILE;
use cetera_storage::vfs::RealVfs;
use serde_json::{Value, json};

use crate::findings::{Findings, Severity};
use crate::output::{Text, bytes};

/// A running etcd can replace a file while it is being read, which makes one attempt fail.
const ATTEMPTS: usize = 3;

pub(super) struct Directory {
    path: PathBuf,
    contents: Contents,
}

enum Contents {
    Etcd(Box<Inspection>),
    /// A conversion has passed the point of no return, but has not finished.
    Converting,
    Cetera,
    Nothing,
}

impl Directory {
    pub(super) fn check(path: &Path, wal_dir: Option<&Path>, findings: &mut Findings) -> Directory {
        let contents = match inspect(path, wal_dir) {
            Some(inspection) => Contents::Etcd(Box::new(inspection)),
            None if directory::is_etcd(&RealVfs, path) => Contents::Converting,
            None if path.join("member").join(FORMAT_FILE).exists() => Contents::Cetera,
            None => Contents::Nothing,
        };
        let subject = path.display().to_string();
        let mut add = |severity, code, text: &str, remedy: &str| findings.add(severity, code, &subject, text, remedy);
        match &contents {
            Contents::Etcd(inspection) => assess(inspection, add),
            Contents::Converting => {
                let message = "A conversion has not finished, and etcd can no longer start on this directory.";
                add(Severity::Warning, "converting", message, "Start Cetera on it, if it is not running, to finish.");
            }
            Contents::Cetera => {
                add(Severity::Note, "already-cetera", "This is already a Cetera data directory.", "");
            }
            Contents::Nothing => {
                let (message, remedy) = explain_absence(path);
                add(Severity::Blocker, "no-data", &message, &remedy);
            }
        }
        Directory { path: path.to_owned(), contents }
    }

    /// Reports a program that needs etcd's files. `is_allowed` is `--allow-managed-data-dir`.
    pub(super) fn check_unmanaged(&self, is_allowed: bool, findings: &mut Findings) {
        let Some(sidecar) = Sidecar::find(&RealVfs, &self.path) else { return };
        let severity = if is_allowed { Severity::Warning } else { Severity::Blocker };
        let remedy = match !is_allowed && self.inspection().is_some() {
            true => format!("{}.", Sidecar::REMEDY),
            false => "Remove that program before the member restarts, and then delete its marker files.".to_owned(),
        };
        findings.add(severity, "managed-directory", &self.path.display().to_string(), &format!("{sidecar}."), &remedy);
    }

    fn inspection(&self) -> Option<&Inspection> {
        if let Contents::Etcd(inspection) = &self.contents { Some(inspection) } else { None }
    }

    pub(super) fn summary(&self) -> Option<&Summary> {
        self.inspection()?.summary.as_ref()
    }

    pub(super) fn write(&self, text: &mut Text) {
        text.section(&format!("Data directory {}", self.path.display()));
        let version = self.summary().and_then(version).map_or(String::new(), |version| format!(" {version}"));
        let contents = match &self.contents {
            // The inspection may have failed before it tried the lock.
            Contents::Etcd(inspection) if inspection.summary.is_none() && !inspection.locked => "etcd",
            Contents::Etcd(inspection) => {
                &format!("etcd{version}, {}", if inspection.locked { "in use" } else { "stopped" })
            }
            Contents::Converting => "an unfinished conversion",
            Contents::Cetera => "Cetera",
            Contents::Nothing => "no member found",
        };
        text.field("Contents", contents);
        let (Some(inspection), Some(summary)) = (self.inspection(), self.summary()) else { return };
        let name = name(summary).map_or(String::new(), |name| format!(" ({name})"));
        text.field("Member", &format!("{:x}{name}", summary.member_id));
        text.field("Cluster", &format!("{:x} (members: {})", summary.cluster_id, summary.members.len()));
        text.field("Database", &format!("{}, up to entry {}", bytes(summary.database_bytes), summary.applied_index));
        let (size, wal_dir) = (bytes(summary.wal_bytes), summary.wal_dir.display());
        text.field("Log", &format!("{size}, up to entry {}, in {wal_dir}", summary.last_index));
        if let Some(hash) = &inspection.hash {
            text.field("HashKV", &format!("{} at revision {}", hash.hash, hash.hash_revision));
        }
        // The figure for `member` includes the log.
        for space in inspection.space.iter().filter(|space| space.dir != self.path.join("member/wal")) {
            let available =
                if space.available_bytes == u64::MAX { "unknown".into() } else { bytes(space.available_bytes) };
            let (needed, dir) = (bytes(space.needed_bytes), space.dir.display());
            text.field("Disk space", &format!("{needed} needed, {available} available in {dir}"));
        }
    }

    pub(super) fn json(&self) -> Value {
        let (inspection, summary) = (self.inspection(), self.summary());
        let space = inspection.iter().flat_map(|inspection| &inspection.space).map(|space| {
            let available = Some(space.available_bytes).filter(|bytes| *bytes != u64::MAX);
            json!({"path": space.dir.to_string_lossy(), "needed_bytes": space.needed_bytes, "available_bytes": available})
        });
        let hash = inspection.and_then(|inspection| inspection.hash.as_ref());
        json!({
            "path": self.path.to_string_lossy(),
            "contents": match self.contents {
                Contents::Etcd(_) => "etcd",
                Contents::Converting => "converting",
                Contents::Cetera => "cetera",
                Contents::Nothing => "none",
            },
            "in_use": inspection.filter(|it| it.locked || it.summary.is_some()).map(|it| it.locked),
            "version": summary.and_then(version),
            "name": summary.and_then(name),
            "member_id": summary.map(|summary| format!("{:x}", summary.member_id)),
            "cluster_id": summary.map(|summary| format!("{:x}", summary.cluster_id)),
            "restored": summary.map(|summary| summary.is_restore),
            "applied_index": summary.map(|summary| summary.applied_index),
            "last_index": summary.map(|summary| summary.last_index),
            "db_bytes": summary.map(|summary| summary.database_bytes),
            "wal_bytes": summary.map(|summary| summary.wal_bytes),
            "hash": hash.map(|hash| hash.hash),
            "hash_revision": hash.map(|hash| hash.hash_revision),
            "space": space.collect::<Value>(),
        })
    }
}

fn inspect(path: &Path, wal_dir: Option<&Path>) -> Option<Inspection> {
    let mut inspection = directory::inspect(&RealVfs, path, wal_dir)?;
    for _ in 1..ATTEMPTS {
        if inspection.locked && inspection.space.is_empty() {
            inspection = directory::inspect(&RealVfs, path, wal_dir)?;
        }
    }
    Some(inspection)
}

fn assess(inspection: &Inspection, mut add: impl FnMut(Severity, &'static str, &str, &str)) {
    let blockers: Vec<_> = inspection.blockers.iter().filter(|it| !matches!(it, Blocker::Locked(_))).collect();
    for blocker in &blockers {
        let code = if matches!(blocker, Blocker::NoSpace(_)) { "no-space" } else { "unconvertible" };
        add(Severity::Blocker, code, &format!("Cannot convert: {blocker}."), &format!("{}.", blocker.remedy()));
    }
    if inspection.locked {
        let remedy = "Cetera repeats every check before it converts. To see the result earlier, run this command after \
                      you stop etcd.";
        match inspection.summary.is_none() && blockers.is_empty() {
            true => add(Severity::Blocker, "unreadable", "The files are changing too fast, or are corrupt.", remedy),
            false => add(Severity::Unchecked, "in-use", "etcd is running, so the keys were not verified.", remedy),
        }
    }
    match &inspection.summary {
        Some(summary) if summary.is_restore => {
            let message = "This is a restored snapshot that etcd has not run on. It becomes an ordinary Cetera member, \
                           so every member of its cluster must run Cetera.";
            add(Severity::Note, "restored", message, "");
        }
        Some(summary) if summary.version.is_some_and(|it| it.minor == 5) && !summary.peer_urls.is_empty() => {
            let message = "Cetera converts the data of etcd 3.5 only while no etcd member is running.";
            let remedy = "Stop all members before you start Cetera, or upgrade etcd first to avoid the downtime.";
            add(Severity::Warning, "version", message, remedy);
        }
        _ => {}
    }
}

/// Returns why `path` holds no member, and the remedy.
fn explain_absence(path: &Path) -> (String, String) {
    const REMEDY: &str = "Pass etcd's --data-dir, which contains member/snap/db.";
    let unreadable = ["", "member", "member/snap"].iter().find_map(|name| {
        let error = path.join(name).read_dir().err()?;
        (name.is_empty() || error.kind() != ErrorKind::NotFound).then_some(error)
    });
    match unreadable {
        Some(error) if error.kind() == ErrorKind::PermissionDenied => {
            (format!("It could not be read: {error}."), "Run this command as the user that etcd runs as.".to_owned())
        }
        Some(_) if path.is_file() => (
            "It is a file, not a data directory.".to_owned(),
            format!(
                "{REMEDY} For a configuration file, use --config-file. For a snapshot, use `cetera util snapshot`."
            ),
        ),
        Some(error) => (format!("It could not be read: {error}."), REMEDY.to_owned()),
        None if path.join("snap").is_dir() => {
            ("It is the member directory inside a data directory.".to_owned(), "Pass its parent instead.".to_owned())
        }
        None => ("It holds no etcd member, so Cetera would start empty.".to_owned(), REMEDY.to_owned()),
    }
}

fn version(summary: &Summary) -> Option<String> {
    summary.version.map(|version| format!("{}.{}", version.major, version.minor))
}

fn name(summary: &Summary) -> Option<&str> {
    let member = summary.members.iter().find(|member| member.id == summary.member_id)?;
    Some(member.name.as_str()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_without_a_member_is_explained_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("inner/snap")).unwrap();
        std::fs::write(dir.path().join("file"), "").unwrap();
        for (name, reason) in [("", "no etcd member"), ("inner", "inside"), ("file", "a file"), ("gone", "No such")] {
            let mut findings = Findings::default();
            Directory::check(&dir.path().join(name), None, &mut findings);
            assert!(findings.of(Severity::Blocker).any(|finding| finding.message.contains(reason)), "{findings:?}");
        }
        assert_eq!(dir.path().read_dir().unwrap().count(), 2);
    }
}
