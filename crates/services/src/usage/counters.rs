//! Counts the activity of the heaviest names in bounded memory, with the Misra-Gries algorithm.

use std::borrow::Cow;
use std::ops::AddAssign;

use cetera_proto::ceterapb::Activity;
use foldhash::HashMap;

/// The longest name. It keeps the tables small, whatever the keys.
pub(super) const NAME_BYTES_MAX: usize = 200;
/// When choosing the names to keep, this many bytes weigh as much as a request.
const BYTES_PER_REQUEST: i64 = 1_024;
/// Once a table has overflowed, it admits a light name only once in this many tries. That makes a scan over many keys
/// cheap, and costs a heavy name only its first few requests.
const ADMISSION_TRIES: u32 = 16;

/// Cuts off a long name.
pub(super) fn abridged(name: &[u8]) -> Cow<'_, [u8]> {
    if name.len() <= NAME_BYTES_MAX { name.into() } else { [&name[..NAME_BYTES_MAX - 3], b"..."].concat().into() }
}

#[derive(Copy, Clone, Debug, Default, PartialEq)]
pub(super) struct Tally(pub(super) Activity);

impl AddAssign for Tally {
    fn add_assign(&mut self, Tally(other): Tally) {
        self.0.requests += other.requests;
        self.0.written_bytes += other.written_bytes;
        self.0.read_bytes += other.read_bytes;
        self.0.watches += other.watches;
        self.0.leases += other.leases;
        self.0.errors += other.errors;
    }
}

impl Tally {
    fn weight(&self) -> i64 {
        let Activity { requests, written_bytes, read_bytes, watches, leases, errors } = self.0;
        (requests + watches + leases + errors) * BYTES_PER_REQUEST + written_bytes + read_bytes
    }
}

#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) name: Box<[u8]>,
    pub(super) tally: Tally,
    /// Whether earlier activity under this name may have been dropped.
    pub(super) is_estimate: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Summary {
    pub(super) rows: Vec<Row>,
    /// Whether any name was dropped.
    pub(super) is_partial: bool,
}

/// Counts exactly until it has `CAPACITY` names, and then drops the lighter half whenever it is full.
#[derive(Default)]
pub(super) struct Counters<const CAPACITY: usize> {
    entries: HashMap<Box<[u8]>, Entry>,
    /// The most weight that a dropped name has lost. A new name starts with this credit, so that one that has only
    /// just become heavy can displace others.
    credit: i64,
    /// The state of a random number generator.
    draw: u32,
}

/// Sums consecutive activity under one name, so that it costs one lookup.
#[derive(Default)]
pub(super) struct Run<'a>(Option<(&'a [u8], Tally)>);

impl<'a> Run<'a> {
    #[inline]
    pub(super) fn add<const CAPACITY: usize>(
        &mut self,
        name: &'a [u8],
        tally: Tally,
        counters: &mut Counters<CAPACITY>,
    ) {
        match &mut self.0 {
            Some((last, sum)) if std::ptr::eq(*last, name) || *last == name => *sum += tally,
            _ => Run(self.0.replace((name, tally))).end(counters),
        }
    }

    pub(super) fn end<const CAPACITY: usize>(self, counters: &mut Counters<CAPACITY>) {
        if let Some((name, sum)) = self.0 {
            counters.add(name, sum);
        }
    }
}

struct Entry {
    tally: Tally,
    credit: i64,
}

impl<const CAPACITY: usize> Counters<CAPACITY> {
    pub(super) fn add(&mut self, name: &[u8], tally: Tally) {
        if let Some(entry) = self.entries.get_mut(name) {
            return entry.tally += tally;
        }
        if self.credit > 0 && tally.weight() < i64::from(ADMISSION_TRIES) * BYTES_PER_REQUEST {
            self.draw = self.draw.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            if self.draw > u32::MAX / ADMISSION_TRIES {
                return;
            }
        }
        if self.entries.len() >= CAPACITY {
            let mut weights: Vec<i64> = self.entries.values().map(|it| it.tally.weight() + it.credit).collect();
            let median = *weights.select_nth_unstable(CAPACITY / 2).1;
            self.entries.retain(|_, entry| entry.tally.weight() + entry.credit > median);
            self.credit = median.max(1);
        }
        self.entries.insert(name.into(), Entry { tally, credit: self.credit });
    }

    /// Returns the heaviest names.
    pub(super) fn summary(&self, rows_max: usize) -> Summary {
        let mut entries: Vec<_> = self.entries.iter().collect();
        if entries.len() > rows_max {
            entries.select_nth_unstable_by_key(rows_max, |(_, entry)| -entry.tally.weight());
        }
        let rows = entries.iter().take(rows_max);
        let rows = rows.map(|(name, it)| Row { name: (*name).clone(), tally: it.tally, is_estimate: it.credit > 0 });
        Summary { rows: rows.collect(), is_partial: self.credit > 0 || entries.len() > rows_max }
    }
}
