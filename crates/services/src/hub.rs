//! Implements the watch hub, which receives changes from the node and sends them to watchers. Each frontend thread has
//! its own hub, so a hub needs no lock.
//!
//! A watcher has a cursor (the next revision that it has not seen) and a state (`hub/watcher.rs`):
//!
//! - A *live* watcher is sent each change as it arrives.
//! - A watcher that is *catching up* reads missed changes in a group with others, from the ring of recent batches or
//!   from a view's history. Each [`Hub::turn`] reads a bounded amount, so the thread's other requests are not starved.
//! - A watcher is *parked* when a change matches it while its stream is under backpressure. When the stream drains, the
//!   watcher catches up from that change.
//! - A watcher is *transferring* while it is sent a revision that is too large to encode at once (`hub/large.rs`).
//! - A watcher is *loading* while previous pairs that it needs are read from disk (`hub/loads.rs`). It then catches up.
//! - A watcher that needs *compacted* changes is canceled.
//!
//! Invariants:
//!
//! - A watcher receives every matching change from its start revision exactly once, in order and in whole revisions
//!   (W-12), or is notified of the compaction (W-6).
//! - A response's header has a revision only if the watcher has been sent all its changes up to that revision, so a
//!   client may resume after any header (W-11, W-15).
//! - Each revision after a watcher's creation has its own response, whose header has that revision. The live watchers
//!   of a stream all receive one revision before any receives the next (W-11).
//! - The hub never reads a clock, accesses a file directly or drops an event.

mod catch_up;
mod census;
mod encode;
mod ending;
mod follow_up;
mod interest;
mod intervals;
mod large;
mod loads;
mod previous;
mod ring;
mod serve;
mod table;
mod targets;
#[cfg(test)]
mod tests;
mod transfer;
mod transition;
mod watcher;

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{LogError, RESPONSE_BYTES_MAX, View};
pub use cetera_proto::watch::NO_WATCHER;
use cetera_proto::watch::{DUPLICATE_ID, RESERVED_ID, resumable_revision};

use self::census::Census;
use self::encode::Head;
pub use self::encode::Origin;
use self::follow_up::FollowUps;
pub use self::interest::Interest;
use self::loads::{Loads, Reader};
use self::previous::Retained;
use self::ring::Ring;
pub use self::table::StreamKey;
use self::table::{Group, Slab, Stream};
use self::targets::{Keys, Place};
use self::watcher::{FRAGMENT, NO_DELETE, NO_PUT, NOTIFY, PREV_KV, QUIET, State, Watcher};

/// W-3.
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
/// W-4.
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
/// Minimum interval between progress notifications, in milliseconds (W-16).
const NOTIFY_MS_MIN: u64 = 100;
/// Divides the sizes of responses and parts while output is piling up.
const BACKLOG_DIVISOR: usize = 16;
/// Approximate memory of a stream, and of a watcher in addition to its keys.
const STREAM_BYTES: usize = 512;
const WATCHER_BYTES: usize = 384;
const LIVE: u8 = 0;
/// The group of watchers that start within the ring. It is separate so that they do not wait for history reads.
const RECENT: u8 = 1;
/// The groups that read history. Watchers that are far apart share a group only if none is free.
const PAST: RangeInclusive<u8> = 2..=9;

#[derive(Clone, Debug)]
pub struct HubOptions {
    pub ring_bytes: usize,
    pub ring_batches: usize,
    /// Bytes of changes that one catch-up slice reads.
    pub slice_bytes: usize,
    /// Response size after which no further revision of history is added.
    pub response_bytes: usize,
    /// Bytes sent to one stream per turn. The last response may exceed this.
    pub stream_turn_bytes: usize,
    /// Size at which a response is split, if the watcher enabled fragments (W-10): `--max-request-bytes` + 512 KiB.
    pub fragment_bytes: usize,
    /// Size of the parts of a large response, and bytes read for such responses per turn.
    pub part_bytes: usize,
    /// Size above which a message cannot be sent.
    pub message_bytes: usize,
    /// `--watch-progress-notify-interval` in milliseconds (W-16).
    pub notify_ms: u64,
    /// Seed for the jitter of that interval.
    pub seed: u64,
}

impl Default for HubOptions {
    fn default() -> Self {
        HubOptions {
            ring_bytes: 16 << 20,
            ring_batches: 16 << 10,
            slice_bytes: 64 << 10,
            response_bytes: 64 << 10,
            stream_turn_bytes: 1 << 20,
            fragment_bytes: (1536 << 10) + (512 << 10),
            part_bytes: 256 << 10,
            message_bytes: RESPONSE_BYTES_MAX,
            notify_ms: 10 * 60 * 1_000,
            seed: 0,
        }
    }
}

pub trait Sink {
    /// Sends one `WatchResponse`, which is `head` followed by `events`. Other responses share the `events` bytes.
    fn response(&mut self, stream: StreamKey, head: &[u8], events: &Bytes);
    /// Sends a piece of a large `WatchResponse`. Unless it is the last, the stream then waits for [`Hub::drained`].
    fn part(&mut self, stream: StreamKey, part: Part);
    /// Reports that the stream was closed, possibly in the middle of a message. The client must be notified.
    fn broken(&mut self, stream: StreamKey, failure: &Failure);
    /// Sees each buffer of events once before it is sent, so that the sink can account for its memory.
    fn retain(&mut self, events: Bytes) -> Bytes {
        events
    }
    /// Returns whether the responses of this turn take so much memory that output counts as piling up.
    fn is_flooded(&self) -> bool {
        false
    }
}

/// The bytes at `offset` of a message.
#[derive(Debug)]
pub struct Part {
    pub data: Bytes,
    pub offset: usize,
    pub message_len: usize,
}

impl Part {
    pub(crate) fn is_last(&self) -> bool {
        self.offset + self.data.len() == self.message_len
    }
}

/// The reason why the hub closed a stream.
#[derive(Debug)]
pub enum Failure {
    Log(LogError),
    /// A message of this length exceeds [`HubOptions::message_bytes`].
    TooLong(usize),
    /// The client did not read a large response in time. It can resume from its last revision.
    Stale,
}

/// The sizes that shrink while output is piling up.
#[derive(Copy, Clone)]
struct Sizes {
    response_bytes: usize,
    turn_bytes: usize,
    part_bytes: usize,
}

#[derive(Clone, Debug, Default)]
pub struct Create {
    /// The key from the request. Empty means the smallest key (W-3).
    pub key: Bytes,
    /// The range end from the request (W-3).
    pub range_end: Bytes,
    /// The start revision from the request (W-4, W-5, W-6).
    pub start_revision: i64,
    /// The watch ID from the request, or 0 to assign one (W-1).
    pub watch_id: i64,
    /// Whether to filter out puts (W-8).
    pub no_put: bool,
    /// Whether to filter out deletes (W-8).
    pub no_delete: bool,
    /// Whether to include the previous key-value pairs (W-9).
    pub prev_kv: bool,
    /// Whether to split large responses (W-10).
    pub fragment: bool,
    /// Whether to send progress notifications (W-16).
    pub progress_notify: bool,
    /// The first revision to send, if this resumes a watcher whose stream the server ended.
    pub resumed_at: Option<i64>,
}

impl Create {
    /// Estimates the memory of the watcher.
    pub fn memory_bytes(&self) -> usize {
        WATCHER_BYTES + self.key.len() + self.range_end.len()
    }
}

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct HubStats {
    pub streams: usize,
    pub watchers: usize,
    /// Watchers that have changes to catch up on.
    pub slow: usize,
    /// Responses with events sent so far.
    pub responses: u64,
    /// Events sent so far.
    pub events: u64,
}

/// The watch streams and watchers of one frontend thread.
pub struct Hub {
    options: HubOptions,
    view: View,
    origin: Origin,
    view_index: u64,
    /// The next revision expected from the node. Earlier revisions are in the ring or in history.
    head: i64,
    /// Applied index of the view at the hub's last reset. Earlier batches are stale, whatever their revisions.
    begun_at: u64,
    ring: Ring,
    retained: Retained,
    /// Indexed by group number. A group without watchers is free.
    groups: Vec<Group>,
    /// The history group that was served last.
    last_past: u8,
    streams: Slab<Stream>,
    watchers: Slab<Watcher>,
    /// Streams that have parked watchers and can accept output again.
    resumable: Vec<u32>,
    /// Streams that have transfers.
    transferring: BTreeSet<u32>,
    /// Transferring streams that can accept output, in the order of their turns.
    scheduled: VecDeque<u32>,
    loads: Loads,
    census: Census,
    is_backlogged: bool,
    /// Total size of the watchers' keys.
    key_bytes: usize,
    /// Streams whose progress request is waiting for changes in flight or for a watcher to catch up.
    progress_requests: Vec<u32>,
    follow_ups: FollowUps,
    /// The time of each stream's next progress notification.
    notify: BTreeSet<(u64, u32)>,
    now_ms: u64,
    turn: u64,
    jitter_count: u64,
    slow: usize,
    compacted: usize,
    responses: u64,
    events: u64,
    scratch: Head,
}

impl Hub {
    /// Creates a hub. It must receive every change after the revision of `view`.
    pub fn new(options: HubOptions, view: View, origin: Origin) -> Hub {
        let head = view.revision() + 1;
        let groups = (LIVE..=*PAST.end()).map(|_| Group { next: head, ..Group::default() }).collect();
        Hub {
            ring: Ring::new(options.ring_bytes, options.ring_batches),
            retained: Retained::default(),
            jitter_count: options.seed,
            options,
            view,
            origin,
            view_index: 0,
            head,
            begun_at: 0,
            groups,
            last_past: *PAST.start(),
            streams: Slab::default(),
            watchers: Slab::default(),
            resumable: Vec::new(),
            transferring: BTreeSet::new(),
            scheduled: VecDeque::new(),
            loads: Loads::default(),
            census: Census::default(),
            is_backlogged: false,
            key_bytes: 0,
            progress_requests: Vec::new(),
            follow_ups: FollowUps::default(),
            notify: BTreeSet::new(),
            now_ms: 0,
            turn: 0,
            slow: 0,
            compacted: 0,
            responses: 0,
            events: 0,
            scratch: Head::default(),
        }
    }

    /// Starts a turn of the thread with the latest published view. `origin` is used for response headers.
    ///
    /// A hub without streams resets to each new view and does not need changes. From the turn in which a stream opens,
    /// it must receive every change that is not in that turn's view.
    pub fn begin_turn(&mut self, view: &View, applied_index: u64, origin: Origin) {
        self.turn += 1;
        self.origin = origin;
        let is_same_history = view.can_replace(&self.view, self.view.compacted());
        self.view = view.clone();
        self.view_index = applied_index;
        if !is_same_history {
            self.follow_compactions();
        }
        if !self.wants_changes() {
            self.head = view.revision() + 1;
            self.begun_at = applied_index;
            self.groups[usize::from(LIVE)].next = self.head;
            // Even if the revisions line up, the hub may have missed changes, or the whole state may have been
            // replaced.
            self.ring.clear();
        }
    }

    /// Returns whether the hub needs changes, which it does if it has a stream, even one without watchers.
    pub fn wants_changes(&self) -> bool {
        self.streams.len() > 0
    }

    pub fn open(&mut self) -> StreamKey {
        // Add up to 10% jitter, so that clients that connected together are not notified together.
        let base = self.options.notify_ms.max(NOTIFY_MS_MIN);
        self.jitter_count = self.jitter_count.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        let notify_every_ms = base + (self.jitter_count >> 33) % (base / 10);
        let stream = self.streams.insert(Stream { notify_every_ms, ..Stream::default() });
        self.follow_compactions();
        StreamKey(stream)
    }

    /// Opens a stream for a consumer that cannot accept partial messages. It receives a large revision as fragments.
    pub(crate) fn open_internal(&mut self) -> StreamKey {
        let stream = self.open();
        self.streams.at_mut(stream.0).is_internal = true;
        stream
    }

    /// Sets whether output is piling up. If so, each stream is handed less at a time, so that a stalled one holds less.
    pub(crate) fn set_backlogged(&mut self, is_backlogged: bool) {
        self.is_backlogged = is_backlogged;
    }

    fn sizes(&self) -> Sizes {
        let HubOptions { response_bytes, stream_turn_bytes: turn_bytes, part_bytes, .. } = self.options;
        let least = part_bytes.div_ceil(BACKLOG_DIVISOR);
        match self.is_backlogged {
            true => Sizes { response_bytes: response_bytes.min(least), turn_bytes: least, part_bytes: least },
            false => Sizes { response_bytes, turn_bytes, part_bytes },
        }
    }

    /// Returns the number of watchers on a stream.
    pub(crate) fn watchers_of(&self, stream: StreamKey) -> usize {
        self.streams.at(stream.0).watchers.len()
    }

    /// Estimates the memory of the streams and watchers, excluding their output.
    pub fn memory_bytes(&self) -> usize {
        self.streams.len() * STREAM_BYTES + self.watchers.len() * WATCHER_BYTES + self.key_bytes
    }

    /// Closes a stream and removes its watchers without sending anything.
    pub fn close(&mut self, stream: StreamKey) {
        let ids: Vec<u32> = self.streams.at(stream.0).watchers.values().copied().collect();
        for watcher in ids {
            self.remove(watcher);
        }
        let closed = self.streams.remove(stream.0);
        if let Some(at) = closed.notify_at_ms {
            self.notify.remove(&(at, stream.0));
        }
        self.follow_ups.streams.remove(&stream.0);
        self.transferring.remove(&stream.0);
        self.loads.remove(Reader::Stream(stream.0));
        if closed.is_scheduled {
            self.scheduled.retain(|other| *other != stream.0);
        }
        if closed.resuming {
            self.resumable.retain(|other| *other != stream.0);
        }
        if closed.progress_revision.is_some() {
            self.progress_requests.retain(|other| *other != stream.0);
        }
        self.follow_compactions();
    }

    /// Creates a watcher and sends the confirmation, or sends a rejection (W-1 to W-6).
    pub fn create(&mut self, stream: StreamKey, create: Create, sink: &mut impl Sink) {
        let start = create.start_revision;
        if start < 0 {
            return self.reject(stream, start, COMPACTED, sink);
        }
        let Some(keys) = watched(&create.key, &create.range_end) else {
            return self.reject(stream, start, EMPTY_RANGE, sink);
        };
        if create.watch_id != 0 {
            self.release_id(stream.0, create.watch_id);
        }
        let owner = self.streams.at_mut(stream.0);
        let id = match create.watch_id {
            0 => {
                while owner.watchers.contains_key(&owner.next_id) {
                    owner.next_id += 1;
                }
                owner.next_id += 1;
                owner.next_id - 1
            }
            NO_WATCHER => return self.reject(stream, start, RESERVED_ID, sink),
            id if owner.watchers.contains_key(&id) => return self.reject(stream, start, DUPLICATE_ID, sink),
            id => id,
        };
        let flags = [
            (create.no_put, NO_PUT),
            (create.no_delete, NO_DELETE),
            (create.prev_kv, PREV_KV),
            (create.fragment, FRAGMENT),
            (create.progress_notify, NOTIFY | QUIET),
        ];
        let flags = flags.iter().filter(|(set, _)| *set).fold(0, |flags, (_, flag)| flags | flag);
        let now = self.view.revision();
        let (start, resumes_at, history) = match create.resumed_at {
            Some(next) => (next, start, 0),
            None if start == 0 => (now + 1, now, now),
            None => (start, start, now),
        };
        let from = match start {
            from if is_injected(Bug::FutureWatchOldEvents) => from.min(self.view.revision() + 1),
            from if is_injected(Bug::CompactedWatchBegins) => from.max(self.view.compacted()),
            from if is_injected(Bug::WatchDuplicate)
                && (self.view.compacted().max(1) + 1..=self.view.revision()).contains(&from) =>
            {
                from - 1
            }
            from => from,
        };
        let (state, place) = (State::Unplaced { behind: false }, Place::default());
        self.key_bytes += keys.len();
        let keys = Arc::new(keys);
        let watcher =
            Watcher { stream: stream.0, id, start, history, resumes_at, from, keys, flags, misses: 0, state, place };
        let watcher = self.watchers.insert(watcher);
        owner.watchers.insert(id, watcher);
        if create.progress_notify {
            owner.notified += 1;
            if owner.notify_at_ms.is_none() {
                let at = self.now_ms + owner.notify_every_ms;
                owner.notify_at_ms = Some(at);
                self.notify.insert((at, stream.0));
            }
        }
        self.count_watcher(watcher, 1);
        let created = self.head_before(from).id(id).created();
        self.control(stream.0, &created, sink);
        if from < self.view.compacted() {
            self.send_compacted(watcher, sink);
        } else {
            self.place(watcher);
        }
    }

    /// Rejects a create request (W-7).
    pub fn reject(&mut self, stream: StreamKey, start_revision: i64, reason: &str, sink: &mut impl Sink) {
        let head = self.head_before(start_revision).id(NO_WATCHER).created().canceled().reason(reason);
        self.control(stream.0, &head, sink);
    }

    /// Cancels a watcher and sends the confirmation. An unknown watch ID gets no response (W-14).
    pub fn cancel(&mut self, stream: StreamKey, watch_id: i64, sink: &mut impl Sink) {
        let Some(&watcher) = self.streams.at(stream.0).watchers.get(&watch_id) else { return };
        self.send_canceled(watcher, false, "", sink);
        // A pending progress request may have been waiting for this watcher.
        self.serve_progress_requests(sink);
    }

    /// Cancels the watchers of a stream for whose key and range end `denial` returns a reason (W-7).
    pub fn revoke(&mut self, stream: StreamKey, denial: impl Fn(&[u8], &[u8]) -> Option<String>, sink: &mut impl Sink) {
        for watcher in self.streams.at(stream.0).watchers.values().copied().collect::<Vec<_>>() {
            let Watcher { keys, state, .. } = self.watchers.at(watcher);
            let (key, range_end) = keys.range();
            if *state != State::Compacted
                && let Some(reason) = denial(key, range_end)
            {
                self.send_canceled(watcher, false, &reason, sink);
            }
        }
        self.serve_progress_requests(sink);
    }

    /// Sends a progress response once every watcher of the stream has all changes so far (W-15). Sends nothing if the
    /// stream has no watchers or one of them starts after the next revision.
    pub fn progress(&mut self, stream: StreamKey, sink: &mut impl Sink) {
        let revision = self.view.revision();
        if is_injected(Bug::ProgressBeforeEvents) {
            let head = Head::new(&self.origin, revision).id(NO_WATCHER);
            return self.control(stream.0, &head, sink);
        }
        if !self.has_begun(stream.0, revision) {
            return;
        }
        let owner = self.streams.at_mut(stream.0);
        if owner.slow == 0 && revision < self.head {
            self.send_progress(stream.0, sink);
        } else if owner.progress_revision.replace(revision).is_none() {
            // Changes up to this revision have not yet reached the hub or a watcher that is catching up. They must be
            // sent before the response.
            self.progress_requests.push(stream.0);
        } else if owner.slow == 0 {
            owner.progress_repeats = owner.progress_repeats.saturating_add(1);
        }
    }

    /// Applies backpressure to a stream: no events are produced for it until [`Hub::drained`].
    pub fn full(&mut self, stream: StreamKey) {
        self.streams.at_mut(stream.0).full = true;
    }

    /// Lifts the backpressure on a stream.
    pub fn drained(&mut self, stream: StreamKey) {
        self.streams.at_mut(stream.0).full = false;
        self.schedule_transfer(stream.0);
        self.resume_later(stream.0);
    }

    /// Advances the clock, releases old views, and sends the progress notifications that are due (W-16).
    pub fn tick(&mut self, now_ms: u64, sink: &mut impl Sink) {
        self.now_ms = now_ms;
        self.ring.expire(now_ms);
        self.expire_views();
        self.check_transfers(sink);
        while let Some(&(at, stream)) = self.notify.first().filter(|(at, _)| *at <= now_ms) {
            self.notify.remove(&(at, stream));
            let owner = self.streams.at_mut(stream);
            owner.notify_at_ms = None;
            if owner.notified > 0 {
                let at = now_ms + owner.notify_every_ms;
                owner.notify_at_ms = Some(at);
                self.notify.insert((at, stream));
                self.notify_stream(stream, sink);
            }
        }
    }

    fn notify_stream(&mut self, stream: u32, sink: &mut impl Sink) {
        let revision = self.head - 1;
        let owner = self.streams.at_mut(stream);
        let is_blocked = owner.is_blocked();
        for (id, watcher) in &owner.watchers {
            let watcher = self.watchers.at_mut(*watcher);
            if watcher.flags & NOTIFY == 0 {
                continue;
            }
            let quiet = watcher.flags & QUIET != 0;
            watcher.flags |= QUIET;
            if quiet && watcher.may_be_notified(revision) && !is_blocked {
                let head = Head::new(&self.origin, revision).id(*id);
                sink.response(StreamKey(stream), head.bytes(), &Bytes::new());
            }
        }
    }

    pub fn stats(&self) -> HubStats {
        HubStats {
            streams: self.streams.len(),
            watchers: self.watchers.len() - self.compacted,
            slow: self.slow,
            responses: self.responses,
            events: self.events,
        }
    }

    /// Returns the next revision that the hub expects.
    pub fn head(&self) -> i64 {
        self.head
    }

    /// Returns whether the stream has watchers and may report progress at `revision`. Clients resume right after it, so
    /// a watcher with a later start would then receive changes that it did not request.
    fn has_begun(&self, stream: u32, revision: i64) -> bool {
        let watchers = self.streams.at(stream).watchers.values().map(|watcher| self.watchers.at(*watcher));
        let starts = watchers.filter(|watcher| watcher.state != State::Compacted).map(|watcher| watcher.start);
        starts.max().is_some_and(|start| start <= revision + 1)
    }

    /// Returns the first revision that a watcher has not been sent.
    fn cursor(&self, watcher: u32) -> i64 {
        let Watcher { from, state, .. } = *self.watchers.at(watcher);
        state.group().map_or(from, |group| from.max(self.groups[group].next))
    }

    /// Returns the head of a response without events, for a watcher that needs the changes from `next` on.
    fn head_before(&self, next: i64) -> Head {
        Head::new(&self.origin, resumable_revision(self.view.revision(), next))
    }

    fn send_progress(&mut self, stream: u32, sink: &mut impl Sink) {
        for slot in self.streams.at(stream).watchers.values() {
            self.watchers.at_mut(*slot).resumes_at = self.head;
        }
        let head = Head::new(&self.origin, self.head - 1).id(NO_WATCHER);
        self.control(stream, &head, sink);
    }

    /// Cancels a watcher. With `must_reload`, the response reports a compaction at the watcher's next revision.
    fn send_canceled(&mut self, watcher: u32, must_reload: bool, reason: &str, sink: &mut impl Sink) {
        let Watcher { id, stream, state, .. } = *self.watchers.at(watcher);
        if state == State::Transferring {
            self.abandon_transfer(stream, watcher);
        }
        let next = self.cursor(watcher);
        let compacted = if must_reload { next } else { 0 };
        let head = self.head_before(next).id(id).canceled().compact_revision(compacted).reason(reason);
        self.remove(watcher);
        self.control(stream, &head, sink);
    }

    fn send_compacted(&mut self, watcher: u32, sink: &mut impl Sink) {
        self.watchers.at_mut(watcher).from = self.cursor(watcher);
        self.count_watcher(watcher, -1);
        self.transition(watcher, State::Compacted);
        let Watcher { id, stream, .. } = *self.watchers.at(watcher);
        let head = Head::new(&self.origin, 0).id(id).canceled().compact_revision(self.view.compacted());
        self.control(stream, &head, sink);
    }

    /// Frees a watch ID that only a compacted watcher still holds.
    fn release_id(&mut self, stream: u32, id: i64) {
        if let Some(&watcher) = self.streams.at(stream).watchers.get(&id)
            && self.watchers.at(watcher).state == State::Compacted
        {
            self.remove(watcher);
        }
    }

    /// Unlinks a watcher from its list and its stream, and removes it.
    fn remove(&mut self, watcher: u32) {
        self.count_watcher(watcher, -1);
        self.transition(watcher, State::Unplaced { behind: false });
        let removed = self.watchers.remove(watcher);
        self.key_bytes -= removed.keys.len();
        let owner = self.streams.at_mut(removed.stream);
        owner.watchers.remove(&removed.id);
        owner.notified -= u32::from(removed.flags & NOTIFY != 0);
    }

    /// Sends a response without events.
    fn control(&mut self, stream: u32, head: &Head, sink: &mut impl Sink) {
        let owner = self.streams.at_mut(stream);
        if owner.is_mid_transfer() {
            return owner.held.push(head.clone());
        }
        owner.sent(self.turn, head.bytes().len());
        sink.response(StreamKey(stream), head.bytes(), &Bytes::new());
    }
}

/// Returns the keys that a request watches, or `None` for an empty range (W-3). The keys are copied so that the
/// request's buffer can be freed.
fn watched(key: &[u8], end: &[u8]) -> Option<Keys> {
    let key = if key.is_empty() { b"\0" } else { key };
    let start = Bytes::copy_from_slice(key);
    match end {
        [] => Some(Keys::One(start)),
        [0] => Some(Keys::Span(start, None)),
        _ if key >= end => None,
        _ => Some(Keys::Span(start, Some(Bytes::copy_from_slice(end)))),
    }
}
