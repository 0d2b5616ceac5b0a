//! Fans one upstream watch out to any number of readers.
//!
//! Recent responses are buffered, and each reader is a cursor into the buffer. Readers are notified of new responses
//! and pull them at their client's pace, so a slow client costs no extra memory. A reader that falls behind the buffer
//! continues on its own watch and rejoins after catching up.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cetera_etcd::Code;
use cetera_etcd::raw::proto::etcdserverpb::{ResponseHeader, WatchResponse};
use cetera_etcd::raw::{Progress, RawWatcher, Status};
use prost::Message as _;
use tokio::sync::{Notify, mpsc};

use crate::grpc::pages::COUNTS;

/// Buffer limits.
const KEPT_BYTES: usize = 1 << 20;
const KEPT_ANSWERS: usize = 1_024;

pub(super) type WatchId = i64;

pub(super) struct Share {
    state: Mutex<State>,
    /// Signaled when the sole reader advances or any reader leaves.
    taken: Notify,
    progress: Progress,
}

#[derive(Default)]
struct State {
    /// `None` until a member has created the watch.
    header: Option<ResponseHeader>,
    began: i64,
    /// The watch has finished replaying history.
    is_live: bool,
    /// All events from this revision on are buffered or yet to come.
    from: i64,
    kept: VecDeque<(Arc<WatchResponse>, usize)>,
    kept_bytes: usize,
    /// The sequence number of the oldest buffered response.
    first: u64,
    end: Option<End>,
    readers: HashMap<u64, Reader>,
    next_reader: u64,
}

#[derive(Clone, Debug)]
pub(super) enum End {
    /// The member canceled the watch.
    Canceled(Arc<WatchResponse>),
    Failed(Status),
}

struct Reader {
    /// The sequence number of the next response to read.
    next: u64,
    /// A notification is outstanding.
    is_told: bool,
    ready: mpsc::UnboundedSender<WatchId>,
    id: WatchId,
}

/// A reader's cursor. Dropping it unregisters the reader.
pub(super) struct Place {
    pub(super) share: Arc<Share>,
    reader: u64,
    /// The reader joined an existing watch.
    has_joined: bool,
}

pub(super) enum Found {
    Answer(Arc<WatchResponse>),
    /// The reader is caught up and will be notified.
    Nothing,
    /// The next response was evicted.
    Lost,
    End(End),
}

impl Share {
    /// Starts a watch and notifies its first reader once it is created.
    pub(super) fn begin(watcher: RawWatcher, ready: &mpsc::UnboundedSender<WatchId>, id: WatchId) -> Place {
        let share = Share { state: Mutex::default(), taken: Notify::new(), progress: watcher.progress() };
        let share = Arc::new(share);
        let place = share.place(0, ready, id);
        // The task ends with the last reader.
        tokio::spawn(follow(Arc::clone(&share), watcher));
        place
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn place(self: &Arc<Share>, next: u64, ready: &mpsc::UnboundedSender<WatchId>, id: WatchId) -> Place {
        let mut state = self.lock();
        let reader = state.next_reader;
        state.next_reader += 1;
        state.readers.insert(reader, Reader { next, is_told: false, ready: ready.clone(), id });
        Place { share: Arc::clone(self), reader, has_joined: false }
    }

    /// Adds a reader at `revision`. Returns `None` if events were evicted or the watch is still replaying history.
    pub(super) fn join(
        self: &Arc<Share>,
        revision: i64,
        ready: &mpsc::UnboundedSender<WatchId>,
        id: WatchId,
    ) -> Option<Place> {
        let next = {
            let state = self.lock();
            if !state.is_live || state.end.is_some() || state.readers.is_empty() || revision < state.from {
                return None;
            }
            let is_old = |answer: &WatchResponse| last_revision(answer).is_some_and(|last| last < revision);
            state.first + state.kept.iter().take_while(|(answer, _)| is_old(answer)).count() as u64
        };
        let mut place = self.place(next, ready, id);
        place.has_joined = true;
        COUNTS.joined.fetch_add(1, Ordering::Relaxed);
        // Responses may have been evicted or added while the lock was released.
        let mut state = self.lock();
        if next < state.first {
            drop(state);
            return None;
        }
        state.tell(place.reader);
        drop(state);
        Some(place)
    }

    /// Returns the header of the `created` response, once it has arrived.
    pub(super) fn header(&self) -> Option<ResponseHeader> {
        self.lock().header
    }

    pub(super) fn began(&self) -> i64 {
        self.lock().began
    }

    pub(super) fn ask_progress(&self) {
        self.progress.request();
    }

    pub(super) fn is_over(&self) -> bool {
        let state = self.lock();
        state.end.is_some() || state.readers.is_empty()
    }
}

impl State {
    fn tell(&mut self, reader: u64) {
        if let Some(reader) = self.readers.get_mut(&reader)
            && !reader.is_told
        {
            reader.is_told = true;
            // A closed stream drops its places.
            let _ = reader.ready.send(reader.id);
        }
    }

    fn tell_all(&mut self) {
        let readers: Vec<u64> = self.readers.keys().copied().collect();
        readers.into_iter().for_each(|reader| self.tell(reader));
    }

    fn is_full(&self) -> bool {
        self.kept_bytes > KEPT_BYTES || self.kept.len() > KEPT_ANSWERS
    }

    /// Returns whether to apply backpressure instead of evicting a response that the sole reader still needs.
    fn waits_for_reader(&self) -> bool {
        self.is_full() && self.readers.len() == 1 && self.readers.values().all(|reader| reader.next <= self.first)
    }

    fn push(&mut self, answer: WatchResponse) {
        let others = self.readers.len().saturating_sub(1);
        COUNTS.saved_events.fetch_add(others as u64, Ordering::Relaxed);
        // A progress notification also means that the watch has caught up.
        let registered = self.header.map_or(0, |header| header.revision);
        self.is_live |= last_revision(&answer).is_none_or(|last| last >= registered);
        let bytes = answer.encoded_len();
        self.kept_bytes += bytes;
        self.kept.push_back((Arc::new(answer), bytes));
        while self.is_full() && self.kept.len() > 1 && !self.waits_for_reader() {
            if let Some((dropped, bytes)) = self.kept.pop_front() {
                self.kept_bytes -= bytes;
                self.first += 1;
                self.from = self.from.max(last_revision(&dropped).map_or(0, |last| last + 1));
            }
        }
    }
}

pub(super) fn last_revision(answer: &WatchResponse) -> Option<i64> {
    answer.events.last()?.kv.as_ref().map(|kv| kv.mod_revision)
}

impl Place {
    pub(super) fn take(&self) -> Found {
        let mut state = self.share.lock();
        if state.waits_for_reader() {
            self.share.taken.notify_one();
        }
        let State { first, kept, readers, end, .. } = &mut *state;
        let Some(reader) = readers.get_mut(&self.reader) else { return Found::Lost };
        let Some(at) = reader.next.checked_sub(*first) else { return Found::Lost };
        match kept.get(at as usize) {
            Some((answer, _)) => {
                reader.next += 1;
                Found::Answer(Arc::clone(answer))
            }
            None => {
                reader.is_told = false;
                end.clone().map_or(Found::Nothing, Found::End)
            }
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.has_joined {
            COUNTS.joined.fetch_sub(1, Ordering::Relaxed);
        }
        self.share.lock().readers.remove(&self.reader);
        self.share.taken.notify_one();
    }
}

/// Buffers upstream responses until the watch ends or has no readers.
async fn follow(share: Arc<Share>, mut watcher: RawWatcher) {
    watcher.created().await;
    if let Some(header) = watcher.header() {
        let mut state = share.lock();
        state.began = watcher.first_revision();
        state.from = state.began;
        state.is_live = state.began > header.revision;
        if !state.is_live {
            watcher.request_progress();
        }
        state.header = Some(header);
        state.tell_all();
    }
    loop {
        // Register before checking the state, so that no notification is missed.
        let taken = share.taken.notified();
        let (is_left, waits) = {
            let state = share.lock();
            (state.readers.is_empty(), state.waits_for_reader())
        };
        if is_left {
            return;
        }
        if waits {
            taken.await;
            continue;
        }
        let answer = tokio::select! {
            answer = poll_fn(|cx| watcher.poll_next(cx)) => answer,
            () = taken => continue,
        };
        let mut state = share.lock();
        match answer {
            Ok(Some(answer)) if answer.canceled || answer.compact_revision != 0 => {
                state.end = Some(End::Canceled(Arc::new(answer)));
            }
            Ok(Some(answer)) => state.push(answer),
            Ok(None) => state.end = Some(End::Failed(Status::new(Code::Unavailable, "etcdserver: watch canceled"))),
            Err(status) => state.end = Some(End::Failed(status)),
        }
        state.tell_all();
        if state.end.is_some() {
            return;
        }
    }
}
