//! Implements [`Group`], which takes proposals, messages and ticks, and returns the resulting work as a [`Ready`].

mod catch_up;
mod commit_notice;
mod election;
mod facts;
mod leader_removal;
mod members;
mod snapshot;
mod unsynced;
mod window;

use std::collections::BTreeSet;

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_proto::raftpb;
use cetera_rng::Rng;
use raft::{RawNode, StateRole, eraftpb};

pub use self::catch_up::Progress;
pub use self::commit_notice::CommitNotice;
use self::commit_notice::SentCommit;
pub use self::members::ConfProposal;
use self::window::Windows;
use crate::admission;
use crate::convert;
use crate::entry::{Entry, EntryKind};
use crate::log::{Keep, MemoryLog, Terms};
use crate::outbox::Outbox;

/// Maximum size of an append message, in bytes.
pub const MESSAGE_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of unacknowledged append messages to one follower. It covers a second of small writes, so that a
/// follower with a slow disk keeps receiving entries. A window per follower limits the bytes.
pub(crate) const INFLIGHT_MESSAGES_MAX: usize = 16_384;
/// Uncommitted bytes above which the leader drops proposals.
pub(crate) const UNCOMMITTED_BYTES_MAX: u64 = 256 << 20;
/// Maximum bytes of committed entries in one [`Ready`].
pub(crate) const COMMITTED_BYTES_PER_READY_MAX: u64 = 16 << 20;

/// Election timeouts without a leader after which a barred member campaigns anyway, because its log may be the only one
/// that can win.
const BARRED_ELECTIONS: usize = 4;

#[derive(Clone, Debug)]
pub struct Config {
    /// Member ID. Must not be 0.
    pub id: u64,
    /// Ticks without a leader before an election; also the check-quorum window.
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    /// Whether to hold a pre-vote before each election (Raft thesis, section 9.6).
    pub pre_vote: bool,
    pub seed: u64,
}

impl Default for Config {
    /// Returns the default flag values, with an ID of 0.
    fn default() -> Self {
        Self { id: 0, election_ticks: 10, heartbeat_ticks: 1, pre_vote: true, seed: 0 }
    }
}

/// The state recovered from disk, from which the group resumes.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The last saved term, vote and commit index.
    pub hard_state: raftpb::HardState,
    /// The membership as of `applied`.
    pub conf_state: raftpb::ConfState,
    /// The last index that the state machine has applied.
    pub applied: u64,
    /// Index and term of the entry before `entries[0]`; (0, 0) for a log that begins at 1.
    pub before: (u64, u64),
    /// The contiguous durable entries after `before`. Any entries up to `applied` are kept for lagging members.
    pub entries: Vec<Entry>,
    /// The first index readable from disk, if it precedes `entries`, and the terms starting at the entry before it.
    pub on_disk: Option<(u64, Terms)>,
    /// Limits on the applied entries kept in memory.
    pub keep: Keep,
}

/// A confirmed read index. Reads requested under `context` may be served once `index` is applied.
#[derive(Clone, Debug)]
pub struct ReadState {
    /// The commit index at the time of confirmation.
    pub index: u64,
    /// The context passed to [`Group::read_index`].
    pub context: Bytes,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Role {
    /// Follows a leader, or knows of none.
    Follower,
    /// Holds a pre-vote to find out whether it could win an election.
    PreCandidate,
    Candidate,
    Leader,
}

/// Work for the caller. `entries` and `hard_state` must be written to the log, `committed` is durable on a quorum
/// but not necessarily on this member, and `messages` may be sent immediately.
#[derive(Debug, Default)]
pub struct Ready {
    /// Pass this to [`Group::persisted`] once the entries and hard state are durable. 0 if nothing must be written.
    pub number: u64,
    /// Term, vote and commit index, if they changed.
    pub hard_state: Option<raftpb::HardState>,
    /// Entries to append. An entry replaces any existing entry at its index and all later ones.
    pub entries: Vec<Entry>,
    /// Whether an fsync is required. False if only the commit index advanced, unless it passed a membership change.
    pub must_sync: bool,
    pub messages: Vec<raftpb::Message>,
    /// Entries to apply, in order.
    pub committed: Vec<Entry>,
    /// Confirmed reads.
    pub reads: Vec<ReadState>,
    /// The metadata of a snapshot to install.
    pub snapshot: Option<raftpb::SnapshotMetadata>,
}

/// The reason that a proposal did not enter the log.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum ProposeError {
    /// There is no leader, leadership is being transferred, or too much data is uncommitted.
    Dropped,
}

pub struct Group {
    raw: RawNode<MemoryLog>,
    outbox: Outbox,
    rng: Rng,
    config: Config,
    /// The term and role for which the election timeout was chosen, and the chosen timeout.
    timeout_chosen_for: (u64, StateRole),
    election_timeout: usize,
    /// Numbers of the latest ready, the latest ready that must become durable, and the latest durable ready.
    newest: u64,
    issued: u64,
    persisted: u64,
    /// The last index returned in [`Ready::committed`] or replaced by a snapshot.
    delivered: u64,
    /// See [`Group::request_sync`].
    wants_sync: bool,
    /// The term of the last accepted append, and the ready that holds the first acknowledgement in that term.
    first_ack: (u64, u64),
    /// The ticks that a candidate waits for votes in addition to the election timeout, and those it has waited.
    vote_ticks: usize,
    vote_ticks_waited: usize,
    /// The reason that this member must stop.
    broken: Option<String>,
    released: Vec<raftpb::Message>,
    sent_commit: SentCommit,
    /// Whether this member is barred from leading, and how many ticks it has been without a leader.
    barred: bool,
    leaderless: usize,
    /// See [`Group::hold`].
    is_held: bool,
    /// See [`Group::defer_campaigns`].
    defers: bool,
    /// The ticks that an election timeout lasts, and the progress toward the next tick that counts.
    election_span: usize,
    election_credit: usize,
    windows: Windows,
    /// The bytes that this follower has appended since its last receipt.
    unreported_bytes: u64,
    /// See [`Group::suspend_replication`].
    responded: BTreeSet<u64>,
    /// The term and vote as of the latest ready.
    voted: (u64, u64),
    /// See [`Group::annotate`].
    annotation: Bytes,
}

impl Group {
    /// Creates a group that resumes from the recovered state.
    ///
    /// # Errors
    /// Returns the library's message if the ID is 0 or the election timeout does not exceed the heartbeat interval.
    pub fn new(config: Config, mut recovered: Recovered) -> Result<Self, String> {
        if is_injected(Bug::VoteForgotten) {
            recovered.hard_state.vote = 0;
        }
        let mut log = MemoryLog::new(
            convert::hard_state_in(&recovered.hard_state),
            convert::conf_state_in(&recovered.conf_state),
            recovered.before,
            recovered.entries.into_iter().map(convert::entry_in).collect(),
        );
        log.keep(recovered.keep);
        if let Some((first, terms)) = recovered.on_disk {
            log.extend_back(first, terms);
        }
        let settings = raft::Config {
            id: config.id,
            election_tick: config.election_ticks,
            heartbeat_tick: config.heartbeat_ticks,
            applied: recovered.applied,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            max_inflight_msgs: INFLIGHT_MESSAGES_MAX,
            check_quorum: true,
            pre_vote: config.pre_vote,
            read_only_option: raft::ReadOnlyOption::Safe,
            // The library would merge entries into a queued append without checking that they are contiguous with it.
            batch_append: false,
            // See `commit_notice`.
            skip_bcast_commit: true,
            max_uncommitted_size: UNCOMMITTED_BYTES_MAX,
            max_committed_size_per_ready: COMMITTED_BYTES_PER_READY_MAX,
            ..Default::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&settings, log, &logger).map_err(|error| error.to_string())?;
        let mut group = Self {
            voted: (recovered.hard_state.term, recovered.hard_state.vote),
            raw,
            outbox: Outbox::default(),
            rng: Rng::new(config.seed),
            timeout_chosen_for: (u64::MAX, StateRole::Follower),
            election_timeout: 0,
            election_span: config.election_ticks,
            election_credit: 0,
            config,
            newest: 0,
            issued: 0,
            persisted: 0,
            delivered: recovered.applied,
            wants_sync: false,
            first_ack: (0, 0),
            vote_ticks: 0,
            vote_ticks_waited: 0,
            broken: None,
            released: Vec::new(),
            sent_commit: SentCommit::default(),
            barred: false,
            leaderless: 0,
            is_held: false,
            defers: false,
            windows: Windows::new(recovered.keep),
            unreported_bytes: 0,
            responded: BTreeSet::new(),
            annotation: Bytes::new(),
        };
        group.randomize_election_timeout();
        Ok(group)
    }

    pub fn tick(&mut self) {
        self.responded.clear();
        if self.election_waits_for_network() {
            return self.raw.ping();
        }
        let is_led = self.leader() != raft::INVALID_ID && !self.leader_is_silent();
        self.leaderless = if is_led { 0 } else { self.leaderless + 1 };
        if self.election_waits_for_disks() {
            return;
        }
        if !self.is_eager() && (self.would_campaign() || (self.leader_is_silent() && !self.barred)) {
            // This member may not campaign, but must still treat the leader as silent so that it grants votes to
            // others. The random part of its timeout starts afterward, because members often finish a sync together.
            self.raw.raft.election_elapsed = self.config.election_ticks;
            if self.is_held {
                // The library forgets its leader only by campaigning, which a held member may never do.
                self.raw.raft.leader_id = raft::INVALID_ID;
            }
            return;
        }
        self.raw.tick();
        self.tick_windows();
        self.randomize_election_timeout();
    }

    /// Sets the annotation for entries that enter this member's log without one: its proposals as the leader, and
    /// entries from a leader that sends none. An entry keeps its annotation on disk and when it is replicated.
    pub fn annotate(&mut self, annotation: Bytes) {
        self.annotation = annotation;
    }

    /// Proposes a batch of requests as one message.
    ///
    /// # Errors
    /// [`ProposeError::Dropped`]: none of them entered the log, and none will.
    pub fn propose(&mut self, requests: impl IntoIterator<Item = Bytes>) -> Result<(), ProposeError> {
        self.step_proposal(EntryKind::Normal, requests)
    }

    /// Processes a message from another member. Drops messages of unknown type or with entries that do not parse.
    pub fn step(&mut self, message: raftpb::Message) {
        if let Some(mut message) = convert::message_in(message, &self.annotation)
            && self.may_step(&message)
        {
            if self.take_receipt(&message) {
                return;
            }
            self.commit_from_vote_rejection(&message);
            let is_notice = self.is_commit_notice(&message);
            self.skip_committed(&mut message);
            self.end_probe(&message);
            if message.msg_type == eraftpb::MessageType::MsgPropose {
                // Proposals get no response. One that is forwarded again after a leader change must name this member as
                // its sender, because the receiver may be the member that first proposed it.
                message.from = self.config.id;
            }
            let (proposes, last) = (message.msg_type == eraftpb::MessageType::MsgPropose, self.last_index());
            let is_append = message.msg_type == eraftpb::MessageType::MsgAppend;
            let (from, bytes) = (message.from, window::entry_bytes(&message));
            let checked = (is_append && bytes == 0 && message.commit == 0).then_some((message.index, message.log_term));
            let held = self.suspend_replication(&message);
            let queued = self.raw.raft.msgs.len();
            self.step_keeping_timer(message);
            if is_notice {
                self.drop_response_to_notice(queued);
            }
            self.resume_replication(held);
            self.advance_window(from, 0);
            if proposes && self.last_index() > last {
                self.mark_commit_sent();
                self.await_last();
            } else if is_append && self.last_index() > last {
                self.send_receipt(bytes);
            } else if let Some((index, log_term)) = checked.filter(|_| self.leader() == from) {
                self.answer_loss_check(index, log_term);
            }
            self.randomize_election_timeout();
        }
    }

    /// Requests a read index, which arrives as a [`ReadState`] with the same context. The request is lost if the leader
    /// changes or has not committed an entry in its term yet, so the caller must retry.
    pub fn read_index(&mut self, context: Bytes) {
        if is_injected(Bug::ReadWithoutRound) && self.role() == Role::Leader {
            let index = self.committed();
            self.raw.raft.read_states.push(raft::ReadState { index, request_ctx: context.into() });
            return;
        }
        self.raw.read_index(context.into());
    }

    pub fn has_ready(&self) -> bool {
        !self.released.is_empty() || self.has_library_ready()
    }

    fn has_library_ready(&self) -> bool {
        self.raw.has_ready() || self.wants_sync || self.is_deliverable(self.delivered + 1)
    }

    #[inline]
    pub fn ready(&mut self) -> Option<Ready> {
        self.has_ready().then(|| self.take_ready())
    }

    fn take_ready(&mut self) -> Ready {
        let mut ready = Ready { messages: std::mem::take(&mut self.released), ..Ready::default() };
        // The library keeps a record of each ready until the log is durable. Messages and reads bypass it, so that the
        // records do not pile up while the disk hangs.
        let mut messages = std::mem::take(&mut self.raw.raft.msgs);
        self.apply_windows(&mut messages);
        let messages = messages.iter().map(convert::message_out).collect();
        let reads = std::mem::take(&mut self.raw.raft.read_states).into_iter();
        ready.reads = reads.map(|read| ReadState { index: read.index, context: read.request_ctx.into() }).collect();
        if self.has_library_ready() {
            self.take_library_ready(&mut ready);
        }
        // Messages of a ready without writes wait for the last ready that had some, not for a future one.
        append(
            &mut ready.messages,
            match self.role() {
                Role::Leader => self.outbox.push_of_leader(messages),
                _ => self.outbox.push(self.issued, messages),
            },
        );
        ready
    }

    /// Adds the log writes, the committed entries and any snapshot to `ready`.
    fn take_library_ready(&mut self, ready: &mut Ready) {
        let mut theirs = self.as_if_durable(self.last_deliverable(), RawNode::ready);
        let number = theirs.number();
        ready.hard_state = theirs.hs().map(convert::hard_state_out);
        ready.must_sync = theirs.must_sync();
        ready.committed = theirs.take_committed_entries().iter().map(convert::entry_out).collect();
        self.delivered = ready.committed.last().map_or(self.delivered, |entry| entry.index);
        // The commit index is normally not synced, but a committed membership change is. Otherwise, after a power loss,
        // the remaining member of a two-member group could need the vote of the member that it removed.
        if std::mem::take(&mut self.wants_sync) || ready.committed.iter().any(|entry| entry.kind != EntryKind::Normal) {
            ready.must_sync = true;
            ready.hard_state.get_or_insert_with(|| convert::hard_state_out(&self.raw.raft.hard_state()));
        }
        self.newest = number;
        if ready.must_sync || !theirs.entries().is_empty() {
            self.issued = number;
            ready.number = number;
        }
        let vote = (self.raw.raft.term, self.raw.raft.vote);
        if self.voted != vote {
            self.voted = vote;
            self.outbox.vote_changes(number);
        }
        ready.entries = theirs.entries().iter().map(convert::entry_out).collect();
        if !theirs.snapshot().is_empty() {
            let metadata = theirs.snapshot().get_metadata();
            ready.snapshot = Some(raftpb::SnapshotMetadata {
                index: metadata.index,
                term: metadata.term,
                conf_state: Some(convert::conf_state_out(metadata.get_conf_state())),
            });
        }
        if let Some(metadata) = &ready.snapshot {
            let conf_state = convert::conf_state_in(metadata.conf_state.as_ref().expect("conf_state was set above"));
            self.raw.mut_store().restore(metadata.index, metadata.term, conf_state);
            self.delivered = metadata.index;
        }
        self.raw.mut_store().append(theirs.take_entries());
        self.raw.advance_append_async(theirs);
        if self.issued == self.persisted || (is_injected(Bug::UnsyncedLeaderCounts) && self.role() == Role::Leader) {
            self.raw.on_persist_ready(number);
        }
    }

    /// Reports that ready `number` and all earlier ones are durable.
    pub fn persisted(&mut self, number: u64) {
        assert!(number <= self.issued, "ready {number} was never issued (newest {})", self.issued);
        if number > self.persisted {
            self.persisted = number;
            self.raw.on_persist_ready(if number == self.issued { self.newest } else { number });
            append(&mut self.released, self.outbox.persisted(number));
        }
    }

    /// Returns the reason that this member must stop, if its log contradicts what it acknowledged earlier.
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// Reports that the state machine has applied through `index`, and trims the in-memory log to its limits.
    pub fn applied(&mut self, index: u64) {
        if index > self.raw.raft.raft_log.applied() {
            self.as_if_durable(index, |raw| raw.advance_apply_to(index));
        }
        // Unsynced entries stay in memory, because the disk may have other entries at their indexes.
        let through = index.min(self.durable_index());
        self.raw.mut_store().trim(through);
        if self.raw.store().holds_fetched() {
            let before = self.dropped();
            let needed = self.raw.raft.prs().iter().any(|(_, progress)| progress.next_idx <= before);
            if !needed || self.role() != Role::Leader {
                self.raw.mut_store().forget_fetched();
            }
        }
    }

    fn step_proposal(&mut self, kind: EntryKind, all: impl IntoIterator<Item = Bytes>) -> Result<(), ProposeError> {
        let entry = |data| Entry { index: 0, term: 0, kind, data, annotation: self.annotation.clone() };
        let entries: Vec<_> = all.into_iter().map(entry).map(convert::entry_in).collect();
        if entries.is_empty() {
            return Ok(());
        }
        let message = eraftpb::Message {
            msg_type: eraftpb::MessageType::MsgPropose,
            from: self.config.id,
            entries: entries.into(),
            ..Default::default()
        };
        self.raw.step(message).map_err(|_| ProposeError::Dropped)?;
        if self.role() == Role::Leader {
            self.mark_commit_sent();
        }
        Ok(())
    }

    /// Returns whether the library can safely process `message`.
    fn may_step(&mut self, message: &eraftpb::Message) -> bool {
        if admission::rejection(&self.raw, self.may_campaign(), message).is_some() {
            return false;
        }
        match message.msg_type {
            // The commit index in a heartbeat never exceeds what this member has acknowledged.
            eraftpb::MessageType::MsgHeartbeat if message.term >= self.term() && message.commit > self.last_index() => {
                self.broken = Some(format!(
                    "leader {:x} reports that this member acknowledged entry {}, but the local log ends at {}: the \
                     disk lost synced writes, or this is an old copy of the data directory; put the member's current \
                     data directory back, or replace the member: member remove, member add, then start with \
                     --initial-cluster-state=existing on an empty data directory",
                    message.from,
                    message.commit,
                    self.last_index()
                ));
                false
            }
            // A rejection of an index that was acknowledged since is stale. The library would restart below the matched
            // index, and send a snapshot if those entries are no longer in memory (raft-rs issue 557).
            eraftpb::MessageType::MsgAppendResponse if message.reject && message.term == self.term() => {
                let progress = self.raw.raft.prs().get(message.from);
                progress.is_none_or(|progress| message.index > progress.matched)
            }
            // A sole voter would win immediately; see `may_campaign`. A member that has just installed a snapshot lacks
            // the entries that the library scans for membership changes.
            eraftpb::MessageType::MsgTimeoutNow => {
                let is_whole = self.raw.raft.raft_log.applied() >= self.dropped();
                is_whole && !self.is_sole_voter() && !self.barred && !self.is_held
            }
            _ => true,
        }
    }
}

/// Appends `more`, and takes over its buffer if `messages` is empty.
fn append(messages: &mut Vec<raftpb::Message>, more: Vec<raftpb::Message>) {
    if messages.is_empty() { *messages = more } else { messages.extend(more) }
}
