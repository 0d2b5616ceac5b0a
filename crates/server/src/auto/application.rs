//! Runs an empty member's [`Applicant`] until it is admitted to a cluster or may bootstrap one.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use cetera_config::{Config, Founding, found, urls};
use cetera_log as log;
use cetera_net::clock;
use cetera_net::supervisor::Supervisor;
use cetera_node::auto::{Applicant, Joined, Outcome, Plan, Report, Step};
use cetera_node::recovery::{self, Start};
use cetera_state::EMPTY_ORIGIN;
use cetera_storage::vfs::Vfs;
use cetera_tls::Tls;

use super::{Lobby, directory};
use crate::backup::{Seed, Target};
use crate::bootstrap::FirstStart;
use crate::overview::{self, Overview, Source};
use crate::peer::PeerListener;

/// The delay between surveys grows from the first to the second while nothing changes.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The most requests to the leader per survey. A replacement needs four.
const JOIN_REQUESTS_MAX: usize = 20;
/// Members start one at a time, so a reason is logged only once it has lasted this long.
const LOG_DELAY: Duration = Duration::from_secs(2);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
const RETIRED: &str = "It was removed from the cluster, and has set its data aside. Stop it for good, or restart it to \
                       make it join again.";

pub(crate) struct Application<'a> {
    pub(crate) config: &'a Config,
    pub(crate) vfs: &'a Arc<dyn Vfs>,
    pub(crate) overview: &'a Arc<Overview>,
    pub(crate) listeners: &'a [PeerListener],
    pub(crate) tls: &'a Tls,
    pub(crate) backup: Option<&'a Target>,
    pub(crate) seed: Option<&'a Seed>,
    pub(crate) supervisor: Option<&'a Supervisor>,
    /// Ends the wait when it is set.
    pub(crate) is_stopping: Option<&'a AtomicBool>,
    /// Whether an operator has just removed this process's member.
    pub(crate) is_retired: bool,
}

impl Application<'_> {
    /// Waits indefinitely. Returns the member to create in `dir`, or `None` if `dir` now holds a restored member.
    pub(crate) fn run(&self, dir: &Path, start: &Start) -> Result<Option<FirstStart>, String> {
        let map = urls::read_map(&self.config.initial_cluster);
        let map = map.map_err(|error| format!("error setting up initial cluster: {error}"))?;
        let Founding { members, member_id, cluster_id } = found::founding(self.config, &map, &mut urls::resolver())?;
        let lock = recovery::discard_unfinished(self.vfs, dir).map_err(|error| error.to_string())?;
        let vfs = self.vfs.as_ref();
        directory::clear_force_request(vfs, dir)?;
        let orphan = crate::bootstrap::orphaned_log(self.config, vfs, dir)?;
        let plan = Plan {
            own: members.iter().find(|member| member.id == member_id).cloned().expect("the list has this member"),
            members: members.clone(),
            cluster_id,
            token: start.joins.token,
            may_bootstrap: self.config.flags.bool("initial-cluster-bootstrap"),
            was_removed: orphan.is_some() || directory::has_removed_member(self.config, vfs, dir)?,
            election_ms: self.config.election_ms,
            is_replica: self.config.is_read_replica(),
        };
        let mut applicant = Applicant::new(plan, start.nonce, clock::now_ms());
        applicant.describe(start.joins);
        self.publish(applicant.report());
        let (lobby, calls) = Lobby::for_peers(self.listeners, self.tls, self.overview)?;
        if self.is_retired {
            self.idle(applicant.report());
        }
        let start = Start { initial_members: members, member_id, cluster_id, ..start.clone() };
        let joined = self.apply(&mut applicant, &calls, dir, &start)?;
        // No peer may take this process for empty once it has a log.
        drop(lobby);
        self.overview.set(Source::Opening);
        self.check_directory()?;
        orphan.map_or(Ok(()), |wal| directory::set_log_aside(&wal))?;
        // The pins of the empty directories end here, because a restored member replaces them.
        drop(lock);
        let first = match joined {
            Some(Joined { member_id, cluster_id, others }) => {
                log::info!("joining the cluster as a learner", "cluster-id" = log::Hex(cluster_id));
                Some(FirstStart { initial_members: Vec::new(), member_id, cluster_id, remotes: others })
            }
            None if applicant.report().origin == EMPTY_ORIGIN => {
                log::info!("every member is empty; bootstrapping a new cluster", "cluster-id" = log::Hex(cluster_id));
                Some(FirstStart { initial_members: start.initial_members, member_id, cluster_id, remotes: Vec::new() })
            }
            None => {
                log::warning!("every member is empty; starting from the restored backup");
                directory::install_staged(vfs, dir)?;
                None
            }
        };
        directory::clear_staging(vfs, dir)?;
        Ok(first)
    }

    /// Fails if the path no longer leads to the empty directory, because its volume may have arrived.
    fn check_directory(&self) -> Result<(), String> {
        self.vfs.loss().map_or(Ok(()), |_| Err("the data directory was replaced".to_owned()))
    }

    /// Returns `None` for a bootstrap.
    fn apply(
        &self,
        applicant: &mut Applicant,
        calls: &mpsc::Receiver<Vec<String>>,
        dir: &Path,
        start: &Start,
    ) -> Result<Option<Joined>, String> {
        let (mut round, mut wait) = (0, Wait::new(String::new()));
        loop {
            if self.is_stopping.is_some_and(|flag| flag.load(Ordering::Acquire)) {
                return Err("the member was stopped while it waited for its cluster".to_owned());
            }
            round += 1;
            let (survey, errors) = overview::survey(applicant.urls(), round);
            calls.try_iter().for_each(|urls| applicant.called_by(&urls, clock::now_ms()));
            self.check_directory()?;
            let step = applicant.decide(&survey, clock::now_ms());
            self.overview.set_learned(applicant.learned_urls());
            self.publish(applicant.report());
            match step {
                Step::Wait => {
                    if let Some(backup) = self.backup.filter(|_| applicant.needs_backup()) {
                        applicant.inspected(backup.poll_end());
                    }
                }
                Step::Bootstrap => return Ok(None),
                Step::Prepare => {
                    let result = self.prepare(applicant, dir, start);
                    applicant.prepared(result, clock::now_ms());
                }
                Step::Join(leader) => {
                    if let Some(joined) = join(applicant, &leader) {
                        return Ok(Some(joined));
                    }
                }
            }
            self.publish(applicant.report());
            wait.pause(&applicant.report().problem, errors);
        }
    }

    /// Returns the origin of the state to bootstrap from. The cluster's own backup precedes a seed, because it is
    /// newer.
    fn prepare(&self, applicant: &mut Applicant, dir: &Path, start: &Start) -> Result<u64, String> {
        let seed = self.seed.filter(|_| applicant.is_first_bootstrap());
        if let Some(path) = directory::neighbor(self.vfs.as_ref(), dir) {
            log::error!(
                if path.starts_with(dir) {
                    "found another data directory inside --data-dir"
                } else {
                    "--data-dir is inside another data directory"
                },
                "path" = log::Shown(path.display())
            );
            return Err("It will not start a new cluster, because its data directory contains another one or lies \
                        in one. Correct --data-dir, or move that directory away."
                .to_owned());
        }
        let failed = |action: &str, error: String| {
            log::error!(&format!("cannot {action} the backup"), "error" = error);
            format!(
                "Every member in --initial-cluster is empty, and it cannot {action} the backup. It keeps trying; its \
                 log names the cause."
            )
        };
        let staging = || directory::create_staging(self.vfs.as_ref(), dir);
        let archive = self.backup.map(Target::find_archive).transpose().map_err(|error| failed("access", error))?;
        let Some((backup, archive)) = self.backup.zip(archive.flatten()) else {
            let Some(seed) = seed else { return Ok(EMPTY_ORIGIN) };
            let restored = staging().and_then(|staging| seed.restore(self.vfs, &staging, start));
            return restored.map_err(|error| failed("restore", error));
        };
        let is_requested = seed.is_some_and(|seed| seed.is_end_of(backup));
        if !self.config.flags.bool("backup-auto-restore") && !is_requested {
            return Err(
                "Every member in --initial-cluster is empty, but the backup has data, so it will not create an \
                 empty cluster. To restore the backup, restart the members with --backup-auto-restore. To restore an \
                 earlier state or a snapshot, follow the recovery guide. To start empty, change --backup-url."
                    .to_owned(),
            );
        }
        let restored = staging().and_then(|staging| backup.restore(&archive, self.vfs, &staging, start));
        let (origin, end, members) = restored.map_err(|error| failed("restore", error))?;
        if !is_requested {
            applicant.staged(end, members);
        }
        Ok(origin)
    }

    /// Stays out of the cluster. If the process exited instead, its supervisor would restart it, and it would rejoin.
    fn idle(&self, report: &Report) -> ! {
        log::warning!("this member was removed; stop it for good, or restart it to make it join again");
        loop {
            self.publish(&Report { problem: RETIRED.to_owned(), ..report.clone() });
            thread::sleep(PAUSE_MAX);
        }
    }

    fn publish(&self, report: &Report) {
        self.overview.set(Source::Applicant(report.clone().into()));
        if let Some(supervisor) = self.supervisor {
            supervisor.set_problem(Some("Not a member of a cluster; run `cetera status`"));
            supervisor.alive();
        }
    }
}

fn join(applicant: &mut Applicant, leader: &str) -> Option<Joined> {
    for _ in 0..JOIN_REQUESTS_MAX {
        let reply = cetera_peer::auto::join(leader, &applicant.report().peer_urls);
        let is_in_progress = reply.outcome() == Outcome::InProgress;
        let joined = applicant.replied(reply);
        if !is_in_progress {
            return joined;
        }
        thread::sleep(PAUSE_MIN);
    }
    None
}

/// The time spent waiting for one reason.
struct Wait {
    reason: String,
    since: Instant,
    log_at: Instant,
}

impl Wait {
    fn new(reason: String) -> Wait {
        Wait { reason, since: Instant::now(), log_at: Instant::now() + LOG_DELAY }
    }

    fn pause(&mut self, reason: &str, mut errors: Vec<String>) {
        if self.reason != reason {
            *self = Wait::new(reason.to_owned());
        } else if Instant::now() >= self.log_at {
            self.log_at = Instant::now() + LOG_INTERVAL;
            errors.sort();
            log::warning!("this member has no data and is waiting", "reason" = reason, "errors" = errors);
        }
        thread::sleep((self.since.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
