//! Tracks the replication progress of followers, and serves lagging ones with entries read from disk.

use raft::{ProgressState, Storage as _, eraftpb};

use super::{Group, MESSAGE_BYTES_MAX, Role};
use crate::convert;
use crate::entry::Entry;
use crate::log::{FETCH_BYTES_MAX, Keep};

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

    /// Returns the limits on the entries in memory, unless they have been reached. After a restart, memory has only the
    /// entries since the checkpoint.
    pub fn unreached_keep(&self) -> Option<Keep> {
        self.raw.store().unreached_keep()
    }

    /// Returns the start indexes of ranges that must be read from disk. Read up to [`FETCH_BYTES_MAX`] from each and
    /// pass the result to [`Group::fetched`]. Read-ahead is limited to one range per member, which bounds the data in
    /// flight.
    pub fn take_fetches(&mut self) -> Vec<u64> {
        if self.role() != Role::Leader || !self.raw.store().is_fetching() {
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

    /// Keeps a heartbeat response from causing a retransmission.
    ///
    /// The library sends more entries, or resends unacknowledged ones, for every heartbeat response. On a thin link,
    /// the copies would crowd out the rest of the log. It is therefore suspended while a probe is in transit, and for
    /// all but the sender's first response in each tick, because linearizable reads cause thousands per second.
    pub(super) fn suspend_replication(&mut self, message: &eraftpb::Message) -> Suspended {
        let is_heartbeat_response =
            message.msg_type == eraftpb::MessageType::MsgHeartbeatResponse && message.term == self.term();
        if !is_heartbeat_response || self.role() != Role::Leader {
            return None;
        }
        if self.responded.insert(message.from) && !self.check_for_loss(message.from) {
            return None;
        }
        let progress = self.raw.raft.mut_prs().get_mut(message.from)?;
        let before = (message.from, progress.state, progress.paused);
        progress.state = ProgressState::Snapshot;
        Some(before)
    }

    /// Sends an empty append to a member that is sent nothing else until it responds. It follows the entries in
    /// transit, so the response shows whether they were lost. It has no commit index, which tells it from other empty
    /// appends. Returns whether it follows a probe.
    fn check_for_loss(&mut self, member: u64) -> bool {
        let raft = &self.raw.raft;
        let Some(progress) = raft.prs().get(member) else { return false };
        let (index, is_probed) = (progress.next_idx - 1, progress.state == ProgressState::Probe && progress.paused);
        let is_waiting = progress.state == ProgressState::Replicate
            && progress.matched < index
            && (progress.ins.full() || index < self.dropped());
        if is_waiting && index + 1 < self.first_index() {
            // It needs a snapshot, which the library does not notice while the window is closed.
            self.report_unreachable(member);
            return false;
        }
        let (true, Ok(log_term)) = (is_probed || is_waiting, self.raw.store().term(index)) else { return false };
        let (msg_type, from, term) = (eraftpb::MessageType::MsgAppend, raft.id, raft.term);
        let append = eraftpb::Message { msg_type, from, to: member, term, index, log_term, ..Default::default() };
        self.raw.raft.msgs.push(append);
        is_probed
    }

    /// Starts replicating to a member that accepts an append, in two cases that the library gets wrong. It would ignore
    /// the response to an empty append after a lost probe, and would resend the probes that followed receipts.
    pub(super) fn end_probe(&mut self, message: &eraftpb::Message) {
        let is_accepted = message.msg_type == eraftpb::MessageType::MsgAppendResponse && !message.reject;
        if !is_accepted || (self.role(), self.term()) != (Role::Leader, message.term) {
            return;
        }
        let resumed = self.after_confirmed_probe(message.from);
        let progress = self.raw.raft.mut_prs().get_mut(message.from);
        let Some(progress) = progress.filter(|progress| progress.state == ProgressState::Probe) else { return };
        if let Some(next_idx) = resumed.filter(|_| message.index >= progress.matched) {
            progress.become_replicate();
            progress.next_idx = next_idx;
        } else if [progress.matched, progress.next_idx - 1] == [message.index; 2] {
            progress.become_replicate();
            self.raw.raft.send_append(message.from);
        }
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
        self.advance_window(member, 0);
    }
}
