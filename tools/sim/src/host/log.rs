//! Simulates the log thread with the server's [`LogWriter`].
//!
//! Usually, a write reaches the page cache when it begins and becomes durable when its sync ends, so events in between
//! see unsynced data. Occasionally both happen at the end, in one disk step.

use std::collections::VecDeque;

use cetera_bugs::{Bug, is_injected};
use cetera_node::event::{Event, WalWrite};
use cetera_node::shell::{Appended, DISK_FULL_RETRY, DiskSteps, LogSpace, LogWriter, put_back, write_bytes};
use cetera_storage::wal::{Prepared, Wal};

use super::Host;
use crate::core::{Core, Thread};
use crate::trace::Kind;

/// The duration of a write without a sync.
const WRITE_US: u64 = 15;
/// The share of writes that are written and synced in one step.
const ONE_STEP_PER_MILLE: u64 = 250;

pub(super) struct Log {
    writer: LogWriter,
    pub(super) space: LogSpace,
    queue: VecDeque<WalWrite>,
    /// The write in progress. It stands in for the server's log lock, which cannot be held across events.
    write: Option<Write>,
    /// The disk is full, and a retry is scheduled.
    retrying: bool,
    /// The time of the earliest scheduled [`Thread::LogSeal`].
    seal_us: Option<u64>,
}

struct Write {
    writes: VecDeque<WalWrite>,
    /// `None` if the disk is accessed only at the end.
    appended: Option<Appended>,
    done_us: u64,
}

impl Log {
    pub(super) fn new(wal: Wal) -> Self {
        let (writer, space) = LogWriter::new(wal, true);
        Self { writer, space, queue: VecDeque::new(), write: None, retrying: false, seal_us: None }
    }

    /// Whether a write has failed, even if the node does not know yet.
    pub(super) fn has_failed(&self) -> bool {
        let appended = self.write.as_ref().and_then(|write| write.appended.as_ref());
        self.writer.has_failed() || appended.is_some_and(Appended::has_failed)
    }

    /// Whether the log or the store failed on a full disk, which now has space.
    pub(super) fn can_reopen(&self, store_can_reopen: bool) -> bool {
        (store_can_reopen || self.writer.has_failed_for_space()) && self.writer.probe_space()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.write.is_none()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.write.is_some()
    }

    /// No write may be in progress.
    pub(super) fn find_space(&mut self) {
        self.writer.find_space(&self.space);
    }

    /// Releases the entries that a checkpoint covers. No write may be in progress.
    pub(super) fn release(&mut self, index: u64) {
        // A failure only costs space until the next checkpoint.
        let _ = self.writer.release(index, &self.space);
    }

    /// Installs a prepared segment. No write may be in progress.
    pub(super) fn install(&mut self, prepared: Prepared, now_ms: u64) {
        // A failed preparation is retried.
        let _ = self.writer.install(prepared, &self.space, now_ms);
    }
}

impl Host {
    pub(crate) fn log_awaits_space(&self) -> bool {
        self.log_lacks(0)
    }

    pub(crate) fn log_lacks(&self, bytes: u64) -> bool {
        self.process.as_ref().is_some_and(|process| !process.log.space.has(bytes))
    }

    pub(super) fn enqueue_writes(&mut self, writes: impl Into<VecDeque<WalWrite>>, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let writes = writes.into();
        process.log.space.queued(&writes);
        process.log.queue.extend(writes);
        self.log_kick(core);
    }

    /// Starts a write if one is queued and none is in progress.
    pub(super) fn log_kick(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if process.log.write.is_some() || process.log.queue.is_empty() || process.log.retrying {
            return;
        }
        let writes = std::mem::take(&mut process.log.queue);
        self.set_log_busy(true, core);
        if let Some(early) = self.begin_write(writes, core) {
            self.send(early, core);
        }
    }

    /// Starts a write. Returns the early acknowledgment of [`Bug::AckBeforeSync`].
    fn begin_write(&mut self, writes: VecDeque<WalWrite>, core: &mut Core) -> Option<Event> {
        let takes_us = if writes.iter().any(|write| write.must_sync) {
            self.disk_us(core.options.sync_us, core)
        } else {
            WRITE_US
        };
        let early = is_injected(Bug::AckBeforeSync);
        let two_steps = early || !core.rng.chance(ONE_STEP_PER_MILLE);
        let appended = if two_steps { self.append(&writes, DiskSteps::Two, core) } else { None };
        let written = appended.as_ref().and_then(|appended| writes.get(appended.count.checked_sub(1)?));
        let early_ack = written.filter(|_| early).map(|write| Event::Persisted(write.number));
        let process = self.process.as_mut()?;
        process.log.write = Some(Write { writes, appended, done_us: core.now_us + takes_us });
        self.schedule(takes_us, Thread::Log, core);
        early_ack
    }

    fn append(&mut self, writes: &VecDeque<WalWrite>, steps: DiskSteps, core: &mut Core) -> Option<Appended> {
        let process = self.process.as_mut()?;
        let appended = process.log.writer.append(writes, steps);
        let mirror = core.checks.mirror(self.index);
        for write in writes.iter().take(appended.count) {
            if let Some(index) = write.batch.restart {
                mirror.restart(index);
            }
            mirror.append(&write.batch.entries);
            if let Some(state) = &write.batch.state {
                mirror.hard_state(state);
            }
        }
        Some(appended)
    }

    /// Completes the sync and notifies the node.
    pub(super) fn log_synced(&mut self, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let Some(process) = &mut self.process else { return };
        let Some(write) = process.log.write.take_if(|write| write.done_us <= core.now_us) else { return };
        let Write { mut writes, appended, .. } = write;
        let bytes: u64 = writes.iter().map(write_bytes).sum();
        let Some(appended) = appended.or_else(|| self.append(&writes, DiskSteps::One, core)) else { return };
        let Some(process) = &mut self.process else { return };
        let (count, log) = (appended.count, &mut process.log);
        let written = log.writer.sync(appended, &mut writes, &log.space, now_ms);
        if self.disk.has_stopped() {
            return;
        }
        let failed = written.error.is_some();
        core.trace.note(core.now_us, Kind::Sync, self.index as u64, count as u64, u64::from(failed));
        // A log that has already failed writes and reports nothing.
        if !failed && count > 0 {
            core.checks.mirror(self.index).synced();
        }
        core.trace.say(core.now_us, &format!("m{}", self.index), || match (&written.error, &written.event) {
            (Some(error), _) => format!("the log failed: {error}"),
            (None, Some(Event::Persisted(number))) => format!("synced WAL batch {number} ({count} in this fsync)"),
            (None, _) => "synced no WAL batch".to_owned(),
        });
        if let Some(job) = written.prepare {
            process.jobs.enqueue_prepare(job);
        }
        let event = written.event.filter(|event| failed || !is_injected(Bug::AckBeforeSync) || !is_persisted(event));
        let left: u64 = writes.iter().map(write_bytes).sum();
        log.space.done(bytes - left);
        log.retrying = !writes.is_empty();
        if log.retrying {
            put_back(writes, &mut log.queue);
        }
        let (retries, is_last) = (log.retrying, log.queue.is_empty());
        if retries {
            self.schedule(DISK_FULL_RETRY.as_micros() as u64, Thread::LogRetry, core);
        }
        self.log_unlocked(core);
        if self.disk.has_stopped() {
            return;
        }
        match event {
            // Write the newly queued entries first.
            Some(event) if is_last => self.submit(event, core),
            Some(event) => self.send(event, core),
            None => {}
        }
        self.log_kick(core);
        if self.process.as_ref().is_some_and(|process| process.log.write.is_none() && process.log.queue.is_empty()) {
            self.set_log_busy(false, core);
        }
        self.jobs_kick(core);
        self.schedule_seal(core);
    }

    pub(super) fn schedule_seal(&mut self, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let Some(log) = self.process.as_mut().map(|process| &mut process.log) else { return };
        let Some(due_ms) = log.writer.seal_due_ms() else { return };
        let after_us = due_ms.saturating_sub(now_ms) * 1_000;
        if log.seal_us.is_none_or(|at_us| core.now_us + after_us < at_us) {
            log.seal_us = Some(core.now_us + after_us);
            self.schedule(after_us, Thread::LogSeal, core);
        }
    }

    /// Seals the log if it is idle. Otherwise the end of its write schedules the seal again.
    pub(super) fn log_seal(&mut self, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let Some(log) = self.process.as_mut().map(|process| &mut process.log) else { return };
        if log.seal_us.take_if(|at_us| *at_us <= core.now_us).is_none() || !log.is_idle() {
            return;
        }
        match log.writer.seal(now_ms).event {
            _ if self.disk.has_stopped() => {}
            Some(failure) => self.send(failure, core),
            None => self.schedule_seal(core),
        }
    }

    /// Completes the pending sync now, because the disk has recovered.
    pub(super) fn sync_ends_now(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if let Some(write) = &mut process.log.write {
            write.done_us = core.now_us;
            self.schedule(0, Thread::Log, core);
        }
    }

    pub(super) fn log_retry(&mut self, core: &mut Core) {
        if let Some(process) = &mut self.process {
            process.log.retrying = false;
            self.log_kick(core);
        }
    }
}

fn is_persisted(event: &Event) -> bool {
    matches!(event, Event::Persisted(_))
}
