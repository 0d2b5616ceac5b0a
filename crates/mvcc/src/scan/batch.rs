//! Sorts a batch of rows in steps, without holding their values.
//!
//! Rows are compared by a 64-bit rank and then by key order (KV-6). To sort by value, a group of rows is ranked by the
//! bytes that follow the prefix that its values share. Rows with equal ranks then form smaller groups. Each value is
//! therefore read a few times, instead of once per comparison.

use std::ops::Range;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::{Location, LogError, LogReader};

use super::{Allowance, ENTRY_FUEL, pair::Pair};
use crate::{past::KeyRevision, query::SortTarget};

/// The value bytes in a rank. Its last byte is their number, or one more if the value continues.
const RANKED_BYTES: usize = 7;
/// Number of records that are prefetched ahead of the one being read.
const PREFETCHED: usize = 8;

#[derive(Copy, Clone)]
pub(super) struct Row {
    /// Inverted for a descending order.
    pub(super) rank: u64,
    /// The position in key order.
    pub(super) ordinal: u32,
    location: Location,
    modified: i64,
}

impl Row {
    #[inline]
    pub(super) fn new(live: &KeyRevision, target: SortTarget, is_descending: bool, ordinal: u32) -> Row {
        let rank = match target {
            SortTarget::Version => live.version as u64,
            SortTarget::Create => live.created as u64,
            SortTarget::Mod => live.modified.main as u64,
            SortTarget::Key | SortTarget::Value => 0,
        };
        Row {
            rank: if is_descending { !rank } else { rank },
            ordinal,
            location: live.location,
            modified: live.modified.main,
        }
    }

    fn order(&self) -> (u64, u32) {
        (self.rank, self.ordinal)
    }
}

pub(super) struct Batch {
    pub(super) rows: Vec<Row>,
    pub(super) is_by_value: bool,
    pub(super) is_descending: bool,
    log: LogReader,
    /// The remaining work, with the next task last.
    tasks: Vec<Task>,
    /// Only this many of the first rows need to be found.
    wanted: usize,
}

/// Work on a group of rows, whose values share at least their first `shared` bytes.
struct Task {
    rows: Range<usize>,
    shared: usize,
    stage: Stage,
}

enum Stage {
    /// Shortens `prefix`, which starts as the rest of the first value, to what the rows before `next` have in common.
    FindPrefix {
        next: usize,
        prefix: Vec<u8>,
    },
    /// Ranks the rows from `next` onward.
    Rank {
        next: usize,
    },
    Sort,
    /// Starts a task for the first group of equal ranks.
    Split,
}

impl Batch {
    pub(super) fn new(log: LogReader, capacity: usize, is_by_value: bool, is_descending: bool) -> Batch {
        Batch { rows: Vec::with_capacity(capacity), is_by_value, is_descending, log, tasks: Vec::new(), wanted: 0 }
    }

    /// Returns the pair of a row, which knows only its location and main revision.
    #[inline]
    pub(super) fn pair(&self, at: usize) -> Pair<'_> {
        if let Some(ahead) = self.rows.get(at + PREFETCHED) {
            self.log.prefetch(ahead.location);
        }
        let Row { location, modified, .. } = self.rows[at];
        let live = KeyRevision { modified: Revision::new(modified, 0), created: 0, version: 0, location };
        Pair { entry: None, live, log: &self.log }
    }

    /// Starts to sort. If `wanted` is less than the number of rows, only the last wanted row reaches its final position,
    /// with the other wanted rows before it.
    pub(super) fn begin_sort(&mut self, wanted: usize) {
        let stage = if self.is_by_value { Stage::FindPrefix { next: 0, prefix: Vec::new() } } else { Stage::Sort };
        self.wanted = wanted;
        self.tasks.push(Task { rows: 0..self.rows.len(), shared: 0, stage });
    }

    pub(super) fn is_sorting(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// Returns true once the sort is complete.
    pub(super) fn continue_sort(&mut self, allowance: &mut Allowance) -> Result<bool, LogError> {
        while allowance.fuel > 0
            && let Some(task) = self.tasks.pop()
        {
            self.advance(task, allowance)?;
        }
        Ok(self.tasks.is_empty())
    }

    fn advance(&mut self, Task { rows, mut shared, stage }: Task, allowance: &mut Allowance) -> Result<(), LogError> {
        let stage = match stage {
            Stage::FindPrefix { mut next, mut prefix } => {
                while next < rows.end && allowance.fuel > 0 && (next == rows.start || !prefix.is_empty()) {
                    self.pair(next).read_value(allowance, |value| match next == rows.start {
                        true => prefix = value[shared..].to_vec(),
                        false if value[shared..].starts_with(&prefix) => {}
                        false => {
                            prefix.truncate(prefix.iter().zip(&value[shared..]).take_while(|(a, b)| a == b).count())
                        }
                    })?;
                    next += 1;
                }
                if next < rows.end && !prefix.is_empty() {
                    Stage::FindPrefix { next, prefix }
                } else {
                    shared += prefix.len();
                    Stage::Rank { next: rows.start }
                }
            }
            Stage::Rank { mut next } => {
                while next < rows.end && allowance.fuel > 0 {
                    let rank = self.pair(next).read_value(allowance, |value| rank_of(&value[shared..]))?;
                    self.rows[next].rank = if self.is_descending { !rank } else { rank };
                    next += 1;
                }
                if next < rows.end { Stage::Rank { next } } else { Stage::Sort }
            }
            Stage::Sort => {
                allowance.spend(rows.len() as u64 * ENTRY_FUEL);
                if !self.is_by_value && self.wanted < rows.len() {
                    self.rows.select_nth_unstable_by_key(self.wanted - 1, Row::order);
                } else {
                    self.rows[rows.clone()].sort_unstable_by_key(Row::order);
                }
                if !self.is_by_value {
                    return Ok(());
                }
                Stage::Split
            }
            Stage::Split => {
                self.split(rows, shared);
                return Ok(());
            }
        };
        self.tasks.push(Task { rows, shared, stage });
        Ok(())
    }

    /// Finds the first group of `rows` whose order the ranks have not decided, and queues it and the rows after it.
    fn split(&mut self, rows: Range<usize>, shared: usize) {
        let mut start = rows.start;
        for group in self.rows[rows.clone()].chunk_by(|a, b| a.rank == b.rank) {
            let end = start + group.len();
            let rank = if self.is_descending { !group[0].rank } else { group[0].rank };
            let is_needed = self.wanted > self.rows.len() || (start..end).contains(&(self.wanted - 1));
            if is_needed && group.len() > 1 && usize::from(rank as u8) > RANKED_BYTES {
                let stage = Stage::FindPrefix { next: start, prefix: Vec::new() };
                self.tasks.push(Task { rows: end..rows.end, shared, stage: Stage::Split });
                self.tasks.push(Task { rows: start..end, shared: shared + RANKED_BYTES, stage });
                return;
            }
            start = end;
        }
    }
}

/// Returns a number that orders byte strings by their first bytes.
fn rank_of(bytes: &[u8]) -> u64 {
    let (mut rank, len) = ([0; 8], bytes.len().min(RANKED_BYTES));
    rank[..len].copy_from_slice(&bytes[..len]);
    rank[RANKED_BYTES] = bytes.len().min(RANKED_BYTES + 1) as u8;
    u64::from_be_bytes(rank)
}
