//! Maps the old locations of rewritten records to their new ones.

use std::sync::Arc;

use super::Location;
use crate::revision::Revision;

/// A record that a rewrite copied. Its key can be read from the payload at either location.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Moved {
    /// The revision, which the move does not change.
    pub revision: Revision,
    pub old: Location,
    pub new: Location,
}

/// The moves of one installed rewrite, in revision order. Cloning increments one reference count.
///
/// The owner of the index visits each move once, in batches of any size. If the index still holds the old location, the
/// owner replaces it with the new one. If the index never took the new location, the record became garbage after the
/// rewrite copied it, and the owner releases the new location. Both locations stay readable meanwhile, and calling
/// [`RevLog::release`](super::RevLog::release) on an old one has no effect, so each record is counted exactly once. The
/// owner then calls [`RevLog::finish_relocation`](super::RevLog::finish_relocation).
#[derive(Clone)]
pub struct Relocation {
    moves: Arc<Moves>,
}

/// Stores 24 bytes per record, or 40 with compression. Segment IDs are stored once for each run of records that share
/// them.
#[derive(Default)]
pub(crate) struct Moves {
    records: Vec<Compact>,
    /// The `stored` and `frame` fields of the old and new locations, up to the last compressed record.
    encodings: Vec<[(u32, u32); 2]>,
    runs: Vec<Run>,
}

struct Compact {
    main: i64,
    sub: u32,
    len: u32,
    old: u32,
    new: u32,
}

struct Run {
    start: usize,
    old_segment: u32,
    new_segment: u32,
}

impl Moves {
    pub(crate) fn push(&mut self, moved: Moved) {
        let Moved { revision, old, new } = moved;
        if self.runs.last().is_none_or(|r| (r.old_segment, r.new_segment) != (old.segment, new.segment)) {
            let run = Run { start: self.records.len(), old_segment: old.segment, new_segment: new.segment };
            self.runs.push(run);
        }
        if old.stored != 0 || new.stored != 0 {
            self.encodings.resize(self.records.len(), Default::default());
            self.encodings.push([old, new].map(|location| (location.stored, location.frame)));
        }
        let (main, sub, len) = (revision.main, revision.sub as u32, new.len);
        self.records.push(Compact { main, sub, len, old: old.offset, new: new.offset });
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    fn get(&self, at: usize, run: &Run) -> Moved {
        let (record, [old, new]) = (&self.records[at], self.encodings.get(at).copied().unwrap_or_default());
        let location = |segment, offset, (stored, frame)| Location { segment, offset, len: record.len, stored, frame };
        Moved {
            revision: Revision::new(record.main, i64::from(record.sub)),
            old: location(run.old_segment, record.old, old),
            new: location(run.new_segment, record.new, new),
        }
    }

    fn run_end(&self, run: usize) -> usize {
        self.runs.get(run + 1).map_or(self.records.len(), |next| next.start)
    }
}

impl Relocation {
    pub(crate) fn new(moves: Moves) -> Relocation {
        Relocation { moves: Arc::new(moves) }
    }

    pub fn len(&self) -> usize {
        self.moves.records.len()
    }

    /// Returns whether the replaced segments contained only garbage.
    pub fn is_empty(&self) -> bool {
        self.moves.records.is_empty()
    }

    /// Returns the moves numbered `start..end`, clamped to the available range.
    pub fn slice(&self, start: usize, end: usize) -> impl Iterator<Item = Moved> + '_ {
        let moves = &*self.moves;
        let end = end.min(moves.records.len());
        let start = start.min(end);
        let mut run = moves.runs.partition_point(|run| run.start <= start).saturating_sub(1);
        (start..end).map(move |at| {
            if at >= moves.run_end(run) {
                run += 1;
            }
            moves.get(at, &moves.runs[run])
        })
    }

    /// Returns the new location of a moved record, or `None` for any other location. O(log n).
    pub fn translate(&self, old: Location) -> Option<Location> {
        self.find(old).map(|(_, new)| new)
    }

    /// Like [`Relocation::translate`], but also returns the number of the move.
    pub fn find(&self, old: Location) -> Option<(usize, Location)> {
        for (at, run) in self.moves.runs.iter().enumerate() {
            if run.old_segment != old.segment {
                continue;
            }
            let records = &self.moves.records[run.start..self.moves.run_end(at)];
            if let Ok(found) = records.binary_search_by_key(&old.offset, |record| record.old) {
                return Some((run.start + found, self.moves.get(run.start + found, run).new));
            }
        }
        None
    }
}
