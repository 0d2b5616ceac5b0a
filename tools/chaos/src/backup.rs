//! Archives a round's cluster, and checks that the archive restores its final state.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::s3::S3Double;
use serde_json::Value;
use tokio::time::sleep;

/// Timeout for a new leader to upload the rest of the log.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An archive that all members share.
#[derive(Debug)]
pub struct Archive {
    binary: PathBuf,
    url: String,
    /// The file that [`Archive::verify`] restores to.
    pub snapshot: String,
    /// [`Archive::verify`] accepts a gap that overlaps one of these ranges of revisions.
    pub expected_gaps: Vec<Range<i64>>,
}

impl Archive {
    /// Creates an empty archive under `dir`, to be read with `binary`.
    pub fn create(binary: &Path, dir: &Path) -> Result<Archive, String> {
        let root = dir.join("archive");
        let created = std::fs::create_dir_all(&root).and_then(|()| root.canonicalize());
        let root = created.map_err(|error| format!("{}: {error}", root.display()))?;
        Ok(Archive::at(binary, format!("file://{}", root.display()), dir))
    }

    /// Refers to the archive in a directory or an [`S3Double`], to be restored under `dir`.
    pub fn at(binary: &Path, url: String, dir: &Path) -> Archive {
        Archive {
            binary: binary.to_owned(),
            url,
            snapshot: dir.join("restored.db").display().to_string(),
            expected_gaps: Vec::new(),
        }
    }

    /// Returns server flags with intervals so short that faults interrupt uploads.
    pub fn flags(&self) -> [String; 3] {
        [&format!("--backup-url={}", self.url), "--backup-interval=200ms", "--backup-base-interval=8s"]
            .map(str::to_owned)
    }

    /// Waits until a restore has the cluster's `HashKV`, and then checks the whole archive for gaps and damage.
    pub async fn verify(&self, expected: &pb::HashKvResponse) -> Result<(), String> {
        let started = Instant::now();
        while let Err(error) = self.restores(expected).await {
            if started.elapsed() > UPLOAD_TIMEOUT {
                return Err(error);
            }
            sleep(POLL_INTERVAL).await;
        }
        self.run(&["backup", "verify", &self.url]).await.map(drop)
    }

    async fn restores(&self, expected: &pb::HashKvResponse) -> Result<(), String> {
        // The first attempt has nothing to remove.
        let _ = std::fs::remove_file(&self.snapshot);
        self.run(&["backup", "restore", &self.url, "--output", &self.snapshot]).await?;
        let found = self.run(&["util", "hashkv", &self.snapshot, "--rev", &expected.hash_revision.to_string()]).await?;
        if found["hash"] != expected.hash {
            return Err(format!("the restored archive has {found}, but the cluster has {expected:?}"));
        }
        Ok(())
    }

    /// Runs a command and returns its JSON report.
    async fn run(&self, arguments: &[&str]) -> Result<Value, String> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).args(["-w", "json"]).envs(S3Double::CREDENTIALS);
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", arguments.join(" "));
        // The peer proxies run on this thread.
        let output = tokio::task::spawn_blocking(move || command.output()).await;
        let output = output.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        let report = serde_json::from_slice(&output.stdout);
        if !output.status.success() && !report.as_ref().is_ok_and(|report| self.has_only_expected_gaps(report)) {
            return Err(failed(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat())));
        }
        report.map_err(|error| failed(&error))
    }

    fn has_only_expected_gaps(&self, report: &Value) -> bool {
        let is_expected = |problem: &Value| {
            let revision = |label| problem.as_str()?.split_once(label)?.1.split([' ', ',']).next()?.parse::<i64>().ok();
            let gap = revision("are missing after revision ").zip(revision("the next base has revision "));
            gap.is_some_and(|(start, end)| self.expected_gaps.iter().any(|it| start < it.end && it.start < end))
        };
        report["problems"].as_array().is_some_and(|problems| !problems.is_empty() && problems.iter().all(is_expected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_gap_at_the_expected_revisions_is_accepted() {
        let gap = "gap: log entries 7 to 9 are missing after revision 20, and the next base has revision 30 at noon";
        let accepts = |expected, problems: &[&str]| {
            let mut archive = Archive::at(Path::new(""), String::new(), Path::new(""));
            archive.expected_gaps.push(expected);
            archive.has_only_expected_gaps(&serde_json::json!({ "problems": problems }))
        };
        assert!(accepts(22..40, &[gap]));
        assert!(!accepts(30..40, &[gap]) && !accepts(10..20, &[gap]));
        assert!(!accepts(22..40, &[gap, "a chunk is damaged"]) && !accepts(22..40, &[]));
    }
}
