//! Implements the member's main loop, in which each step processes a batch of events.
//!
//! A step takes all pending events and proposes their writes as one batch. Work then flows in one direction: Raft ready
//! -> log writes and messages -> committed entries -> apply -> published state -> replies and watch events. A step
//! never waits for the write-ahead log, which reports completion with [`Event::Persisted`] in a later step.
//!
//! The components ([`Leases`], [`Proposals`], [`Checkpoints`] and others) own the data for their decisions and do not
//! modify the Raft group. The submodules consult them and act on the group and the state. A method that proposes
//! something returns whether it did, and only this file processes the resulting readies.
//!
//! Invariants:
//!
//! - applied <= committed <= last index. Each entry is applied once, in order.
//! - The write-ahead log is the only file synced before a write is acknowledged, and the reply is sent only after a
//!   quorum has synced the write. This member need not be in that quorum, so the state can be ahead of its log.
//! - No checkpoint, revision log file, replacement state or archive upload is ahead of this member's durable log,
//!   except for the records of an apply that writes more than 32 MiB.
//! - A reply is returned together with the published state that contains its effect, and is delivered after it.
//! - Background slices are bounded, and run after the batch's replies have been produced.

mod apply;
mod auto;
mod background;
mod catch_up;
mod commit_notice;
mod compare;
mod config;
mod disks;
mod failover;
mod history;
mod input;
mod install;
mod leases;
mod lending;
mod links;
mod nospace;
mod placement;
mod propose;
mod publish;
mod reads;
mod space;
mod stall;
mod standing;
mod transfer;
mod vetting;

use std::collections::VecDeque;
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::EventRec;
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::raftpb::{self, MessageType};
use cetera_raft::{Entry, Group, Ready, Role};
use cetera_rng::Rng;
use cetera_state::State;

pub(crate) use self::config::Disk;
pub(crate) use self::config::NodeConfig;
use self::lending::Lending;
use self::publish::{NodeStatus, VersionText, published_state};
use self::space::Space;
use crate::apply_queue::ApplyQueue;
use crate::auto::AutoMembership;
use crate::checkpoints::Checkpoints;
use crate::clock::Clock;
use crate::compaction::Compaction;
use crate::contacts::Contacts;
use crate::disks::Disks;
use crate::event::{Effects, Event, Fatal, Implementation, Reply, Ticket};
use crate::evidence::Quarantine;
use crate::failover::Failover;
use crate::format::Format;
use crate::freshness::Confirmations;
use crate::health::Health;
pub use crate::health::Trust;
use crate::history::Peers;
use crate::leader::Leader;
use crate::leases::Leases;
use crate::limits;
use crate::links::Links;
use crate::log_writes::LogWrites;
use crate::migration::Migration;
use crate::nospace::SpaceMonitor;
use crate::plants;
use crate::proposals::Proposals;
use crate::published::Published;
use crate::read::Reads;
use crate::record_writer::RecordWriter;
use crate::retention::Retention;
use crate::snapshot::{IncomingSnapshots, OutgoingSnapshots};
use crate::space::account::Account;
use crate::standing::{Evidence, Standing};
use crate::transfers::Transfers;

pub struct Node {
    config: NodeConfig,
    group: Group,
    /// A read-only stand-in during a long apply; see `lending.rs`.
    state: State,
    lending: Lending,
    mode: Mode,
    peers: Peers,
    evidence: Evidence,
    /// The last conclusion from `evidence`.
    standing: Standing,
    contacts: Contacts,
    links: Links,
    migration: Migration,
    now_ms: u64,
    /// The time of the first tick. The recovery before it may have taken long.
    started_ms: Option<u64>,
    clock: Clock,

    /// The last observed leadership, used to detect changes, and the time at which the leader last changed.
    leadership: Leadership,
    leader_since_ms: u64,
    as_leader: Leader,
    auto: AutoMembership,
    transfers: Transfers,
    /// A pending `MsgTimeoutNow`, with which the leader transfers leadership to this member.
    pending_timeout_now: Option<raftpb::Message>,
    failover: Failover,

    proposals: Proposals,
    reads: Reads,
    leases: Leases,
    writes: LogWrites,
    disks: Disks,
    confirmations: Confirmations,
    apply_queue: ApplyQueue,
    record_writer: RecordWriter,
    /// Exports that wait for the log to reach their index.
    exports: VecDeque<(u64, Ticket, Reply)>,

    health: Health,
    quarantine: Quarantine,
    compaction: Compaction,
    checkpoints: Checkpoints,
    retention: Retention,
    format: Format,
    space: Space,
    space_monitor: SpaceMonitor,
    outgoing: OutgoingSnapshots,
    incoming: IncomingSnapshots,

    published: Arc<Published>,
    /// Whether there are changes to publish.
    dirty: bool,
    version_text: VersionText,
    /// Changes to deliver to watchers.
    events: Vec<EventRec>,
    /// Whether another member's state was installed in this step.
    state_replaced: bool,
    /// See [`Published::divergences`].
    divergences: u64,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
struct Leadership {
    role: Role,
    term: u64,
    leader: u64,
}

impl Leadership {
    fn of(group: &Group) -> Self {
        Self { role: group.role(), term: group.term(), leader: group.leader() }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Mode {
    Running,
    /// The log failed. The member does not acknowledge entries or vote, but serves reads that need neither.
    Failed,
    /// The cluster has continued without this data. The member is silent, and serves nothing.
    Superseded,
    Stopped,
}

impl Node {
    /// Creates a node from its recovered state. `state` and `group` must have the same applied index.
    pub(crate) fn new(
        config: NodeConfig,
        mut group: Group,
        mut state: State,
        hard_state: raftpb::HardState,
        disk: Disk,
        now_ms: u64,
    ) -> Result<Self, Fatal> {
        let health = Health::new(disk.trust, state.applied_index());
        let unapplied: Vec<_> =
            (state.applied_index() + 1..=group.last_index()).filter_map(|index| group.entry(index)).collect();
        let mut peers = Peers::new(disk.history, disk.history_file, &state, &unapplied);
        peers.decide_from_log(&state);
        group.bar(health.is_fenced());
        state.store_mut().log_mut().defer_writes().map_err(fatal)?;
        state.store_mut().log_mut().set_compression(disk.format.compression.clone());
        let confirmations = Confirmations::new(now_ms, config.election_ms);
        let mut version_text = VersionText::default();
        let status = NodeStatus {
            leader: group.leader(),
            leader_since_ms: now_ms,
            mode: Mode::Running,
            fenced: health.is_fenced(),
            progress: Arc::default(),
            history: peers.status(),
            unverified: Arc::default(),
            disagreeing: Arc::default(),
            freshness: confirmations.shared.clone(),
            slow_disks: Arc::default(),
            compression: disk.format.compression.clone(),
            cluster_version: version_text.of(&state),
        };
        let published = Arc::new(published_state(&config, &group, &mut state, status)?);
        let (member_id, nonce) = (config.member_id, config.nonce);
        let mut node = Self {
            mode: Mode::Running,
            peers,
            evidence: disk.evidence,
            standing: Standing::Current,
            contacts: Contacts::default(),
            links: Links::default(),
            migration: Migration { status: Arc::default(), annotation: config.etcd_flags.annotation() },
            now_ms,
            started_ms: None,
            clock: Clock::default(),
            leadership: Leadership::of(&group),
            leader_since_ms: now_ms,
            as_leader: Leader::default(),
            auto: AutoMembership::new(config.cluster_id, config.joins, config.election_ms),
            transfers: Transfers::default(),
            pending_timeout_now: None,
            failover: Failover::new(nonce ^ member_id),
            proposals: Proposals::new(nonce),
            reads: Reads::new(member_id, nonce),
            leases: Leases::new(nonce, config.request_timeout_ms()),
            writes: LogWrites::new(hard_state),
            disks: Disks::default(),
            confirmations,
            apply_queue: ApplyQueue::default(),
            lending: Lending::default(),
            record_writer: RecordWriter::new(config.tick_ms, config.records_write_bytes()),
            exports: VecDeque::new(),
            quarantine: Quarantine::new(health.is_fenced(), &state),
            health,
            compaction: Compaction::default(),
            checkpoints: Checkpoints::new(config.checkpoint_log_bytes, disk.replayed_bytes, disk.log),
            retention: Retention::new(
                disk.wal,
                disk.silent_bytes,
                disk.following_bytes,
                disk.minimums,
                disk.unarchived,
            ),
            format: disk.format,
            space: Space::new(Account::new(disk.budget, disk.snapshot_need, state.store().log().usage())),
            space_monitor: SpaceMonitor::new(config.nospace_clear_below),
            outgoing: OutgoingSnapshots::new(member_id ^ nonce.rotate_left(21)),
            incoming: IncomingSnapshots::default(),
            published,
            dirty: false,
            version_text,
            events: Vec::new(),
            state_replaced: false,
            divergences: 0,
            config,
            group,
            state,
        };
        node.annotate_entries();
        // The member is new, so it has no effects to perform.
        node.settle_standing(&mut Effects::default());
        node.update_room();
        node.settle_history(&mut Effects::default())?;
        node.publish(&mut Effects::default())?;
        if disk.needs_checkpoint {
            node.checkpoints.expedite(&node.published.view);
        }
        Ok(node)
    }

    pub fn published(&self) -> Arc<Published> {
        self.published.clone()
    }

    /// Returns the random value from which the frontends count their request IDs (ID-5).
    pub fn first_request_id(&self) -> u64 {
        if is_injected(Bug::RequestIdsCollide) {
            return self.config.member_id << 48;
        }
        Rng::new(self.config.nonce).next_u64()
    }

    /// Returns the replicated state, for tests and the simulator.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the term, vote and commit index, for tests and the simulator.
    pub fn hard_state(&self) -> raftpb::HardState {
        self.group.hard_state()
    }

    /// Returns the log entry at `index` if it is still in memory, for tests and the simulator.
    pub fn log_entry(&self, index: u64) -> Option<Entry> {
        self.group.entry(index)
    }

    /// Returns whether a client's request has been appended or forwarded, and still awaits its result.
    pub fn has_proposed(&self, id: u64) -> bool {
        self.proposals.is_awaited(id)
    }

    /// Returns the committed entries that wait to be applied, in order.
    pub fn unapplied(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.apply_queue.entries()
    }

    /// Returns whether there is no other voter or learner.
    pub fn is_alone(&self) -> bool {
        self.group.is_alone()
    }

    /// Returns how long the next tick may be postponed if no event arrives. A sole member sends no heartbeats, so it
    /// needs prompt ticks only for its disk and its leases. A longer delay would look like a process pause.
    pub(crate) fn tick_slack_ms(&self) -> u64 {
        let interval_ms = self.config.election_ms.saturating_sub(self.config.tick_ms).min(limits::IDLE_TICK_MS_MAX);
        let is_idle = self.published.is_alone
            && self.leads()
            && self.backlog_room() == self.config.backlog_bytes
            && !self.disks.is_slow()
            && self.writes.latency_ms(self.now_ms) < limits::SLOW_SYNC_MS
            && !self.leases.may_expire_by(self.now_ms + interval_ms);
        if is_idle { interval_ms.saturating_sub(self.config.tick_ms) } else { 0 }
    }

    /// Returns the program that `member` ran when it was last connected, or `None` if it has not been connected since
    /// this member started.
    pub fn implementation(&self, member: u64) -> Option<Implementation> {
        match member == self.config.member_id {
            true => Some(Implementation::Cetera),
            false => self.contacts.implementations.get(&member).copied(),
        }
    }

    /// Starts an election immediately. Used by a sole voter, which has no reason to wait.
    pub fn campaign(&mut self) {
        self.group.campaign();
    }

    /// Runs a whole step: drains `events`, runs a background slice if there is one, and returns the effects.
    ///
    /// # Errors
    /// [`Fatal`]: the member must stop, and none of its effects may be performed.
    pub fn step(&mut self, events: &mut Vec<Event>) -> Result<Effects, Fatal> {
        let mut effects = Effects::default();
        self.begin(events, &mut effects)?;
        self.finish(&mut effects, true)?;
        Ok(effects)
    }

    /// Runs the first half of a step: drains `events` and produces log writes and messages.
    ///
    /// [`Node::finish`] must follow. The caller may take the writes and messages out of `effects` and perform them
    /// first, so that the disk and the other members do not wait while entries are applied.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn begin(&mut self, events: &mut Vec<Event>, effects: &mut Effects) -> Result<(), Fatal> {
        for event in events.drain(..) {
            self.take(event, effects)?;
        }
        if !self.quarantine.is_pending()
            && !self.lending.is_lent()
            && let Some(message) = self.incoming.offer(&self.group, self.config.member_id, self.checkpoints.log())
        {
            self.group.step(message);
            self.advance(effects)?;
            // If the group did not accept the snapshot, drop it along with its files.
            self.incoming.drop_offered();
        }
        self.take_replacement(effects)?;
        // A member that is about to take over leadership does not forward proposals to the outgoing leader.
        if self.pending_timeout_now.is_none() {
            self.propose(effects);
        }
        // A single ready holds a limited number of committed entries.
        while self.process_ready(effects)? {}
        self.save_history(effects)
    }

    /// Runs the second half of a step: applies committed entries, serves reads and leases, and publishes the state.
    ///
    /// With `slices`, it also runs a slice of background work. A slice delays the step's replies, but the caller must
    /// allow one periodically while [`Effects::more`] is set.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn finish(&mut self, effects: &mut Effects, slices: bool) -> Result<(), Fatal> {
        // Each stage that gives the Raft group input is followed by `advance`, which turns that input into log writes
        // and messages, applies newly committed entries and handles leadership changes. Later stages therefore see its
        // results, and its output leaves in this step. Most stages return false when idle, which skips the call.
        //
        // Apply first: the group does not campaign while a committed membership change is unapplied.
        self.advance(effects)?;
        self.settle_standing(effects);
        self.campaign_if_requested();
        self.campaign_if_due(effects);
        self.wake_after_inquiry(effects);
        // A new cluster's first request is its history ID. Client proposals are held until that is applied.
        if self.propose_history_id() {
            self.advance(effects)?;
        }
        // Propose the held requests, in case a leader has just been found. This `advance` is unconditional because it
        // also processes a campaign started above.
        self.propose(effects);
        self.advance(effects)?;
        // Any campaign has been processed, so transfers are settled against the current leader.
        let (leader, transferring) = (self.leader(), self.group.transferring_to());
        self.transfers.settle(leader, self.config.member_id, transferring, self.now_ms, &mut effects.replies);
        self.regain_freshness(effects);
        // Confirm before responding: a sole voter gets its read index from this `advance`, within the same step.
        if self.confirm_reads() {
            self.advance(effects)?;
        }
        let was_unconfirmed = self.as_leader.is_unconfirmed;
        self.complete_reads(effects);
        // The round confirmed leadership after a pause, so the writes held since then can be proposed.
        if was_unconfirmed && !self.as_leader.is_unconfirmed {
            self.propose(effects);
            self.advance(effects)?;
        }
        // Expire leases only after `complete_reads` has processed the confirmed renewals.
        if self.expire_leases(effects) {
            self.advance(effects)?;
        }
        // This skips leases with an unapplied revocation, including those that the last `advance` appended. It also
        // clears the records that renewals in this step are waiting for.
        if self.record_leases() {
            self.advance(effects)?;
        }
        // Send the lease responses from all the stages above, in one message per member.
        self.exchange_leases(effects);
        if self.clear_alarms() {
            self.advance(effects)?;
        }
        // The appends above carry the commit index, so a separate broadcast is needed only if there were none.
        if self.broadcast_commit(effects) {
            self.advance(effects)?;
        }
        // Compare before serving snapshots: a member that fences itself here must not send its state, and the leader
        // learns here which members `replace_states` must repair.
        if self.compare_states(effects) {
            self.advance(effects)?;
        }
        // This `advance` turns an offered snapshot into a transfer. `replace_states` then creates a new snapshot only
        // for the members that are still waiting.
        if self.serve_lagging_members(effects) {
            self.advance(effects)?;
        }
        if !self.lending.is_lent() {
            self.replace_states(effects)?;
            // A series of long applies leaves no other steps for slices.
            if slices || self.apply_queue.is_draining() {
                self.slices(effects)?;
            }
            self.update_room();
            self.background(effects)?;
        }
        effects.tally.renewed = self.leases.take_renewed();
        self.note_applied_changes(u64::from(effects.tally.revoked));
        // Last, make a new history ID durable before any message carries it, and publish everything applied above.
        self.settle_history(effects)?;
        self.publish(effects)?;
        // Publishing has flushed this step's records.
        self.write_records(effects);
        self.lend_state(effects)
    }

    /// Applies committed entries and processes readies until the group has none left. This is the first action of
    /// [`Node::finish`], exposed so that the caller can time it.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn advance(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        loop {
            self.apply_committed(effects)?;
            if !self.process_ready(effects)? {
                break;
            }
        }
        self.check_leadership_change(effects);
        Ok(())
    }

    fn check_leadership_change(&mut self, effects: &mut Effects) {
        let now = Leadership::of(&self.group);
        if now == self.leadership {
            return;
        }
        let is_new_leader = now.leader != self.leadership.leader;
        self.as_leader.is_unconfirmed = false;
        if now.role != Role::Leader {
            self.on_step_down(effects);
        }
        if is_injected(Bug::ProposalSentAgain) && is_new_leader && now.leader != 0 {
            plants::propose_again(self.config.member_id, &self.proposals, &mut self.group);
        }
        self.reads.restart();
        if is_new_leader {
            self.leader_since_ms = self.now_ms;
        }
        self.leadership = now;
        self.dirty = true;
    }

    /// Processes one ready: adds its log writes and messages to `effects` and queues its committed entries. Returns
    /// whether there was a ready.
    fn process_ready(&mut self, effects: &mut Effects) -> Result<bool, Fatal> {
        let ready = self.group.ready();
        let wants = ready.is_some();
        if let Some(ready) = ready {
            self.dispatch_ready(ready, effects)?;
        }
        if let Some(why) = self.group.broken() {
            return Err(Fatal(why.to_owned()));
        }
        if self.mode != Mode::Running {
            // A member that is stopped or whose log failed must not vote or acknowledge, so it sends nothing. Only the
            // greetings of a superseded member remain.
            effects.messages.retain(|message| self.mode == Mode::Superseded && message.body.is_none());
            effects.snapshots.clear();
        }
        Ok(wants)
    }

    fn dispatch_ready(&mut self, mut ready: Ready, effects: &mut Effects) -> Result<(), Fatal> {
        // The snapshot must be durable before any log write or message that refers to it.
        if let Some(metadata) = &ready.snapshot {
            self.install_snapshot(metadata, effects)?;
        }
        if self.space.has_missed_snapshot {
            return Ok(());
        }
        effects.wal.extend(self.writes.write(&mut ready, self.now_ms).filter(|_| self.mode == Mode::Running));
        for mut message in ready.messages {
            if message.r#type() == MessageType::MsgTimeoutNow {
                message.context = self.transfer_mark(message.to).into_iter().collect();
            }
            if message.r#type() == MessageType::MsgSnap {
                self.send_snapshot(message, effects);
            } else {
                self.send(message.to, Body::Raft(message), effects);
            }
        }
        for read in ready.reads {
            self.reads.confirmed(&read.context, read.index);
        }
        self.apply_queue.push_ready(ready.committed);
        Ok(())
    }

    /// Returns whether this member is superseded, or its log failed in a cluster with other voters. They see it as down,
    /// and it cannot lead.
    fn is_cut_off(&self) -> bool {
        self.mode == Mode::Superseded || self.mode == Mode::Failed && !self.group.is_sole_voter()
    }

    fn leader(&self) -> u64 {
        let (leader, patience_ms) = (self.group.leader(), limits::ISOLATION_ELECTIONS * self.config.election_ms);
        // Unless this member campaigns, the group keeps its leader, even one that turns out to have another history.
        let is_foreign = self.peers.is_foreign(leader) && !self.contacts.is_recent(leader, patience_ms, self.now_ms);
        if self.is_cut_off() || is_foreign { 0 } else { leader }
    }

    fn leads(&self) -> bool {
        self.group.role() == Role::Leader && !self.is_cut_off()
    }
}

/// Approximate size of an entry in the log, excluding its data.
const ENTRY_LOG_OVERHEAD_BYTES: u64 = 32;

pub(crate) fn log_bytes(entry: &Entry) -> u64 {
    entry.data.len() as u64 + ENTRY_LOG_OVERHEAD_BYTES
}

fn was_removed(state: &State, member: u64) -> bool {
    state.membership().removed().contains(&member)
}

/// Returns whether another voter exists that could lead and repair `member`.
pub(crate) fn has_other_voter(state: &State, member: u64) -> bool {
    state.conf_state().voters.iter().any(|voter| *voter != member)
}

fn fatal(error: impl std::fmt::Display) -> Fatal {
    Fatal(error.to_string())
}
