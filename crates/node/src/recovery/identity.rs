//! Determines at startup which history a data directory belongs to.

use std::io::ErrorKind::{QuotaExceeded, StorageFull};

use cetera_proto::raftpb::HardState;
use cetera_state::State;
use cetera_storage::wal::WalReader;

use super::{StartError, storage};
use crate::history::{History, HistoryFile};

/// The term of the entries that add the founders. Elected leaders have higher terms.
const FOUNDING_TERM: u64 = 1;

/// The index of the last founding entry in the write-ahead log, or 0 if the log has none.
pub(super) fn founding_end(log: &WalReader) -> u64 {
    let terms = log.terms();
    if !terms.iter().any(|(_, term)| *term == FOUNDING_TERM) {
        return 0;
    }
    terms.iter().find(|(_, term)| *term > FOUNDING_TERM).map_or(log.range().1, |(first, _)| first - 1)
}

/// Returns the stored history, or derives and stores one. `state` must have applied the founding entries and, unless it
/// comes from a later checkpoint, nothing else.
pub(super) fn identify(
    file: &HistoryFile,
    member_id: u64,
    state: &State,
    log: &WalReader,
    hard_state: &HardState,
    random: u64,
) -> Result<History, StartError> {
    if let Some(history) = file.read().map_err(storage)? {
        return Ok(history);
    }
    let is_founder = state.applied_term() == FOUNDING_TERM && state.membership().get(member_id).is_some();
    let undecided = History { origin: if is_founder { state.origin() } else { 0 }, ..History::default() };
    let history = if has_taken_part(member_id, state, log, hard_state) {
        History { id: History::LEGACY.id, ..undecided }
    } else if is_founder && state.members().len() == 1 {
        undecided.decided(random)
    } else {
        undecided
    };
    match file.write(history) {
        // A full disk must not prevent an upgrade. The next start derives the history again.
        Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) && history.is_legacy() => Ok(history),
        written => written.map(|()| history).map_err(storage),
    }
}

/// Whether the member ever led, followed or voted for another member. Without a history file, it did so in an older release.
fn has_taken_part(member_id: u64, state: &State, log: &WalReader, hard_state: &HardState) -> bool {
    let has_followed = hard_state.term > FOUNDING_TERM && hard_state.vote != member_id;
    has_followed || state.applied_term() > FOUNDING_TERM || log.range().1 > founding_end(log)
}

/// The first entry that a member with a checkpoint may send to others.
///
/// The checkpoint may hold restored data that no entry describes, so a joiner must not replay the log onto an empty state: it
/// needs a snapshot. In a legacy history of unknown origin, the same applies to a founder that starts late.
pub(super) fn first_offered(history: History, log: &WalReader) -> u64 {
    founding_end(log) + if history.origin == 0 { 2 } else { 1 }
}
