//! Archives a round's cluster, and checks that the archive restores its final state.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cetera_proto::etcdserverpb as pb;
use serde_json::Value;
use tokio::time::sleep;

/// Timeout for a new leader to upload the rest of the log.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A directory archive that all members share.
#[derive(Debug)]
pub struct Archive {
    binary: PathBuf,
    url: String,
    snapshot: String,
}

impl Archive {
    /// Creates an empty archive under `dir`, to be read with `binary`.
    pub fn create(binary: &Path, dir: &Path) -> Result<Archive, String> {
        let root = dir.join("archive");
        let created = std::fs::create_dir_all(&root).and_then(|()| root.canonicalize());
        let root = created.map_err(|error| format!("{}: {error}", root.display()))?;
        let snapshot = dir.join("restored.db").display().to_string();
        Ok(Archive { binary: binary.to_owned(), url: format!("file://{}", root.display()), snapshot })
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
        command.args(arguments).args(["-w", "json"]);
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", arguments.join(" "));
        // The peer proxies run on this thread.
        let output = tokio::task::spawn_blocking(move || command.output()).await;
        let output = output.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        if !output.status.success() {
            return Err(failed(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat())));
        }
        serde_json::from_slice(&output.stdout).map_err(|error| failed(&error))
    }
}
