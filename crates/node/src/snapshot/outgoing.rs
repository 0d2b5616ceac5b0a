//! Tracks which members need a snapshot, the snapshot available for them, and the transfers in progress.
//!
//! A snapshot is created when the first member needs one, and is reused for others while the write-ahead log still
//! continues from it. Its lifetime is limited, so that unlinked files are not held open forever. A failed transfer is
//! retried after a pause for as long as the member needs it.
//!
//! Two kinds of members need a snapshot: those that need entries that the log no longer has, and fenced members, which
//! the Raft group does not know about. A fenced member's log continues from its last checkpoint, so its snapshot must
//! not be older than that. The snapshot index must therefore be at least the leader's last index at the time the member
//! first reported being fenced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cetera_proto::ceterapb::HistoryStamp;
use cetera_proto::raftpb;
use cetera_raft::{Group, Progress};
use cetera_rng::Rng;

use super::{SnapshotFiles, SnapshotSend, id_of};
use crate::limits;

pub(crate) struct OutgoingSnapshots {
    /// Members for which the group requested a snapshot.
    wanted: BTreeSet<u64>,
    /// Fenced members.
    replacing: BTreeMap<u64, Replacing>,
    /// The current snapshot, and when it was last needed.
    current: Option<(Arc<SnapshotFiles>, u64)>,
    is_creating: bool,
    sending: BTreeMap<u64, Sending>,
    /// The earliest retry time for each member whose last transfer failed.
    pause_until_ms: BTreeMap<u64, u64>,
    /// Consecutive failed transfers, by member.
    failed: BTreeMap<u64, u32>,
    /// The earliest time for the next scrub of the revision log, however many transfers fail.
    next_scrub_ms: u64,
    /// Snapshot IDs are derived from this seed and the counter.
    seed: u64,
    count: u64,
}

/// The actions that result from [`OutgoingSnapshots::serve`].
#[derive(Default)]
pub(crate) struct Served {
    /// The transfers to report to the group, as (member, success).
    pub(crate) ended: Vec<(u64, bool)>,
    pub(crate) should_scrub: bool,
    /// A snapshot to offer to the group for these members.
    pub(crate) offer: Option<(raftpb::SnapshotMetadata, BTreeSet<u64>)>,
}

struct Replacing {
    /// The lowest acceptable snapshot index.
    floor: u64,
    /// Whether the member has reported being fenced since its last transfer started.
    wants_repair: bool,
}

/// A transfer in progress. Dropping it cancels the transfer in the shell.
struct Sending {
    id: u64,
    /// The snapshot's index.
    index: u64,
    /// The receiver had already reported this commit index, and then lost its unsynced data.
    claimed: bool,
    /// Whether the snapshot replaces a fenced member's state.
    replaces: bool,
    begun_ms: u64,
    until_ms: u64,
    cancelled: Arc<AtomicBool>,
    /// Whether the receiver has all the data and only needs to install it.
    arrived: bool,
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Release);
    }
}

impl OutgoingSnapshots {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            wanted: BTreeSet::new(),
            replacing: BTreeMap::new(),
            current: None,
            is_creating: false,
            sending: BTreeMap::new(),
            pause_until_ms: BTreeMap::new(),
            failed: BTreeMap::new(),
            next_scrub_ms: 0,
            seed,
            count: 0,
        }
    }

    /// Reviews the transfers, and adds the members for which the group has just `requested` a snapshot. Unless this
    /// member `may_send` its state, all transfers and requests end.
    pub(crate) fn serve(&mut self, requested: Vec<u64>, may_send: bool, group: &Group, now_ms: u64) -> Served {
        let mut served = Served::default();
        if may_send {
            self.wanted.extend(requested);
            if !self.sending.is_empty() {
                served.ended = self.review(&group.progress(), now_ms);
            }
            served.should_scrub = self.should_scrub(now_ms);
        } else {
            self.stop();
        }
        self.expire_current(group.first_index(), now_ms);
        if self.is_wanted() {
            served.offer = self.take_offer(&group.conf_state(), now_ms);
        }
        served
    }

    /// Updates the set of fenced members, of which `needs_repair` have just reported. Newly fenced members need a
    /// snapshot at `floor` or later. Cancels the transfers to members that are no longer fenced.
    pub(crate) fn replace(&mut self, fenced: &BTreeSet<u64>, needs_repair: &[u64], floor: u64) {
        self.replacing.retain(|member, _| fenced.contains(member));
        for member in needs_repair {
            self.replacing.entry(*member).or_insert(Replacing { floor, wants_repair: true }).wants_repair = true;
        }
        for (to, _) in self.sending.extract_if(.., |to, it| it.replaces && !fenced.contains(to)) {
            self.failed.remove(&to);
        }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        !self.wanted.is_empty() || !self.replacing.is_empty()
    }

    /// Cancels all transfers and requests, because this member is not the leader or cannot be trusted.
    fn stop(&mut self) {
        self.sending.clear();
        self.failed.clear();
        self.wanted.clear();
        self.replacing.clear();
    }

    /// Returns the current snapshot's metadata and the members to offer it to, or `None` if there is no snapshot.
    /// Requests for members not in `members` are dropped. Members added after the snapshot was created wait for the
    /// next one.
    fn take_offer(
        &mut self,
        members: &raftpb::ConfState,
        now_ms: u64,
    ) -> Option<(raftpb::SnapshotMetadata, BTreeSet<u64>)> {
        self.pause_until_ms.retain(|_, until_ms| *until_ms > now_ms);
        // The group repeats a dropped request when the member next responds.
        self.wanted.retain(|member| !self.pause_until_ms.contains_key(member) && has(members, *member));
        let (files, used_ms) = self.current.as_mut()?;
        *used_ms = now_ms;
        let metadata = files.metadata.clone();
        let knows = metadata.conf_state.clone().unwrap_or_default();
        let (now, later) = std::mem::take(&mut self.wanted).into_iter().partition(|member| has(&knows, *member));
        self.wanted = later;
        Some((metadata, now))
    }

    /// Returns the fenced members that can be sent the current snapshot now. Each counts as served until it reports
    /// again.
    fn take_replacements(&mut self, members: &raftpb::ConfState, now_ms: u64) -> Vec<(u64, Arc<SnapshotFiles>)> {
        let mut served = Vec::new();
        let Some((files, used_ms)) = &mut self.current else { return served };
        for (&to, it) in &mut self.replacing {
            let may_be_sent = !self.sending.contains_key(&to) && !self.pause_until_ms.contains_key(&to);
            if it.wants_repair && has(members, to) && may_be_sent && files.metadata.index >= it.floor {
                *used_ms = now_ms;
                it.wants_repair = false;
                served.push((to, files.clone()));
            }
        }
        served
    }

    /// Returns whether to start a checkpoint, because a waiting member could use a new snapshot at index `applied`. The
    /// next checkpoint then becomes one.
    pub(crate) fn request_checkpoint(&mut self, members: &raftpb::ConfState, applied: u64) -> bool {
        let waits = |(to, it): (&u64, &Replacing)| {
            let may_be_sent = !self.sending.contains_key(to) && !self.pause_until_ms.contains_key(to);
            it.wants_repair && has(members, *to) && may_be_sent && it.floor <= applied
        };
        let is_needed = !self.wanted.is_empty() || self.replacing.iter().any(waits);
        self.is_creating |= is_needed;
        is_needed
    }

    /// Returns the ID for the snapshot of the next checkpoint, if one was requested.
    pub(crate) fn next_id(&mut self) -> Option<u64> {
        if !self.is_creating {
            return None;
        }
        self.count += 1;
        Some(Rng::new(self.seed ^ self.count << 48).next_u64())
    }

    /// Records that a checkpoint finished or failed.
    pub(crate) fn on_created(&mut self, files: Option<Arc<SnapshotFiles>>, now_ms: u64) {
        let wanted = std::mem::take(&mut self.is_creating);
        if let Some(files) = files {
            self.current = Some((files, now_ms));
        } else if wanted {
            let until_ms = now_ms + limits::SNAPSHOT_RETRY_MS;
            let members = std::mem::take(&mut self.wanted);
            self.pause_until_ms.extend(members.into_iter().map(|member| (member, until_ms)));
            self.pause_until_ms.extend(self.replacing.keys().map(|member| (*member, until_ms)));
        }
    }

    /// Drops the current snapshot, because this member's state was replaced.
    pub(crate) fn drop_current(&mut self) {
        self.current = None;
    }

    /// Drops the current snapshot if it exceeds `bytes` and no transfer needs it. A later one may be smaller.
    pub(crate) fn drop_if_larger(&mut self, bytes: u64) {
        if self.sending.is_empty() && self.wanted.is_empty() {
            self.current.take_if(|(it, _)| it.files.iter().map(|(file, _)| file.bytes).sum::<u64>() > bytes);
        }
    }

    /// Drops the current snapshot if it has been unused for a while, or if the log, which starts at `first_index`, no
    /// longer continues from it.
    fn expire_current(&mut self, first_index: u64, now_ms: u64) {
        let Some((files, used_ms)) = &mut self.current else { return };
        if !self.sending.is_empty() {
            *used_ms = now_ms;
        }
        let is_continuous = files.metadata.index + 1 >= first_index;
        if !is_continuous || now_ms >= *used_ms + limits::SNAPSHOT_REUSE_MS {
            self.current = None;
        }
    }

    /// Returns each member that is receiving a snapshot in order to catch up, and the snapshot's index.
    pub(crate) fn receivers(&self) -> impl Iterator<Item = (u64, u64)> {
        self.sending.iter().filter(|(_, sending)| !sending.replaces).map(|(to, sending)| (*to, sending.index))
    }

    /// Returns the snapshot indexes from which receivers will resume.
    pub(crate) fn indexes(&self) -> impl Iterator<Item = u64> {
        let sent = self.sending.values().map(|sending| sending.index);
        sent.chain(self.current.iter().map(|(files, _)| files.metadata.index))
    }
}

impl OutgoingSnapshots {
    /// Starts the transfer that the group's `message` announces, unless that snapshot has been dropped.
    pub(crate) fn start(
        &mut self,
        message: raftpb::Message,
        history: HistoryStamp,
        group: &Group,
        now_ms: u64,
    ) -> Option<SnapshotSend> {
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        let index = metadata.map_or(0, |metadata| metadata.index);
        let (files, _) = self.current.clone().filter(|(files, _)| files.metadata.index == index)?;
        Some(self.send(files, message, history, false, group, now_ms))
    }

    /// Starts the transfers from this member to the fenced members that can use the current snapshot.
    pub(crate) fn start_repairs(
        &mut self,
        from: u64,
        history_for: impl Fn(u64) -> HistoryStamp,
        group: &Group,
        now_ms: u64,
    ) -> Vec<SnapshotSend> {
        let mut started = Vec::new();
        for (to, files) in self.take_replacements(&group.conf_state(), now_ms) {
            let snapshot = Some(raftpb::Snapshot { metadata: Some(files.metadata.clone()), ..Default::default() });
            let mut message = raftpb::Message { from, to, term: group.term(), snapshot, ..Default::default() };
            message.set_type(raftpb::MessageType::MsgSnap);
            started.push(self.send(files, message, history_for(to), true, group, now_ms));
        }
        started
    }

    fn send(
        &mut self,
        files: Arc<SnapshotFiles>,
        message: raftpb::Message,
        history: HistoryStamp,
        replaces: bool,
        group: &Group,
        now_ms: u64,
    ) -> SnapshotSend {
        let cancelled = Arc::new(AtomicBool::new(false));
        let index = files.metadata.index;
        let sending = Sending {
            id: id_of(&files, replaces),
            index,
            claimed: group.progress().iter().any(|it| it.member == message.to && it.committed >= index),
            replaces,
            begun_ms: now_ms,
            until_ms: now_ms + limits::SNAPSHOT_SEND_MS_MAX,
            cancelled: cancelled.clone(),
            arrived: false,
        };
        self.sending.insert(message.to, sending);
        SnapshotSend { files, message, resync: replaces, history, cancelled }
    }

    /// Records the end of a transfer. Returns the result to report to the group, if it is already final.
    pub(crate) fn sent(&mut self, to: u64, id: u64, ok: bool, is_etcd: bool, now_ms: u64) -> Option<bool> {
        let sending = self.sending.get_mut(&to).filter(|sending| sending.id == id)?;
        if !ok {
            self.fail(to, now_ms);
            return Some(false);
        }
        if is_etcd && !sending.replaces {
            // etcd closes its connections when it installs a snapshot, which can lose the acknowledgement, and its
            // heartbeat responses carry no commit index. The group therefore probes it, as etcd's leader does.
            self.sending.remove(&to);
            self.failed.remove(&to);
            return Some(true);
        }
        // The transfer is complete only when the receiver's log continues from it or the receiver is no longer fenced.
        sending.arrived = true;
        // A replacement state must also catch up on the entries written during the transfer.
        let took_ms = if sending.replaces { now_ms - sending.begun_ms } else { 0 };
        sending.until_ms = now_ms + took_ms.max(limits::SNAPSHOT_INSTALL_MS_MAX);
        None
    }

    /// Fails the transfer to a member whose process has exited, losing what it had received. Returns whether there was
    /// one, which must be reported to the group.
    pub(crate) fn receiver_gone(&mut self, member: u64, now_ms: u64) -> bool {
        let was_sent = self.sending.contains_key(&member);
        if was_sent {
            self.fail(member, now_ms);
        }
        was_sent
    }

    /// Removes the transfers that are complete, no longer needed or timed out. Returns the results to report to the
    /// group, as (member, success).
    ///
    /// The acknowledgement of an installed snapshot may be lost. Heartbeat responses then prove the installation,
    /// because the receiver could not otherwise have such a high commit index.
    fn review(&mut self, progress: &[Progress], now_ms: u64) -> Vec<(u64, bool)> {
        let waiting = |to: u64| progress.iter().find(|it| it.member == to && it.in_snapshot);
        let Self { sending, failed, .. } = self;
        sending.retain(|to, it| {
            let waits = it.replaces || waiting(*to).is_some();
            if !waits && it.arrived {
                failed.remove(to);
            }
            waits
        });
        let has_it =
            |to: u64, it: &Sending| !it.claimed && waiting(to).is_some_and(|knows| knows.committed >= it.index);
        let there = sending.extract_if(.., |to, it| has_it(*to, it)).map(|(to, _)| (to, true));
        let mut ended: Vec<(u64, bool)> = there.collect();
        for (to, _) in &ended {
            failed.remove(to);
        }
        let late = sending.iter().filter(|(_, it)| it.until_ms <= now_ms).map(|(to, _)| *to);
        for to in late.collect::<Vec<_>>() {
            self.fail(to, now_ms);
            ended.push((to, false));
        }
        ended
    }

    /// Returns whether to scrub the revision log now. The sender does not verify its files but receivers do, so
    /// repeated failures may indicate local corruption.
    fn should_scrub(&mut self, now_ms: u64) -> bool {
        let fails = self.failed.values().any(|times| *times >= limits::SNAPSHOT_FAILURES);
        let is_due = now_ms >= self.next_scrub_ms && fails;
        if is_due {
            self.failed.clear();
            self.next_scrub_ms = now_ms + limits::SCRUB_INTERVAL_MS;
        }
        is_due
    }

    fn fail(&mut self, to: u64, now_ms: u64) {
        *self.failed.entry(to).or_default() += 1;
        if let Some(sending) = self.sending.remove(&to)
            && sending.replaces
            && sending.arrived
        {
            // The receiver could not use this snapshot, so the next one must be newer.
            self.replacing.remove(&to);
        }
        self.postpone(to, now_ms);
    }

    /// Starts no transfer to this member for a while.
    pub(crate) fn postpone(&mut self, to: u64, now_ms: u64) {
        self.pause_until_ms.insert(to, now_ms + limits::SNAPSHOT_RETRY_MS);
    }
}

fn has(members: &raftpb::ConfState, member: u64) -> bool {
    members.voters.contains(&member) || members.learners.contains(&member)
}
