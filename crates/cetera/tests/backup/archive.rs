//! Provides an archive for a cluster to write to, runs `cetera backup` on it, and reads the backup metrics.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};
use serde_json::Value;
use tempfile::TempDir;

use crate::programs::Implementation::Cetera;

/// Makes elections and uploads quick, but leaves room for a loaded machine.
pub(crate) const FAST: [&str; 4] =
    ["--heartbeat-interval=50", "--election-timeout=500", "--backup-interval=200ms", "--strict-reconfig-check=false"];

/// The location of an archive, and the settings that servers and commands need to use it.
pub(crate) struct Archive {
    pub(crate) url: String,
    /// Environment variables, such as the store's credentials.
    pub(crate) env: Vec<(String, String)>,
    pub(crate) key_file: Option<PathBuf>,
    /// Holds a directory archive and restored snapshots.
    pub(crate) dir: TempDir,
}

impl Archive {
    /// Prepares an empty, unencrypted archive in the directory [`Archive::root`].
    pub(crate) fn new() -> Archive {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("archive");
        std::fs::create_dir(&root).unwrap();
        Archive { url: format!("file://{}", root.display()), env: Vec::new(), key_file: None, dir }
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.dir.path().join("archive")
    }

    /// Makes a member write to this archive from its next start.
    pub(crate) fn attach(&self, member: &mut Member) {
        member.launch.flags.push(format!("--backup-url={}", self.url));
        member.launch.flags.extend(self.key_file.iter().map(|path| format!("--backup-key-file={}", path.display())));
        member.launch.env.extend(self.env.iter().cloned());
    }

    /// Starts a cluster that writes to this archive, and waits until it serves.
    pub(crate) fn cluster(&self, size: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::new(Cetera, size, flags);
        cluster.iter_mut().for_each(|member| self.attach(member));
        cluster.start_all().settle();
        cluster
    }

    /// Runs `cetera backup COMMAND URL`. Returns its standard output, or everything that it printed if it fails.
    pub(crate) fn run(&self, command: &str, arguments: &[&str]) -> Result<String, String> {
        let mut process = Command::new(Cetera.program());
        process.args(["backup", command, &self.url]).args(arguments).stdin(Stdio::null());
        process.args(self.key_file.iter().flat_map(|path| [Path::new("--key-file"), path]));
        let output = process.envs(self.env.iter().cloned()).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
    }

    /// Runs a command that must succeed, and returns its JSON report.
    #[track_caller]
    pub(crate) fn json(&self, command: &str, arguments: &[&str]) -> Value {
        match self.run(command, &[arguments, &["-w", "json"]].concat()) {
            Ok(report) => serde_json::from_str(&report).expect("a JSON report"),
            Err(output) => panic!("backup {command} {arguments:?} failed: {output}"),
        }
    }

    /// Restores the point that `arguments` select to a new snapshot file. Returns its path and the report.
    #[track_caller]
    pub(crate) fn restore(&self, arguments: &[&str]) -> (String, Value) {
        let dir = tempfile::tempdir_in(&self.dir).unwrap().keep();
        let path = dir.join("snapshot.db").display().to_string();
        let report = self.json("restore", &[arguments, &["--output", &path]].concat());
        (path, report)
    }
}

/// Returns the metric `cetera_backup_NAME`, where `name` includes any labels, or `None` if the member has none.
pub(crate) fn metric(member: &Member, name: &str) -> Option<f64> {
    let (text, prefix) = (member.http_get("/metrics").ok()?, format!("cetera_backup_{name} "));
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Waits until a backup metric satisfies `holds`, and returns its value.
#[track_caller]
pub(crate) fn await_metric(member: &Member, name: &str, holds: impl Fn(f64) -> bool) -> f64 {
    eventually(&format!("the metric {name} of {}", member.name()), || match metric(member, name) {
        Some(value) if holds(value) => Ok(value),
        value => Err(value),
    })
}

/// Writes the key `archived`, and waits until that write can be restored. Returns its revision.
#[track_caller]
pub(crate) fn await_archived(cluster: &Cluster) -> i64 {
    let revision = cluster[cluster.settle()].client().put("archived", "").unwrap();
    eventually(&format!("revision {revision} to be restorable"), || {
        let leader = &cluster[cluster.leader()];
        match ["archived_revision", "restorable"].map(|name| metric(leader, name)) {
            [Some(archived), Some(1.0)] if archived >= revision as f64 => Ok(revision),
            metrics => Err(metrics),
        }
    })
}
