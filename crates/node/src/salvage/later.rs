//! Reads the records of the revision log that the checkpoint does not cover, and compares them with a replay.
//!
//! These records come only from committed entries. They normally reach their files after the write-ahead log has those
//! entries, but a very large apply writes them earlier, and stops in the middle of a revision. The write-ahead log may
//! then still hold entries that a later leader replaced.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use cetera_mvcc::KeyValueRef;
use cetera_state::State;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{Location, Record, Salvaged, read_record, salvage_segment, search_segment};

use super::source::{Source, failed};
use super::text;

pub(super) struct LaterRecord {
    pub(super) revision: Revision,
    /// Index into the segments of the source.
    segment: usize,
    location: Location,
    /// It is the last intact record of a damaged segment.
    pub(super) precedes_damage: bool,
}

impl LaterRecord {
    pub(super) fn read<R>(&self, source: &Source, take: impl FnMut(Record<'_>) -> R) -> Result<R, String> {
        let segment = &source.segments[self.segment];
        read_record(segment.file.as_ref(), self.location, take).map_err(|error| failed(&segment.path, &error))
    }

    pub(super) fn shares_segment(&self, other: &Self) -> bool {
        self.segment == other.segment
    }

    /// Returns whether `next` was appended directly after this record, so that no record between them can be lost.
    pub(super) fn adjoins(&self, next: &Self) -> bool {
        self.shares_segment(next)
            && u64::from(self.location.offset) + self.location.stored_bytes() == u64::from(next.location.offset)
    }
}

/// Finds the intact records above revision `after`, in order. Also describes those that depend on a corrupt record.
/// Set `is_only_copy` if the write-ahead log cannot supply them; see [`search_segment`].
pub(super) fn find(
    source: &Source,
    after: i64,
    is_only_copy: bool,
    problems: &mut Vec<String>,
) -> (Vec<LaterRecord>, BTreeMap<Revision, String>) {
    let (mut records, mut dependents) = (Vec::new(), BTreeMap::new());
    for (segment, stored) in source.segments.iter().enumerate() {
        let each = |found: Salvaged<'_>| match found {
            Salvaged::Record(Record { revision, .. }, location) if revision.main > after => {
                records.push(LaterRecord { revision, segment, location, precedes_damage: false });
            }
            Salvaged::Undecodable { revision, key, offset } if revision.main > after => {
                let (key, main, path) = (key.escape_ascii(), revision.main, stored.path.display());
                let problem = format!(
                    "revision {main} of key \"{key}\" is left out: it depends on the corrupt record at offset {offset} \
                     of {path}"
                );
                dependents.insert(revision, problem);
            }
            _ => {}
        };
        let file = stored.file.as_ref();
        let scanned = if is_only_copy { search_segment(file, each) } else { salvage_segment(file, each) };
        if let Some(last) = records.last_mut().filter(|it| it.segment == segment) {
            last.precedes_damage = !matches!(scanned, Ok(None));
        }
        match scanned {
            Ok(None) => {}
            Ok(Some(offset)) => problems.push(format!(
                "{} is corrupt at offset {offset}: records from there on may be missing",
                stored.path.display()
            )),
            Err(error) => problems.push(failed(&stored.path, &error)),
        }
    }
    // A rewrite leaves records in both the old and the new segments.
    records.sort_by_key(|record| record.revision);
    records.dedup_by_key(|record| record.revision);
    dependents.retain(|revision, _| records.binary_search_by_key(revision, |record| record.revision).is_err());
    (records, dependents)
}

/// Returns the leases of the keys that `later` leaves alive.
pub(super) fn leases(source: &Source, later: &[LaterRecord]) -> BTreeSet<i64> {
    let lease_of = |record: Record<'_>| KeyValueRef::decode(record.payload).map(|it| (it.key.to_vec(), it.lease));
    let mut keys = BTreeMap::new();
    for (key, lease) in later.iter().filter_map(|record| record.read(source, lease_of).ok()?) {
        // A tombstone has no lease.
        _ = if lease == 0 { keys.remove(&key) } else { keys.insert(key, lease) };
    }
    keys.into_values().collect()
}

/// How the records of a replay relate to those in the files.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Agreement {
    /// No revision that both have differs.
    Same,
    /// As `Same`, but the replay has more records of the last revision in the files.
    Partial,
    /// This revision is the first that differs.
    Differs(i64),
}

/// Compares the records above revision `after`. A record that a power loss or a rewrite may have removed from the files
/// is not a difference.
pub(super) fn compare(
    source: &Source,
    later: &[LaterRecord],
    state: &mut State,
    after: i64,
) -> Result<Agreement, String> {
    let (revision, compacted) = (state.store().revision(), state.store().compacted());
    let mut next = later.partition_point(|record| record.revision.main <= after);
    if next == later.len() || revision == after {
        return Ok(Agreement::Same);
    }
    let view = state.view().map_err(text)?;
    let (log, from) = (state.store().log().reader(), Revision::new(after + 1, 0));
    // Rebuilt records can only be read through the index, which omits compacted ones.
    let uses_index = log.scan(from, &mut |_, _| ControlFlow::Continue(())).is_err();
    let mut step = |replayed: Record<'_>| {
        if uses_index {
            next +=
                later[next..].partition_point(|it| it.revision < replayed.revision && it.revision.main <= compacted);
        }
        let main = replayed.revision.main;
        let previous = next.checked_sub(1).map(|at| &later[at]).filter(|record| record.revision.main == main);
        let Some(stored) = later.get(next) else {
            return Ok(Some(if previous.is_some() { Agreement::Partial } else { Agreement::Same }));
        };
        let differs = match stored.revision.cmp(&replayed.revision) {
            Ordering::Less => true,
            Ordering::Equal => {
                next += 1;
                stored.read(source, |it| (it.tombstone, it.payload) != (replayed.tombstone, replayed.payload))?
            }
            Ordering::Greater => main > compacted && previous.is_some_and(|previous| previous.adjoins(stored)),
        };
        Ok::<_, String>(differs.then_some(Agreement::Differs(main.min(stored.revision.main))))
    };
    let mut outcome = Ok(None);
    let mut visit = |record: Record<'_>| {
        outcome = step(record);
        if outcome == Ok(None) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    if uses_index {
        let mut changes: Vec<_> = view.kept().map(|(_, change)| change).filter(|it| it.modified >= from).collect();
        changes.sort_by_key(|change| change.modified);
        for change in changes {
            let payload = &view.at(change.location).map_err(text)?;
            if visit(Record { revision: change.modified, tombstone: change.is_tombstone(), payload }).is_break() {
                break;
            }
        }
    } else {
        log.scan(from, &mut |_, record| visit(record)).map_err(text)?;
    }
    let has_more = later.get(next).is_some_and(|record| record.revision.main == revision);
    Ok(outcome?.unwrap_or(if has_more { Agreement::Differs(revision) } else { Agreement::Same }))
}
