//! Runs the thread that compares this member with every etcd member until the migration is finalized.
//!
//! An etcd member cannot apply writes while it hashes its store. The members are therefore compared one at a time, and
//! the pause between rounds grows with the time that a round takes.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::Published;
use cetera_node::event::{Event, MigrationEvent};
use cetera_node::migration::{Agreement, Comparison};
use cetera_storage::vfs::{Vfs, read_file, remove_if_present, replace_file};

use super::compare::compare;
use crate::node_thread::NodeHandle;

/// The pause after a round, relative to its duration. Comparisons take about 2% of the time.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The pause is at most [`PAUSE_MIN`] plus a second for this much data. A round that was slow because of a timeout or a
/// stall then does not suspend the comparison of a small store.
const PAUSE_BYTES_PER_SECOND: u64 = 1 << 20;
/// The pause before a difference is checked again, and while this member cannot compare.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The number of rounds that must find a difference, without an agreement in between. One round can be wrong if the etcd
/// member restarts between its linearizable read and its hash, because it then replays its log.
const CONFIRMATIONS: u32 = 3;
/// The file in `member` that keeps the reason for a fence across restarts. Each line holds the ID of an etcd member and
/// its difference.
const DIFFERENCES_FILE: &str = "etcd-differences";

/// Starts the thread, which ends with the migration or the node. It is detached, because a request to an etcd member
/// cannot be interrupted and must not delay a shutdown.
pub(crate) fn start(node: NodeHandle, vfs: Arc<dyn Vfs>, member_dir: PathBuf) -> io::Result<()> {
    let monitor = Monitor { node, vfs, member_dir, suspicions: Suspicions::default() };
    std::thread::Builder::new().name("cetera-compare".into()).spawn(move || monitor.run()).map(drop)
}

struct Monitor {
    node: NodeHandle,
    vfs: Arc<dyn Vfs>,
    member_dir: PathBuf,
    suspicions: Suspicions,
}

impl Monitor {
    fn run(mut self) {
        log::warning!(
            "this cluster is migrating from etcd, and automatic repair is suspended; run `cetera migrate finalize` once \
             every member runs Cetera and you no longer need the way back"
        );
        self.restore_differences();
        let (mut was_fenced, mut repairs) = (true, 0);
        while !self.node.has_ended() {
            let published = self.node.published();
            if !published.migrating {
                return log::info!("the migration from etcd is finalized; etcd members can no longer join");
            }
            was_fenced |= std::mem::replace(&mut repairs, published.repairs) < published.repairs;
            // Earlier differences concerned a state that has been replaced, or that the operator has accepted.
            if std::mem::replace(&mut was_fenced, published.fenced) && !published.fenced {
                self.suspicions = Suspicions::default();
                drop(remove_if_present(&*self.vfs, &self.member_dir.join(DIFFERENCES_FILE)));
            }
            let pause = self.round(published);
            self.node.wait_for_end(pause);
        }
    }

    /// Compares this member with each etcd member. Returns the pause before the next round.
    fn round(&mut self, published: Arc<Published>) -> Duration {
        let (members, own_id, db_bytes) = (Arc::clone(&published.members), published.member_id, published.db_bytes);
        let is_starting = published.leader == 0 || members.iter().all(|member| member.id != own_id);
        let is_fenced = published.fenced;
        // A published state keeps old segments on disk.
        drop(published);
        if is_starting || is_fenced {
            return RETRY_PAUSE;
        }
        let (started, others) = (Instant::now(), members.iter().filter(|member| member.id != own_id));
        let mut comparisons: Vec<_> = others.filter_map(|member| compare(&self.node, member)).collect();
        // Failed requests count too, because an etcd member finishes a hash even after the request has timed out.
        let busy = started.elapsed();
        let is_suspicious = comparisons.iter().any(|it| difference(it).is_some());
        self.suspicions.confirm(&mut comparisons);
        if !comparisons.is_empty() && !self.node.has_ended() {
            self.save_differences(&comparisons);
            self.node.send(Event::Migration(MigrationEvent::Compared(comparisons)));
        }
        if is_suspicious { RETRY_PAUSE + busy } else { pause(busy, db_bytes) }
    }

    fn save_differences(&self, comparisons: &[Comparison]) {
        let line = |it: &Comparison| Some(format!("{:x} {}\n", it.member, difference(it)?));
        let text: String = comparisons.iter().filter_map(line).collect();
        if !text.is_empty()
            && let Err(error) = replace_file(&*self.vfs, &self.member_dir, DIFFERENCES_FILE, text.as_bytes())
        {
            log::warning!("failed to save the difference from etcd members", "error" = log::Shown(error));
        }
    }

    /// Tells the node why it was fenced before it restarted. The file is only an explanation, so errors are ignored.
    fn restore_differences(&self) {
        if !self.node.published().fenced {
            return;
        }
        let path = self.member_dir.join(DIFFERENCES_FILE);
        let bytes = read_file(&*self.vfs, &path).ok().flatten().unwrap_or_default();
        let parse = |line: &str| {
            let (member, how) = line.split_once(' ')?;
            let (member, agreement) = (u64::from_str_radix(member, 16).ok()?, Some(Agreement::Differs(how.to_owned())));
            Some(Comparison { member, agreement, ..Comparison::default() })
        };
        let comparisons = String::from_utf8_lossy(&bytes).lines().filter_map(parse).collect();
        self.node.send(Event::Migration(MigrationEvent::Compared(comparisons)));
    }
}

/// For each etcd member, the number of rounds that have found a difference since the last agreement.
#[derive(Default)]
struct Suspicions(BTreeMap<u64, u32>);

impl Suspicions {
    /// Counts the differences, and makes those that are not confirmed yet inconclusive.
    fn confirm(&mut self, comparisons: &mut [Comparison]) {
        for comparison in comparisons {
            match comparison.agreement {
                Some(Agreement::Agrees(_)) => drop(self.0.remove(&comparison.member)),
                Some(Agreement::Differs(_)) => {
                    let rounds = self.0.entry(comparison.member).or_default();
                    *rounds += 1;
                    if *rounds < CONFIRMATIONS {
                        comparison.agreement = None;
                    }
                }
                None => {}
            }
        }
    }
}

fn difference(comparison: &Comparison) -> Option<&str> {
    match &comparison.agreement {
        Some(Agreement::Differs(how)) => Some(how),
        Some(Agreement::Agrees(_)) | None => None,
    }
}

fn pause(busy: Duration, db_bytes: u64) -> Duration {
    (busy * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MIN + Duration::from_secs(db_bytes / PAUSE_BYTES_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_counts_after_three_rounds_without_an_agreement() {
        let (differs, agrees) = (Some(Agreement::Differs("differs".into())), Some(Agreement::Agrees(1)));
        let mut suspicions = Suspicions::default();
        let rounds = [&differs, &differs, &agrees, &differs, &None, &differs, &differs];
        let confirmed = rounds.map(|agreement| {
            let mut round = [Comparison { member: 1, agreement: agreement.clone(), ..Comparison::default() }];
            suspicions.confirm(&mut round);
            difference(&round[0]).is_some()
        });
        assert_eq!(confirmed, [false, false, false, false, false, false, true]);
    }

    #[test]
    fn the_pause_follows_the_cost_of_hashing_but_not_a_stall() {
        assert_eq!(pause(Duration::from_millis(1), 1 << 16), PAUSE_MIN);
        assert_eq!(pause(Duration::from_secs(4), 2 << 30), Duration::from_secs(200));
        assert_eq!(pause(Duration::from_secs(4), 1 << 16), PAUSE_MIN);
    }
}
