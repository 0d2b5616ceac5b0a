//! Reads the archive for a starting member, which waits for as long as the reads make progress.
//!
//! A failed attempt keeps its responses, so the next one continues where it ended. Only an attempt that gets further
//! than all earlier ones makes progress, so a store that always rejects one of the requests cannot hold the member up.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cetera_node::standing::ARCHIVE_MS;

use super::lock;
use crate::records::RECORD_BYTES_MAX;
use crate::store::{Object, StoreError, StoreErrorKind, Upload};
use crate::{Error, Source, Store, layout};

/// The delay after a failed attempt, while the member is still waiting.
const RETRY_MS: u64 = 200;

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
    /// The bytes of chunks and the pages of listings that this attempt has read.
    streamed: usize,
    /// The most responses and bytes of any attempt, and when that was reached.
    furthest: (usize, usize),
    progress_ms: u64,
    retry_ms: Option<u64>,
}

impl Inquiry {
    pub(super) fn new(source: Arc<dyn Source>, store: Arc<dyn Store>) -> Self {
        let state = Arc::new(Mutex::new(State { progress_ms: source.elapsed_ms(), ..State::default() }));
        Self { source, store, state }
    }

    pub(super) fn attempt<T>(&self, read: impl FnOnce(&dyn Store) -> Result<T, Error>) -> Result<T, Error> {
        let result = self.prefetch().and_then(|()| read(self));
        let (now_ms, mut state) = (self.source.elapsed_ms(), lock(&self.state));
        if result.is_err() && now_ms < state.progress_ms + ARCHIVE_MS {
            (state.retry_ms, state.streamed) = (Some(now_ms + RETRY_MS), 0);
        } else {
            *state = State { furthest: state.furthest, progress_ms: state.progress_ms, ..State::default() };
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
        let reached = (state.listings.len() + state.records.len(), state.streamed);
        if reached > state.furthest {
            (state.furthest, state.progress_ms) = (reached, now_ms);
            drop(state);
            self.source.report_progress();
        }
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
        let listed = self.store.list_paged(dir, after, &|| self.advance(|state| state.streamed += 1))?;
        self.advance(|state| drop(state.listings.insert(key, listed.clone())));
        Ok(listed)
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        if path.ends_with(".json") {
            return Ok(Box::new(Cursor::new(self.record(path)?)));
        }
        Ok(Box::new(Download(self.store.read(path)?, self.clone())))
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
struct Download(Box<dyn Read + Send>, Inquiry);

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.advance(|state| state.streamed += count))
    }
}
