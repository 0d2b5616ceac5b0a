//! Visits the pairs of a selection in the order of a field other than the key, in bounded memory.
//!
//! Each pass walks the whole range and collects a batch of the first rows that follow those of the previous pass.
//! Whenever the batch is full, its last rows are left for a later pass. A pass uses a single view, because its rows hold
//! locations. Once they are collected, it keeps only that view's log.

use std::cmp::Ordering;

use cetera_storage::revlog::LogError;

use super::batch::{Batch, Row};
use super::{Allowance, ENTRY_FUEL, Selection, pair::Pair, walk::Walk};
use crate::{
    query::{SortOrder, SortTarget},
    view::View,
};

/// The most memory that a sort asks for. A million keys then take about four passes.
const BATCH_BYTES_MAX: usize = 12 << 20;
/// Rows that a batch has room for beyond twice the limit, so that it is seldom full.
const SPARE_ROWS: u64 = 512;

/// Returns the memory for a pass over at most `keys` keys, of which the first `limit` are needed.
pub(super) fn desired_bytes(keys: u64, limit: u64) -> usize {
    let rows = keys.min(limit.saturating_mul(2).saturating_add(SPARE_ROWS));
    (rows as usize).saturating_mul(size_of::<Row>()).min(BATCH_BYTES_MAX)
}

pub(super) struct Sorted {
    selection: Selection,
    pass: Option<Pass>,
    /// The last row of the previous pass.
    after: Option<Mark>,
}

struct Pass {
    /// Present until the whole range has been walked.
    collecting: Option<(View, Walk)>,
    /// The position of the next key in key order.
    ordinal: u32,
    batch: Batch,
    capacity: usize,
    /// Number of rows that remain after a full batch is trimmed.
    kept: usize,
    /// The last row that this pass may have, once rows have been left for another.
    until: Option<Mark>,
    visited: usize,
}

/// A position in the order, independent of any view.
struct Mark {
    rank: u64,
    /// Present when sorting by value.
    value: Option<Vec<u8>>,
    ordinal: u32,
}

impl Sorted {
    pub(super) fn new(selection: &Selection) -> Sorted {
        Sorted { selection: selection.clone(), pass: None, after: None }
    }

    /// See [`Cursor::run`](super::Cursor::run). The caller needs at most `wanted` more pairs.
    pub(super) fn run(
        &mut self,
        view: &View,
        allowance: &mut Allowance,
        wanted: u64,
        mut visit: impl FnMut(&Pair<'_>, &mut Allowance) -> Result<bool, LogError>,
    ) -> Result<bool, LogError> {
        let pass = self.pass.get_or_insert_with(|| Pass::new(&self.selection, view, allowance.sort_bytes, wanted));
        if !pass.collect(self.selection.query.sort_target, self.after.as_ref(), allowance)? {
            return Ok(false);
        }
        while pass.visited < pass.batch.rows.len() {
            if allowance.fuel == 0 || !visit(&pass.batch.pair(pass.visited), allowance)? {
                return Ok(false);
            }
            allowance.spend(ENTRY_FUEL);
            pass.visited += 1;
        }
        self.after = self.pass.take().and_then(|pass| pass.until);
        Ok(self.after.is_none())
    }
}

impl Pass {
    fn new(selection: &Selection, view: &View, sort_bytes: usize, wanted: u64) -> Pass {
        let capacity = (sort_bytes.min(selection.sort_bytes(view)) / size_of::<Row>()).max(2);
        let kept = ((capacity * 2 / 3) as u64).min(wanted) as usize;
        let query = &selection.query;
        let (is_by_value, is_descending) =
            (query.sort_target == SortTarget::Value, query.sort_order == SortOrder::Descend);
        let batch = Batch::new(view.log.clone(), capacity, is_by_value, is_descending);
        let collecting = Some((view.clone(), Walk::new(selection, false)));
        Pass { collecting, ordinal: 0, batch, capacity, kept, until: None, visited: 0 }
    }

    /// Continues to collect and sort the batch. Returns true once it is complete.
    fn collect(
        &mut self,
        target: SortTarget,
        after: Option<&Mark>,
        allowance: &mut Allowance,
    ) -> Result<bool, LogError> {
        loop {
            let was_sorting = self.batch.is_sorting();
            if !self.batch.continue_sort(allowance)? {
                return Ok(false);
            }
            let Pass { collecting: Some((view, walk)), ordinal, batch, until, .. } = self else { return Ok(true) };
            if was_sorting {
                batch.rows.truncate(self.kept);
                *until = Some(Mark::of(batch, self.kept - 1)?);
            }
            let mut is_full = false;
            let is_done = walk.run(view, allowance, batch.is_by_value, |pair, allowance| {
                let row = Row::new(&pair.live, target, batch.is_descending, *ordinal);
                let is_between = |value: &[u8]| {
                    let side = |mark: &Mark| mark.side_of(&row, value, batch.is_descending);
                    after.is_none_or(|mark| side(mark).is_gt()) && until.as_ref().is_none_or(|mark| side(mark).is_le())
                };
                let needs_value = batch.is_by_value && (after.is_some() || until.is_some());
                let belongs = if needs_value { pair.read_value(allowance, is_between)? } else { is_between(&[]) };
                if belongs {
                    is_full = batch.rows.len() == self.capacity;
                    if is_full {
                        return Ok(false);
                    }
                    batch.rows.push(row);
                }
                *ordinal += 1;
                Ok(true)
            })?;
            if is_done {
                self.collecting = None;
                self.batch.begin_sort(usize::MAX);
            } else if is_full {
                self.batch.begin_sort(self.kept);
            } else {
                return Ok(false);
            }
        }
    }
}

impl Mark {
    fn of(batch: &Batch, at: usize) -> Result<Mark, LogError> {
        let Row { rank, ordinal, .. } = batch.rows[at];
        let value = batch.is_by_value.then(|| batch.pair(at).read_value(&mut Allowance::default(), <[u8]>::to_vec));
        Ok(Mark { rank, value: value.transpose()?, ordinal })
    }

    /// Returns whether a row with this value comes before or after the mark.
    #[inline]
    fn side_of(&self, row: &Row, value: &[u8], is_descending: bool) -> Ordering {
        let ordering = match &self.value {
            Some(mark) if is_descending => mark[..].cmp(value),
            Some(mark) => value.cmp(mark),
            None => row.rank.cmp(&self.rank),
        };
        ordering.then(row.ordinal.cmp(&self.ordinal))
    }
}
