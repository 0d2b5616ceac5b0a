//! Runs the log thread, which appends all queued writes to the write-ahead log with one fsync.
//!
//! There is no batching delay: the next batch accumulates during the current fsync. Writes reach the log in order, and
//! the node learns that one is durable only after its fsync succeeds. [`cetera_node::shell`] defines the policy; this
//! module supplies the locks.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_net::clock;
use cetera_node::event::{Event, WalWrite};
use cetera_node::shell::{DISK_FULL_RETRY, LogSpace, LogWriter, Written, put_back, write_bytes};
use cetera_storage::vfs::background::DISK;
use cetera_storage::wal::{Prepared, Wal};

use super::{NodeHandle, ShellJob, lock};
use crate::heap::{TRIM_INTERVAL, trim_thread};
use crate::metrics::METRICS;
use crate::metrics::pauses::{self, Pause, Wait};
use crate::requests::slow::{self, Activity};

/// Interval for testing a disk on which the log failed for lack of space.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The longest that a stopping member waits for its log, whose disk may hang.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Log {
    /// Held during writes and fsyncs.
    writer: Mutex<LogWriter>,
    pub(super) space: LogSpace,
    /// Whether the cluster has one member. Only then does this thread call [`NodeHandle::set_log_busy`].
    pub(super) is_alone: AtomicBool,
    /// Whether a [`ShellJob::FindSpace`] is queued.
    seeks_space: AtomicBool,
    queue: Mutex<VecDeque<WalWrite>>,
    /// When the first of those writes was queued. Changed under the `queue` lock.
    queued_at: Mutex<Option<Instant>>,
    prepare: mpsc::Sender<ShellJob>,
    wake: Condvar,
    /// The earliest time for the next [`Log::probe_space`].
    probe_at: Mutex<Instant>,
    /// Set once a log that failed on a full disk could be opened again.
    pub(super) can_reopen: AtomicBool,
    /// Tells the log thread to exit. Set under the `queue` lock.
    ended: AtomicBool,
    /// Whether the log thread has finished.
    is_closed: Mutex<bool>,
    closed: Condvar,
}

impl Log {
    /// `prepare` leads to the jobs thread, which preallocates segments.
    pub(super) fn new(wal: Wal, sync: bool, prepare: mpsc::Sender<ShellJob>) -> Log {
        let (writer, space) = LogWriter::new(wal, sync);
        Log {
            writer: Mutex::new(writer),
            space,
            is_alone: AtomicBool::new(false),
            seeks_space: AtomicBool::new(false),
            queue: Mutex::default(),
            queued_at: Mutex::default(),
            prepare,
            wake: Condvar::new(),
            probe_at: Mutex::new(Instant::now()),
            can_reopen: AtomicBool::new(false),
            ended: AtomicBool::new(false),
            is_closed: Mutex::new(false),
            closed: Condvar::new(),
        }
    }

    /// Stops the jobs thread and the log thread, which first writes its queue unless the disk is full.
    pub(super) fn end(&self) {
        self.end_writes();
        let _ = self.prepare.send(ShellJob::End);
    }

    /// Stops only the log thread, and waits until it has sealed the log.
    pub(super) fn close(&self) {
        self.end_writes();
        drop(self.closed.wait_timeout_while(lock(&self.is_closed), CLOSE_TIMEOUT, |is_closed| !*is_closed));
    }

    fn end_writes(&self) {
        let queue = lock(&self.queue);
        self.ended.store(true, Ordering::Release);
        drop(queue);
        self.wake.notify_one();
    }

    pub(super) fn enqueue(&self, writes: VecDeque<WalWrite>) {
        self.space.queued(&writes);
        let mut queue = lock(&self.queue);
        queue.extend(writes);
        lock(&self.queued_at).get_or_insert_with(Instant::now);
        drop(queue);
        self.wake.notify_one();
    }

    /// Releases the segments that a checkpoint at `index` covers.
    pub(super) fn release(&self, index: u64) {
        if let Err(error) = lock(&self.writer).release(index, &self.space) {
            log::warning!("failed to release write-ahead log segments", "error" = log::Shown(error));
        }
    }

    pub(super) fn install(&self, prepared: Prepared) {
        if let Err(error) = lock(&self.writer).install(prepared, &self.space, clock::now_ms()) {
            log::warning!("failed to preallocate a write-ahead log segment", "error" = log::Shown(error));
        }
    }

    /// Takes the queued writes and records their wait. The last write ended at `written_at`, and the thread has waited
    /// for the writer since `woken_at`.
    fn take_queue(&self, written_at: Instant, woken_at: Instant) -> VecDeque<WalWrite> {
        let (mut queue, now) = (lock(&self.queue), Instant::now());
        let waited = now - lock(&self.queued_at).take().unwrap_or(now);
        let cause = if now - woken_at > waited / 2 { Wait::Segments } else { Wait::of(waited, now - written_at) };
        pauses::record(Pause::LogQueue(cause), waited);
        std::mem::take(&mut *queue)
    }

    /// Appends and syncs. Writes that do not fit on the disk stay in `writes`.
    fn write(&self, writer: &mut LogWriter, writes: &mut VecDeque<WalWrite>) -> Option<Event> {
        let started = Instant::now();
        let (written, competitor) = DISK.sync_log(started, || writer.write(writes, &self.space, clock::now_ms()));
        let took = started.elapsed();
        pauses::record(Pause::Sync(competitor), took);
        if written.synced {
            METRICS.wal_synced(took);
            slow::record(Activity::Sync, took);
        }
        self.follow_up(written)
    }

    /// Starts the job and logs the error of a write, and returns its event.
    fn follow_up(&self, written: Written) -> Option<Event> {
        if let Some(job) = written.prepare {
            // If the jobs thread has exited, the log creates segments itself.
            let _ = self.prepare.send(ShellJob::Prepare(job));
        }
        if let Some(error) = written.error {
            log::error!(
                "the write-ahead log failed; this member acknowledges no writes until it is restarted",
                "error" = log::Shown(error)
            );
        }
        written.event
    }

    /// Seals the idle log, and returns when to do so next.
    fn seal(&self, node: &NodeHandle) -> Option<u64> {
        let mut writer = lock(&self.writer);
        let (failure, due_ms) = (self.follow_up(writer.seal(clock::now_ms())), writer.seal_due_ms());
        drop(writer);
        if let Some(event) = failure {
            node.send(event);
        }
        due_ms
    }

    /// Waits until the disk has space or the log ends. The node, whose log has failed, serves reads in the meantime.
    fn await_space(&self) {
        log::warning!("the disk is full; this member restarts itself once there is free space");
        let is_running = |_: &mut VecDeque<WalWrite>| !self.ended.load(Ordering::Acquire);
        while self
            .wake
            .wait_timeout_while(lock(&self.queue), PROBE_INTERVAL, is_running)
            .is_ok_and(|it| it.1.timed_out())
        {
            if lock(&self.writer).probe_space() {
                return self.can_reopen.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Returns whether a test file can be written and synced. The test is repeated only after a pause.
    pub(super) fn probe_space(&self) -> bool {
        let mut probe_at = lock(&self.probe_at);
        if Instant::now() < *probe_at {
            return false;
        }
        *probe_at = Instant::now() + PROBE_INTERVAL;
        lock(&self.writer).probe_space()
    }

    /// Has the jobs thread call [`Log::find_space`] if the log is full.
    pub(super) fn request_space(&self) {
        if self.space.is_full() && !self.seeks_space.swap(true, Ordering::AcqRel) {
            let _ = self.prepare.send(ShellJob::FindSpace);
        }
    }

    pub(super) fn find_space(&self) {
        lock(&self.writer).find_space(&self.space);
        self.seeks_space.store(false, Ordering::Release);
    }

    /// Writes the queue until the log ends, and passes each result to the node.
    pub(super) fn run(&self, node: &NodeHandle) {
        self.write_queue(node);
        if let Err(error) = lock(&self.writer).close() {
            log::warning!("failed to mark the end of the write-ahead log", "error" = log::Shown(error));
        }
        *lock(&self.is_closed) = true;
        self.closed.notify_all();
    }

    fn write_queue(&self, node: &NodeHandle) {
        let mut seal_due_ms = lock(&self.writer).seal_due_ms();
        let (mut full, mut is_busy, mut written_at) = (false, false, Instant::now());
        loop {
            if is_busy && lock(&self.queue).is_empty() {
                is_busy = false;
                node.set_log_busy(false);
            }
            let queue = lock(&self.queue);
            if queue.is_empty() {
                if self.ended.load(Ordering::Acquire) {
                    return;
                }
                match seal_due_ms.map(|due_ms| due_ms.saturating_sub(clock::now_ms())) {
                    Some(0) => {
                        drop(queue);
                        seal_due_ms = self.seal(node);
                    }
                    Some(wait_ms) => drop(self.wake.wait_timeout(queue, Duration::from_millis(wait_ms))),
                    None => {
                        if self.wake.wait_timeout(queue, TRIM_INTERVAL).is_ok_and(|(_, wait)| wait.timed_out()) {
                            trim_thread();
                        }
                    }
                }
                continue;
            }
            // Unlock the queue before waiting for the writer, because the stepping thread needs it.
            drop(queue);
            let is_alone = self.is_alone.load(Ordering::Relaxed);
            if std::mem::replace(&mut is_busy, is_alone) != is_alone {
                node.set_log_busy(is_alone);
            }
            let woken_at = Instant::now();
            let mut writer = lock(&self.writer);
            let mut writes = self.take_queue(written_at, woken_at);
            let bytes: u64 = writes.iter().map(write_bytes).sum();
            let saved = writer.saved_bytes();
            let event = self.write(&mut writer, &mut writes);
            (written_at, seal_due_ms) = (Instant::now(), writer.seal_due_ms());
            let left: u64 = writes.iter().map(write_bytes).sum();
            self.space.done(bytes - left);
            DISK.logged(written_at, bytes, self.space.is_urgent());
            METRICS.wal_written((bytes - left).saturating_sub(writer.saved_bytes() - saved));
            let was_full = std::mem::replace(&mut full, !writes.is_empty());
            if full {
                put_back(writes, &mut lock(&self.queue));
            }
            let needs_space = matches!(event, Some(Event::LogFailed)) && writer.has_failed_for_space();
            drop(writer);
            if needs_space {
                node.send(Event::LogAwaitsSpace);
            }
            if let Some(event) = event {
                // This thread steps the node only if no more writes are waiting.
                let is_idle = lock(&self.queue).is_empty();
                if is_idle { node.send_and_step(event) } else { node.send(event) }
            }
            if needs_space {
                if std::mem::take(&mut is_busy) {
                    node.set_log_busy(false);
                }
                self.await_space();
            } else if full && !was_full {
                log::warning!("the disk is full; the write-ahead log is waiting for free space");
            } else if was_full && !full {
                log::info!("disk space is available; the write-ahead log has resumed");
            }
            if full && self.ended.load(Ordering::Acquire) {
                return;
            }
            if full {
                thread::sleep(DISK_FULL_RETRY);
            }
        }
    }
}
