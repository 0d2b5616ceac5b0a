//! One watch at a member for any number of readers.
//!
//! It keeps what it was told last, so that a reader may join whose next event is among that, or yet to come. Readers
//! are told that there is something, and take it when their client has room: a slow one costs no memory. One that falls
//! behind what is kept goes on with a watch of its own, and comes back when that has caught up.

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

/// Bytes and answers kept for readers that are not there yet.
const KEPT_BYTES: usize = 1 << 20;
const KEPT_ANSWERS: usize = 1_024;

/// A reader, as its stream knows it.
pub(super) type WatchId = i64;

/// A watch at a member.
pub(super) struct Share {
    state: Mutex<State>,
    /// The only reader has taken something.
    taken: Notify,
    progress: Progress,
}

struct State {
    /// None until a member has registered it.
    header: Option<ResponseHeader>,
    /// The first revision that it tells of.
    began: i64,
    /// It tells of what happens now, and not of what happened before it was registered.
    is_live: bool,
    /// All events from this revision on are kept, or yet to come.
    from: i64,
    kept: VecDeque<(Arc<WatchResponse>, usize)>,
    kept_bytes: usize,
    /// The number of the first answer that is kept.
    first: u64,
    end: Option<End>,
    readers: HashMap<u64, Reader>,
    next_reader: u64,
}

/// How a watch ended.
#[derive(Clone, Debug)]
pub(super) enum End {
    /// A member said so.
    Canceled(Arc<WatchResponse>),
    /// No member can be asked.
    Failed(Status),
}

struct Reader {
    /// The number of the next answer it takes.
    next: u64,
    /// It was told, and has not looked since.
    is_told: bool,
    ready: mpsc::UnboundedSender<WatchId>,
    id: WatchId,
}

/// A reader's place in a share. Dropped, it is free.
pub(super) struct Place {
    pub(super) share: Arc<Share>,
    reader: u64,
    /// Another was there first.
    has_joined: bool,
}

/// What a reader finds.
pub(super) enum Found {
    Answer(Arc<WatchResponse>),
    /// Nothing more for now; the reader will be told.
    Nothing,
    /// What comes next is not kept any more.
    Lost,
    End(End),
}

impl Share {
    /// Begins a watch with its first reader, who is told when a member has registered it.
    pub(super) fn begin(watcher: RawWatcher, ready: &mpsc::UnboundedSender<WatchId>, id: WatchId) -> Place {
        let state = State {
            header: None,
            began: 0,
            is_live: false,
            from: 0,
            kept: VecDeque::new(),
            kept_bytes: 0,
            first: 0,
            end: None,
            readers: HashMap::new(),
            next_reader: 0,
        };
        let share = Share { state: Mutex::new(state), taken: Notify::new(), progress: watcher.progress() };
        let share = Arc::new(share);
        let place = share.place(0, ready, id);
        // Ends with the last reader.
        tokio::spawn(follow(Arc::clone(&share), watcher));
        place
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing panics while it holds this lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn place(self: &Arc<Share>, next: u64, ready: &mpsc::UnboundedSender<WatchId>, id: WatchId) -> Place {
        let mut state = self.lock();
        let reader = state.next_reader;
        state.next_reader += 1;
        state.readers.insert(reader, Reader { next, is_told: false, ready: ready.clone(), id });
        Place { share: Arc::clone(self), reader, has_joined: false }
    }

    /// A place for a reader who wants all events from `revision` on. None if some of them are not kept, or would come
    /// late behind much that is older.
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
        // Something may have been dropped since, and something may wait already.
        let mut state = self.lock();
        if next < state.first {
            drop(state);
            return None;
        }
        state.tell(place.reader);
        drop(state);
        Some(place)
    }

    /// Who registered the watch; None until somebody has.
    pub(super) fn header(&self) -> Option<ResponseHeader> {
        self.lock().header
    }

    /// The first revision that it tells of, once it is registered.
    pub(super) fn began(&self) -> i64 {
        self.lock().began
    }

    /// Asks the member how far the watch is.
    pub(super) fn ask_progress(&self) {
        self.progress.request();
    }

    /// Whether nobody reads it any more, or can.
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
            // A stream that is gone frees its places.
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

    /// Whether one reader alone has still to take what would be dropped next: there is nobody to hurry for.
    fn waits_for_reader(&self) -> bool {
        self.is_full() && self.readers.len() == 1 && self.readers.values().all(|reader| reader.next <= self.first)
    }

    fn push(&mut self, answer: WatchResponse) {
        let others = self.readers.len().saturating_sub(1);
        COUNTS.saved_events.fetch_add(others as u64, Ordering::Relaxed);
        // Members say how far a watch is when it has caught up.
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

/// Of the events in an answer.
pub(super) fn last_revision(answer: &WatchResponse) -> Option<i64> {
    answer.events.last()?.kv.as_ref().map(|kv| kv.mod_revision)
}

impl Place {
    /// The next answer. What comes later is told again.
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

/// Takes in what a member says.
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
        // Registered first: a reader may leave, or take something, before it is waited for.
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
