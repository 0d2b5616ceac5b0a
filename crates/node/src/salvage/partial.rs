//! Reports the revisions that may be incomplete, among those that come from the revision log alone.
//!
//! No record marks the end of a transaction, so a revision counts as whole only if nothing is missing up to the next.

use cetera_mvcc::KeyValueRef;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Record;

use super::later::LaterRecord;
use super::source::Source;

/// The most surviving keys that are shown to identify a transaction. A deletion can have millions.
const SHOWN_KEYS_MAX: usize = 128;

/// Removes the last revision if it has several records, because the member may have stopped while applying it. Names
/// their keys, and those of the `searched` records that `later` lacks.
pub(super) fn omit_last(
    source: &Source,
    later: &mut Vec<LaterRecord>,
    mut searched: Vec<LaterRecord>,
    problems: &mut Vec<String>,
) {
    searched.retain(|record| later.binary_search_by_key(&record.revision, |it| it.revision).is_err());
    let mut omitted = Vec::new();
    if let Some(Revision { main, sub: 1.. }) = later.last().map(|record| record.revision) {
        omitted = later.split_off(later.partition_point(|record| record.revision.main < main));
        problems.push(format!("revision {main} is left out because the revision log may hold only part of it"));
    }
    for record in omitted.iter().chain(&searched) {
        problems.push(format!("revision {} of key {} is left out", record.revision.main, quoted_key(source, record)));
    }
}

/// Reports the gaps in `later`, which should continue revision `base`, and the revisions that touch a gap or the end.
pub(super) fn report(source: &Source, base: Option<i64>, later: &[LaterRecord], problems: &mut Vec<String>) {
    let mut revisions = later.chunk_by(|one, next| one.revision.main == next.revision.main).peekable();
    // The revision before the current one, if records may be missing between them.
    let mut gap_after = base;
    while let Some(records) = revisions.next() {
        let Revision { main, sub } = records[0].revision;
        if let Some(first) = gap_after.map(|before| before + 1).filter(|first| *first < main) {
            problems.push(format!("revisions {first} to {} are missing from the revision log", main - 1));
        }
        let lacks_start = gap_after.is_some() && sub > 0;
        let lacks_end = revisions.peek().is_none_or(|next| has_gap(&records[records.len() - 1], &next[0]));
        if lacks_start || lacks_end || records.windows(2).any(|pair| has_gap(&pair[0], &pair[1])) {
            let keys: Vec<_> = records.iter().take(SHOWN_KEYS_MAX).map(|record| quoted_key(source, record)).collect();
            let more = if records.len() > keys.len() { " and more" } else { "" };
            problems.push(format!(
                "revision {main} may be only part of a transaction or deletion: the snapshot has its changes to \
                 {}{more}, and a key that neither log still shows cannot be named",
                keys.join(", ")
            ));
        }
        gap_after = lacks_end.then_some(main);
    }
}

fn has_gap(one: &LaterRecord, next: &LaterRecord) -> bool {
    if one.shares_segment(next) {
        !one.adjoins(next)
    } else {
        one.precedes_damage || !one.revision.is_followed_by(next.revision)
    }
}

fn quoted_key(source: &Source, record: &LaterRecord) -> String {
    let quote = |it: Record<'_>| KeyValueRef::decode(it.payload).map(|pair| format!("\"{}\"", pair.key.escape_ascii()));
    record.read(source, quote).ok().flatten().unwrap_or_else(|| "(unreadable)".to_owned())
}
