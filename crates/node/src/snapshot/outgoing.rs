//! Which members need a snapshot, which one is at hand for them, and how its sending goes.
//!
//! A snapshot is a checkpoint made when the first member needs it, and serves every other one that needs it while the
//! write-ahead log still goes on from it. It is bounded in time, so that files nobody names any more are not kept for ever;
//! what fails is tried again after a pause, for as long as it is wanted.
//!
//! Two kinds of members need one: those to whom the group has no entries to send any more, and those that said that their
//! state is wrong. Of the second kind the group knows nothing. Any snapshot will do for them that is not older than the last
//! checkpoint of its receiver, which its log goes on from: so it must be of the end of the leader's log as it was when the
//! member first said so, or later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cetera_proto::ceterapb::HistoryStamp;
use cetera_proto::raftpb;
use cetera_raft::Progress;
use cetera_rng::Rng;

use super::{SnapshotFiles, SnapshotSend, id_of};
use crate::limits;

/// See the module.
pub(crate) struct OutgoingSnapshots {
    /// Members the group wants to send one to.
    wanted: BTreeSet<u64>,
    /// Members whose state is wrong.
    replacing: BTreeMap<u64, Replacing>,
    /// The one that is at hand, and when it was last needed.
    made: Option<(Arc<SnapshotFiles>, u64)>,
    /// One is being made.
    making: bool,
    sending: BTreeMap<u64, Sending>,
    /// Members whose last one failed: no other before.
    pause_until_ms: BTreeMap<u64, u64>,
    /// How many sendings in a row came to nothing, by member.
    failed: BTreeMap<u64, u32>,
    /// However many fail, the revision log is not looked through before.
    look_from_ms: u64,
    /// Ids are drawn from this, and from how many there were.
    seed: u64,
    count: u64,
}

/// A member whose state is wrong.
struct Replacing {
    /// Lowest index of a snapshot that will do.
    floor: u64,
    /// It was heard of since it was last sent something.
    asks: bool,
}

/// A snapshot on its way. Dropping it has the shell stop.
struct Sending {
    id: u64,
    /// Of the snapshot.
    index: u64,
    /// Its receiver said before that it knows as much: it lost what it had not written yet.
    claimed: bool,
    /// It is for a state that is wrong.
    replaces: bool,
    begun_ms: u64,
    until_ms: u64,
    cancelled: Arc<AtomicBool>,
    /// It is all there; what is left is to take it over.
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
            made: None,
            making: false,
            sending: BTreeMap::new(),
            pause_until_ms: BTreeMap::new(),
            failed: BTreeMap::new(),
            look_from_ms: 0,
            seed,
            count: 0,
        }
    }

    /// The group wants to send these members one.
    pub(crate) fn want(&mut self, members: Vec<u64>) {
        self.wanted.extend(members);
    }

    /// Of the members in `fenced`, whose state is wrong, `asking` said so just now. A snapshot from `floor` on will do for
    /// those that are new among them. What is sent to members whose state is right again ends.
    pub(crate) fn replace(&mut self, fenced: &BTreeSet<u64>, asking: &[u64], floor: u64) {
        self.replacing.retain(|member, _| fenced.contains(member));
        for member in asking {
            self.replacing.entry(*member).or_insert(Replacing { floor, asks: true }).asks = true;
        }
        for (to, _) in self.sending.extract_if(.., |to, it| it.replaces && !fenced.contains(to)) {
            self.failed.remove(&to);
        }
    }

    /// Whether anybody needs one.
    pub(crate) fn is_wanted(&self) -> bool {
        !self.wanted.is_empty() || !self.replacing.is_empty()
    }

    /// This member does not lead, or is not to be trusted: nobody gets anything from it.
    pub(crate) fn stop(&mut self) {
        self.sending.clear();
        self.failed.clear();
        self.wanted.clear();
        self.replacing.clear();
    }

    /// The metadata of the one at hand, and to whom the group is to offer it; `None` if there is none. Who is no member of
    /// `members` needs none any more, and who was none when it was made waits for the next one.
    pub(crate) fn take_offer(
        &mut self,
        members: &raftpb::ConfState,
        now_ms: u64,
    ) -> Option<(raftpb::SnapshotMetadata, BTreeSet<u64>)> {
        self.pause_until_ms.retain(|_, until_ms| *until_ms > now_ms);
        // Asked for again at the next sign of life.
        self.wanted.retain(|member| !self.pause_until_ms.contains_key(member) && has(members, *member));
        let (files, used_ms) = self.made.as_mut()?;
        *used_ms = now_ms;
        let metadata = files.metadata.clone();
        let knows = metadata.conf_state.clone().unwrap_or_default();
        let (now, later) = std::mem::take(&mut self.wanted).into_iter().partition(|member| has(&knows, *member));
        self.wanted = later;
        Some((metadata, now))
    }

    /// Members whose state is wrong and that may be sent the one at hand now. They count as served until they ask again.
    pub(crate) fn take_replacements(
        &mut self,
        members: &raftpb::ConfState,
        now_ms: u64,
    ) -> Vec<(u64, Arc<SnapshotFiles>)> {
        let mut served = Vec::new();
        let Some((files, used_ms)) = &mut self.made else { return served };
        for (&to, it) in &mut self.replacing {
            let may_be_sent = !self.sending.contains_key(&to) && !self.pause_until_ms.contains_key(&to);
            if it.asks && has(members, to) && may_be_sent && files.metadata.index >= it.floor {
                *used_ms = now_ms;
                it.asks = false;
                served.push((to, files.clone()));
            }
        }
        served
    }

    /// Whether somebody waits for another one than that at hand, and one that is made now, of the state at `applied`, will
    /// do.
    pub(crate) fn wants_another(&self, members: &raftpb::ConfState, applied: u64) -> bool {
        let waits = |(to, it): (&u64, &Replacing)| {
            let may_be_sent = !self.sending.contains_key(to) && !self.pause_until_ms.contains_key(to);
            it.asks && has(members, *to) && may_be_sent && it.floor <= applied
        };
        !self.wanted.is_empty() || self.replacing.iter().any(waits)
    }

    /// The next checkpoint is to become one.
    pub(crate) fn make(&mut self) {
        self.making = true;
    }

    /// The id of the one that is made with the next checkpoint, if one is to be.
    pub(crate) fn next_id(&mut self) -> Option<u64> {
        if !self.making {
            return None;
        }
        self.count += 1;
        Some(Rng::new(self.seed ^ self.count << 48).next_u64())
    }

    /// A checkpoint ended, well or not.
    pub(crate) fn made(&mut self, files: Option<Arc<SnapshotFiles>>, now_ms: u64) {
        let wanted = std::mem::take(&mut self.making);
        if let Some(files) = files {
            self.made = Some((files, now_ms));
        } else if wanted {
            let until_ms = now_ms + limits::SNAPSHOT_RETRY_MS;
            let members = std::mem::take(&mut self.wanted);
            self.pause_until_ms.extend(members.into_iter().map(|member| (member, until_ms)));
            self.pause_until_ms.extend(self.replacing.keys().map(|member| (*member, until_ms)));
        }
    }

    /// The one at hand, if it is of this index.
    pub(crate) fn at(&self, index: u64) -> Option<Arc<SnapshotFiles>> {
        self.made.as_ref().filter(|(files, _)| files.metadata.index == index).map(|(files, _)| files.clone())
    }

    /// The one at hand is of a state that this member does not have any more.
    pub(crate) fn drop_made(&mut self) {
        self.made = None;
    }

    /// The one at hand is kept while it is being sent, and for a while after that, as long as the log, which begins at
    /// `first_index`, goes on from it.
    pub(crate) fn forget_made(&mut self, first_index: u64, now_ms: u64) {
        let Some((files, used_ms)) = &mut self.made else { return };
        if !self.sending.is_empty() {
            *used_ms = now_ms;
        }
        let goes_on = files.metadata.index + 1 >= first_index;
        if !goes_on || now_ms >= *used_ms + limits::SNAPSHOT_REUSE_MS {
            self.made = None;
        }
    }

    /// Indexes from which receivers will go on.
    pub(crate) fn indexes(&self) -> impl Iterator<Item = u64> {
        let sent = self.sending.values().map(|sending| sending.index);
        sent.chain(self.made.iter().map(|(files, _)| files.metadata.index))
    }
}

/// What becomes of those that are sent.
impl OutgoingSnapshots {
    /// Begins to send one. `known` is what the receiver was heard to know as committed, if anything.
    pub(crate) fn send(
        &mut self,
        files: Arc<SnapshotFiles>,
        message: raftpb::Message,
        history: HistoryStamp,
        replaces: bool,
        known: Option<u64>,
        now_ms: u64,
    ) -> SnapshotSend {
        let cancelled = Arc::new(AtomicBool::new(false));
        let index = files.metadata.index;
        let sending = Sending {
            id: id_of(&files, replaces),
            index,
            claimed: known.is_some_and(|known| known >= index),
            replaces,
            begun_ms: now_ms,
            until_ms: now_ms + limits::SNAPSHOT_SEND_MS_MAX,
            cancelled: cancelled.clone(),
            arrived: false,
        };
        self.sending.insert(message.to, sending);
        SnapshotSend { files, message, resync: replaces, history, cancelled }
    }

    pub(crate) fn is_sending(&self) -> bool {
        !self.sending.is_empty()
    }

    /// The sending of one ended. Whether it failed, and the group is to know.
    pub(crate) fn sent(&mut self, to: u64, id: u64, ok: bool, now_ms: u64) -> bool {
        let Some(sending) = self.sending.get_mut(&to).filter(|sending| sending.id == id) else { return false };
        if ok {
            // It counts as arrived when its receiver's log goes on from it, or its receiver says that its state is right.
            sending.arrived = true;
            // One that replaces a state lacks what was written while it was on its way.
            let took_ms = if sending.replaces { now_ms - sending.begun_ms } else { 0 };
            sending.until_ms = now_ms + took_ms.max(limits::SNAPSHOT_INSTALL_MS_MAX);
        } else {
            self.fail(to, now_ms);
        }
        !ok
    }

    /// The process of a member is gone: what it had received it begins anew. Whether that ends a sending, and the group is
    /// to know.
    pub(crate) fn receiver_gone(&mut self, member: u64, now_ms: u64) -> bool {
        let was_sent = self.sending.contains_key(&member);
        if was_sent {
            self.fail(member, now_ms);
        }
        was_sent
    }

    /// Lets go of those that have arrived, that nobody needs any more, or that took too long. Returns what the group is to
    /// know: to whom, and whether it arrived.
    ///
    /// The acknowledgement of one that was taken over may be lost; then every heartbeat's answer says it: without the
    /// snapshot its receiver would not know that so much is committed.
    pub(crate) fn review(&mut self, progress: &[Progress], now_ms: u64) -> Vec<(u64, bool)> {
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

    /// Whether the revision log is to be looked through for damage now. Receivers verify what they get, and this member
    /// sends its files as they are: if sending fails again and again, it may be for them.
    pub(crate) fn suspects_files(&mut self, now_ms: u64) -> bool {
        let fails = self.failed.values().any(|times| *times >= limits::SNAPSHOT_FAILURES);
        let looks = now_ms >= self.look_from_ms && fails;
        if looks {
            self.failed.clear();
            self.look_from_ms = now_ms + limits::LOOK_AGAIN_MS;
        }
        looks
    }

    fn fail(&mut self, to: u64, now_ms: u64) {
        *self.failed.entry(to).or_default() += 1;
        if let Some(sending) = self.sending.remove(&to)
            && sending.replaces
            && sending.arrived
        {
            // It did not do: the next one is to be newer.
            self.replacing.remove(&to);
        }
        self.pause_until_ms.insert(to, now_ms + limits::SNAPSHOT_RETRY_MS);
    }
}

fn has(members: &raftpb::ConfState, member: u64) -> bool {
    members.voters.contains(&member) || members.learners.contains(&member)
}
