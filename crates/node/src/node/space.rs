//! Connects the loop to [`crate::space`]: keeps this member's account, and asks it before writes enter the log.

use std::collections::{BTreeMap, VecDeque};

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::{Refusal, Room, peer_message::Body};
use cetera_proto::raftpb::{self, EntryType, MessageType};
use cetera_state::{Footprint, request_id};

use super::{Mode, Node};
use crate::event::{Effects, Rejection};
use crate::job::Job;
use crate::limits;
use crate::proposals::Queued;
use crate::replies::reject_all;
use crate::space::DiskSpace;
use crate::space::account::Account;
use crate::space::admission::{Admission, InFlight};
use crate::standing::Standing;

/// The least time before a member that has halted for lack of space restarts.
const REOPEN_DELAY_MS: u64 = 2_000;

pub(super) struct Space {
    pub(super) account: Account,
    /// This member's room as of the last step, and the last report of each other member that sends them.
    pub(super) own: Room,
    others: BTreeMap<u64, Room>,
    in_flight: InFlight,
    /// The append that this follower has no room for.
    declined: Option<Append>,
    /// The most uncommitted bytes, so that a burst cannot overrun a tight volume between two reports.
    pub(super) window: usize,
    /// See [`crate::published::Facts::voters_quota`].
    pub(super) voters_quota: Option<(u64, u64)>,
    /// When the member halted because a write that cannot be retried found no space.
    halted_ms: Option<u64>,
    /// That write was the installation of a snapshot, so the group's output no longer follows from the state.
    pub(super) has_missed_snapshot: bool,
}

#[derive(Copy, Clone)]
struct Append {
    /// The term and the last index of the log when it arrived.
    position: (u64, u64),
    footprint: Footprint,
    log_bytes: u64,
}

impl Space {
    pub(super) fn new(account: Account) -> Self {
        Self {
            own: account.room(),
            account,
            others: BTreeMap::new(),
            in_flight: InFlight::default(),
            declined: None,
            window: usize::MAX,
            voters_quota: None,
            halted_ms: None,
            has_missed_snapshot: false,
        }
    }

    /// Returns the report for a message. Appends are frequent, so they carry one only while the disk is tight.
    pub(super) fn report(&self, body: Option<&Body>) -> Option<Room> {
        (!is_append(body) || self.own.put_bytes < 2 * self.account.budget.base).then_some(self.own)
    }

    pub(super) fn reported(&mut self, member: u64, room: Option<Room>, body: Option<&Body>) {
        match room {
            Some(room) => _ = self.others.insert(member, room),
            None if !is_append(body) => _ = self.others.remove(&member),
            None => {}
        }
    }

    /// Returns whether this member has used so much of its reserve that another should lead.
    pub(super) fn is_running_out(&self) -> bool {
        self.own.put_bytes == 0
            && (self.own.entry_bytes < self.account.budget.store_segment
                || self.account.log_room() < self.account.budget.wal_segment
                || self.account.owes_checkpoint
                || self.account.is_log_volume_exhausted())
    }

    pub(super) fn can_reopen(&self, now_ms: u64) -> bool {
        self.halted_ms.is_some_and(|at_ms| now_ms >= at_ms + REOPEN_DELAY_MS && self.account.can_write())
    }
}

fn is_append(body: Option<&Body>) -> bool {
    use MessageType::{MsgApp, MsgAppResp, MsgProp};
    matches!(body, Some(Body::Raft(message)) if matches!(message.r#type(), MsgApp | MsgAppResp | MsgProp))
}

fn request_of(entry: &raftpb::Entry) -> &[u8] {
    if entry.r#type() == EntryType::EntryNormal { &entry.data } else { &[] }
}

fn rejection_of(write: Footprint) -> Rejection {
    if write.growth > 0 { Rejection::NoSpace } else { Rejection::NoSpaceToDelete }
}

impl Node {
    pub(crate) fn account(&mut self) -> &mut Account {
        &mut self.space.account
    }

    /// Returns whether this member's own disk has no room for puts.
    pub(crate) fn is_full(&self) -> bool {
        self.disks.is_full
    }

    /// Returns whether the others commit entries that this member has no room for, so that its reads would time out.
    pub(super) fn is_left_behind(&self) -> bool {
        self.space.own.is_behind
            && self.leader() != 0
            && self.now_ms >= self.leader_since_ms + self.config.election_ms
            && self.confirmations.is_behind(self.now_ms)
    }

    /// Returns why this member rejects writes that its write-ahead log has no space for.
    pub(crate) fn log_rejection(&self) -> Rejection {
        if self.space.own.is_behind { Rejection::Behind } else { Rejection::NoSpace }
    }

    /// Reports the free space above the reserve on the write-ahead log's disk, and whether the store's disk is nearly
    /// full. If it is, the node reclaims space that it would otherwise leave.
    pub fn set_disk_space(&mut self, wal_spare_bytes: i64, is_low: bool) {
        self.retention.set_sizes(wal_spare_bytes, self.state.store().log().live_bytes());
        self.checkpoints.set_log_capacity(self.retention.capacity_bytes());
        self.state.store_mut().set_low_on_space(is_low);
    }

    pub(super) fn disk_measured(&mut self, space: &DiskSpace, effects: &mut Effects) {
        let account = &mut self.space.account;
        let was_short = !account.is_measured_above_reserve();
        account.measured(space, self.now_ms);
        account.budget.checkpoint_growth = self.checkpoints.growth(&self.state);
        // Puts wait for the checkpoint. Under a quota, the measurement does not change, and the pause runs its course.
        if account.owes_checkpoint && was_short && account.is_measured_above_reserve() {
            self.checkpoints.end_pause();
        }
        self.update_room();
        let spare_bytes = self.space.account.spare();
        self.set_disk_space(self.space.account.wal_spare(), spare_bytes == 0);
        self.checkpoints.set_rank(self.state.members().iter().filter(|it| it.id < self.config.member_id).count());
        let allowance = self.checkpoints.retired_allowance(&self.published.view, spare_bytes);
        self.state.store_mut().log_mut().allow_retired(allowance);
        self.lose_directory(space.loss, effects);
        if self.mode != Mode::Running || self.health.is_fenced() {
            return;
        }
        if self.space.account.take_ballast_due() {
            let (bytes, seed) = (self.space.account.budget.ballast(), self.config.nonce ^ self.now_ms);
            effects.jobs.push(Job::HoldSpace { bytes, seed });
        }
        let log_bytes = self.retention.wal().stored_bytes_from(1);
        if self.space.account.take_rescue_due(log_bytes, || self.state.store().log().garbage_bytes()) {
            effects.jobs.push(Job::ReleaseSpace { kept_bytes: self.space.account.budget.ballast() / 2 });
        }
    }

    /// Brings the account up to date with the store, and passes its limits to the background work.
    pub(super) fn update_room(&mut self) {
        let is_blocked = self.space.account.is_log_blocked() && !self.leads() && self.others_have_room();
        let (account, store, index) = (&mut self.space.account, self.state.store(), self.state.applied_index());
        account.update(store.log().usage(), self.state.leased_tombstone_bytes(), store.compacted());
        let retired_bytes = store.log().retired_bytes();
        let is_copying = self.checkpoints.is_rewriting() || retired_bytes > 0;
        account.set_work(self.checkpoints.is_in_progress(), is_copying, self.now_ms);
        if index > self.space.own.index && !self.health.is_fenced() {
            // A member that applies entries needs no snapshot.
            account.snapshot_need.set(0);
        }
        let room = account.room();
        let is_behind =
            is_blocked || self.space.declined.is_some() || room.snapshot_lacks_bytes > 0 && !self.health.is_fenced();
        let (quota_bytes, snapshot_bytes) = (self.config.quota_bytes, self.space.own.snapshot_bytes);
        self.space.own = Room { index, is_behind, quota_bytes, snapshot_bytes, ..room };
        let was_full = std::mem::replace(&mut self.disks.is_full, room.put_bytes == 0 || is_behind);
        self.checkpoints.set_interval_max(account.checkpoint_interval());
        self.state.store_mut().log_mut().set_allowance(account.allowance(retired_bytes));
        // A stall that outlasted the lack of space would be reported as a disk that hangs.
        if was_full && !self.disks.is_full {
            self.review_stall();
        }
    }

    /// Acts on the other members' reports. Called on every tick.
    pub(super) fn review_space(&mut self) {
        let position = (self.group.term(), self.group.last_index());
        self.space.declined =
            self.space.declined.filter(|it| it.position == position && !self.has_room_for(it, self.own_room()));
        let leader = self.group.leader();
        self.space.others.retain(|member, _| *member == leader || self.state.membership().get(*member).is_some());
        let rooms = self.other_voters().filter_map(|voter| self.space.others.get(&voter));
        let reported = rooms.filter(|room| !room.is_behind).map(|room| room.index).fold(self.space.own.index, u64::min);
        self.space.in_flight.release(reported);
        self.space.in_flight.truncate(position.1);
        self.space.voters_quota = self.voters_quota();
        let budget = self.space.account.budget;
        let window = self.admission().filter(|it| it.put > 0).map(|it| it.entry.min(it.put + budget.base) / 4);
        self.space.window = window.map_or(usize::MAX, |bytes| bytes.max(budget.grace()) as usize);
        let bytes = || self.state.store().log().disk_bytes() + budget.checkpoints / 2;
        if self.space.account.spare() == 0 {
            // A snapshot that is kept for reuse would hold on to the segments that reclamation has removed.
            self.outgoing.drop_if_larger(bytes() + budget.wal_segment);
        }
        self.space.own.snapshot_bytes = 0;
        for (&member, room) in self.space.others.iter().filter(|(_, room)| room.snapshot_lacks_bytes > 0) {
            // A new snapshot takes less space than the refused one and the entries after it, which the member would
            // write to both of its logs.
            self.outgoing.drop_if_larger(0);
            if bytes() > room.entry_bytes {
                self.outgoing.postpone(member, self.now_ms);
            }
            // Without another offer, the member would not learn that the store has grown.
            self.space.own.snapshot_bytes = bytes() + budget.checkpoint_growth;
        }
        self.space.account.next_snapshot_bytes = self.space.others.get(&leader).map_or(0, |room| room.snapshot_bytes);
    }

    /// Returns the other voters that are running.
    fn other_voters(&self) -> impl Iterator<Item = u64> {
        let recent = self.contacts.recent(limits::REPORT_STALE_MS, self.now_ms);
        recent.filter(|id| self.state.membership().get(*id).is_some_and(|member| !member.is_learner))
    }

    /// Returns whether puts can continue without this member's disk.
    pub(super) fn others_have_room(&self) -> bool {
        self.other_voters().filter(|voter| self.disks.of(*voter).is_none_or(|disk| !disk.is_full)).count()
            >= self.quorum()
    }

    /// Returns whether this member has a leader, or is in contact with a quorum that has no space to elect one.
    pub(super) fn has_rejoined(&self) -> bool {
        let voters = || self.other_voters().count() + usize::from(!self.published.is_learner);
        self.leader() != 0
            || matches!(self.standing, Standing::Current | Standing::Behind)
                && voters() >= self.quorum()
                && !self.others_have_room()
    }

    fn quorum(&self) -> usize {
        self.state.members().iter().filter(|member| !member.is_learner).count() / 2 + 1
    }

    fn voters_quota(&self) -> Option<(u64, u64)> {
        let room = |id| if id == self.config.member_id { Some(&self.space.own) } else { self.space.others.get(&id) };
        let quota = |id| Some((room(id)?.quota_bytes.unwrap_or(u64::MAX), id));
        let voters = self.state.conf_state().voters;
        let mut quotas: Vec<_> = voters.iter().copied().filter_map(quota).collect();
        quotas.sort_unstable();
        // The voters that have not reported may have larger ones.
        quotas.get(voters.len().checked_sub(self.quorum())?).copied()
    }

    /// Returns the room for new writes, or `None` if the leader decides. Under a leader that reports no room, each
    /// member checks its own.
    fn admission(&self) -> Option<Admission> {
        if !self.leads() && self.space.others.contains_key(&self.group.leader()) {
            return None;
        }
        let own = self.own_room();
        if !self.leads() || self.published.is_alone || is_injected(Bug::LeaderChecksOwnDisk) {
            return Some(own);
        }
        let left = |voter| match self.space.others.get(&voter) {
            Some(room) => self.space.in_flight.left_of(room),
            None if is_injected(Bug::UnknownBudgetBlocksWrites) => Admission::default(),
            None => Admission::UNKNOWN,
        };
        let mut running: Vec<_> = self.other_voters().map(left).chain([own]).collect();
        let mut admission = Admission::of_quorum(own, &mut running, self.quorum());
        admission.put = admission.put.min(self.space.account.log_room());
        if is_injected(Bug::ReplicaBlocksWrites) {
            admission.put =
                self.state.conf_state().learners.into_iter().map(|id| left(id).put).fold(admission.put, u64::min);
        }
        Some(admission)
    }

    /// Takes the room for a request, and adds its footprint to `admitted`.
    fn admit(&self, request: &[u8], admission: &mut Admission, admitted: &mut Footprint) -> Result<(), Rejection> {
        let write = self.state.footprint(request, admission.negligible());
        let fits = admission.admit(write, &self.space.account.budget, self.published.db_bytes);
        fits.then(|| admitted.include(write)).ok_or(rejection_of(write))
    }

    /// Rejects the local writes that do not fit, and returns the footprint of the rest.
    pub(super) fn admit_local(&mut self, writes: &mut VecDeque<Queued>, effects: &mut Effects) -> Footprint {
        let mut admitted = Footprint::default();
        let Some(mut admission) = writes.front().and_then(|_| self.admission()) else { return admitted };
        for _ in 0..writes.len() {
            let write = writes.pop_front().expect("it was counted");
            match self.admit(&write.proposal.request, &mut admission, &mut admitted) {
                Ok(()) => writes.push_back(write),
                Err(rejection) => {
                    reject_all(self.proposals.discard([write]), rejection, &mut effects.replies);
                    // No result will arrive to prompt the step that takes the next held writes.
                    effects.wake_ms = Some(self.now_ms);
                }
            }
        }
        admitted
    }

    /// Like [`Node::admit_local`], for forwarded writes. The refusal is broadcast, because their sender may not be
    /// their proposer. On etcd, they time out.
    pub(super) fn admit_forwarded(&mut self, entries: &mut Vec<raftpb::Entry>, effects: &mut Effects) -> Footprint {
        let (mut admitted, mut refusal) = (Footprint::default(), Refusal::default());
        let Some(mut admission) = self.admission().filter(|_| self.leads()) else { return admitted };
        entries.retain(|entry| {
            let request = request_of(entry);
            let Err(rejection) = self.admit(request, &mut admission, &mut admitted) else { return true };
            let ids = if rejection == Rejection::NoSpace { &mut refusal.puts } else { &mut refusal.deletes };
            ids.extend(request_id(request));
            false
        });
        if refusal != Refusal::default() {
            self.space.others.keys().for_each(|to| self.send(*to, Body::Refusal(refusal.clone()), effects));
            self.on_refusal(refusal, effects);
        }
        admitted
    }

    pub(super) fn on_refusal(&mut self, Refusal { puts, deletes }: Refusal, effects: &mut Effects) {
        for (ids, rejection) in [(puts, Rejection::NoSpace), (deletes, Rejection::NoSpaceToDelete)] {
            reject_all(ids.into_iter().filter_map(|id| self.proposals.refused(id)), rejection, &mut effects.replies);
        }
    }

    /// Records the footprint of the entries after `last_index`, if the log has taken any.
    pub(super) fn note_appended(&mut self, last_index: u64, footprint: Footprint) {
        if self.group.last_index() > last_index {
            self.space.in_flight.appended(self.group.last_index(), footprint);
        }
    }

    /// Passes the entries that fit to the group. The rest are dropped as if they were lost, and so is the whole append
    /// while the disk is slow.
    pub(super) fn take_append(&mut self, mut message: raftpb::Message) {
        // The leader's checks for lost entries, which have no commit index, would make it send them again.
        let is_blocked = self.backlog_room() == 0 || self.space.declined.is_some();
        if is_blocked && (!message.entries.is_empty() || message.commit == 0) {
            return;
        }
        let position @ (term, last_index) = (self.group.term(), self.group.last_index());
        let (room, mut taken) = (self.own_room(), Append { position, footprint: Footprint::default(), log_bytes: 0 });
        let follows = message.term >= term && message.index <= last_index;
        for (at, entry) in message.entries.iter().enumerate().filter(|(_, it)| follows && it.index > last_index) {
            let footprint = self.state.footprint(request_of(entry), room.negligible());
            let mut append = Append { log_bytes: taken.log_bytes + entry.data.len() as u64, ..taken };
            append.footprint.include(footprint);
            // Applying the earlier entries may show that this one deletes less, or may free space.
            let is_next = entry.index == self.state.applied_index() + 1;
            let lacks_room = footprint.bytes() > 0 && !self.has_room_for(&append, room);
            // A member that reclaims more slowly than the others must not spend the room for that on tombstones.
            let waits = footprint.tombstones > self.space.account.budget.grace()
                && append.footprint.tombstones > room.delete
                && (!is_next || self.is_reclaiming())
                && !self.is_needed();
            if lacks_room || waits {
                self.space.declined = (lacks_room && is_next).then_some(append);
                if at == 0 {
                    return;
                }
                message.entries.truncate(at);
                break;
            }
            taken = append;
        }
        self.group.step(message);
        self.note_appended(last_index, taken.footprint);
    }

    fn own_room(&self) -> Admission {
        self.space.in_flight.left_of(&Room { is_behind: false, ..self.space.own })
    }

    /// A voter that the quorum needs takes whatever its log and its memory can hold. Otherwise, the puts that were in
    /// flight when the disks filled up would block the deletes, and a new leader's reads.
    fn has_room_for(&self, append: &Append, own: Admission) -> bool {
        let is_logged = append.footprint.growth == 0 || append.log_bytes <= self.space.account.log_room();
        is_logged && (own.holds(append.footprint) || self.is_needed())
    }

    fn is_needed(&self) -> bool {
        let follows = |voter: &u64| {
            *voter == self.group.leader()
                || self.space.others.get(voter).is_none_or(|room| !room.is_behind && room.entry_bytes > 0)
        };
        !self.published.is_learner
            && self.other_voters().filter(follows).count() < self.quorum()
            && self.state.store().log().unwritten_bytes() < self.config.backlog_bytes as u64
    }

    fn is_reclaiming(&self) -> bool {
        let account = &self.space.account;
        self.has_slices() || account.is_changing(self.now_ms) && !account.owes_checkpoint
    }

    /// Stops acknowledging and voting until the shell restarts this member, which it does once there is space.
    pub(super) fn halt_for_space(&mut self, effects: &mut Effects) {
        self.space.halted_ms.get_or_insert(self.now_ms);
        self.disks.awaits_space = true;
        self.halt(Mode::Failed, effects);
    }
}
