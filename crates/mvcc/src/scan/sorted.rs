//! Visits the pairs of a selection in the order of a field other than the key, in bounded memory.
//!
//! Each pass walks the whole range and keeps, in a heap, the first rows that follow those of the previous pass. A pass
//! uses a single view, because its rows hold locations. Once its rows are selected, it keeps only that view's log.

use std::cmp::Ordering;

use cetera_storage::revlog::{LogError, LogReader};

use super::{Allowance, ENTRY_FUEL, Selection, pair::Pair, walk::Walk};
use crate::{
    encode::KeyValueRef,
    past::KeyRevision,
    query::{SortOrder, SortTarget},
    view::View,
};

/// The number of passes that a sort aims for.
const PASSES: u64 = 16;
/// Bounds on the rows that a pass asks for. The maximum is 4 MiB.
const DESIRED_ROWS: (u64, u64) = (8 << 10, 64 << 10);

#[derive(Copy, Clone)]
struct Row {
    /// The sort field, or the first eight bytes of the value.
    rank: u64,
    /// The position in key order, which breaks ties (KV-6).
    ordinal: u64,
    live: KeyRevision,
}

/// Returns the memory for a pass over about `keys` keys, of which the first `limit` are needed.
pub(super) fn desired_bytes(keys: u64, limit: u64) -> usize {
    let rows = (keys / PASSES).clamp(DESIRED_ROWS.0, DESIRED_ROWS.1).min(keys).min(limit);
    (rows as usize + 1) * size_of::<Row>()
}

pub(super) struct Sorted {
    selection: Selection,
    pass: Option<Pass>,
    /// The last row of the previous pass, and the log that its location refers to.
    boundary: Option<(Row, LogReader)>,
}

struct Pass {
    log: LogReader,
    /// Present until the whole range has been walked.
    selecting: Option<(View, Walk)>,
    ordinal: u64,
    capacity: usize,
    /// Whether rows were left for another pass.
    has_more: bool,
    /// The first `heap_len` rows are a heap with the last row at its root. The rest are in their final order.
    rows: Vec<Row>,
    heap_len: usize,
    visited: usize,
}

#[derive(Copy, Clone)]
struct Comparator {
    target: SortTarget,
    is_descending: bool,
}

impl Sorted {
    pub(super) fn new(selection: &Selection) -> Sorted {
        Sorted { selection: selection.clone(), pass: None, boundary: None }
    }

    /// See [`Cursor::run`](super::Cursor::run). The caller needs at most `wanted` more pairs.
    pub(super) fn run(
        &mut self,
        view: &View,
        allowance: &mut Allowance,
        wanted: u64,
        mut visit: impl FnMut(&Pair<'_>, &mut Allowance) -> Result<bool, LogError>,
    ) -> Result<bool, LogError> {
        let query = &self.selection.query;
        let order = Comparator { target: query.sort_target, is_descending: query.sort_order == SortOrder::Descend };
        let rows = (allowance.sort_bytes / size_of::<Row>()).max(1) as u64;
        let pass = self.pass.get_or_insert_with(|| Pass::new(&self.selection, view, rows.min(wanted) as usize));
        if !pass.select(order, self.boundary.as_ref(), allowance)? || !pass.sort(order, allowance)? {
            return Ok(false);
        }
        while let Some(row) = pass.rows.get(pass.visited) {
            if allowance.fuel == 0 || !visit(&Pair { entry: None, live: row.live, log: &pass.log }, allowance)? {
                return Ok(false);
            }
            allowance.spend(ENTRY_FUEL);
            pass.visited += 1;
        }
        let is_done = !pass.has_more;
        self.boundary = pass.rows.last().map(|row| (*row, pass.log.clone()));
        self.pass = None;
        Ok(is_done)
    }
}

impl Pass {
    fn new(selection: &Selection, view: &View, capacity: usize) -> Pass {
        let (log, selecting) = (view.log.clone(), Some((view.clone(), Walk::new(selection, false))));
        let rows = Vec::with_capacity(capacity);
        Pass { log, selecting, ordinal: 0, capacity, has_more: false, rows, heap_len: 0, visited: 0 }
    }

    /// Continues the walk. Returns true once it is complete.
    fn select(
        &mut self,
        order: Comparator,
        boundary: Option<&(Row, LogReader)>,
        allowance: &mut Allowance,
    ) -> Result<bool, LogError> {
        let Some((view, mut walk)) = self.selecting.take() else { return Ok(true) };
        let is_done = walk.run(&view, allowance, order.target == SortTarget::Value, |pair, allowance| {
            let row = Row { rank: order.rank(pair, allowance)?, ordinal: self.ordinal, live: pair.live };
            self.ordinal += 1;
            let is_pending = match boundary {
                Some((last, log)) => order.precedes((last, log), (&row, &self.log), allowance)?,
                None => true,
            };
            if is_pending {
                self.offer(row, order, allowance)?;
            }
            Ok(true)
        })?;
        self.selecting = (!is_done).then_some((view, walk));
        Ok(is_done)
    }

    /// Adds a row to the heap. If the heap is full, the last row in the order is left for a later pass.
    fn offer(&mut self, row: Row, order: Comparator, allowance: &mut Allowance) -> Result<(), LogError> {
        if self.rows.len() == self.capacity {
            self.has_more = true;
            if order.precedes((&row, &self.log), (&self.rows[0], &self.log), allowance)? {
                self.rows[0] = row;
                self.sift_down(order, allowance)?;
            }
            return Ok(());
        }
        let mut at = self.rows.len();
        self.rows.push(row);
        self.heap_len += 1;
        while at > 0 && self.precedes((at - 1) / 2, at, order, allowance)? {
            self.rows.swap((at - 1) / 2, at);
            at = (at - 1) / 2;
        }
        Ok(())
    }

    /// Continues a heapsort of the rows. Returns true once it is complete.
    fn sort(&mut self, order: Comparator, allowance: &mut Allowance) -> Result<bool, LogError> {
        while self.heap_len > 1 && allowance.fuel > 0 {
            self.heap_len -= 1;
            self.rows.swap(0, self.heap_len);
            self.sift_down(order, allowance)?;
        }
        Ok(self.heap_len <= 1)
    }

    /// Restores the heap after its root was replaced.
    fn sift_down(&mut self, order: Comparator, allowance: &mut Allowance) -> Result<(), LogError> {
        let mut at = 0;
        loop {
            let mut last = at;
            for child in 2 * at + 1..(2 * at + 3).min(self.heap_len) {
                if self.precedes(last, child, order, allowance)? {
                    last = child;
                }
            }
            if last == at {
                return Ok(());
            }
            self.rows.swap(at, last);
            at = last;
        }
    }

    #[inline]
    fn precedes(&self, a: usize, b: usize, order: Comparator, allowance: &mut Allowance) -> Result<bool, LogError> {
        order.precedes((&self.rows[a], &self.log), (&self.rows[b], &self.log), allowance)
    }
}

impl Comparator {
    fn rank(self, pair: &Pair<'_>, allowance: &mut Allowance) -> Result<u64, LogError> {
        Ok(match self.target {
            SortTarget::Key => unreachable!("the index is already in key order"),
            SortTarget::Version => pair.live.version as u64,
            SortTarget::Create => pair.live.created as u64,
            SortTarget::Mod => pair.live.modified.main as u64,
            SortTarget::Value => {
                allowance.spend(u64::from(pair.live.location.len));
                pair.read(|payload| {
                    let mut rank = [0; 8];
                    rank.iter_mut().zip(KeyValueRef::of_payload(payload).value).for_each(|(to, byte)| *to = *byte);
                    u64::from_be_bytes(rank)
                })?
            }
        })
    }

    /// Returns whether row `a` comes before row `b` in the response.
    #[inline]
    fn precedes(
        self,
        (a, a_log): (&Row, &LogReader),
        (b, b_log): (&Row, &LogReader),
        allowance: &mut Allowance,
    ) -> Result<bool, LogError> {
        allowance.spend(ENTRY_FUEL);
        let mut ordering = a.rank.cmp(&b.rank);
        if ordering == Ordering::Equal && self.target == SortTarget::Value {
            allowance.spend(u64::from(a.live.location.len) + u64::from(b.live.location.len));
            let pair = |row: &Row, log| Pair { entry: None, live: row.live, log };
            ordering = pair(a, a_log).read(|a| {
                pair(b, b_log).read(|b| KeyValueRef::of_payload(a).value.cmp(KeyValueRef::of_payload(b).value))
            })??;
        }
        let ordering = if self.is_descending { ordering.reverse() } else { ordering };
        Ok(ordering.then(a.ordinal.cmp(&b.ordinal)).is_lt())
    }
}
