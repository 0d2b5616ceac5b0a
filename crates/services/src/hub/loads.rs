//! Suspends the readers whose records are not in memory until another thread has loaded them.
//!
//! One load is in flight at a time, and the next covers every reader that was suspended in the meantime. A resumed
//! reader simply tries again, so a load that was rejected or whose records were evicted affects only latency.
//!
//! Some file systems never report a page as cached. Once several loads in a row have had no visible effect, a reader
//! gets one load, and then reads regardless.

use std::collections::{BTreeMap, BTreeSet};

use cetera_mvcc::{Cold, EventRec, Location, View};

use super::Hub;

/// The number of consecutive misses after which a reader waits for the disk once. This ensures progress if loads are
/// rejected every time. It exceeds the number of loads that a seek through a whole segment needs.
pub(super) const MISSES_MAX: u8 = 32;
/// The number of consecutive loads without a visible effect that rules out a chance eviction.
pub(super) const FUTILE_LOADS_MAX: u8 = 3;
/// Limits on the previous pairs that are loaded for one reader at a time.
const PREVIOUS_RECORDS_MAX: usize = 4 << 10;
const PREVIOUS_BYTES_MAX: usize = 8 << 20;

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Reader {
    /// A group that reads history.
    Group(u8),
    /// A stream that transfers a large revision.
    Stream(u32),
    /// A watcher that needs previous pairs.
    Watcher(u32),
}

/// The suspended readers.
#[derive(Default)]
pub(super) struct Loads {
    /// The readers of the next load. Of the watchers that need the same records, only one names them.
    queued: BTreeMap<Reader, Option<Cold>>,
    /// The readers of the load in flight, if there is one.
    in_flight: Option<BTreeSet<Reader>>,
    /// The last records of that load.
    sample: Option<Cold>,
    /// The number of consecutive completed loads whose sample was still not in memory.
    futile: u8,
}

impl Loads {
    /// Returns the number of consecutive misses after which a reader may wait for the disk.
    pub(super) fn misses_max(&self) -> u8 {
        if self.futile >= FUTILE_LOADS_MAX { 1 } else { MISSES_MAX }
    }

    pub(super) fn suspend(&mut self, reader: Reader, cold: Option<Cold>) {
        self.queued.insert(reader, cold);
    }

    pub(super) fn is_suspended(&self, reader: Reader) -> bool {
        self.queued.contains_key(&reader) || self.in_flight.as_ref().is_some_and(|readers| readers.contains(&reader))
    }

    pub(super) fn remove(&mut self, reader: Reader) {
        self.queued.remove(&reader);
        if let Some(readers) = &mut self.in_flight {
            readers.remove(&reader);
        }
    }
}

/// Collects the previous pairs of upcoming events, so that one load covers many of them.
#[derive(Default)]
pub(super) struct Lookahead {
    locations: Vec<Location>,
    bytes: usize,
}

impl Lookahead {
    /// Adds the previous pair of `event`. Returns whether there is room for more.
    pub(super) fn add(&mut self, view: &View, event: &EventRec) -> bool {
        if let Some(location) = view.previous_location(event) {
            self.bytes += location.len as usize;
            self.locations.push(location);
        }
        self.locations.len() < PREVIOUS_RECORDS_MAX && self.bytes < PREVIOUS_BYTES_MAX
    }

    pub(super) fn cold(self, view: &View) -> Option<Cold> {
        view.cold(self.locations)
    }
}

impl Hub {
    /// Returns the records that suspended readers need, unless a load is in flight. Load them on another thread, and
    /// then call [`Hub::end_load`].
    pub(crate) fn begin_load(&mut self) -> Option<Vec<Cold>> {
        if self.loads.queued.is_empty() || self.loads.in_flight.is_some() {
            return None;
        }
        let queued = std::mem::take(&mut self.loads.queued);
        self.loads.in_flight = Some(queued.keys().copied().collect());
        let records: Vec<Cold> = queued.into_values().flatten().collect();
        self.loads.sample = records.last().cloned();
        Some(records)
    }

    /// Like [`Hub::end_load`], for a load that was carried out. Also records whether it helped.
    pub(crate) fn complete_load(&mut self) {
        if let Some(sample) = &self.loads.sample {
            self.loads.futile = if sample.is_loaded() { 0 } else { self.loads.futile.saturating_add(1) };
        }
        self.end_load();
    }

    /// Resumes the readers of the load in flight, whether or not it succeeded.
    pub(crate) fn end_load(&mut self) {
        self.loads.sample = None;
        let mut watchers = Vec::new();
        for reader in self.loads.in_flight.take().unwrap_or_default() {
            match reader {
                // The next turn serves it.
                Reader::Group(_) => {}
                Reader::Stream(stream) => self.schedule_transfer(stream),
                Reader::Watcher(watcher) => watchers.push(watcher),
            }
        }
        // Place the earliest first, so that the others can join its group.
        watchers.sort_by_key(|watcher| self.watchers.at(*watcher).from);
        for watcher in watchers {
            self.place(watcher);
        }
    }
}
