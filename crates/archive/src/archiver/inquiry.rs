//! Reads the archive for a starting member, which waits for as long as the reads make progress.
//!
//! A failed attempt keeps its responses, so the next one continues where it ended. Only a chunk or a partial listing
//! is transferred again. That counts as progress a few times, so a store that always rejects one of the requests cannot
//! hold the member up.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, Cursor, Read};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cetera_node::standing::ARCHIVE_MS;

use super::lock;
use crate::records::RECORD_BYTES_MAX;
use crate::store::{Object, StoreError, StoreErrorKind, Upload};
use crate::{Error, Source, Store, layout};

/// The delay after a failed attempt, while the member is still waiting.
const RETRY_MS: u64 = 200;
/// How often a transfer may be repeated without any new response, and still count as progress.
const REPEATS_MAX: u32 = 3;
/// An attempt makes a few transfers for each timeline of the member's history.
const TRANSFERS_MAX: usize = 256;

/// A read-only view of the store. Clones share their state.
#[derive(Clone)]
pub(super) struct Inquiry {
    source: Arc<dyn Source>,
    store: Arc<dyn Store>,
    state: Arc<Mutex<State>>,
}

/// Its times are elapsed times.
#[derive(Default)]
struct State {
    /// The responses so far: a few small ones for each timeline. The only error that is kept is "not found".
    listings: BTreeMap<(String, Option<String>), Vec<Object>>,
    records: BTreeMap<String, Result<Bytes, StoreError>>,
    /// The most responses of any attempt.
    furthest: usize,
    /// By the path of the chunk or directory.
    transfers: BTreeMap<String, Transfer>,
    progress_ms: u64,
    retry_ms: Option<u64>,
}

/// A response that arrives in parts: the bytes of a chunk, or the pages of a listing.
#[derive(Default)]
struct Transfer {
    /// The most parts of any attempt.
    furthest: usize,
    /// How often it has started again since the last new response.
    repeats: u32,
}

impl State {
    fn is_awaited(&self, now_ms: u64) -> bool {
        now_ms < self.progress_ms + ARCHIVE_MS
    }

    fn allow_repeats(&mut self) {
        self.transfers.values_mut().for_each(|transfer| transfer.repeats = 0);
    }
}

impl Inquiry {
    pub(super) fn new(source: Arc<dyn Source>, store: Arc<dyn Store>) -> Self {
        let state = Arc::new(Mutex::new(State { progress_ms: source.elapsed_ms(), ..State::default() }));
        Self { source, store, state }
    }

    pub(super) fn attempt<T>(&self, read: impl FnOnce(&dyn Store) -> Result<T, Error>) -> Result<T, Error> {
        let result = self.prefetch().and_then(|()| read(self));
        let (now_ms, mut state) = (self.source.elapsed_ms(), lock(&self.state));
        state.retry_ms = (result.is_err() && state.is_awaited(now_ms)).then_some(now_ms + RETRY_MS);
        if state.retry_ms.is_none() {
            (state.listings, state.records) = Default::default();
        }
        result
    }

    pub(super) fn is_retry_due(&self) -> bool {
        let now_ms = self.source.elapsed_ms();
        lock(&self.state).retry_ms.is_some_and(|ms| ms <= now_ms)
    }

    /// Requests the records of the newest timeline at once. Usually, only the listing of its log then remains.
    fn prefetch(&self) -> Result<(), Error> {
        let listed = self.list(layout::TIMELINES, None)?;
        let Some(last) = listed.iter().filter_map(|it| layout::parse_timeline(&it.path)).max() else { return Ok(()) };
        self.source.run_concurrently(&[
            &|| drop(self.read(&layout::timeline(last.saturating_add(1)))),
            &|| drop(self.read(&layout::timeline(last))),
            &|| drop(self.read(&layout::owner(last))),
            &|| drop(self.list(&layout::heads(last), Some(&layout::numbered_head(last, 0)))),
            &|| drop(self.read(&layout::numbered_head(last, 1))),
            &|| drop(self.read(&layout::head(last))),
            &|| drop(self.list(&layout::bases(last), None)),
        ]);
        Ok(())
    }

    /// Records a response, and tells the member if that is progress.
    fn advance(&self, record: impl FnOnce(&mut State)) {
        let (now_ms, mut state) = (self.source.elapsed_ms(), lock(&self.state));
        record(&mut state);
        let reached = state.listings.len() + state.records.len();
        if reached > state.furthest {
            (state.furthest, state.progress_ms) = (reached, now_ms);
            state.allow_repeats();
            drop(state);
            self.source.report_progress();
        }
    }

    /// Does the same for some parts of a transfer.
    fn receive(&self, path: &str, parts: Range<usize>) {
        let (now_ms, mut state) = (self.source.elapsed_ms(), lock(&self.state));
        if parts.is_empty() || state.transfers.len() >= TRANSFERS_MAX && !state.transfers.contains_key(path) {
            return;
        }
        let transfer = state.transfers.entry(path.to_owned()).or_default();
        transfer.repeats = transfer.repeats.saturating_add(u32::from(parts.start == 0));
        if parts.end > transfer.furthest {
            transfer.furthest = parts.end;
            state.allow_repeats();
        } else if transfer.repeats > REPEATS_MAX || !state.is_awaited(now_ms) {
            return;
        }
        state.progress_ms = now_ms;
        drop(state);
        self.source.report_progress();
    }

    fn record(&self, path: &str) -> Result<Bytes, StoreError> {
        if let Some(known) = lock(&self.state).records.get(path) {
            return known.clone();
        }
        let response = self.store.read(path).and_then(|input| {
            let mut data = Vec::new();
            let read = input.take(RECORD_BYTES_MAX).read_to_end(&mut data);
            read.map_err(|error| StoreError { kind: StoreErrorKind::Unavailable, message: error.to_string() })?;
            Ok(Bytes::from(data))
        });
        if !response.as_ref().is_err_and(|error| error.kind != StoreErrorKind::NotFound) {
            self.advance(|state| drop(state.records.insert(path.to_owned(), response.clone())));
        }
        response
    }
}

impl Store for Inquiry {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        let key = (dir.to_owned(), after.map(str::to_owned));
        if let Some(known) = lock(&self.state).listings.get(&key) {
            return Ok(known.clone());
        }
        let pages = Cell::new(0);
        let on_page = || {
            let before = pages.replace(pages.get() + 1);
            self.receive(dir, before..pages.get());
        };
        let listed = self.store.list_paged(dir, after, &on_page)?;
        self.advance(|state| drop(state.listings.insert(key, listed.clone())));
        Ok(listed)
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        if path.ends_with(".json") {
            return Ok(Box::new(Cursor::new(self.record(path)?)));
        }
        Ok(Box::new(Download {
            input: self.store.read(path)?,
            path: path.to_owned(),
            received: 0,
            inquiry: self.clone(),
        }))
    }

    fn put(&self, path: &str, _: Bytes) -> Result<(), StoreError> {
        Err(read_only(path))
    }

    fn create(&self, path: &str, _: Bytes) -> Result<(), StoreError> {
        Err(read_only(path))
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        Err(read_only(path))
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        Err(read_only(path))
    }
}

fn read_only(path: &str) -> StoreError {
    let message = format!("cannot change {path}: this member has not compared its log with the archive yet");
    StoreError { kind: StoreErrorKind::Denied, message }
}

/// A chunk, which can take longer to arrive than the member waits for one response.
struct Download {
    input: Box<dyn Read + Send>,
    path: String,
    received: usize,
    inquiry: Inquiry,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.inquiry.receive(&self.path, self.received..self.received + count);
        self.received += count;
        Ok(count)
    }
}
