//! Describes a revision that has too many changes to hold as events, and reads those changes from the log on demand.
//!
//! A range delete or a lease revocation writes its keys in order, so a large revision consists of a few ascending
//! *runs*. A reader skips the runs outside its key range and finds its first key in the others by binary search. Its
//! cost therefore depends on the changes that it wants, and is nearly independent of the size of the revision.

use std::{
    fmt,
    ops::{Bound, ControlFlow, Range},
    sync::Arc,
};

use bytes::BytesMut;
use cetera_storage::{
    revision::Revision,
    revlog::{LogError, LogReader},
};

use super::{EventRec, RECORD_COST};
use crate::{encode::key_of_payload, error::MvccError, view::View};

/// Maximum number of runs. Each operation adds at most one, so only unusual transactions have more.
const RUNS_MAX: usize = 256;
/// The cost of starting a scan, in bytes read: the spacing of the log's sparse index.
const SEEK_COST: usize = 16 << 10;
/// A binary search ends when this few records remain, because reading them costs less than another seek.
const SEARCH_RECORDS_MIN: i64 = 128;

/// Consecutive changes of one revision.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Run {
    subs: Range<i64>,
    /// The first and last key if the keys ascend, and otherwise `None`.
    keys: Option<(Vec<u8>, Vec<u8>)>,
}

impl Run {
    fn overlaps(&self, filter: &ChangeFilter<'_>) -> bool {
        self.keys.as_ref().is_none_or(|(first, last)| filter.start <= &last[..] && !filter.ends_before(first))
    }
}

/// The totals and key spans of a revision's changes.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Summary {
    pub revision: i64,
    pub puts: u64,
    pub deletes: u64,
    /// Total size of the put events.
    pub put_bytes: u64,
    runs: Vec<Run>,
}

impl Summary {
    pub fn new(revision: i64) -> Summary {
        Summary { revision, ..Summary::default() }
    }

    /// Adds the next change. `bytes` is its encoded size.
    pub(crate) fn add(&mut self, sub: i64, key: &[u8], tombstone: bool, bytes: usize) {
        if tombstone {
            self.deletes += 1;
        } else {
            self.puts += 1;
            self.put_bytes += bytes as u64;
        }
        let is_full = self.runs.len() == RUNS_MAX;
        match self.runs.last_mut() {
            Some(Run { subs, keys: Some((_, last)) }) if &last[..] < key => {
                subs.end = sub + 1;
                last.clear();
                last.extend_from_slice(key);
            }
            Some(Run { subs, keys }) if is_full => (subs.end, *keys) = (sub + 1, None),
            _ => self.runs.push(Run { subs: sub..sub + 1, keys: Some((key.to_vec(), key.to_vec())) }),
        }
    }
}

/// Selects changes by key and type.
#[derive(Copy, Clone, Debug)]
pub struct ChangeFilter<'a> {
    pub start: &'a [u8],
    pub end: Bound<&'a [u8]>,
    pub puts: bool,
    pub deletes: bool,
}

impl ChangeFilter<'_> {
    fn ends_before(&self, key: &[u8]) -> bool {
        match self.end {
            Bound::Included(end) => end < key,
            Bound::Excluded(end) => end <= key,
            Bound::Unbounded => false,
        }
    }
}

/// A position in a [`LargeRevision`]. The default is its start.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct ChangeCursor {
    run: usize,
    /// The next sub revision to read, or `None` if the run has not been searched yet.
    sub: Option<i64>,
}

/// A revision whose changes are read from the log. It keeps the log's files alive, but not the index, so the changes
/// stay readable after a compaction.
#[derive(Clone)]
pub struct LargeRevision {
    summary: Arc<Summary>,
    /// `None` if the records could not be flushed when they were written.
    log: Option<LogReader>,
}

impl LargeRevision {
    pub(crate) fn new(summary: Summary, log: Option<LogReader>) -> LargeRevision {
        LargeRevision { summary: Arc::new(summary), log }
    }

    /// Returns a revision whose reads fail with [`LogError::Cold`] instead of waiting for the disk.
    pub fn nonblocking(self) -> LargeRevision {
        LargeRevision { log: self.log.map(LogReader::nonblocking), ..self }
    }

    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Returns false if no change can match `filter`.
    pub fn may_match(&self, filter: &ChangeFilter<'_>) -> bool {
        let Summary { puts, deletes, runs, .. } = &*self.summary;
        (filter.puts && *puts > 0 || filter.deletes && *deletes > 0) && runs.iter().any(|run| run.overlaps(filter))
    }

    /// Switches to the files of `view` and releases the older ones. Returns false, and changes nothing, if a compaction
    /// may have removed some of the changes from that view.
    pub fn follow(&mut self, view: &View) -> bool {
        let Summary { revision, runs, .. } = &*self.summary;
        // A compaction at this very revision removes only a change whose key is changed again.
        let has_unique_keys = matches!(runs[..], [Run { keys: Some(_), .. }]);
        let is_whole = view.has_whole(*revision) || (view.compacted == *revision && has_unique_keys);
        if is_whole {
            self.log = Some(view.log.clone());
        }
        is_whole
    }

    /// Passes each matching change from `cursor` onward to `f`, together with its position. Stops when `f` breaks, in
    /// which case the cursor stays on that change, or when `budget` bytes have been read. Returns whether it reached
    /// the end of the revision. After an error, the cursor is past the changes that `f` has accepted.
    pub fn read(
        &self,
        filter: &ChangeFilter<'_>,
        cursor: &mut ChangeCursor,
        budget: &mut usize,
        f: &mut dyn FnMut(&EventRec, ChangeCursor) -> ControlFlow<()>,
    ) -> Result<bool, MvccError> {
        let log = self.log.as_ref().ok_or(MvccError::Compacted)?;
        let main = self.summary.revision;
        let mut arena = BytesMut::new();
        while let Some(run) = self.summary.runs.get(cursor.run) {
            if run.overlaps(filter) {
                if *budget == 0 {
                    return Ok(false);
                }
                let from = match cursor.sub {
                    Some(sub) => sub,
                    None => self.search(log, run, filter.start, budget)?,
                };
                cursor.sub = Some(from);
                let mut is_paused = false;
                log.scan(Revision::new(main, from), &mut |_, record| {
                    let (key, sub) = (key_of_payload(record.payload), record.revision.sub);
                    let is_past = filter.ends_before(key);
                    if record.revision.main > main || sub >= run.subs.end || (is_past && run.keys.is_some()) {
                        return ControlFlow::Break(());
                    }
                    let here = ChangeCursor { run: cursor.run, sub: Some(sub) };
                    let is_wanted = if record.tombstone { filter.deletes } else { filter.puts };
                    let matches = is_wanted && filter.start <= key && !is_past;
                    // Every call reads at least one record.
                    let is_spent = *budget == 0 && sub > from;
                    *budget = budget.saturating_sub(RECORD_COST + record.payload.len());
                    if is_spent || (matches && f(&EventRec::of_record(&record, key, &mut arena), here).is_break()) {
                        (*cursor, is_paused) = (here, true);
                        return ControlFlow::Break(());
                    }
                    cursor.sub = Some(sub + 1);
                    ControlFlow::Continue(())
                })?;
                *budget = budget.saturating_sub(SEEK_COST);
                if is_paused {
                    return Ok(false);
                }
            }
            *cursor = ChangeCursor { run: cursor.run + 1, sub: None };
        }
        Ok(true)
    }

    /// Returns a sub revision at or shortly before the run's first key that is not below `start`.
    fn search(&self, log: &LogReader, run: &Run, start: &[u8], budget: &mut usize) -> Result<i64, LogError> {
        let Range { start: mut low, end: mut high } = run.subs;
        let starts_inside = run.keys.as_ref().is_some_and(|(first, _)| &first[..] < start);
        while starts_inside && high - low > SEARCH_RECORDS_MIN {
            let middle = low + (high - low) / 2;
            let probe = Revision::new(self.summary.revision, middle);
            let mut is_before = false;
            log.scan(probe, &mut |_, record| {
                let is_inside = record.revision < Revision::new(probe.main, run.subs.end);
                is_before = is_inside && key_of_payload(record.payload) < start;
                ControlFlow::Break(())
            })?;
            *(if is_before { &mut low } else { &mut high }) = middle;
            *budget = budget.saturating_sub(SEEK_COST);
        }
        Ok(low)
    }
}

impl fmt::Debug for LargeRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary.fmt(f)
    }
}

impl PartialEq for LargeRevision {
    fn eq(&self, other: &Self) -> bool {
        self.summary == other.summary
    }
}

impl Eq for LargeRevision {}

impl View {
    /// Returns whether the view has all changes of `revision`, and the pairs that they replaced.
    pub fn has_whole(&self, revision: i64) -> bool {
        self.compacted < revision && revision <= self.current
    }

    /// Returns a reader for a revision without examining it, so its summary assumes that anything may have changed.
    pub fn revision_reader(&self, revision: i64) -> LargeRevision {
        let runs = vec![Run { subs: 0..i64::MAX, keys: None }];
        LargeRevision::new(Summary { revision, puts: 1, deletes: 1, put_bytes: 0, runs }, Some(self.log.clone()))
    }

    /// Adds about `max_bytes` more records to a summary, whose revision must not be below the watermark. Once it is
    /// complete, returns the event that stands for the revision.
    pub fn summarize(&self, summary: &mut Summary, max_bytes: usize) -> Result<Option<EventRec>, LogError> {
        self.summarize_with(summary, max_bytes, true)
    }

    /// Like [`View::summarize`], but unless it `may_block`, fails with [`LogError::Cold`] instead of waiting for the
    /// disk. The summary then keeps the records added so far. `may_block` does not affect reads of the returned event.
    pub fn summarize_with(
        &self,
        summary: &mut Summary,
        max_bytes: usize,
        may_block: bool,
    ) -> Result<Option<EventRec>, LogError> {
        let log = if may_block { self.log.clone() } else { self.log.clone().nonblocking() };
        let from = Revision::new(summary.revision, summary.runs.last().map_or(0, |run| run.subs.end));
        let (mut read, mut is_complete) = (0, true);
        log.scan(from, &mut |_, record| {
            if record.revision.main > from.main {
                return ControlFlow::Break(());
            }
            if read > max_bytes {
                is_complete = false;
                return ControlFlow::Break(());
            }
            read += RECORD_COST + record.payload.len();
            summary.add(record.revision.sub, key_of_payload(record.payload), record.tombstone, record.payload.len());
            ControlFlow::Continue(())
        })?;
        Ok(is_complete.then(|| LargeRevision::new(std::mem::take(summary), Some(self.log.clone())).into()))
    }
}
