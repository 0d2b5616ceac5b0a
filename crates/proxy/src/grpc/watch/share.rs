//! Fans one upstream watch out to any number of readers.
//!
//! Unread responses are buffered, and each reader is a cursor into the buffer. Readers are notified of new responses
//! and pull them at their client's pace. If the buffer fills while all readers are behind, the member gets
//! backpressure. If a reader is waiting for more, the slow ones continue on their own watches and rejoin later.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};

use cetera_etcd::raw::Status;
use cetera_proto::etcdserverpb::{ResponseHeader, WatchResponse};
use cetera_proto::watch::is_invalidation;
use tokio::sync::{Notify, mpsc};

use super::fragments::{Fragments, is_memory_low};
use crate::grpc::pages::COUNTS;
use crate::grpc::pool::lock;

/// The size of the buffer, which absorbs short bursts.
const BUFFER_BYTES: usize = 4 << 20;
/// Replaces [`BUFFER_BYTES`] for an unshared watch while memory is low.
const LOW_BUFFER_BYTES: usize = 64 << 10;
/// The same while it replays history. One full response from a member exceeds it.
const REPLAY_BUFFER_BYTES: usize = 32 << 10;

/// Tells a client stream that one of its readers has news. Each reader has at most one notification outstanding.
#[derive(Clone)]
pub(super) struct Waker {
    pub(super) ready: mpsc::UnboundedSender<u64>,
    pub(super) reader: u64,
}

impl Waker {
    pub(super) fn wake(&self) {
        // A closed stream drops its readers.
        let _ = self.ready.send(self.reader);
    }
}

#[derive(Default)]
pub(super) struct Share {
    state: Mutex<State>,
    /// Wakes the upstream task when a reader catches up, leaves or wants progress.
    pub(super) changed: Notify,
}

#[derive(Default)]
pub(super) struct State {
    /// The header of the first `created` response, once it has arrived, but with the store's revision.
    pub(super) created: Option<ResponseHeader>,
    /// The watch has finished replaying history.
    pub(super) is_live: bool,
    /// The endpoint that serves the watch. `None` while the upstream stream is interrupted.
    pub(super) source: Option<Arc<str>>,
    /// The highest revision that the latest upstream stream has reported for the store.
    pub(super) revision: i64,
    /// All events from this revision on are buffered or yet to come.
    from: i64,
    /// All events before this revision have arrived.
    pub(super) next: i64,
    /// A reader is waiting for `next` to pass this revision.
    pub(super) wanted: i64,
    buffer: VecDeque<Fragments>,
    buffered_bytes: usize,
    /// Memory was low when the last response arrived.
    is_memory_low: bool,
    /// The sequence number of the oldest buffered response.
    first: u64,
    /// The sequence number of the first response from the latest upstream stream.
    resumed: u64,
    end: Option<End>,
    cursors: HashMap<u64, Cursor>,
    next_cursor: u64,
}

#[derive(Clone, Debug)]
pub(super) enum End {
    /// A member rejected or canceled the watch.
    Canceled(Arc<WatchResponse>),
    Failed(Status),
}

struct Cursor {
    /// The sequence number of the next response to read.
    next: u64,
    /// The reader has been notified and has not caught up since.
    is_woken: bool,
    /// The revision of a [`Found::Rewound`] that the reader has not taken yet.
    rewound: Option<i64>,
    waker: Waker,
}

/// A reader's cursor. Dropping it unregisters the reader.
pub(super) struct Place {
    pub(super) share: Arc<Share>,
    cursor: u64,
    /// The reader joined an existing watch.
    has_joined: bool,
}

pub(super) enum Found {
    Response(Fragments),
    /// The reader has all events before the revision `next`, and will be notified of more.
    Nothing {
        next: i64,
        is_live: bool,
    },
    /// The watch resumed at the revision `next`, on a member that lags or was restored to an earlier revision.
    Rewound {
        next: i64,
    },
    /// The next response was evicted.
    Evicted,
    End(End),
}

impl Share {
    /// Creates a share with one reader.
    pub(super) fn begin(waker: &Waker) -> Place {
        let share = Arc::<Share>::default();
        let cursor = share.lock().add_cursor(0, waker);
        Place { share, cursor, has_joined: false }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Adds a reader that the endpoint `source` has served up to `revision`. Returns `None` if events were evicted, or
    /// if the watch is behind or may describe another history.
    pub(super) fn join(self: &Arc<Share>, revision: i64, source: Option<&str>, waker: &Waker) -> Option<Place> {
        let mut state = self.lock();
        if !state.is_live || state.is_over() || state.is_full() || revision < state.from {
            return None;
        }
        // Another member may have vanished unnoticed before a restore, so the reader takes nothing from its past.
        let is_same_member = Some(state.source.as_deref()?) == source;
        if !is_same_member && revision < state.next {
            return None;
        }
        let next = if is_same_member { state.first.max(state.resumed) } else { state.buffer_end() };
        let cursor = state.add_cursor(next, waker);
        state.cursors.entry(cursor).and_modify(Cursor::wake);
        COUNTS.joined.fetch_add(1, Ordering::Relaxed);
        Some(Place { share: Arc::clone(self), cursor, has_joined: true })
    }

    /// Asks the member for progress until the watch is known to be complete up to `revision`.
    pub(super) fn want(&self, revision: i64) {
        let mut state = self.lock();
        state.wanted = state.wanted.max(revision);
        self.changed.notify_one();
    }

    pub(super) fn is_over(&self) -> bool {
        self.lock().is_over()
    }
}

impl Cursor {
    fn wake(&mut self) {
        if !std::mem::replace(&mut self.is_woken, true) {
            self.waker.wake();
        }
    }
}

impl State {
    fn add_cursor(&mut self, next: u64, waker: &Waker) -> u64 {
        self.next_cursor += 1;
        self.cursors.insert(self.next_cursor, Cursor { next, is_woken: false, rewound: None, waker: waker.clone() });
        self.next_cursor
    }

    /// Returns the sequence number of the next response to arrive.
    fn buffer_end(&self) -> u64 {
        self.first + self.buffer.len() as u64
    }

    fn wake_all(&mut self) {
        self.cursors.values_mut().for_each(Cursor::wake);
    }

    pub(super) fn is_over(&self) -> bool {
        self.end.is_some() || self.cursors.is_empty()
    }

    fn is_full(&self) -> bool {
        let is_unshared = self.cursors.len() == 1;
        if is_unshared && !self.is_live {
            // A replay need not read ahead, because its next response waits in the flow control window.
            self.buffered_bytes > REPLAY_BUFFER_BYTES
        } else {
            let limit = if is_unshared && self.is_memory_low { LOW_BUFFER_BYTES } else { BUFFER_BYTES };
            self.buffered_bytes > limit && self.buffer.len() > 1
        }
    }

    /// Records that the watch was created, and that its first revision is `from`.
    pub(super) fn start(&mut self, header: ResponseHeader, from: i64) {
        (self.created, self.from, self.next) = (Some(header), from, from);
        self.revision = header.revision;
        self.wake_all();
    }

    /// Records that the watch has resumed on a member at `revision`. The cluster may have been restored in between, so
    /// new readers get nothing from before.
    pub(super) fn resume(&mut self, revision: i64) {
        (self.from, self.resumed) = (self.next, self.buffer_end());
        if revision < std::mem::replace(&mut self.revision, revision) {
            self.cursors.values_mut().for_each(|cursor| cursor.rewound = Some(self.next));
            self.wake_all();
        }
    }

    /// Records that all events up to the member's current `revision` have arrived.
    pub(super) fn progress(&mut self, revision: i64) {
        self.next = self.next.max(revision + 1);
        self.revision = self.revision.max(revision);
        self.is_live = true;
        self.wake_all();
    }

    /// Buffers events or a progress notification.
    pub(super) fn push(&mut self, fragments: Fragments) {
        COUNTS.saved_events.fetch_add(self.cursors.len().saturating_sub(1) as u64, Ordering::Relaxed);
        let current = header(&fragments).revision;
        let reached = last_revision(&fragments).unwrap_or(current);
        self.next = self.next.max(reached + 1);
        self.revision = self.revision.max(current);
        self.is_live |= reached >= self.revision || self.created.is_some_and(|created| reached > created.revision);
        // Responses are kept until the next one arrives, so that a reader that is slightly behind can still join.
        self.evict(false);
        self.buffered_bytes += fragments.bytes();
        self.buffer.push_back(fragments);
        self.is_memory_low = is_memory_low();
        self.wake_all();
    }

    pub(super) fn finish(&mut self, end: End) {
        self.end = Some(end);
        self.wake_all();
    }

    /// Returns whether another response can be buffered. Makes room if a reader is waiting for one.
    pub(super) fn make_room(&mut self) -> bool {
        if self.is_full() || self.is_memory_low {
            let end = self.buffer_end();
            self.evict(self.cursors.values().any(|cursor| cursor.next == end));
        }
        !self.is_full()
    }

    /// Drops the responses that all readers have read, and with `must_fit` also unread ones while the buffer is full.
    fn evict(&mut self, must_fit: bool) {
        let needed = self.cursors.values().map(|cursor| cursor.next).filter(|next| *next >= self.first).min();
        while (needed.is_none_or(|needed| self.first < needed) || (must_fit && self.is_full()))
            && let Some(dropped) = self.buffer.pop_front()
        {
            self.buffered_bytes -= dropped.bytes();
            self.first += 1;
            self.from = self.from.max(last_revision(&dropped).map_or(0, |last| last + 1));
        }
    }
}

pub(super) fn header(fragments: &[WatchResponse]) -> ResponseHeader {
    fragments.last().and_then(|last| last.header).unwrap_or_default()
}

pub(super) fn last_revision(fragments: &[WatchResponse]) -> Option<i64> {
    fragments.last()?.events.last()?.kv.as_ref().map(|kv| kv.mod_revision)
}

impl Place {
    pub(super) fn take(&self) -> Found {
        let mut state = self.share.lock();
        let needs_room = state.is_full() || state.is_memory_low;
        let State { first, resumed, buffer, cursors, end, next, is_live, .. } = &mut *state;
        // A reader that lags may have received wrong data too, so it must not continue on another watch.
        if let Some(End::Canceled(response)) = end
            && is_invalidation(response)
        {
            return Found::End(End::Canceled(Arc::clone(response)));
        }
        let Some(cursor) = cursors.get_mut(&self.cursor) else { return Found::Evicted };
        if let Some(next) = cursor.rewound.take_if(|_| cursor.next >= *resumed) {
            return Found::Rewound { next };
        }
        let Some(at) = cursor.next.checked_sub(*first) else { return Found::Evicted };
        if let Some(fragments) = buffer.get(at as usize) {
            cursor.next += 1;
            return Found::Response(fragments.clone());
        }
        cursor.is_woken = false;
        if needs_room {
            self.share.changed.notify_one();
        }
        end.clone().map_or(Found::Nothing { next: *next, is_live: *is_live }, Found::End)
    }

    /// Returns the header of the `created` response, or the reason that there is none. `None` while it is pending.
    pub(super) fn creation(&self) -> Option<Result<ResponseHeader, End>> {
        let state = self.share.lock();
        state.created.map(Ok).or_else(|| state.end.clone().map(Err))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.has_joined {
            COUNTS.joined.fetch_sub(1, Ordering::Relaxed);
        }
        self.share.lock().cursors.remove(&self.cursor);
        self.share.changed.notify_one();
    }
}
