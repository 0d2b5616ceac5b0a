//! Evaluates the comparisons of a transaction (TX-4, TX-5; etcd `applyCompare`).

use std::cmp::Ordering;

use cetera_mvcc::{Allowance, KeyRevision, KeyValueRef, LogError, RangeQuery, Selection, View, Walk};
use cetera_proto::etcdserverpb::{
    Compare,
    compare::{CompareResult, CompareTarget, TargetUnion},
};

use super::{Source, key_value};
use crate::error::Failure;

pub(super) fn all_hold(source: &impl Source, compares: &[Compare]) -> Result<bool, Failure> {
    for compare in compares {
        if !holds(source, compare)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether a comparison holds for every key in its range. An empty range counts as one key whose numeric fields
/// are zero, and a value comparison against it always fails.
fn holds(source: &impl Source, compare: &Compare) -> Result<bool, Failure> {
    if compare.range_end.is_empty() {
        return match source.get(&compare.key) {
            Some(live) => holds_for(source, compare, &live),
            None => Ok(holds_for_missing(compare)),
        };
    }
    let mut any = false;
    let mut all = true;
    source.live(&compare.key, &compare.range_end, &mut |live| {
        any = true;
        all = holds_for(source, compare, &live)?;
        Ok(all)
    })?;
    Ok(if any { all } else { holds_for_missing(compare) })
}

fn holds_for_missing(compare: &Compare) -> bool {
    compare.target() != CompareTarget::Value && satisfies(compare, 0.cmp(&wanted(compare)))
}

fn holds_for(source: &impl Source, compare: &Compare, live: &KeyRevision) -> Result<bool, Failure> {
    let payload = reads_pairs(compare).then(|| source.payload(live.location)).transpose()?;
    Ok(holds_for_pair(compare, live, payload.as_deref().map(key_value)))
}

/// Returns whether a comparison needs a field that the index lacks.
pub(crate) fn reads_pairs(compare: &Compare) -> bool {
    matches!(CompareTarget::try_from(compare.target), Ok(CompareTarget::Lease | CompareTarget::Value))
}

/// Evaluates a comparison for one key. `pair` must be present if the comparison [reads pairs](reads_pairs).
fn holds_for_pair(compare: &Compare, live: &KeyRevision, pair: Option<KeyValueRef<'_>>) -> bool {
    let (wanted, pair) = (wanted(compare), pair.unwrap_or_default());
    let ordering = match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Version) => live.version.cmp(&wanted),
        Ok(CompareTarget::Create) => live.created.cmp(&wanted),
        Ok(CompareTarget::Mod) => live.modified.main.cmp(&wanted),
        Ok(CompareTarget::Lease) => pair.lease.cmp(&wanted),
        Ok(CompareTarget::Value) => match &compare.target_union {
            Some(TargetUnion::Value(value)) => pair.value.cmp(&value[..]),
            _ => pair.value.cmp(&[]),
        },
        // The services reject unknown targets and results, but etcd and older releases have logged them (TX-4).
        Err(_) => Ordering::Equal,
    };
    satisfies(compare, ordering)
}

/// Returns the number to compare with, or 0 if the request has none for this target.
fn wanted(compare: &Compare) -> i64 {
    match (CompareTarget::try_from(compare.target), &compare.target_union) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(number)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(number)))
        | (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(number)))
        | (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(number))) => *number,
        _ => 0,
    }
}

fn satisfies(compare: &Compare, ordering: Ordering) -> bool {
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}

/// Returns the query that reads the same data as a comparison.
fn query(compare: &Compare) -> RangeQuery<'_> {
    RangeQuery { key: &compare.key, end: &compare.range_end, keys_only: !reads_pairs(compare), ..Default::default() }
}

/// Subtracts the bytes that the comparisons read from `budget`. Returns false if it is too small.
pub(super) fn fit(view: &View, compares: &[Compare], budget: &mut u64) -> bool {
    compares.iter().all(|compare| view.reserve(&query(compare), budget))
}

/// Comparisons that are evaluated in bounded steps.
pub(super) struct Comparisons {
    /// Pending comparisons, in reverse order.
    pending: Vec<(Compare, Selection)>,
    /// The position in the next one's range, and whether it has had a key.
    walk: Option<(Walk, bool)>,
}

impl Comparisons {
    pub(super) fn new(view: &View, compares: &[Compare]) -> Comparisons {
        let select = |compare| view.select(&query(compare)).expect("the latest revision is readable");
        let pending = compares.iter().rev().map(|compare| (compare.clone(), select(compare))).collect();
        Comparisons { pending, walk: None }
    }

    /// Returns whether all comparisons hold, or `None` if the fuel ran out first.
    pub(super) fn step(&mut self, view: &View, allowance: &mut Allowance) -> Result<Option<bool>, LogError> {
        while let Some((compare, selection)) = self.pending.last() {
            let (walk, has_keys) = self.walk.get_or_insert_with(|| (Walk::ascending(selection), false));
            let mut holds = true;
            let is_done = walk.step(view, allowance, reads_pairs(compare), |live, pair| {
                *has_keys = true;
                holds &= holds_for_pair(compare, live, pair);
            })?;
            if !holds || is_done && !*has_keys && !holds_for_missing(compare) {
                return Ok(Some(false));
            }
            if !is_done {
                return Ok(None);
            }
            self.walk = None;
            self.pending.pop();
        }
        Ok(Some(true))
    }
}
