//! Repairs the cluster by following `cetera status`. The operator does not know which faults were injected. It acts
//! only on the member that a finding names, and only if the finding's text contains the remedy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cetera_rng::Rng;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::Result;
use super::cluster::{Cluster, MEMBERS, MIB, SYNC_DELAY, YEAR, say};
use super::wait::ensure;
use super::workload::Workload;

/// How long a remedy has to take effect before the operator applies it again.
const PATIENCE: Duration = Duration::from_secs(15);
/// How long the operator tries to delete and compact before it turns to the other findings. Compaction waits for the
/// history's watch, which stalls while its member is stale.
const DISCARD_LIMIT: Duration = Duration::from_secs(5);
const ENLARGEMENT: u64 = 128 * MIB;
const VOLUME_MAX: u64 = 768 * MIB;

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Remedy {
    Start,
    Stop,
    /// Removes other files from the volume, or enlarges it.
    AddSpace,
    /// Deletes keys and compacts, unless the volume has other files.
    DeleteKeys,
    RepairDisk,
    /// Repairs the disk of a running member, if it has a fault.
    CheckDisk,
    RenewCertificate,
    ReconnectBucket,
}

/// The code of a finding, the words that its text must contain, and the action that they call for.
const REMEDIES: [(&str, &str, Remedy); 17] = [
    ("member_down", "Start it again", Remedy::Start),
    ("member_down", "its disk", Remedy::CheckDisk),
    ("replica_down", "Start it again", Remedy::Start),
    ("replica_down", "its disk", Remedy::CheckDisk),
    ("no_quorum", "is down", Remedy::Start),
    ("directory_lost", "stop it", Remedy::Stop),
    ("log_full", "Free some space", Remedy::AddSpace),
    ("snapshot_space", "Enlarge the volume", Remedy::AddSpace),
    ("disk_behind", "Enlarge the volume", Remedy::AddSpace),
    ("disk_full_alone", "enlarge the volume", Remedy::AddSpace),
    ("disk_full", "delete some and compact", Remedy::DeleteKeys),
    ("disk_full", "Enlarge the volume", Remedy::AddSpace),
    ("disk_stalled", "Check the disk", Remedy::RepairDisk),
    ("disk_hung", "Repair or replace the disk", Remedy::RepairDisk),
    ("certificate_expiring", "Replace the file", Remedy::RenewCertificate),
    ("backup_failing", "backup is failing", Remedy::ReconnectBucket),
    ("backup_behind", "backup store", Remedy::ReconnectBucket),
];

/// The warnings and critical conditions that must end without an action of their own. Any other is a violation.
const TRANSIENT: [&str; 15] = [
    "cut_off",
    "disk_filling",
    "disk_slow",
    "endpoints_disagree",
    "limit_rejecting",
    "link_down",
    "link_stalled",
    "member_behind",
    "member_joining",
    "member_outpaced",
    "member_unchecked",
    "no_leader",
    "quota_filling",
    "stale",
    "tracing_failing",
];

pub(super) struct Operator<'a> {
    cluster: &'a Cluster,
    workload: &'a Workload,
    /// Whether it enlarges a volume even if it could remove other files.
    prefers_enlarging: bool,
    /// The pause after each action, during which the cluster is only partly repaired.
    pause: Duration,
    applied: BTreeMap<(Remedy, usize), Instant>,
    printed: BTreeSet<(String, Option<usize>)>,
}

impl<'a> Operator<'a> {
    pub(super) fn new(cluster: &'a Cluster, workload: &'a Workload, rng: &mut Rng) -> Self {
        let (prefers_enlarging, pause) = (rng.coin(), Duration::from_millis(rng.below(6_000)));
        Operator { cluster, workload, prefers_enlarging, pause, applied: BTreeMap::new(), printed: BTreeSet::new() }
    }

    /// Reads the status, applies its remedies and returns it.
    pub(super) async fn attend(&mut self) -> Result<Value> {
        let output = self.cluster.output("status -w json").await?;
        let status: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| String::from_utf8_lossy(&output.stderr).into());
        for finding in status["findings"].as_array().into_iter().flatten().filter(|it| it["severity"] != "notice") {
            let [code, text] = ["code", "text"].map(|field| finding[field].as_str().unwrap_or_default());
            if self.printed.insert((code.to_owned(), subject(text))) {
                say(&format!("  status: {code}: {text}"));
            }
            for action @ (remedy, n) in decide(code, text)? {
                if self.applied.get(&action).is_none_or(|at| at.elapsed() > PATIENCE)
                    && let Some(done) = self.apply(remedy, n).await?
                {
                    say(&format!("  operator, for m{n}: {done}"));
                    self.applied.insert(action, Instant::now());
                    sleep(self.pause).await;
                    // The other findings may be out of date now.
                    return Ok(status);
                }
            }
        }
        Ok(status)
    }

    /// Applies a remedy, and describes what it did.
    async fn apply(&mut self, remedy: Remedy, n: usize) -> Result<Option<String>> {
        let (cluster, member, volume) = (self.cluster, self.cluster.member(n), &self.cluster.volumes[n]);
        match remedy {
            Remedy::Start if !member.is_running() => cluster.start(n)?,
            Remedy::Stop if member.is_running() => {
                // Like systemd, this kills a process that is slow to exit, as it is on a hung disk.
                let _ = timeout(PATIENCE, cluster.stop(n)).await;
                drop(member.detach());
            }
            Remedy::DeleteKeys if !volume.is_filled() => {
                self.applied.extend((0..MEMBERS).map(|n| ((remedy, n), Instant::now())));
                // Another fault can make this fail. The finding then remains, and the operator tries again.
                let outcome = timeout(DISCARD_LIMIT, self.workload.discard()).await;
                if let Err(error) = outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                    return Ok(Some(format!("{remedy:?} failed: {error}")));
                }
            }
            Remedy::AddSpace | Remedy::DeleteKeys => {
                self.applied.extend([Remedy::AddSpace, Remedy::DeleteKeys].map(|it| ((it, n), Instant::now())));
                if volume.is_filled() && !self.prefers_enlarging {
                    volume.free()?;
                    return Ok(Some("remove the other files".to_owned()));
                }
                let size = VOLUME_MAX.min(volume.space()?.0 + ENLARGEMENT);
                volume.resize(size)?;
                return Ok(Some(format!("enlarge the volume to {} MiB", size / MIB)));
            }
            Remedy::RepairDisk => member.hooks.heal()?,
            Remedy::CheckDisk if member.is_running() && member.hooks.get(SYNC_DELAY) != 0 => member.hooks.heal()?,
            Remedy::RenewCertificate => cluster.install_certificate(n, YEAR)?,
            Remedy::ReconnectBucket if cluster.is_bucket_cut_off.take() => cluster.bucket_proxy.heal(),
            Remedy::Start | Remedy::Stop | Remedy::CheckDisk | Remedy::ReconnectBucket => return Ok(None),
        }
        Ok(Some(format!("{remedy:?}")))
    }
}

/// Returns the remedies for a finding, each with the member that needs it.
fn decide(code: &str, text: &str) -> Result<Vec<(Remedy, usize)>> {
    let mut rows = REMEDIES.iter().filter(|row| row.0 == code).peekable();
    let is_expected = rows.peek().is_some() || TRANSIENT.contains(&code);
    ensure(is_expected, format!("no fault explains the condition {code}: {text}"))?;
    Ok(rows.filter(|row| text.contains(row.1)).filter_map(|row| Some((row.2, subject(text)?))).collect())
}

/// Returns the first member that a text names.
fn subject(text: &str) -> Option<usize> {
    text.split(|it: char| !it.is_alphanumeric()).find_map(|word| (0..MEMBERS).find(|n| word == format!("m{n}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_needs_its_code_its_words_and_a_member() {
        assert_eq!(decide("member_down", "m2 is down. Start it again.").unwrap(), [(Remedy::Start, 2)]);
        assert_eq!(decide("member_down", "m2 is down.").unwrap(), []);
        assert_eq!(decide("member_down", "A member is down. Start it again.").unwrap(), []);
        assert_eq!(decide("stale", "m2 is down. Start it again.").unwrap(), []);
        assert!(decide("corrupt", "m2 needs attention.").is_err());
    }
}
