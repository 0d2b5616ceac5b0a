//! Runs a member's archiver as the server's three backup threads do, and checks the log that the node retains for it.

use std::sync::{Arc, Mutex};

use cetera_archive::archiver::{Archiver, Options};
use cetera_node::event::{Event, Reply, Ticket};
use cetera_node::{Published, Unarchived};
use cetera_services::NodeAccess as _;
use cetera_services::transport::INTERNAL_FRONTEND;
use cetera_storage::wal::WalReader;

use super::{Host, WALL_MS};
use crate::backup::worker::{Member, Remote, Shared, Wait, Worker};
use crate::core::{Core, Thread};
use crate::task::BACKUP_SLOTS;
use crate::trace::{Kind, digest};

const SAMPLE_US: u64 = 100_000;
const MAINTAIN_US: u64 = 1_000_000;
/// The numbers of the workers.
const SYNC: u8 = 0;
const MAINTAIN: u8 = 1;

pub(super) struct Archiving {
    archiver: Arc<Archiver>,
    member: Arc<Member>,
    /// Each worker, and the node's reply that it has not taken yet.
    workers: [(Worker, Option<Reply>); 2],
    /// When the next `sync` is due, unless one is running.
    sync_at_us: Option<u64>,
    /// The indexes of this process's last checkpoint, and of its last release of the log.
    pub(super) checkpoint: u64,
    released: u64,
    /// Whether the node knows the archive's position.
    is_positioned: bool,
}

impl Archiving {
    pub(super) fn new(wal: WalReader, published: Arc<Published>, host: usize, core: &mut Core) -> Option<Self> {
        let now_ms = wall_ms(host, core);
        let backup = core.backup.as_mut()?;
        let shared = Mutex::new(Shared { published, now_ms, disk_low: false, retain: None });
        let member = Arc::new(Member { wal, shared });
        let options = Options { seed: backup.rng.bits(), ..backup.options.clone() };
        let archiver = Arc::new(Archiver::new(member.clone(), Arc::new(Remote(backup.store.clone())), None, options));
        let (syncing, maintaining) = (archiver.clone(), archiver.clone());
        let sync = Worker::new(move || syncing.sync());
        let maintain = Worker::new(move || {
            maintaining.maintain();
            false
        });
        Some(Self {
            archiver,
            member,
            workers: [(sync, None), (maintain, None)],
            sync_at_us: Some(0),
            checkpoint: 0,
            released: 0,
            is_positioned: false,
        })
    }
}

impl Host {
    pub(super) fn start_archiver(&mut self, core: &mut Core) {
        if core.backup.is_some() {
            self.schedule(0, Thread::Sample, core);
            self.schedule(0, Thread::Archiver(MAINTAIN), core);
        }
    }

    pub(super) fn sample(&mut self, core: &mut Core) {
        let now_us = core.now_us;
        let syncs = self.run_archiver(core, |Archiving { archiver, sync_at_us, .. }| {
            archiver.sample();
            sync_at_us.take_if(|at_us| *at_us <= now_us || archiver.is_due()).is_some()
        });
        if syncs == Some(true) {
            self.schedule(0, Thread::Archiver(SYNC), core);
        }
        self.schedule(self.clock.world_us_until(SAMPLE_US), Thread::Sample, core);
    }

    /// Runs a worker until it waits, and arranges for the end of that wait.
    pub(super) fn resume_worker(&mut self, number: u8, core: &mut Core) {
        let wait = self.run_archiver(core, |archiving| {
            let (worker, reply) = &mut archiving.workers[usize::from(number)];
            worker.resume(reply.take())
        });
        let store_ms = store_ms(core.now_us);
        let (Some(wait), Some(backup)) = (wait, &mut core.backup) else { return };
        let text = format!("{}: {wait:?}", if number == SYNC { "sync" } else { "maintain" });
        core.trace.note(core.now_us, Kind::Backup, self.index as u64, number.into(), digest(text.as_bytes()));
        core.trace.say(core.now_us, &self.name(), || text);
        let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot: BACKUP_SLOTS + u64::from(number) };
        let after_us = match wait {
            Wait::Read => return self.send(Event::Read(vec![ticket]), core),
            Wait::Export => return self.send(Event::ExportLogged(ticket), core),
            Wait::Request => backup.delay_us(),
            Wait::Response { verb, path, ok } => {
                if let Some(what) = ok.then(|| backup.check_call(verb, &path, store_ms)).flatten() {
                    core.checks.violated(format!("backup: after member {}'s {verb} of {path}, {what}", self.index));
                }
                backup.delay_us()
            }
            Wait::Done { again: true } => 1,
            Wait::Done { .. } if number == MAINTAIN => self.clock.world_us_until(MAINTAIN_US),
            Wait::Done { .. } => {
                let at_us = core.now_us + self.clock.world_us_until(backup.options.interval_ms * 1_000);
                return self.archiving().into_iter().for_each(|archiving| archiving.sync_at_us = Some(at_us));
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
        let (now_ms, name) = (wall_ms(self.index, core), self.name());
        let (process, backup) = (self.process.as_mut()?, core.backup.as_ref()?);
        let archiving = process.archiving.as_mut()?;
        let (published, disk_low) = (process.access.published(), process.access.disk_low());
        *archiving.member.lock() = Shared { published, now_ms, disk_low, retain: None };
        backup.store.set_now_ms(store_ms(core.now_us));
        let result = run(archiving);
        for notice in archiving.archiver.take_notices() {
            core.trace.say(core.now_us, &name, || format!("BACKUP {}", notice.message));
        }
        let retain = archiving.member.lock().retain;
        if let Some(after) = retain {
            archiving.is_positioned |= after > 0;
            core.trace.say(core.now_us, &name, || format!("retains the log after {after}"));
            self.send(Event::Archived(Unarchived { after, max_bytes: backup.log_bytes }), core);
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
        let may_lack_space = self.may_fail;
        let (Some(archiving), Some(backup)) = (self.archiving(), &core.backup) else { return };
        let wal = &archiving.member.wal;
        let first = wal.range().0.max(archiving.released + 1);
        archiving.released = archiving.released.max(index);
        // A member that does not know the archive's position must retain as much as fits.
        let needed = if archiving.is_positioned { first } else { index };
        if may_lack_space
            || index < first
            || wal.bytes_from(needed) > backup.log_bytes.min(core.options.following_log_bytes())
        {
            return;
        }
        // The archive needs no entries before its first base.
        let Some(catalog) = backup.catalog().filter(|catalog| !catalog.bases.is_empty()) else { return };
        let reach = catalog.reach().unwrap_or_default().index;
        if (first - 1..index).contains(&reach) {
            let member = self.index;
            core.checks
                .violated(format!("backup: member {member} releases entry {index}; the archive ends at {reach}"));
        }
    }
}

/// Returns the time on the store's clock, which is exact.
pub(super) fn store_ms(now_us: u64) -> u64 {
    WALL_MS + now_us / 1_000
}

/// Returns the time on a machine's wall clock.
fn wall_ms(host: usize, core: &Core) -> u64 {
    let skew_ms = core.backup.as_ref().map_or(0, |backup| backup.skew_ms[host]);
    store_ms(core.now_us + core.jumped_us[host]).saturating_add_signed(skew_ms)
}
