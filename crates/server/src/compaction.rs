//! Runs the thread that looks after space. It compacts history by age or by revision count
//! (`--auto-compaction-retention`) and when the quota is nearly full (`--compact-when-full`). It also samples the
//! forecast and the times of revisions.
//!
//! Only the leader compacts for retention, but every member follows a plan so that a new leader continues without a
//! gap.

mod plan;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cetera_config::{Config, Retention};
use cetera_log as log;
use cetera_net::clock;
use cetera_node::Published;
use cetera_node::limits::STALE_ELECTIONS;
use cetera_node::nospace::nospace_clear_below;
use cetera_proto::etcdserverpb as pb;
use cetera_services::RevisionSample;
use cetera_storage::crc::crc32c;
use cetera_storage::vfs::{Vfs, read_file, replace_file};
use prost::Message as _;

use self::plan::{Plan, Saved};
use crate::bootstrap::Machine;
use crate::forecast::{Forecaster, history_bytes};
use crate::proposer::{ProposeError, Proposer};

/// The file in `member` that keeps the plan across restarts.
const PLAN_FILE: &str = "compaction-plan";
/// The plan is saved at each check and at shutdown. In case of a crash loop, it is also saved this long after the
/// start, and whenever the uptime has doubled.
const FIRST_SAVE: Duration = Duration::from_secs(5);
/// The interval between samples while the keys change, and while they do not.
const BUSY_SAMPLE: Duration = Duration::from_secs(1);
const IDLE_SAMPLE: Duration = Duration::from_secs(2);

/// The usage of the quota at which `--compact-when-full` starts on the leader, and on other members, whose quota may be
/// smaller. It then aims for `RELIEVED_PERCENT`.
const FULL_PERCENT: [u64; 2] = [80, 85];
const RELIEVED_PERCENT: u64 = 60;
/// Less history than this part of the quota is kept, because watchers need it and compacting it would gain little.
const HISTORY_PERCENT_MIN: u64 = 2;
/// The usage is checked often enough for writes at this rate, in bytes per millisecond.
const WRITE_RATE_MAX: u64 = 500_000;
const CHECK_MIN: Duration = Duration::from_millis(20);
/// The interval at least, while nothing is written.
const IDLE_CHECK_MIN: Duration = Duration::from_millis(200);

/// Election timeouts by which a member that is not stale can lag. A leader takes up to two more to notice that it has
/// lost its quorum.
const LAG_ELECTIONS: u64 = STALE_ELECTIONS + 2;

struct Housekeeper {
    proposer: Proposer,
    vfs: Arc<dyn Vfs>,
    member_dir: PathBuf,
    retention: Option<Retention>,
    /// The quota, with `--compact-when-full`.
    quota_bytes: Option<u64>,
    forecaster: Forecaster,
    election_ms: u64,
}

/// Starts the thread, which exits with the node.
pub(crate) fn start(proposer: Proposer, config: &Config, machine: &Machine) -> io::Result<JoinHandle<()>> {
    let housekeeper = Housekeeper {
        proposer,
        vfs: Arc::clone(&machine.vfs),
        member_dir: config.data_dir.join("member"),
        retention: config.auto_compaction,
        quota_bytes: config.quota_bytes.filter(|_| config.compact_when_full),
        forecaster: Forecaster::new(config, Arc::clone(&machine.vfs), machine.budget()),
        election_ms: config.election_ms,
    };
    std::thread::Builder::new().name("cetera-compact".into()).spawn(move || housekeeper.run())
}

impl Housekeeper {
    fn run(mut self) {
        let (node, started) = (self.proposer.node.clone(), Instant::now());
        let (mut plan, earlier) = self.load_plan();
        let (mut next_sample, mut next_save, mut revision) = (Duration::ZERO, FIRST_SAVE, 0);
        while !node.has_ended() {
            let (published, uptime) = (node.published(), started.elapsed());
            let is_busy = std::mem::replace(&mut revision, published.view.revision()) != revision;
            if uptime >= next_sample {
                self.sample_revision();
                self.forecaster.sample(&published, uptime, node.forecast());
                next_sample = uptime + if is_busy { BUSY_SAMPLE } else { IDLE_SAMPLE };
            }
            let (is_leader, compacted) = (published.leader == published.member_id, published.view.compacted());
            let mut wake = next_sample.min(uptime + self.relieve(published, is_busy));
            if let Some(plan) = &mut plan {
                let (now, is_check) = (earlier + uptime, earlier + uptime >= plan.next_check);
                // A client may have compacted further already.
                if is_check
                    && let Some(target) = plan.check(now, revision).filter(|_| is_leader)
                    && (target <= compacted || self.compact_for_retention(target))
                {
                    plan.compacted(now, target);
                }
                if is_check && revision > compacted || uptime >= next_save {
                    self.save_plan(plan, now);
                    next_save = 2 * uptime.max(FIRST_SAVE / 2);
                }
                wake = wake.min(plan.next_check.saturating_sub(earlier));
            }
            node.wait_for_end(wake.saturating_sub(started.elapsed()));
        }
        plan.iter().for_each(|plan| self.save_plan(plan, earlier + started.elapsed()));
    }

    /// Records the current revision for the console. The plan's samples cannot date revisions, because its clock omits
    /// downtime.
    fn sample_revision(&self) {
        let node = &self.proposer.node;
        // The revision must be at least as new as the check, and the clocks at least as new as the revision.
        let is_current = node.published().staleness(clock::now_ms()).is_none();
        let published = node.published();
        node.revision_times().record(RevisionSample {
            history: history_of(&published) ^ published.repairs,
            revision: published.view.revision(),
            lag_ms: (is_current && !published.withholds_state()).then_some(LAG_ELECTIONS * self.election_ms),
            now_ms: clock::now_ms(),
            unix_ms: clock::unix_ms(),
        });
    }

    /// Returns the plan, if there is a retention, and the time on its clock.
    fn load_plan(&self) -> (Option<Plan>, Duration) {
        let Some(retention) = self.retention else { return (None, Duration::ZERO) };
        let published = self.proposer.node.published();
        let bytes = read_file(&*self.vfs, &self.member_dir.join(PLAN_FILE)).ok().flatten().unwrap_or_default();
        let intact = bytes.split_last_chunk().filter(|(body, sum)| crc32c(body).to_le_bytes() == **sum);
        match intact.and_then(|(body, _)| Saved::decode(body).ok()).filter(|it| it.history == history_of(&published)) {
            Some(saved) if saved.now_ms > 0 => {
                (Some(Plan::resume(retention, &saved)), Duration::from_millis(saved.now_ms))
            }
            _ => (Some(Plan::new(retention, published.view.revision())), Duration::ZERO),
        }
    }

    /// Without the file, a restart only delays the next compaction, so errors are ignored.
    fn save_plan(&self, plan: &Plan, now: Duration) {
        let published = self.proposer.node.published();
        if published.directory_loss.is_none() {
            let mut bytes = plan.save(history_of(&published), now).encode_to_vec();
            drop(published);
            bytes.extend(crc32c(&bytes).to_le_bytes());
            drop(replace_file(&*self.vfs, &self.member_dir, PLAN_FILE, &bytes));
        }
    }

    fn compact_for_retention(&self, revision: i64) -> bool {
        let mode = if matches!(self.retention, Some(Retention::Time(_))) { "periodic" } else { "revision" };
        log::info!(&format!("starting auto {mode} compaction"), "revision" = revision);
        let start = Instant::now();
        let result = self.compact(revision);
        match &result {
            Ok(()) => {
                log::info!(
                    &format!("completed auto {mode} compaction"),
                    "revision" = revision,
                    "took" = start.elapsed()
                )
            }
            Err(ProposeError::Stopped) => {}
            Err(ProposeError::Failed(error)) => {
                log::warning!(&format!("failed auto {mode} compaction"), "revision" = revision, "error" = error);
            }
        }
        result.is_ok()
    }

    /// Compacts the oldest history if the quota is nearly full. Returns the time until the next check.
    fn relieve(&self, published: Arc<Published>, is_busy: bool) -> Duration {
        // A replica's own quota must not cost the cluster its history.
        let Some(quota) = self.quota_bytes.filter(|_| !published.is_learner && published.leader != 0) else {
            return IDLE_SAMPLE;
        };
        let (used, full) =
            (published.db_bytes, quota / 100 * FULL_PERCENT[usize::from(published.leader != published.member_id)]);
        let pause = Duration::from_millis(full.saturating_sub(used) / WRITE_RATE_MAX);
        // An earlier compaction may still be freeing space.
        let is_due = used >= full && published.state_hash.finished >= published.view.compacted();
        let target = (is_due && !published.withholds_state()).then(|| relieving_revision(&published, quota)).flatten();
        drop(published);
        if let Some(revision) = target {
            match self.compact(revision) {
                Ok(()) => log::warning!(
                    "the quota is nearly full; compacted the oldest history because of --compact-when-full",
                    "revision" = revision,
                    "used-bytes" = used,
                    "quota-bytes" = quota,
                ),
                Err(ProposeError::Failed(error)) if self.proposer.node.published().view.compacted() < revision => {
                    log::warning!("the quota is nearly full, and compaction failed", "error" = error);
                    return BUSY_SAMPLE;
                }
                Err(_) => {}
            }
        }
        pause.max(if is_busy { CHECK_MIN } else { IDLE_CHECK_MIN })
    }

    fn compact(&self, revision: i64) -> Result<(), ProposeError> {
        let request = pb::CompactionRequest { revision, physical: false };
        self.proposer.propose(pb::InternalRaftRequest { compaction: Some(request.into()), ..Default::default() })
    }
}

/// Returns the revision to compact for space, unless there is too little history for that to help. Revisions differ in
/// size, so one step takes at most half of them.
fn relieving_revision(published: &Published, quota: u64) -> Option<i64> {
    let (used, history) = (published.db_bytes, history_bytes(published));
    let ends_alarm = !published.alarms.is_empty() && used - history < nospace_clear_below(Some(quota));
    let is_worthwhile = history >= quota / 100 * HISTORY_PERCENT_MIN && used - history < quota;
    let share = (used.saturating_sub(quota / 100 * RELIEVED_PERCENT) as f64 / history.max(1) as f64).min(0.5);
    let (oldest, newest) = (published.view.compacted().max(0), published.view.revision());
    let target = oldest + ((newest - oldest) as f64 * share).ceil() as i64;
    ((is_worthwhile || ends_alarm) && history > 0 && target > oldest).then_some(target)
}

/// A forced recovery or a restore can reuse revision numbers, which makes the saved samples meaningless.
fn history_of(published: &Published) -> u64 {
    let history = published.history.history;
    published.cluster_id ^ history.origin.rotate_left(16) ^ history.branch.rotate_left(32)
}
