//! Runs a member's archiver as the server's backup threads do, and checks its status and the log retained for it.

use std::sync::{Arc, Mutex};

use cetera_archive::Cipher;
use cetera_archive::archiver::Archiver;
use cetera_archive::status::Status;
use cetera_node::event::{Event, Reply, Ticket};
use cetera_node::standing::ArchiveEvidence;
use cetera_node::{Published, Unarchived};
use cetera_services::NodeAccess as _;
use cetera_services::transport::INTERNAL_FRONTEND;
use cetera_storage::wal::WalReader;

use super::Host;
use crate::allowances::{Allowance, Fault};
use crate::backup::ledger::Writer;
use crate::backup::worker::{Member, Remote, Shared, Wait, Worker};
use crate::core::{Core, Thread};
use crate::task::BACKUP_SLOTS;
use crate::trace::{Kind, digest};

const SAMPLE_US: u64 = 100_000;
const MAINTAIN_US: u64 = 1_000_000;
/// The numbers of the workers.
const SYNC: u8 = 0;
const MAINTAIN: u8 = 1;
const FLUSH: u8 = 2;
const NAMES: [&str; 3] = ["sync", "maintain", "flush"];
/// The interval between checks of the status in a run with random faults, whose long logs are slow to restore.
const SLOW_CHECK_US: u64 = 15_000_000;

pub(super) struct Archiving {
    archiver: Arc<Archiver>,
    member: Arc<Member>,
    /// Each worker, and the node's reply that it has not taken yet.
    workers: Vec<(Worker, Option<Reply>)>,
    interval_ms: u64,
    /// Whether the process is shutting down, and whether its final upload has ended.
    is_stopping: bool,
    has_flushed: bool,
    /// The member's term, and the true times at which it began and at which each worker began its job.
    term: (u64, u64),
    job_began_ms: [Option<u64>; 3],
    /// When the status is next checked.
    check_at_us: u64,
    /// When the next `sync` is due, unless one is running.
    sync_at_us: Option<u64>,
    /// The indexes of this process's last checkpoint, and of its last release of the log.
    pub(super) checkpoint: u64,
    released: u64,
    /// The archive's position as last reported to the node, or 0 if it is not known.
    position: u64,
    /// The index at which this member last reported a gap. Followers may still upload some of the entries before it.
    gap_end: u64,
}

impl Archiving {
    pub(super) fn new(wal: WalReader, published: Arc<Published>, host: usize, core: &Core) -> Option<Self> {
        let backup = core.backup.as_ref()?;
        let (flags, now_ms) = (backup.flags[host].clone()?, backup.clocks.wall_ms(host, core.now_us));
        let shared = Mutex::new(Shared {
            published,
            now_ms,
            true_ms: backup.clocks.true_ms(core.now_us),
            node_ms: 0,
            disk_low: false,
            retain: None,
            evidence: None,
            has_progressed: false,
        });
        let member = Arc::new(Member { wal, shared });
        let (store, interval_ms) = (Arc::new(Remote(backup.store.clone())), flags.options.interval_ms);
        let cipher = flags.keys.map(|keys| Arc::new(keys) as Arc<dyn Cipher>);
        let archiver = Arc::new(Archiver::new(member.clone(), store, cipher, flags.options));
        let (syncing, maintaining) = (archiver.clone(), archiver.clone());
        let sync = Worker::new(move || syncing.sync());
        let maintain = Worker::new(move || {
            maintaining.maintain();
            false
        });
        Some(Self {
            archiver,
            member,
            workers: vec![(sync, None), (maintain, None)],
            interval_ms,
            is_stopping: false,
            has_flushed: false,
            term: (0, 0),
            job_began_ms: [None; 3],
            check_at_us: 0,
            sync_at_us: Some(0),
            checkpoint: 0,
            released: 0,
            position: 0,
            gap_end: 0,
        })
    }
}

impl Host {
    pub(super) fn start_archiver(&mut self, core: &mut Core) {
        if self.archiving().is_some() {
            self.schedule(0, Thread::Sample, core);
            self.schedule(0, Thread::Archiver(MAINTAIN), core);
        }
    }

    /// Begins the final upload of a clean shutdown.
    pub(crate) fn begin_flush(&mut self, core: &mut Core) {
        let Some(archiving) = self.archiving().filter(|archiving| !archiving.is_stopping) else { return };
        let archiver = archiving.archiver.clone();
        archiver.stop();
        archiving.is_stopping = true;
        archiving.workers.push((
            Worker::new(move || {
                let _ = archiver.flush();
                false
            }),
            None,
        ));
        self.schedule(0, Thread::Archiver(FLUSH), core);
    }

    pub(crate) fn is_flushing(&mut self) -> bool {
        self.archiving().is_some_and(|archiving| archiving.is_stopping && !archiving.has_flushed)
    }

    /// Returns the status from which the server renders its metrics.
    pub(crate) fn backup_status(&mut self, core: &mut Core) -> Option<Status> {
        self.run_archiver(core, |archiving| archiving.archiver.status())
    }

    pub(super) fn sample(&mut self, core: &mut Core) {
        let now_us = core.now_us;
        let syncs = self.run_archiver(core, |Archiving { archiver, sync_at_us, is_stopping, .. }| {
            archiver.sample();
            !*is_stopping && sync_at_us.take_if(|at_us| *at_us <= now_us || archiver.is_due()).is_some()
        });
        if syncs == Some(true) {
            self.schedule(0, Thread::Archiver(SYNC), core);
        }
        self.check_status(core);
        self.schedule(self.clock.world_us_until(SAMPLE_US), Thread::Sample, core);
    }

    fn check_status(&mut self, core: &mut Core) {
        let (index, now_us) = (self.index, core.now_us);
        if self.archiving().is_none_or(|archiving| now_us < archiving.check_at_us) {
            return;
        }
        let status = self.backup_status(core);
        let (Some(status), Some(archiving), Some(backup)) = (status, self.archiving(), &mut core.backup) else {
            return;
        };
        archiving.check_at_us = now_us + if backup.is_varied { 0 } else { SLOW_CHECK_US };
        if let Err(what) = backup.check_status(core.checks.history_of(index), &status, false) {
            archiving.check_at_us = u64::MAX;
            core.trace.say(now_us, &format!("m{index}"), || format!("BACKUP {what}"));
            core.checks.violated(format!("backup: member {index} {what}"));
        }
    }

    /// Runs a worker until it waits, and arranges for the end of that wait.
    pub(super) fn resume_worker(&mut self, number: u8, core: &mut Core) {
        let (machine, at) = (self.index, usize::from(number));
        let wait = self.run_archiver(core, |archiving| {
            let (worker, reply) = &mut archiving.workers[at];
            worker.resume(reply.take())
        });
        let text = format!("{}: {wait:?}", NAMES[at]);
        core.trace.note(core.now_us, Kind::Backup, machine as u64, number.into(), digest(text.as_bytes()));
        core.trace.say(core.now_us, &self.name(), || text);
        let (leads, clock) = (self.leads(), self.clock.clone());
        let (Some(wait), Some(archiving), Some(backup)) = (wait, self.archiving(), &mut core.backup) else { return };
        let now_ms = backup.clocks.true_ms(core.now_us);
        let job_began_ms = *archiving.job_began_ms[at].get_or_insert(now_ms);
        archiving.job_began_ms[at].take_if(|_| matches!(wait, Wait::Done { .. }));
        let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot: BACKUP_SLOTS + u64::from(number) };
        let after_us = match wait {
            Wait::Read => return self.send(Event::Read(vec![ticket]), core),
            Wait::Export => return self.send(Event::ExportLogged(ticket), core),
            Wait::Response { verb: "list", path, .. } => {
                backup.listed(&path, machine, core.checks.history_of(machine), now_ms);
                backup.delay_us()
            }
            Wait::Request | Wait::Response { changed: false, .. } => backup.delay_us(),
            Wait::Response { verb, path, ok, .. } => {
                backup.count("ambiguous-failures", u64::from(!ok));
                // A leader reads the archive when its term begins, and any other member before it uploads.
                let informed_ms = if leads { job_began_ms.min(archiving.term.1) } else { job_began_ms };
                let writer = Writer { machine, history: core.checks.history_of(machine), informed_ms };
                if let Err(what) = backup.changed(&path, writer, now_ms) {
                    core.checks.violated(format!("backup: after member {machine}'s {verb} of {path}, {what}"));
                }
                backup.delay_us()
            }
            Wait::Done { .. } if archiving.is_stopping => return archiving.has_flushed |= number == FLUSH,
            Wait::Done { again: true } => 1,
            Wait::Done { .. } if number == MAINTAIN => clock.world_us_until(MAINTAIN_US),
            Wait::Done { .. } => {
                return archiving.sync_at_us = Some(core.now_us + clock.world_us_until(archiving.interval_ms * 1_000));
            }
        };
        self.schedule(after_us, Thread::Archiver(number), core);
    }

    /// Passes the node's reply to the worker that waits for it.
    pub(super) fn archiver_reply(&mut self, slot: u64, reply: Reply, core: &mut Core) {
        let Some(archiving) = self.archiving() else { return };
        let number = (slot - BACKUP_SLOTS) as u8;
        archiving.workers[usize::from(number)].1 = Some(reply);
        self.schedule(0, Thread::Archiver(number), core);
    }

    fn archiving(&mut self) -> Option<&mut Archiving> {
        self.process.as_mut()?.archiving.as_mut()
    }

    fn run_archiver<T>(&mut self, core: &mut Core, run: impl FnOnce(&mut Archiving) -> T) -> Option<T> {
        let (name, node_ms) = (self.name(), self.now_ms(core));
        let (process, backup) = (self.process.as_mut()?, core.backup.as_ref()?);
        let (true_ms, now_ms) = (backup.clocks.true_ms(core.now_us), backup.clocks.wall_ms(self.index, core.now_us));
        let archiving = process.archiving.as_mut()?;
        let (published, disk_low) = (process.access.published(), process.access.disk_low());
        if archiving.term.0 != published.term {
            archiving.term = (published.term, true_ms);
        }
        *archiving.member.lock() = Shared {
            published,
            now_ms,
            true_ms,
            node_ms,
            disk_low,
            retain: None,
            evidence: None,
            has_progressed: false,
        };
        backup.store.set_now_ms(true_ms);
        let (result, stops_outdated) = (run(archiving), backup.stops_outdated);
        for notice in archiving.archiver.take_notices() {
            core.trace.say(core.now_us, &name, || format!("BACKUP {}", notice.message));
            if notice.message.contains("no longer has log entry") {
                archiving.gap_end = process.access.published().applied_index;
            }
        }
        let (retain, evidence, has_progressed) = {
            let mut shared = archiving.member.lock();
            (shared.retain, shared.evidence.take(), shared.has_progressed)
        };
        if let Some(after) = retain {
            archiving.position = after;
            core.trace.say(core.now_us, &name, || format!("retains the log after {after}"));
            self.send(Event::Archived(Unarchived { after, max_bytes: backup.log_bytes }), core);
        }
        if has_progressed {
            core.backup.iter_mut().for_each(|backup| backup.renewals += 1);
            self.send(Event::ArchiveProgress, core);
        }
        if let Some(evidence) = evidence {
            let evidence = if stops_outdated {
                evidence
            } else {
                ArchiveEvidence {
                    previous_term: evidence.previous_term,
                    is_term_only: evidence.is_term_only,
                    ..Default::default()
                }
            };
            core.trace.say(core.now_us, &name, || format!("BACKUP {evidence:x?}"));
            self.send(Event::Archive(evidence.into()), core);
        }
        Some(result)
    }

    /// Returns the size of the log, if it includes checkpointed entries that the node no longer keeps in memory.
    pub(crate) fn retained_bytes(&self, keep_entries: u64) -> Option<u64> {
        let Archiving { member, checkpoint, released, .. } = self.process.as_ref()?.archiving.as_ref()?;
        let first = member.wal.range().0.max(released + 1);
        (first + keep_entries <= *checkpoint).then(|| member.wal.bytes_from(first))
    }

    /// Checks that the node, which releases its log through `index`, causes no gap while the log is within its limit.
    pub(super) fn check_release(&mut self, index: u64, core: &mut Core) {
        // Retention also yields to free space, which the node may have last measured during a disk fault.
        let may_lack_space = self.may_fail || self.space.was_filled || self.space.is_finite;
        let (Some(archiving), Some(backup)) = (self.archiving(), core.backup.as_ref()) else {
            return;
        };
        let wal = &archiving.member.wal;
        let first = wal.range().0.max(archiving.released + 1);
        archiving.released = archiving.released.max(index);
        let needed = match archiving.position {
            // A member that does not know the archive's position must retain as much as fits.
            0 => index,
            // The position is reported only once a second, so the node may count entries that are already archived.
            position => first.min(position + 1),
        };
        // A larger store raises the limit above its minimum, but only once the node has measured it.
        let limit = core.options.following_log_bytes().min(core.options.retention_minimums.following_bytes);
        let overflows = index >= first && wal.bytes_from(needed) > backup.log_bytes.min(limit);
        if overflows {
            core.checks.allowances.injected(Fault::LogOverflow);
        }
        if index < first || overflows || backup.has_timelines {
            return;
        }
        // The archive needs no entries before its first base.
        let Some(catalog) = backup.catalog(1).filter(|catalog| !catalog.bases.is_empty()) else { return };
        let reach = catalog.reach().unwrap_or_default().index;
        if (first - 1..index).contains(&reach)
            && reach >= archiving.gap_end
            && !(may_lack_space && core.checks.allowances.grant(Allowance::ReleasedLog))
        {
            let member = self.index;
            core.checks
                .violated(format!("backup: member {member} releases entry {index}; the archive ends at {reach}"));
        }
    }
}
