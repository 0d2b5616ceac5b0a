//! The member's one loop: what a step does with a batch of events.
//!
//! A step drains everything that waits, proposes it as one batch, and walks the consequences in one direction: ready ->
//! log writes and messages -> committed entries -> apply -> published state -> replies and watch events. It never waits for
//! the disk: the write-ahead log answers with [`Event::Persisted`], and the next step carries on from there.
//!
//! The parts of a member ([`Leases`], [`Proposals`], [`Checkpoints`] and the others) own what they need to decide, and know
//! nothing of the group. The modules below ask them, and act on the group and the state for them. What proposes something
//! returns that it did: only this file carries out what the group wants then.
//!
//! Invariants: applied <= committed <= last index. An entry is applied once, in order. A reply leaves only together
//! with, and is carried out after, the published state that contains its effect. Background slices run after the batch's
//! replies are made, and are bounded.

mod apply;
mod background;
mod catch_up;
mod commit_notice;
mod compare;
mod config;
mod failover;
mod history;
mod input;
mod leases;
mod propose;
mod publish;
mod reads;
mod room;
mod take_over;
mod transfer;

use std::collections::BTreeMap;
use std::sync::Arc;

use cetera_mvcc::EventRec;
use cetera_plant::{Bug, is_planted};
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::raftpb::{self, MessageType};
use cetera_raft::{Entry, Group, Ready, Role};
use cetera_state::State;

use self::publish::{Outlook, published_state};
use crate::checkpoints::Checkpoints;
use crate::compaction::Compaction;
use crate::event::{Effects, Event, Fatal};
use crate::evidence::Quarantine;
use crate::failover::Failover;
use crate::health::Health;
use crate::history::Peers;
use crate::leases::Leases;
use crate::log_writes::LogWrites;
use crate::plants;
use crate::proposals::Proposals;
use crate::published::{MemberProgress, Published};
use crate::read::Reads;
use crate::retention::Retention;
use crate::room::Room;
use crate::snapshot::{IncomingSnapshots, OutgoingSnapshots};
use crate::transfers::Transfers;

pub(crate) use self::config::Disk;
pub use self::config::NodeConfig;
pub use crate::health::Trust;

/// A member.
pub struct Node {
    config: NodeConfig,
    group: Group,
    state: State,
    mode: Mode,
    peers: Peers,
    /// The term in which this member last proposed an ID for its history.
    id_term: u64,

    /// The clock, when the group was told of it last, and what was applied then.
    now_ms: u64,
    ticked_ms: Option<u64>,
    applied_at_tick: u64,

    /// As seen last, to notice a change, and since when a leader is known, or none is.
    leadership: Leadership,
    leader_since_ms: u64,
    /// It led, and stood still for so long that others may have elected another leader: until it knows, writes wait. One
    /// that leads no more would lose them.
    unsure: bool,
    /// When other members were heard of last.
    heard_ms: BTreeMap<u64, u64>,
    transfers: Transfers,
    /// The leader transfers leadership to this member.
    told_to_stand: Option<raftpb::Message>,
    failover: Failover,
    /// When followers are told what is committed, if nothing carries it to them before.
    tell_ms: Option<u64>,

    proposals: Proposals,
    reads: Reads,
    leases: Leases,
    writes: LogWrites,
    /// Ordered, and not applied yet.
    committed: Option<Vec<Entry>>,

    health: Health,
    quarantine: Quarantine,
    compaction: Compaction,
    checkpoints: Checkpoints,
    retention: Retention,
    room: Room,
    outgoing: OutgoingSnapshots,
    incoming: IncomingSnapshots,

    published: Arc<Published>,
    /// Something changed that is to be published.
    dirty: bool,
    /// What was published of the other members last.
    progress: Arc<Vec<MemberProgress>>,
    /// Changes that watchers are to be told of.
    events: Vec<EventRec>,
    /// Another member's state became this one's in this step.
    state_replaced: bool,
}

/// Who leads, and what part this member plays.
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
    /// The log failed: nothing is acknowledged, no vote is given; reads that need neither go on.
    Failed,
    Stopped,
}

impl Node {
    /// A member that continues from its recovered state: `state` has applied what `group` was told is applied.
    ///
    /// # Errors
    /// The revision log failed.
    pub(crate) fn new(
        config: NodeConfig,
        mut group: Group,
        mut state: State,
        hard_state: raftpb::HardState,
        disk: Disk,
        now_ms: u64,
    ) -> Result<Self, Fatal> {
        let health = Health::new(disk.trust);
        let unapplied: Vec<_> =
            (state.applied_index() + 1..=group.last_index()).filter_map(|index| group.entry(index)).collect();
        let mut peers = Peers::new(disk.history, disk.history_file, &state, &unapplied);
        peers.decide_from_log(&state);
        group.bar(health.is_fenced());
        let outlook = Outlook {
            leader: group.leader(),
            leader_since_ms: now_ms,
            mode: Mode::Running,
            fenced: health.is_fenced(),
            progress: Arc::default(),
            history: peers.status(),
            unverified: Arc::default(),
        };
        let published = Arc::new(published_state(&config, &group, &mut state, outlook)?);
        let (member_id, nonce) = (config.member_id, config.nonce);
        Ok(Self {
            mode: Mode::Running,
            peers,
            id_term: 0,
            now_ms,
            ticked_ms: None,
            applied_at_tick: 0,
            leadership: Leadership::of(&group),
            leader_since_ms: now_ms,
            unsure: false,
            heard_ms: BTreeMap::new(),
            transfers: Transfers::default(),
            told_to_stand: None,
            failover: Failover::new(nonce ^ member_id),
            tell_ms: None,
            proposals: Proposals::new(member_id, nonce),
            reads: Reads::new(member_id, nonce),
            leases: Leases::new(nonce, config.request_timeout_ms()),
            writes: LogWrites::new(hard_state),
            committed: None,
            quarantine: Quarantine::new(health.is_fenced(), &state),
            health,
            compaction: Compaction::default(),
            checkpoints: Checkpoints::new(config.checkpoint_log_bytes, disk.replayed_bytes, disk.log),
            retention: Retention::new(disk.wal, disk.silent_bytes, disk.following_bytes),
            room: Room::new(config.room_below),
            outgoing: OutgoingSnapshots::new(member_id ^ nonce.rotate_left(21)),
            incoming: IncomingSnapshots::default(),
            published,
            dirty: false,
            progress: Arc::default(),
            events: Vec::new(),
            state_replaced: false,
            config,
            group,
            state,
        })
    }

    /// The state published last.
    pub fn published(&self) -> Arc<Published> {
        self.published.clone()
    }

    /// The replicated state, for checks.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Term, vote and commit index. For checks.
    pub fn hard_state(&self) -> raftpb::HardState {
        self.group.hard_state()
    }

    /// The log entry at `index`, if it is still kept in memory. For checks.
    pub fn log_entry(&self, index: u64) -> Option<Entry> {
        self.group.entry(index)
    }

    /// Whether there is nobody but this member, voter or learner: then the shell may sync the log on this thread.
    pub fn is_alone(&self) -> bool {
        self.group.is_alone()
    }

    /// Tells whether the disk is nearly full: then garbage is collected that would be left lying otherwise.
    pub fn set_short_of_room(&mut self, short: bool) {
        self.state.store_mut().set_short_of_room(short);
    }

    /// Starts an election at once; for a sole voter, which need not wait for anyone.
    pub fn campaign(&mut self) {
        self.group.campaign();
    }

    /// Takes all of `events` and returns what is to be done; does background slices, if there are any.
    ///
    /// # Errors
    /// [`Fatal`]: the member must stop; nothing more of it may be carried out.
    pub fn step(&mut self, events: &mut Vec<Event>) -> Result<Effects, Fatal> {
        let mut effects = Effects::default();
        self.begin(events, &mut effects)?;
        self.finish(&mut effects, true)?;
        Ok(effects)
    }

    /// The first half of a step: takes all of `events`, and orders log writes and messages. These may be taken out of
    /// `effects` and carried out before [`Node::finish`], which must follow: others wait for them, and nobody for what is
    /// applied meanwhile.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn begin(&mut self, events: &mut Vec<Event>, effects: &mut Effects) -> Result<(), Fatal> {
        assert!(self.committed.is_none(), "a step was begun before the last one was finished");
        for event in events.drain(..) {
            self.take(event, effects);
        }
        if !self.quarantine.is_pending()
            && let Some(message) = self.incoming.offer(&self.group, self.config.member_id, self.checkpoints.log())
        {
            self.group.step(message);
            self.advance(effects)?;
            // Unless it was taken it is of no use: its files go with it.
            self.incoming.drop_offered();
        }
        self.take_replacement(effects)?;
        // Who is to lead next does not send its proposals to who led before.
        if self.told_to_stand.is_none() {
            self.propose(effects);
        }
        // A single ready holds only so much of what is committed.
        while self.order(effects)? {}
        if self.tell_before_long(effects) {
            self.order(effects)?;
        }
        self.peers.save().map_err(fatal)
    }

    /// The second half: applies what is committed, and does all else. `slices`: also a piece of the background work; its
    /// answers should not stand behind one, but one must be done now and then while [`Effects::more`] says so.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn finish(&mut self, effects: &mut Effects, slices: bool) -> Result<(), Fatal> {
        self.advance(effects)?;
        self.stand_as_told();
        self.stand(effects);
        if self.propose_history_id() {
            self.advance(effects)?;
        }
        // What was held, if a leader was found just now.
        self.propose(effects);
        self.advance(effects)?;
        let (leader, transferring) = (self.leader(), self.group.transferring_to());
        self.transfers.settle(leader, self.config.member_id, transferring, self.now_ms, &mut effects.replies);
        if self.confirm_reads() {
            self.advance(effects)?;
        }
        let was_unsure = self.unsure;
        self.answer_reads(effects);
        if was_unsure && !self.unsure {
            self.propose(effects);
            self.advance(effects)?;
        }
        if self.expire_leases() {
            self.advance(effects)?;
        }
        if self.record_leases() {
            self.advance(effects)?;
        }
        self.exchange_leases(effects);
        if self.end_alarms() {
            self.advance(effects)?;
        }
        if self.tell_commit(effects) {
            self.advance(effects)?;
        }
        if self.compare_states(effects) {
            self.advance(effects)?;
        }
        if self.help_to_catch_up(effects) {
            self.advance(effects)?;
        }
        self.replace_states(effects)?;
        if slices {
            self.slices(effects)?;
        }
        self.background(effects)?;
        effects.tally.renewed = self.leases.take_renewed();
        self.settle_history()?;
        self.publish(effects)
    }

    /// Applies what is committed, and carries out every ready until the group is quiet: the first part of [`Node::finish`],
    /// by itself for who measures it.
    ///
    /// # Errors
    /// As [`Node::step`].
    pub fn advance(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        loop {
            self.apply_committed(effects)?;
            if !self.order(effects)? {
                break;
            }
        }
        self.notice_leadership(effects);
        Ok(())
    }

    /// Sees to what follows if role, term or leader changed.
    fn notice_leadership(&mut self, effects: &mut Effects) {
        let now = Leadership::of(&self.group);
        if now == self.leadership {
            return;
        }
        let is_new_leader = now.leader != self.leadership.leader;
        self.unsure = false;
        if now.role != Role::Leader {
            self.lead_no_more(effects);
        }
        if is_planted(Bug::ProposalSentAgain) && is_new_leader && now.leader != 0 {
            plants::propose_again(self.config.member_id, &self.proposals, &mut self.group);
        }
        self.reads.restart();
        if is_new_leader {
            self.leader_since_ms = self.now_ms;
        }
        self.leadership = now;
        self.dirty = true;
    }

    /// Orders what the group wants written and sent, and leaves what it has committed to be applied. Whether it wanted
    /// anything.
    fn order(&mut self, effects: &mut Effects) -> Result<bool, Fatal> {
        let ready = self.group.ready();
        let wants = ready.is_some();
        if let Some(ready) = ready {
            self.carry_out(ready, effects)?;
        }
        if let Some(why) = self.group.broken() {
            return Err(Fatal(why.to_owned()));
        }
        if self.mode != Mode::Running {
            // A member whose log failed must not vote or acknowledge: nothing of it reaches the others.
            effects.messages.clear();
            effects.snapshots.clear();
            effects.wal.clear();
        }
        Ok(wants)
    }

    fn carry_out(&mut self, mut ready: Ready, effects: &mut Effects) -> Result<(), Fatal> {
        // Durable before anything that says so.
        if let Some(metadata) = &ready.snapshot {
            self.take_over(metadata, effects)?;
        }
        effects.wal.extend(self.writes.write(&mut ready));
        for message in ready.messages {
            if message.r#type() == MessageType::MsgSnap {
                self.send_snapshot(message, effects);
            } else {
                self.send(message.to, Body::Raft(message), effects);
            }
        }
        for read in ready.reads {
            self.reads.confirmed(&read.context, read.index);
        }
        match &mut self.committed {
            Some(before) => before.extend(ready.committed),
            None => self.committed = Some(ready.committed),
        }
        Ok(())
    }

    /// The log failed and there are others: for them this member is gone, and it leads nobody.
    fn is_cut_off(&self) -> bool {
        self.mode == Mode::Failed && !self.group.is_sole_voter()
    }

    fn leader(&self) -> u64 {
        if self.is_cut_off() { 0 } else { self.group.leader() }
    }

    fn leads(&self) -> bool {
        self.group.role() == Role::Leader && !self.is_cut_off()
    }
}

/// Set in the request ids that fronts make, clear in the node's own, so that the two never meet.
pub const FRONT_REQUEST_BIT: u64 = 1 << 47;
/// What an entry costs in the log besides its data.
const ENTRY_LOG_OVERHEAD_BYTES: u64 = 32;

/// What an entry takes of the log, nearly.
pub(crate) fn log_bytes(entry: &Entry) -> u64 {
    entry.data.len() as u64 + ENTRY_LOG_OVERHEAD_BYTES
}

fn was_removed(state: &State, member: u64) -> bool {
    state.membership().removed().contains(&member)
}

/// Whether there is somebody who could lead and give `member` a state.
pub(crate) fn has_other_voter(state: &State, member: u64) -> bool {
    state.conf_state().voters.iter().any(|voter| *voter != member)
}

fn fatal(error: impl std::fmt::Display) -> Fatal {
    Fatal(error.to_string())
}
