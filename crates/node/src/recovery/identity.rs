//! Determines at startup which history a data directory belongs to.

use cetera_proto::raftpb::HardState;
use cetera_state::State;
use cetera_storage::vfs::is_disk_full;
use cetera_storage::wal::WalReader;

use super::{StartError, storage};
use crate::history::bootstrap::{BOOTSTRAP_TERM, bootstrap_end};
use crate::history::{History, HistoryFile, REPLAYED_ORIGIN};

pub(super) struct Found<'a> {
    pub(super) member_id: u64,
    pub(super) log: &'a WalReader,
    pub(super) hard_state: HardState,
    /// The index of the checkpoint and the number of its revision log.
    pub(super) checkpoint: Option<(u64, u32)>,
}

impl Found<'_> {
    /// Returns the stored history, or derives and stores one. `state` must have applied the bootstrap entries and, unless it
    /// comes from a later checkpoint, nothing else.
    pub(super) fn identify(
        &self,
        stored: Option<History>,
        file: &HistoryFile,
        state: &State,
        random: u64,
    ) -> Result<History, StartError> {
        if let Some(history) = stored {
            // The state may have been replaced by 0.1.0a or 0.1.0b, or just before a crash.
            let is_outdated = history.origin == REPLAYED_ORIGIN && self.has_received_snapshot();
            return Ok(if is_outdated { History { origin: 0, ..history } } else { history });
        }
        let is_initial_member =
            state.applied_term() == BOOTSTRAP_TERM && state.membership().get(self.member_id).is_some();
        let undecided = History { origin: if is_initial_member { state.origin() } else { 0 }, ..History::default() };
        if self.has_taken_part(state) {
            return self.store_legacy(undecided, file);
        }
        let history =
            if is_initial_member && state.members().len() == 1 { undecided.decided(random) } else { undecided };
        file.write(history).map(|()| history).map_err(storage)
    }

    /// Only 0.1.0a and b publish a member's attributes before the history has an ID. That happens if the member was
    /// downgraded before it first reached its cluster.
    pub(super) fn after_replay(
        &self,
        history: History,
        file: &HistoryFile,
        state: &State,
    ) -> Result<History, StartError> {
        let has_published = state.membership().get(self.member_id).is_some_and(|own| !own.client_urls.is_empty());
        if has_published && !history.is_decided() { self.store_legacy(history, file) } else { Ok(history) }
    }

    fn store_legacy(&self, undecided: History, file: &HistoryFile) -> Result<History, StartError> {
        let has_replayed = undecided.origin == 0 && self.checkpoint.is_none();
        let origin = if has_replayed { REPLAYED_ORIGIN } else { undecided.origin };
        let history = History { origin, ..History::LEGACY };
        match file.write(history) {
            // A full disk must not prevent an upgrade. The next start derives the history again.
            Err(error) if is_disk_full(&error) => Ok(history),
            written => written.map(|()| history).map_err(storage),
        }
    }

    fn has_received_snapshot(&self) -> bool {
        self.checkpoint.is_some_and(|(_, log)| log > 0)
    }

    /// Returns whether the member ever led, followed or voted for another member. Without a history file, it did so in
    /// 0.1.0a or 0.1.0b.
    fn has_taken_part(&self, state: &State) -> bool {
        let has_followed = self.hard_state.term > BOOTSTRAP_TERM && self.hard_state.vote != self.member_id;
        has_followed || state.applied_term() > BOOTSTRAP_TERM || self.log.range().1 > bootstrap_end(self.log)
    }
}
