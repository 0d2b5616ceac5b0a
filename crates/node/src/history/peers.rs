//! Tracks which members share this member's history, and stamps outgoing messages so that the others can do the same.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::{Epoch, HistoryStamp};
use cetera_proto::etcdserverpb::InternalRaftRequest;
use cetera_raft::{Entry, EntryKind};
use cetera_state::{Epochs, State};
use prost::Message as _;

use super::stop::Stop;
use super::{Conflict, History, HistoryFile, HistoryStatus, REPLAYED_ORIGIN};
use crate::limits;

/// Maximum number of tracked conflicts. Only senders that are not members can exceed it.
const CONFLICTS_MAX: usize = 64;
const RECORD_RETRY_MS: u64 = 1_000;

/// What to do with a message from another member.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Admission {
    Accept,
    /// The sender belongs to another history, or has not shown yet that it belongs to this one.
    Ignore,
}

/// This member's history and its conflicts with other members.
pub(crate) struct Peers {
    history: History,
    file: HistoryFile,
    /// The history has changed since the file was written.
    unsaved: bool,
    /// A new term for a log that has lost its end to reach, until it is saved.
    awaited_term: Option<u64>,
    /// A supersession that is not in the directory yet, and the earliest time for the next attempt to write it.
    unrecorded: Option<(Arc<Stop>, u64)>,
    /// Members of other histories, and when each conflict was last seen.
    conflicts: BTreeMap<u64, (Conflict, u64)>,
    /// Members that published their attributes in an entry that was not yet applied at startup.
    started: BTreeSet<u64>,
    /// The epochs of the whole log at startup, applied or not.
    logged: Epochs,
    /// Another member has restored data that this member joined without.
    lacks_data: bool,
    isolated: bool,
    status: Arc<HistoryStatus>,
}

impl Peers {
    /// `file` already holds `history`. The `unapplied` entries count as evidence too, because a power loss can roll the
    /// commit index back to before entries that were committed.
    pub(crate) fn new(history: History, file: HistoryFile, state: &State, unapplied: &[Entry]) -> Self {
        let requests = unapplied.iter().filter_map(request);
        let attributes = requests.filter_map(|data| InternalRaftRequest::decode(data).ok()?.cluster_member_attr_set);
        // An entry without client URLs is the leader's, and names a learner that has not started yet.
        let published = attributes.filter(|it| it.member_attributes.iter().any(|it| !it.client_urls.is_empty()));
        let started = published.map(|request| request.member_id).collect();
        let entries = unapplied.iter().map(|entry| (entry.index, entry.term, request(entry)));
        let logged = state.epochs().extended(state.applied_term(), entries);
        let status = Arc::new(HistoryStatus { history, ..HistoryStatus::default() });
        Self {
            history,
            file,
            unsaved: false,
            awaited_term: None,
            unrecorded: None,
            conflicts: BTreeMap::new(),
            started,
            logged,
            lacks_data: false,
            isolated: false,
            status,
        }
    }

    pub(crate) fn history(&self) -> History {
        self.history
    }

    /// Returns whether `member` belongs to another history.
    pub(crate) fn is_foreign(&self, member: u64) -> bool {
        self.conflicts.contains_key(&member)
    }

    pub(crate) fn conflict_of(&self, member: u64) -> Option<Conflict> {
        self.conflicts.get(&member).map(|(conflict, _)| *conflict)
    }

    /// Returns the stamp for a message to `member`.
    pub(crate) fn stamp(&self, member: u64, state: &State) -> HistoryStamp {
        // Only one of the two members can detect these, so it must tell the other.
        let one_sided = matches!(self.conflicts.get(&member), Some((Conflict::DataLost | Conflict::Forked, _)));
        let (earlier_epoch, earlier_index) = state.epochs().earlier().unzip();
        HistoryStamp {
            origin: self.history.origin,
            id: self.history.id,
            branch: self.history.branch,
            epoch: state.epochs().current(),
            applied_index: state.applied_index(),
            earlier_epoch,
            earlier_index: earlier_index.unwrap_or(0),
            // A removal erases the client URLs, which must not release a wiped member to bootstrap or adopt this ID.
            receiver_started: self.started.contains(&member)
                || state.membership().removed().contains(&member)
                || state.membership().get(member).is_some_and(|it| !it.client_urls.is_empty()),
            receiver_rejected: one_sided,
            ..HistoryStamp::default()
        }
    }

    /// Checks the stamp of a message from `member`. If `may_adopt` is set, a member without an ID adopts the ID of a
    /// compatible sender, unless another member knows that it has lost its data.
    pub(crate) fn admit(
        &mut self,
        member: u64,
        stamp: Option<&HistoryStamp>,
        may_adopt: bool,
        state: &State,
        now_ms: u64,
    ) -> Admission {
        if let Some(conflict) = self.conflict(stamp, state) {
            self.reject(member, conflict, now_ms);
            return Admission::Ignore;
        }
        self.conflicts.remove(&member);
        let theirs = History::of(stamp);
        match (self.history.is_decided(), theirs.is_decided()) {
            (true, true) => Admission::Accept,
            (true, false) => Admission::Ignore,
            (false, true) if !may_adopt || self.has_lost_data() => Admission::Ignore,
            (false, true) => {
                let origin = match self.history.origin {
                    // The log of a legacy history may lack restored data, and only a snapshot proves otherwise.
                    0 if theirs.is_legacy() => REPLAYED_ORIGIN,
                    0 => theirs.origin,
                    own => own,
                };
                self.decide(History { origin, ..theirs });
                Admission::Accept
            }
            (false, false) if self.may_bootstrap() => Admission::Accept,
            (false, false) => Admission::Ignore,
        }
    }

    /// Returns whether another member remembers this one with data. A restore replaces that data on purpose.
    fn has_lost_data(&self) -> bool {
        !self.history.is_restored() && self.conflicts.values().any(|(conflict, _)| *conflict == Conflict::DataLost)
    }

    /// Returns whether this member may help to start a new history. Empty initial members must not outvote an initial
    /// member that has data, and a joiner waits for the cluster that added it.
    fn may_bootstrap(&self) -> bool {
        self.history.is_restored() || (self.history.origin != 0 && self.conflicts.is_empty())
    }

    fn conflict(&self, stamp: Option<&HistoryStamp>, state: &State) -> Option<Conflict> {
        if is_injected(Bug::HistoryIgnored) {
            return None;
        }
        let conflict = self.history.conflict_with(History::of(stamp));
        let Some(stamp) = stamp.filter(|_| conflict.is_none()) else { return conflict };
        let contradicts = |epoch: Option<Epoch>, last_index: u64| {
            let Some(epoch) = epoch else { return false };
            // A state from etcd, 0.1.0a or 0.1.0b has no epochs until the next term.
            let overlaps_term = state.epochs().current().is_none()
                && (1..epoch.term).contains(&state.applied_term())
                && epoch.first_index <= state.applied_index();
            overlaps_term
                || state.epochs().contradict(state.applied_index(), &epoch, last_index)
                || self.logged.dispute_term(&epoch)
        };
        if stamp.receiver_started && !self.history.is_decided() {
            Some(Conflict::DataLost)
        } else if contradicts(stamp.epoch, stamp.applied_index) || contradicts(stamp.earlier_epoch, stamp.earlier_index)
        {
            Some(Conflict::Forked)
        } else {
            stamp.receiver_rejected.then_some(Conflict::Reported)
        }
    }

    pub(crate) fn reject(&mut self, member: u64, conflict: Conflict, now_ms: u64) {
        if self.conflicts.len() < CONFLICTS_MAX || self.is_foreign(member) {
            self.conflicts.insert(member, (conflict, now_ms));
        }
    }

    /// Returns whether an accepted stamp proves that this member joined the sender's cluster without its restored data.
    /// A joiner's ID is unique, so a sender that lists it shares its log.
    pub(crate) fn shows_missing_data(&mut self, stamp: Option<&HistoryStamp>) -> bool {
        let shows = self.history.lacks_data_of(History::of(stamp)) && stamp.is_some_and(|it| it.receiver_started);
        self.lacks_data |= shows;
        shows
    }

    /// Returns whether the state of a member with this history may replace this member's without losing restored data.
    pub(crate) fn trusts_state_of(&self, theirs: History) -> bool {
        if self.lacks_data { theirs.is_restored() } else { !theirs.lacks_data_of(self.history) }
    }

    /// Records that this member installed the state of a member with this history.
    pub(crate) fn state_replaced(&mut self, theirs: History) {
        self.lacks_data = false;
        if self.history.origin == REPLAYED_ORIGIN {
            self.decide(History { origin: theirs.origin, ..self.history });
        }
    }

    /// Takes the ID from the first request in the log, once that is applied.
    pub(crate) fn decide_from_log(&mut self, state: &State) {
        if !self.history.is_decided()
            && let Some(mark) = state.epochs().first_mark()
        {
            self.decide(self.history.decided(mark));
        }
    }

    fn decide(&mut self, history: History) {
        self.history = history;
        self.unsaved = true;
    }

    /// Makes a changed history durable. This happens once or twice in the lifetime of a data directory.
    pub(crate) fn save(&mut self) -> io::Result<()> {
        self.awaited_term.take().map_or(Ok(()), |term| self.file.write_awaited_term(term))?;
        if std::mem::take(&mut self.unsaved) { self.file.write(self.history) } else { Ok(()) }
    }

    /// Has the next save record the term that a log which has lost its end must reach.
    pub(crate) fn await_term(&mut self, term: u64) {
        self.awaited_term = Some(term);
    }

    /// Has the next review record a supersession in the data directory.
    pub(crate) fn record(&mut self, stop: &Arc<Stop>) {
        self.unrecorded = Some((Arc::clone(stop), 0));
    }

    /// Forgets members that have gone silent and updates the published status. Returns whether the status changed.
    ///
    /// `is_stranded`: this member has had no leader for a while. `is_current`: it has a leader and has caught up with it.
    pub(crate) fn review(
        &mut self,
        (is_stranded, is_current): (bool, bool),
        stop: Option<Arc<Stop>>,
        awaits_archive: bool,
        now_ms: u64,
    ) -> bool {
        // A full disk must not end the process, because the next one would not know of the supersession.
        if let Some((stop, _)) = self.unrecorded.take_if(|(_, due_ms)| *due_ms <= now_ms)
            && self.file.write_stop(self.history, &stop).is_err()
        {
            self.unrecorded = Some((stop, now_ms + RECORD_RETRY_MS));
        }
        self.conflicts.retain(|_, (_, seen_ms)| now_ms < *seen_ms + limits::REPORT_STALE_MS);
        self.isolated = !is_current && (self.isolated || (is_stranded && !self.conflicts.is_empty()));
        let conflicts = self.conflicts.iter().map(|(member, (conflict, _))| (*member, *conflict)).collect();
        let isolated = self.isolated || stop.is_some();
        let status = HistoryStatus { history: self.history, conflicts, isolated, stop, awaits_archive };
        let changed = *self.status != status;
        if changed {
            self.status = Arc::new(status);
        }
        changed
    }

    pub(crate) fn status(&self) -> Arc<HistoryStatus> {
        self.status.clone()
    }
}

fn request(entry: &Entry) -> Option<&[u8]> {
    (entry.kind == EntryKind::Normal && !entry.data.is_empty()).then_some(&entry.data)
}
