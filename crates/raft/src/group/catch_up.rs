//! Tracks the replication progress of followers, and serves lagging ones with entries read from disk.

use std::collections::BTreeMap;

use raft::{ProgressState, eraftpb};

use super::{Group, MESSAGE_BYTES_MAX, Role};
use crate::convert;
use crate::entry::Entry;
use crate::log::FETCH_BYTES_MAX;

/// Election timeouts without an acknowledgement after which replication to a lagging member restarts at its matched
/// index.
const ACK_TIMEOUTS_MAX: usize = 2;

/// Members that have not acknowledged entries sent from disk, with their matched index and the ticks waited.
pub(super) type Unacknowledged = BTreeMap<u64, (u64, usize)>;

/// A member whose replication is briefly suspended, and the progress state to restore.
pub(super) type Suspended = Option<(u64, ProgressState, bool)>;

/// The leader's view of a member's log.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Progress {
    pub member: u64,
    /// The member's log is durable and matches the leader's through this index.
    pub matched: u64,
    /// The commit index that the member last reported.
    pub committed: u64,
    pub is_learner: bool,
    pub in_snapshot: bool,
}

impl Group {
    /// Returns the progress of all members, including this one, sorted by ID. Empty unless this member leads.
    pub fn progress(&self) -> Vec<Progress> {
        if self.role() != Role::Leader {
            return Vec::new();
        }
        let tracker = self.raw.raft.prs();
        let mut all: Vec<Progress> = tracker
            .iter()
            .map(|(&member, progress)| Progress {
                member,
                matched: progress.matched,
                committed: progress.committed_index,
                is_learner: tracker.conf().learners().contains(&member),
                in_snapshot: progress.state == ProgressState::Snapshot,
            })
            .collect();
        all.sort_unstable_by_key(|progress| progress.member);
        all
    }

    /// Returns the first index that can still be sent, from memory or from disk.
    pub fn first_index(&self) -> u64 {
        self.raw.raft.raft_log.first_index()
    }

    /// Returns the last index dropped from memory. The write-ahead log must keep all later entries for lagging members.
    pub fn dropped(&self) -> u64 {
        self.raw.store().before()
    }

    /// Returns the start indexes of ranges that must be read from disk. Read up to [`FETCH_BYTES_MAX`] from each and
    /// pass the result to [`Group::fetched`]. Read-ahead is limited to one range per member, which bounds the data in
    /// flight.
    pub fn take_fetches(&mut self) -> Vec<u64> {
        if self.role() != Role::Leader {
            return Vec::new();
        }
        // The matched index is reliable only once the member accepts appends.
        let known = |progress: &raft::Progress| match progress.state {
            ProgressState::Replicate => progress.matched,
            _ => u64::MAX - 1,
        };
        let next: Vec<(u64, u64)> =
            self.raw.raft.prs().iter().map(|(_, progress)| (progress.next_idx, known(progress))).collect();
        self.raw.mut_store().free_sent_entries(next.iter().map(|(next, _)| *next));
        self.raw.mut_store().take_fetch_requests(|log, low| {
            let Some(first) = log.read_before(low) else { return true };
            next.iter().any(|(next, matched)| *next == low && matched + 1 >= first)
        })
    }

    /// Restarts replication to members that are served from disk and have stopped acknowledging. Called on every tick.
    ///
    /// Nothing more is read or sent for such a member until it acknowledges, so a lost append or response would
    /// otherwise stall it forever.
    pub(super) fn restart_stalled_replication(&mut self) {
        let before = std::mem::take(&mut self.unacknowledged);
        if self.role() != Role::Leader {
            return;
        }
        let in_memory = self.dropped() + 1;
        for (&member, progress) in self.raw.raft.prs().iter() {
            let replicates = progress.state == ProgressState::Replicate;
            if replicates && progress.next_idx < in_memory && progress.matched + 1 < progress.next_idx {
                let ticks =
                    before.get(&member).filter(|(matched, _)| *matched == progress.matched).map_or(0, |it| it.1);
                self.unacknowledged.insert(member, (progress.matched, ticks + 1));
            }
        }
        let limit = ACK_TIMEOUTS_MAX * self.config.election_ticks;
        let lost = self.unacknowledged.extract_if(.., |_, (_, ticks)| *ticks >= limit).map(|(member, _)| member);
        for member in lost.collect::<Vec<_>>() {
            self.report_unreachable(member);
        }
    }

    /// Suspends replication to the sender of a heartbeat response, except for its first response in each tick.
    ///
    /// The library sends more entries, or resends unacknowledged ones, for every heartbeat response, and linearizable
    /// reads cause thousands of those per second.
    pub(super) fn suspend_replication(&mut self, message: &eraftpb::Message) -> Suspended {
        let is_heartbeat_response =
            message.msg_type == eraftpb::MessageType::MsgHeartbeatResponse && message.term == self.term();
        if !is_heartbeat_response || self.role() != Role::Leader || self.responded.insert(message.from) {
            return None;
        }
        let progress = self.raw.raft.mut_prs().get_mut(message.from)?;
        let before = (message.from, progress.state, progress.paused);
        progress.state = ProgressState::Snapshot;
        Some(before)
    }

    /// Undoes [`Group::suspend_replication`] after the message has been processed.
    pub(super) fn resume_replication(&mut self, held: Suspended) {
        if let Some((member, state, paused)) = held
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(member)
        {
            (progress.state, progress.paused) = (state, paused);
        }
    }

    /// Supplies the entries read from disk starting at `low`. With `None`, members that need them get a snapshot
    /// instead.
    pub fn fetched(&mut self, low: u64, entries: Option<Vec<Entry>>) {
        debug_assert!(FETCH_BYTES_MAX as u64 >= MESSAGE_BYTES_MAX, "a disk read must fill at least one message");
        let entries = entries.map(|entries| entries.into_iter().map(convert::entry_in).collect());
        if self.raw.store().before() < low {
            return;
        }
        for context in self.raw.mut_store().fetched(low, entries) {
            self.raw.on_entries_fetched(context);
        }
    }

    /// Reports that the write-ahead log is releasing the entries through this index.
    pub fn released(&mut self, through: u64) {
        self.raw.mut_store().released(through);
    }

    /// Stops sending the entries through this index, which must be applied and durable. A member that lacks them gets a
    /// snapshot.
    pub fn withhold(&mut self, through: u64) {
        self.applied(through);
        self.raw.mut_store().forget(through);
    }

    /// Reports that messages to `member` were lost, so that unacknowledged entries are sent again.
    pub fn report_unreachable(&mut self, member: u64) {
        self.raw.report_unreachable(member);
    }
}
