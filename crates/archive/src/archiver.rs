//! Archives a member's log and bases, and tracks how far the archive lags behind.
//!
//! Every member runs an [`Archiver`], but only the leader writes. Followers read the timeline's head, which tells them
//! their lag and which entries to retain in case they become the leader. The one exception is
//! [`Archiver::flush`], which any member calls when it stops, or when a new leader does not continue the log.
//!
//! Invariants:
//!
//! - Only committed entries and states are uploaded, so a deposed leader's uploads agree with its successor's.
//! - A member writes to a timeline, or reports its head, only with proof that its log continues that timeline.
//! - A member writes nothing until its node has compared its log with the archive ([`cetera_node::standing`]).
//! - A member adds an object to a timeline only after checking that the store still holds that timeline.
//! - A member without a key writes nothing to an encrypted archive, unless its options allow that.
//! - The head is written after the objects that it describes, and its mark is a state that the leader observed.
//! - [`Archiver::sample`] and [`Archiver::status`] never wait for the store.

mod clock;
mod end;
mod flush;
mod follow;
mod head;
mod identity;
mod inquiry;
mod marks;
mod ownership;
mod proof;
mod resume;
mod review;
mod rewinds;
mod scrub;
mod shared;
mod stream;
#[cfg(test)]
mod tests;
mod timelines;
mod upkeep;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cetera_node::Published;

use self::shared::{Shared, Task};
use crate::status::Status;
use crate::{Cipher, Source, Store, chunk};

/// How often the member learns which entries to retain. Each report wakes the node.
const RETAIN_INTERVAL_MS: u64 = 1_000;

#[derive(Clone, Debug)]
pub struct Options {
    /// How often the caller runs [`Archiver::sync`].
    pub interval_ms: u64,
    /// The age at which a base is replaced, if the log has advanced.
    pub base_interval_ms: u64,
    /// How long every point stays restorable. 0 keeps everything.
    pub retention_ms: u64,
    /// Whether a member without a cipher may write to an encrypted archive.
    pub allows_plaintext: bool,
    /// A random number, from which the IDs of timelines and bases are derived.
    pub seed: u64,
    /// A base is replaced when the stored log after it outgrows both the base and this size.
    pub base_log_bytes_min: u64,
    /// The size of a full chunk before compression.
    pub chunk_bytes: usize,
    /// Whether an earlier process of this member has seen its archive in this store.
    pub has_archived: bool,
}

impl Default for Options {
    fn default() -> Self {
        const HOUR_MS: u64 = 60 * 60 * 1_000;
        Self {
            interval_ms: 5_000,
            base_interval_ms: 24 * HOUR_MS,
            retention_ms: 168 * HOUR_MS,
            allows_plaintext: false,
            seed: 0,
            base_log_bytes_min: 256 << 20,
            chunk_bytes: chunk::CHUNK_BYTES,
            has_archived: false,
        }
    }
}

/// A message for the member's log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Notice {
    pub is_warning: bool,
    pub message: String,
}

/// The archiver of one member. Run `sample`, `sync` and `maintain` on separate threads.
pub struct Archiver {
    source: Arc<dyn Source>,
    store: Arc<dyn Store>,
    cipher: Option<Arc<dyn Cipher>>,
    options: Options,
    stopped: AtomicBool,
    inquiry: inquiry::Inquiry,
    /// Never held during a store call.
    shared: Mutex<Shared>,
    /// Held for the duration of `sync`.
    stream: Mutex<stream::Stream>,
    /// Held for the duration of `maintain`.
    upkeep: Mutex<upkeep::Upkeep>,
}

impl Archiver {
    pub fn new(
        source: Arc<dyn Source>,
        store: Arc<dyn Store>,
        cipher: Option<Arc<dyn Cipher>>,
        options: Options,
    ) -> Self {
        let clock = clock::Clock::new(source.now_ms(), source.elapsed_ms());
        let shared = Mutex::new(Shared::new(options.seed ^ source.published().member_id, clock));
        let (stopped, stream, upkeep) = Default::default();
        let inquiry = inquiry::Inquiry::new(source.clone(), store.clone());
        Self { source, store, cipher, options, stopped, inquiry, shared, stream, upkeep }
    }

    /// Records the member's position, and tells it which entries to retain. Call this every 100 ms, which is then the
    /// precision of a restore by time.
    pub fn sample(&self) {
        self.observe();
        let mut shared = self.shared();
        // A missing archive may return, and then needs the entries that it lacks.
        let (now, archived) = (shared.clock.elapsed_ms, if shared.is_missing { 0 } else { shared.archived });
        if now >= shared.retain_at {
            shared.retain_at = now + RETAIN_INTERVAL_MS;
            drop(shared);
            self.source.retain(archived);
        }
    }

    /// Uploads a chunk and the head on the leader, or reads the head on a follower. Call this once per interval, and
    /// whenever [`Archiver::is_due`]. Returns whether more entries are waiting, so that it should be called again.
    pub fn sync(&self) -> bool {
        let mut stream = lock(&self.stream);
        let published = self.observe();
        let mut shared = self.shared();
        shared.is_sync_requested = false;
        shared.unproven_head.take_if(|_| published.leader != 0);
        shared.tenure.take_if(|tenure| !tenure.holds(&published));
        if leads(&published) {
            shared.attempted_term = published.term;
        }
        if awaits_archive(&published) {
            shared.testified = Some((published.term, published.leader));
        }
        let lacks_term = awaits_term(&published) && shared.has_read_term != Some(true);
        drop(shared);
        let result = match leads(&published) {
            _ if published.history.stop.is_some() => Ok(false),
            _ if lacks_term => self.testify_term(&published).map(|()| false).map_err(Into::into),
            _ if awaits_archive(&published) => self.testify(&published).map(|()| false).map_err(Into::into),
            true => self.lead(&mut stream, published.term),
            false => self.follow(&mut stream.follower, &published).map(|()| false),
        };
        self.shared().report(Task::Log, result).unwrap_or(false) && !self.is_stopped()
    }

    /// Takes and verifies bases, checks the archive and applies retention, if any of that is due on the leader. Call
    /// this about once a second. It may take minutes.
    pub fn maintain(&self) {
        self.keep_up(&mut lock(&self.upkeep));
    }

    /// Returns whether [`Archiver::sync`] should run before its interval is over: this member has become the leader, a
    /// full chunk is waiting, or the head is out of date. A failed `sync` waits for the interval, except at startup.
    pub fn is_due(&self) -> bool {
        let published = self.source.published();
        if self.is_stopped() {
            return false;
        }
        let shared = self.shared();
        if awaits_term(&published) {
            return shared.has_read_term.is_none() || self.inquiry.is_retry_due();
        }
        if !leads(&published) {
            let has_news = shared.testified != Some((published.term, published.leader));
            return awaits_archive(&published) && (has_news || self.inquiry.is_retry_due());
        }
        if shared.attempted_term != published.term || shared.is_sync_requested {
            return true;
        }
        let archived = shared.archived;
        let is_flowing = shared.tenure.is_some() && !shared.is_failing(Task::Log);
        let waiting = shared.marks.first_after(archived).filter(|_| is_flowing).map(|mark| mark.index);
        drop(shared);
        let wal = self.source.wal();
        waiting.is_some_and(|index| index <= wal.range().1)
            && wal.bytes_from(archived + 1) >= self.options.chunk_bytes as u64
    }

    pub fn status(&self) -> Status {
        let published = self.observe();
        self.shared().status(&published, self.options.interval_ms)
    }

    /// Cancels a base that is being uploaded, and ends maintenance. `flush` can still upload the last entries.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    pub fn take_notices(&self) -> Vec<Notice> {
        self.shared().notices.drain(..).collect()
    }

    /// Returns the published state, after recording a mark for it.
    fn observe(&self) -> Arc<Published> {
        // The clock is read second, so a mark's time is never earlier than its entry was applied.
        let (published, overdue_ms) = (self.source.published(), self.source.overdue_ms());
        let shared = &mut *self.shared();
        shared.marks.record(&published, overdue_ms, shared.clock);
        shared.rewinds.sample(published.applied_index, shared.clock.now_ms);
        published
    }

    /// Locks the shared state and brings its clock up to date.
    fn shared(&self) -> MutexGuard<'_, Shared> {
        let mut shared = lock(&self.shared);
        shared.clock.set(self.source.now_ms(), self.source.elapsed_ms());
        shared
    }

    /// Returns how long a new leader waits for entries that it lacks. A follower needs two polls to notice that.
    fn handover_ms(&self) -> u64 {
        3 * self.options.interval_ms
    }

    fn recipients(&self) -> Vec<String> {
        self.cipher.as_deref().map(Cipher::recipients).unwrap_or_default()
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }
}

/// Returns whether the member is the one that writes to the archive.
fn leads(published: &Published) -> bool {
    published.leader == published.member_id && may_write(published)
}

fn may_write(published: &Published) -> bool {
    !published.withholds_state() && published.history.history.is_decided() && !published.history.awaits_archive
}

/// Returns whether the node needs to know what the archive shows about its history.
fn awaits_archive(published: &Published) -> bool {
    published.history.awaits_archive && published.history.history.is_decided()
}

/// Returns whether the member was restored, and its cluster has yet to elect a leader.
fn awaits_term(published: &Published) -> bool {
    let status = &published.history;
    status.awaits_archive && status.stop.is_none() && status.history.is_restored() && !status.history.is_decided()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
