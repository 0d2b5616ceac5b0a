//! Locates the entries that add the initial members, which a joiner must not always replay, and chooses the term in
//! which a recovered cluster starts.

use cetera_storage::wal::WalReader;

use super::History;

/// The term of the entries that add the initial members. Elected leaders have higher terms.
pub(crate) const BOOTSTRAP_TERM: u64 = 1;

/// A restored or forced cluster starts at a multiple of this term.
pub(crate) const TERM_STEP: u64 = 1_000;

/// Returns the starting term for a cluster whose predecessor is known to have reached `term`. Clients such as Patroni
/// reject a lower term under the same cluster ID, so this also skips elections that left no record.
pub(crate) fn term_after(term: u64) -> u64 {
    // No real term reaches the limit, which keeps a corrupt one from overflowing.
    (term.min(u64::MAX / 4) + TERM_STEP / 2).next_multiple_of(TERM_STEP)
}

/// Returns the index of the last bootstrap entry in the write-ahead log, or 0 if the log has none.
pub(crate) fn bootstrap_end(log: &WalReader) -> u64 {
    let terms = log.terms();
    if !terms.iter().any(|(_, term)| *term == BOOTSTRAP_TERM) {
        return 0;
    }
    terms.iter().find(|(_, term)| *term > BOOTSTRAP_TERM).map_or(log.range().1, |(first, _)| first - 1)
}

/// Returns the first index that a member with a checkpoint may send to others.
///
/// The checkpoint may hold restored data that no entry describes, so a joiner must not replay the log onto an empty
/// state: it needs a snapshot. In a legacy history of unknown origin, the same applies to an initial member that starts
/// late.
pub(crate) fn first_offered(history: History, log: &WalReader) -> u64 {
    bootstrap_end(log) + if history.origin == 0 { 2 } else { 1 }
}
