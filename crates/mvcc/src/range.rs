//! Executes small range queries at once and encodes the fields of a `RangeResponse`. Each payload is copied from the
//! log after a tag and a length, and is not decoded unless the query sorts by value. The `scan` module reads large
//! ranges.
//!
//! [`Reading`] serves both views and write transactions. They differ only in their current revision and in their source
//! of payloads: a view reads flushed segments, while a transaction also sees pending records.

use std::collections::VecDeque;

use bytes::{BufMut, BytesMut};
use cetera_bugs::{Bug, is_injected};
use cetera_proto::wire::{bytes_key, int_key, put_int_field, put_varint, varint_len};
use cetera_storage::revlog::{Location, LogError, LogReader, Record, RevLog};

use crate::{
    encode::{KeyValueRef, around_value},
    error::MvccError,
    past::KeyRevision,
    query::{Bounds, RangeQuery, SortOrder, SortTarget},
    tree::{Key, KeyEnd, KeyEntry, Tree},
};

/// `RangeResponse.kvs`.
pub const KVS_TAG: u8 = bytes_key(2);
/// `RangeResponse.more`.
const MORE: u8 = int_key(3);
/// `RangeResponse.count`.
const COUNT: u8 = int_key(4);
/// Number of records that are prefetched ahead of the one being copied.
pub(crate) const LOOKAHEAD: usize = 16;
/// The cost of examining one index entry, as the number of bytes that could be copied instead.
pub(crate) const ENTRY_FUEL: u64 = 64;
/// An upper bound on the encoded size of a keys-only pair, excluding its key, for all but extreme revisions.
const INDEXED_FIELDS_BYTES: u64 = 24;
/// Maximum size of a gRPC message.
pub const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct RangeTotals {
    /// Number of keys in the range, ignoring the limit and filters.
    pub count: i64,
    /// Number of pairs in the response.
    pub kvs: u64,
    /// Whether the limit truncated the response.
    pub more: bool,
}

impl RangeTotals {
    /// Appends the `more` and `count` fields of a `RangeResponse`.
    pub fn encode(&self, out: &mut BytesMut) {
        if self.more {
            out.put_slice(&[MORE, 1]);
        }
        put_int_field(out, COUNT, self.count as u64);
    }
}

/// A source of record payloads.
pub(crate) trait Payloads {
    /// Hints that the record at `location` will be read soon.
    fn prefetch(&self, _location: Location) {}

    /// Returns whether the record at `location` can be read without waiting for the disk.
    fn is_cached(&self, location: Location) -> bool;

    fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError>;
}

impl Payloads for LogReader {
    fn is_cached(&self, location: Location) -> bool {
        LogReader::is_cached(self, location)
    }

    fn prefetch(&self, location: Location) {
        LogReader::prefetch(self, location);
    }

    fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError> {
        LogReader::read(self, location, f)
    }
}

impl Payloads for RevLog {
    fn is_cached(&self, location: Location) -> bool {
        RevLog::is_cached(self, location)
    }

    fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError> {
        RevLog::read(self, location, f)
    }
}

/// A source whose reads fail instead of waiting for the disk, unless they `may_block`.
struct Guarded<'a, S> {
    source: &'a S,
    may_block: bool,
}

enum Unread {
    Cold,
    Failed(LogError),
}

impl<S: Payloads> Guarded<'_, S> {
    #[inline]
    fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, Unread> {
        if !self.may_block && !self.source.is_cached(location) {
            return Err(Unread::Cold);
        }
        self.source.read(location, f).map_err(Unread::Failed)
    }
}

/// The store as seen by one reader.
pub(crate) struct Reading<'a, S> {
    pub(crate) index: &'a Tree,
    pub(crate) source: &'a S,
    pub(crate) current: i64,
    pub(crate) compacted: i64,
}

/// A pair of a response that must be filtered or sorted before it is written.
struct Row<'a> {
    entry: KeyEntry<'a>,
    live: KeyRevision,
    /// When sorting by value, the ranges of the copied payload and of its value in the scratch buffer.
    payload: std::ops::Range<usize>,
    value: std::ops::Range<usize>,
}

impl<'a, S: Payloads> Reading<'a, S> {
    /// Validates a requested revision and returns the revision to read at (contract KV-2).
    pub(crate) fn resolve(&self, revision: i64) -> Result<i64, MvccError> {
        if revision > self.current {
            return Err(MvccError::FutureRevision);
        }
        let at = if revision <= 0 { self.current } else { revision };
        if at < self.compacted { Err(MvccError::Compacted) } else { Ok(at) }
    }

    /// Returns the state of `key` at the end of main revision `at`, or `None` if it did not exist.
    pub(crate) fn get(&self, key: &[u8], at: i64) -> Option<KeyRevision> {
        self.index.get(key)?.at(at)
    }

    /// Iterates in order over the keys of a span that are live at revision `at`.
    fn span(
        &self,
        start: &'a [u8],
        end: KeyEnd<'a>,
        at: i64,
    ) -> impl Iterator<Item = (KeyEntry<'a>, KeyRevision)> + use<'a, S> {
        self.index.range(start, end).filter_map(
            #[inline(always)]
            move |entry| Some((entry, entry.at(at)?)),
        )
    }

    /// Iterates in order over the keys within `bounds` that are live at revision `at`.
    pub(crate) fn live(
        &self,
        bounds: Bounds<'a>,
        at: i64,
    ) -> impl Iterator<Item = (Key<'a>, KeyRevision)> + use<'a, S> {
        let (one, span) = match bounds {
            Bounds::Single(key) => (self.get(key, at).map(|live| (key.into(), live)), None),
            Bounds::Span(start, end) => (None, Some(self.span(start, end, at))),
        };
        one.into_iter().chain(span.into_iter().flatten().map(|(entry, live)| (entry.key(), live)))
    }

    /// Counts the keys that are live at revision `at`. O(log n), plus the leaves that have changed since then.
    pub(crate) fn count(&self, bounds: Bounds<'a>, at: i64) -> u64 {
        match bounds {
            Bounds::Single(key) => u64::from(self.get(key, at).is_some()),
            Bounds::Span(start, end) if at == self.current || is_injected(Bug::CountOfPresent) => {
                self.index.totals(start, end).keys
            }
            Bounds::Span(start, end) => self.index.totals_at(start, end, at).keys,
        }
    }

    /// Returns the cost of a query at revision `at`, in bytes read, or `None` if it exceeds `max`. The time that this
    /// takes is bounded by `max` as well.
    pub(crate) fn cost(&self, query: &RangeQuery<'a>, at: i64, max: u64) -> Option<u64> {
        let (start, end) = match query.bounds() {
            Bounds::Single(key) => {
                return Some(self.get(key, at).map_or(0, |live| pair_cost(query, || key.len(), &live)))
                    .filter(|it| *it <= max);
            }
            Bounds::Span(start, end) => (start, end),
        };
        let latest = at == self.current;
        let mut fetch = if query.count_only { 0 } else { query.fetch_limit().unwrap_or(u64::MAX) };
        // Only at the latest revision does the index know the count without a walk to the end of the range.
        if !latest || fetch == u64::MAX {
            let totals = self.index.totals(start, end);
            if totals.keys * ENTRY_FUEL > max {
                return None;
            }
            if latest && !query.keys_only && !query.has_revision_filters() {
                // The query reads every live pair, so the entries need only be counted.
                let entries_max = usize::try_from(max.checked_sub(totals.bytes)? / ENTRY_FUEL).unwrap_or(usize::MAX);
                let entries = self.index.range(start, end).take(entries_max.saturating_add(1)).count();
                return (entries <= entries_max).then(|| totals.bytes + entries as u64 * ENTRY_FUEL);
            }
        }
        let mut cost = 0;
        for entry in self.index.range(start, end) {
            if fetch == 0 && latest {
                break;
            }
            cost += ENTRY_FUEL;
            if let Some(live) = entry.at(at).filter(|_| fetch > 0) {
                fetch -= 1;
                cost += pair_cost(query, || entry.key().len(), &live);
            }
            if cost > max {
                return None;
            }
        }
        Some(cost)
    }

    /// Subtracts the cost of a query at the current revision from `budget`. Returns false if it is too small or the
    /// query would wait for the disk.
    pub(crate) fn reserve(&self, query: &RangeQuery<'a>, budget: &mut u64) -> bool {
        let is_cached = |(_, live): (Key<'a>, KeyRevision)| self.source.is_cached(live.location);
        let cost = self.cost(query, self.current, *budget);
        let cost = cost.filter(|_| !reads_payloads(query) || self.live(query.bounds(), self.current).all(is_cached));
        cost.inspect(|cost| *budget -= cost).is_some()
    }

    /// Appends the `kvs`, `more` and `count` fields of the response to `out`, and subtracts their cost from `budget`.
    /// Returns `None` if the budget is too small, or is limited and a record is not in memory. In that case or on
    /// error, `out` is unchanged.
    pub(crate) fn range(
        &self,
        query: &RangeQuery<'a>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError> {
        let at = self.resolve(query.revision)?;
        let at = if is_injected(Bug::PastIsPresent) { self.current } else { at };
        let start = out.len();
        let source = &Guarded { source: self.source, may_block: *budget == u64::MAX };
        let totals = if let Bounds::Single(key) = query.bounds() {
            let live = self.get(key, at);
            let Some(left) = budget.checked_sub(live.map_or(0, |live| pair_cost(query, || key.len(), &live))) else {
                return Ok(None);
            };
            *budget = left;
            self.single(source, query, key, live, out)
        } else {
            let Some(cost) = self.cost(query, at, *budget) else { return Ok(None) };
            *budget -= cost;
            if query.count_only {
                Ok(RangeTotals { count: self.count(query.bounds(), at) as i64, ..Default::default() })
            } else if query.is_default_ordering() && !query.has_revision_filters() {
                out.reserve(cost as usize);
                self.in_order(source, query, at, out)
            } else {
                self.arranged(source, query, at, out)
            }
        };
        match totals {
            Ok(totals) => {
                totals.encode(out);
                Ok(Some(totals))
            }
            Err(unread) => {
                out.truncate(start);
                match unread {
                    Unread::Cold => Ok(None),
                    Unread::Failed(error) => Err(error.into()),
                }
            }
        }
    }

    fn single(
        &self,
        source: &Guarded<'_, S>,
        query: &RangeQuery<'a>,
        key: &'a [u8],
        live: Option<KeyRevision>,
        out: &mut BytesMut,
    ) -> Result<RangeTotals, Unread> {
        let Some(live) = live else { return Ok(RangeTotals::default()) };
        if query.count_only || !query.accepts(live.created, live.modified.main) {
            return Ok(RangeTotals { count: 1, ..Default::default() });
        }
        Self::put_pair(source, query, || key.into(), &live, &mut Vec::new(), out)?;
        Ok(RangeTotals { count: 1, kvs: 1, more: false })
    }

    /// Handles the common case of key order without filters, writing pairs as the index yields them.
    fn in_order(
        &self,
        source: &Guarded<'_, S>,
        query: &RangeQuery<'a>,
        at: i64,
        out: &mut BytesMut,
    ) -> Result<RangeTotals, Unread> {
        let Bounds::Span(start, end) = query.bounds() else {
            unreachable!("single-key queries are handled separately")
        };
        let limit = if query.limit > 0 { query.limit as u64 } else { u64::MAX };
        let (mut totals, mut buffer) = (RangeTotals::default(), Vec::new());
        // Looking further ahead could cross any number of tombstones, which `cost` has not counted.
        let mut live = self.span(start, end, at).take(usize::try_from(limit.saturating_add(1)).unwrap_or(usize::MAX));
        // Adjacent keys are scattered across the log, so prefetch a few records ahead of the copy.
        let mut ahead = VecDeque::with_capacity(LOOKAHEAD);
        loop {
            while ahead.len() < LOOKAHEAD
                && let Some((entry, found)) = live.next()
            {
                if !query.keys_only {
                    self.source.prefetch(found.location);
                }
                ahead.push_back((entry, found));
            }
            let Some((entry, found)) = ahead.pop_front() else { break };
            if totals.kvs == limit {
                totals.more = true;
                break;
            }
            Self::put_pair(source, query, || entry.key(), &found, &mut buffer, out)?;
            totals.kvs += 1;
        }
        totals.count = if totals.more { self.count(query.bounds(), at) } else { totals.kvs } as i64;
        Ok(totals)
    }

    /// Handles filtered or sorted queries (KV-3, KV-6, KV-7): collects, sorts, truncates and then writes the pairs.
    fn arranged(
        &self,
        source: &Guarded<'_, S>,
        query: &RangeQuery<'a>,
        at: i64,
        out: &mut BytesMut,
    ) -> Result<RangeTotals, Unread> {
        let Bounds::Span(start, end) = query.bounds() else {
            unreachable!("single-key queries are handled separately")
        };
        let mut count = 0;
        let mut rows: Vec<Row<'a>> = self
            .span(start, end, at)
            .inspect(|_| count += 1)
            .filter(|(_, live)| query.accepts(live.created, live.modified.main))
            .map(|(entry, live)| Row { entry, live, payload: 0..0, value: 0..0 })
            .collect();
        let mut payloads = Vec::new();
        if query.sort_target == SortTarget::Value {
            Self::copy_payloads(source, &mut rows, &mut payloads)?;
        }
        sort(&mut rows, query, &payloads);
        let limit = if query.limit > 0 { usize::try_from(query.limit).unwrap_or(usize::MAX) } else { usize::MAX };
        let more = rows.len() > limit;
        rows.truncate(limit);
        let mut buffer = Vec::new();
        for row in &rows {
            if query.sort_target == SortTarget::Value {
                put_payload(query.keys_only, &payloads[row.payload.clone()], out);
            } else {
                Self::put_pair(source, query, || row.entry.key(), &row.live, &mut buffer, out)?;
            }
        }
        Ok(RangeTotals { count, kvs: rows.len() as u64, more })
    }

    fn copy_payloads(source: &Guarded<'_, S>, rows: &mut [Row<'_>], payloads: &mut Vec<u8>) -> Result<(), Unread> {
        for row in rows {
            let start = payloads.len();
            row.value = source.read(row.live.location, |record| {
                payloads.extend_from_slice(record.payload);
                let value = KeyValueRef::of_payload(record.payload).value;
                let at = if value.is_empty() { 0 } else { value.as_ptr() as usize - record.payload.as_ptr() as usize };
                start + at..start + at + value.len()
            })?;
            row.payload = start..payloads.len();
        }
        Ok(())
    }

    /// Writes one pair. Unless sorted by value, a keys-only pair comes from the index and has no lease (KV-5).
    fn put_pair<'k>(
        source: &Guarded<'_, S>,
        query: &RangeQuery<'_>,
        key: impl FnOnce() -> Key<'k>,
        live: &KeyRevision,
        buffer: &mut Vec<u8>,
        out: &mut BytesMut,
    ) -> Result<(), Unread> {
        if query.keys_only && query.sort_target != SortTarget::Value {
            let kv = KeyValueRef {
                key: key().assemble(buffer),
                create_revision: live.created,
                mod_revision: live.modified.main,
                version: live.version,
                ..Default::default()
            };
            let len = kv.encoded_len();
            put_head(out, len);
            kv.encode(out);
            return Ok(());
        }
        let written = source.read(live.location, |record| {
            let is_it = record.revision == live.modified;
            if is_it {
                put_payload(query.keys_only, record.payload, out);
            }
            is_it
        })?;
        if written { Ok(()) } else { Err(Unread::Failed(LogError::Misplaced { location: live.location })) }
    }
}

fn reads_payloads(query: &RangeQuery<'_>) -> bool {
    !query.count_only && (!query.keys_only || query.sort_target == SortTarget::Value)
}

/// Returns the bytes that a query reads for one live key.
#[inline]
fn pair_cost(query: &RangeQuery<'_>, key_len: impl FnOnce() -> usize, live: &KeyRevision) -> u64 {
    if query.count_only || !query.accepts(live.created, live.modified.main) {
        0
    } else if query.keys_only && query.sort_target != SortTarget::Value {
        key_len() as u64 + INDEXED_FIELDS_BYTES
    } else {
        u64::from(live.location.len)
    }
}

fn put_head(out: &mut BytesMut, len: usize) {
    out.reserve(1 + varint_len(len as u64) + len);
    out.put_u8(KVS_TAG);
    put_varint(out, len as u64);
}

fn put_payload(keys_only: bool, payload: &[u8], out: &mut BytesMut) {
    if keys_only {
        let (head, tail) = around_value(payload);
        put_head(out, head.len() + tail.len());
        out.put_slice(head);
        out.put_slice(tail);
    } else {
        put_head(out, payload.len());
        out.put_slice(payload);
    }
}

/// Sorts the rows, keeping ties in key order. Go's sort leaves their order unspecified (KV-6).
fn sort(rows: &mut [Row<'_>], query: &RangeQuery<'_>, payloads: &[u8]) {
    let descend = query.sort_order == SortOrder::Descend;
    rows.sort_by(|a, b| {
        let (a, b) = if descend { (b, a) } else { (a, b) };
        match query.sort_target {
            SortTarget::Key => a.entry.key().cmp(&b.entry.key()),
            SortTarget::Version => a.live.version.cmp(&b.live.version),
            SortTarget::Create => a.live.created.cmp(&b.live.created),
            SortTarget::Mod => a.live.modified.main.cmp(&b.live.modified.main),
            SortTarget::Value => payloads[a.value.clone()].cmp(&payloads[b.value.clone()]),
        }
    });
}
