//! Decides whether a member's data is current enough to serve, vote or archive.
//!
//! Raft trusts every disk. But a volume can be reverted to a snapshot, or return after the cluster has continued
//! without it. [`Evidence`] collects what the member's own directory, its peers and the backup archive show, and
//! [`decide`] draws the conclusion. The node calls it in every step, so late evidence counts too.
//!
//! Invariants:
//!
//! - A member never campaigns with a log that lacks an entry that is known to be committed, and never votes for one.
//!   Such a log cannot win an ordinary election, so this rule matters only if disks have forgotten entries.
//! - A starting member waits for evidence only for its [`Patience`], which progress in reading the archive renews.
//! - A supersession is recorded in the data directory, and only `--force-new-cluster` ends it.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::{Epoch, HistoryStamp};
use cetera_state::Epochs;
use cetera_state::member::Member;

use crate::history::History;
pub use crate::history::stop::{Cause, Stop};
use crate::lost_log;

/// How long a starting member waits for the next response from the backup store, or from a member that is reading it.
pub const ARCHIVE_MS: u64 = 5_000;
/// The longest wait for other members to read the archive. One that keeps restarting would never finish.
const RELAY_MS_MAX: u64 = 60_000;

/// How long a starting member waits for evidence before it votes. The default does not wait.
#[derive(Copy, Clone, Debug, Default)]
pub struct Patience {
    /// For a sole voter, the wait for calls from members that its data does not list.
    pub callers_ms: u64,
    /// The wait for the other voters.
    pub voters_ms: u64,
    /// The wait for each response from the backup store, or `None` if the member has none.
    pub archive_ms: Option<u64>,
}

impl Patience {
    /// Returns the server's waits. Members redial a peer every 200 ms, and a sole voter waits for `redials` of those.
    pub fn usual(election_ms: u64, redials: u64, has_archive: bool) -> Self {
        Self { callers_ms: 250 * redials, voters_ms: 2 * election_ms, archive_ms: has_archive.then_some(ARCHIVE_MS) }
    }
}

/// The term and index of an entry, ordered as Raft orders logs.
#[derive(Copy, Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Position(pub(crate) u64, pub(crate) u64);

/// The end of an archive that has continued with another history. Every log is behind it.
const SUCCEEDED: Position = Position(u64::MAX, u64::MAX);

/// What the backup archive shows about a member's history.
#[derive(Clone, Debug, Default)]
pub struct ArchiveEvidence {
    /// The ends of the timelines that the member's cluster may be writing. There are several if it has been copied.
    pub ends: Vec<ArchiveEnd>,
    /// Whether the member completed a linearizable read after these were read.
    pub is_confirmed: bool,
    pub successor: Option<Successor>,
    /// The highest archived term under the member's cluster ID, if the cluster has just been restored or forced.
    pub previous_term: u64,
    /// Whether only `previous_term` was read, because the member's history has no ID to compare yet.
    pub is_term_only: bool,
}

#[derive(Copy, Clone, Debug)]
pub struct ArchiveEnd {
    pub timeline: u32,
    pub epoch: Option<Epoch>,
    pub index: u64,
    pub revision: i64,
}

/// A history that has taken over the archive from the member's own.
#[derive(Copy, Clone, Debug)]
pub struct Successor {
    pub history: History,
    pub timeline: u32,
    pub revision: i64,
    /// Whether it was forced from the member's history, and its takeover is complete.
    pub has_dropped: bool,
}

/// What a member may do.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Standing {
    Current,
    /// It neither votes nor campaigns until the evidence has arrived.
    Inquiring,
    /// Its log lacks a committed entry, so it does not campaign.
    Behind,
    /// The leader remembers entries that this member acknowledged and no longer has. It ignores that leader, and
    /// catches up with the next one unless it is replaced first.
    Reverted,
    Stopped(Arc<Stop>),
}

/// The member's own data.
pub(crate) struct Own<'a> {
    pub(crate) member_id: u64,
    pub(crate) members: &'a [Member],
    pub(crate) history: History,
    pub(crate) term: u64,
    pub(crate) last: Position,
    pub(crate) applied_index: u64,
    pub(crate) epochs: &'a Epochs,
    pub(crate) revision: i64,
    /// The time since the node started.
    pub(crate) elapsed_ms: u64,
    /// How long an election may take before its absence needs an explanation.
    pub(crate) stranded_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) patience: Patience,
    /// The supersession in the data directory.
    pub(crate) recorded: Option<Arc<Stop>>,
    /// Whether this process has had a leader.
    pub(crate) has_started: bool,
    /// The last stamp of each member, until this process has started.
    stamps: BTreeMap<u64, HistoryStamp>,
    /// The latest entry that another member has applied.
    committed: Position,
    /// That member, and the epoch of that entry.
    witness: Option<(u64, Epoch)>,
    /// The term of a leader that remembers a longer log for this member, or 0.
    pub(crate) reverted_term: u64,
    /// The position that a log must reach to have every entry that this member has [lost](crate::lost_log).
    after_loss: Position,
    /// The history of a member that dropped this one with `--force-new-cluster`.
    pub(crate) dropped_by: Option<History>,
    /// Whether a member of this history has entries that this one cannot have missed, being its only voter.
    pub(crate) is_outgrown: bool,
    pub(crate) archive: Option<ArchiveEvidence>,
    /// The elapsed time at which this member last made progress in reading the archive.
    pub(crate) progress_ms: u64,
    /// The elapsed time at which another member last said that it was reading the archive.
    pub(crate) relay_ms: u64,
    /// Whether configured peers run another cluster. The member only reports this, because either side may be right.
    pub(crate) has_rival: bool,
    /// Whether this process, or a member that it works with, has found its log to continue the archive. From then on,
    /// other clusters that use the archive cannot stop it.
    pub(crate) is_verified: bool,
}

impl Evidence {
    pub(crate) fn new(patience: Patience, recorded: Option<Stop>) -> Self {
        Self { patience, recorded: recorded.map(Arc::new), ..Self::default() }
    }

    pub(crate) fn after_loss(self, awaited_term: Option<u64>) -> Self {
        Self { after_loss: Position(awaited_term.unwrap_or(0), 0), ..self }
    }

    /// Returns whether a log that ends in `last_term` has yet to regain the entries that this member has lost.
    pub(crate) fn lacks_lost_entries(&self, last_term: u64) -> bool {
        last_term < self.after_loss.0
    }

    /// Raises the term that such a log must reach.
    pub(crate) fn await_term(&mut self, term: u64) {
        self.after_loss = Position(term, 0);
    }

    /// Takes the stamp of an accepted message from a member.
    pub(crate) fn heard(&mut self, member: u64, stamp: &HistoryStamp) {
        let applied = Position(stamp.epoch.map_or(0, |epoch| epoch.term), stamp.applied_index);
        if applied > self.committed {
            (self.committed, self.witness) = (applied, stamp.epoch.map(|epoch| (member, epoch)));
        }
        self.is_verified |= stamp.is_verified;
        if !self.has_started {
            self.stamps.insert(member, *stamp);
        }
    }

    /// Forgets the latest entry that another member has applied, if it belongs to a fork: either that member is
    /// `forked`, or the own log contradicts the entry. A first stamp may not show the fork, and no log on this side of
    /// it can ever contain the entry.
    pub(crate) fn retract(&mut self, forked: Option<u64>, epochs: &Epochs, applied_index: u64) {
        let Some((member, epoch)) = self.witness else { return };
        if forked == Some(member) || epochs.contradict(applied_index, &epoch, self.committed.1) {
            (self.committed, self.witness) = Default::default();
        }
    }

    pub(crate) fn awaits_archive(&self) -> bool {
        self.patience.archive_ms.is_some() && !self.is_verified
    }

    /// Returns whether the archive has been read, and `own` has everything that it shows.
    pub(crate) fn archive_agrees(&self, own: &Own) -> bool {
        let contains = |end: &ArchiveEnd| end.index <= own.applied_index && !has_forked(own, end);
        let agrees =
            |it: &ArchiveEvidence| it.successor.is_none() && (it.ends.is_empty() || it.ends.iter().any(contains));
        self.archive.as_ref().is_some_and(agrees)
    }

    /// Returns the latest entry that another member has applied, if `own` lacks it.
    pub(crate) fn missing(&self, own: &Own) -> Option<Position> {
        (self.committed > own.last).then_some(self.committed)
    }

    /// Returns the latest entry that every leader must have.
    pub(crate) fn floor(&self, own: &Own) -> Position {
        if is_injected(Bug::OlderLogElected) {
            return Position::default();
        }
        self.committed.max(self.after_loss).max(self.archived(own).map_or_else(|| self.relayed(), position))
    }

    /// Returns what other members have found in the archive, if this one is starting and cannot read it.
    fn relayed(&self) -> Position {
        let stamps = self.stamps.values().filter(|_| self.archive.is_none() && !self.is_verified && !self.has_started);
        stamps.map(|stamp| Position(stamp.archived_term, stamp.archived_index)).max().unwrap_or_default()
    }

    /// Returns the part of a stamp that passes the archive's evidence on.
    pub(crate) fn relay(&self, own: &Own) -> HistoryStamp {
        let end = if self.relays_successor(own) { Some(SUCCEEDED) } else { self.archived(own).map(position) };
        let Position(archived_term, archived_index) = end.unwrap_or_default();
        let awaits_archive = self.is_reading_archive(own);
        HistoryStamp { awaits_archive, archived_term, archived_index, ..HistoryStamp::default() }
    }

    /// Returns whether this member must tell the others of its history that another one has taken its place.
    pub(crate) fn relays_successor(&self, own: &Own) -> bool {
        let is_succeeded = self.recorded.as_ref().is_some_and(|stop| stop.newer != own.history);
        is_succeeded && self.patience.archive_ms.is_some() && !self.has_started
    }

    fn is_reading_archive(&self, own: &Own) -> bool {
        let since_ms = if is_injected(Bug::SlowArchiveIgnored) { 0 } else { self.progress_ms };
        self.lacks_archive() && self.patience.archive_ms.is_some_and(|ms| own.elapsed_ms < since_ms + ms)
    }

    fn awaits_relay(&self, own: &Own) -> bool {
        self.lacks_archive()
            && own.elapsed_ms < (self.relay_ms + ARCHIVE_MS).min(RELAY_MS_MAX)
            && self.stamps.values().any(|stamp| stamp.awaits_archive)
    }

    fn lacks_archive(&self) -> bool {
        !self.is_verified && self.archive.is_none()
    }

    /// Returns the earliest end that `own` may be behind, until the archive is verified.
    pub(crate) fn archived(&self, own: &Own) -> Option<&ArchiveEnd> {
        let archive = self.archive.as_ref().filter(|_| !self.is_verified)?;
        archive.ends.iter().filter(|end| !has_forked(own, end)).min_by_key(|end| position(end))
    }
}

pub(crate) fn decide(evidence: &Evidence, own: &Own) -> Standing {
    if let Some(stop) = evidence.recorded.clone().or_else(|| supersession(evidence, own).map(Arc::new)) {
        return Standing::Stopped(stop);
    }
    if evidence.reverted_term >= own.term.max(1) {
        return Standing::Reverted;
    }
    if !evidence.has_started && is_inquiring(evidence, own) {
        return Standing::Inquiring;
    }
    if own.last >= evidence.floor(own) {
        return Standing::Current;
    }
    outdated(evidence, own).map_or(Standing::Behind, |stop| Standing::Stopped(Arc::new(stop)))
}

/// Returns the proof, if there is one, that the cluster has continued without this data.
fn supersession(evidence: &Evidence, own: &Own) -> Option<Stop> {
    let stop = |cause, newer, proof: String| {
        let explanation =
            format!("Its data (history {}, revision {}) has been superseded: {proof}.", own.history, own.revision);
        Some(Stop { cause, newer, explanation })
    };
    if let Some(newer) = evidence.dropped_by {
        let proof = format!("another member continues with force-new-cluster, as history {newer}");
        return stop(Cause::Superseded, newer, proof);
    }
    if evidence.is_outgrown {
        let cause = if evidence.has_started { Cause::Superseded } else { Cause::Outgrown };
        return stop(cause, own.history, "it is an old copy, and other members have later writes".to_owned());
    }
    let archive = evidence.archive.as_ref()?;
    if let Some(Successor { history, timeline, revision, .. }) =
        archive.successor.filter(|it| it.has_dropped || !evidence.is_verified)
    {
        let proof = format!(
            "the cluster was restored or recovered as history {history}, whose backup timeline {timeline} has reached \
             revision {revision}"
        );
        return stop(Cause::Superseded, history, proof);
    }
    // A confirmed member has applied everything that its own cluster had archived.
    let departs = |end: &ArchiveEnd| has_forked(own, end) || archive.is_confirmed && end.index > own.applied_index;
    let end = archive.ends.first().filter(|_| !evidence.is_verified && archive.ends.iter().all(departs))?;
    let proof = format!(
        "it is an old copy, and backup timeline {} has other writes through revision {}",
        end.timeline, end.revision
    );
    stop(Cause::Superseded, own.history, proof)
}

fn is_inquiring(evidence: &Evidence, own: &Own) -> bool {
    let Patience { callers_ms, voters_ms, .. } = evidence.patience;
    if evidence.is_reading_archive(own) || evidence.awaits_relay(own) {
        return true;
    }
    let mut others = other_voters(own).peekable();
    if others.peek().is_none() {
        return own.elapsed_ms < callers_ms;
    }
    // A member that has had a leader since it started knows what is committed.
    let is_informed = evidence.stamps.values().any(|stamp| !stamp.is_starting);
    own.elapsed_ms < voters_ms && !is_informed && others.any(|voter| !evidence.stamps.contains_key(&voter))
}

/// Explains why a starting member that is behind has no leader, if most voters are behind.
fn outdated(evidence: &Evidence, own: &Own) -> Option<Stop> {
    if evidence.has_started {
        return None;
    }
    let others = other_voters(own).count();
    let behind = other_voters(own).filter(|voter| evidence.stamps.get(voter).is_some_and(|it| it.is_behind)).count();
    let is_voter = own.members.iter().any(|member| member.id == own.member_id && !member.is_learner);
    if !is_voter || 2 * (behind + 1) <= others + 1 || others > 0 && own.elapsed_ms < own.stranded_ms {
        return None;
    }
    if evidence.after_loss > own.last {
        return Some(Stop { cause: Cause::Outdated, newer: own.history, explanation: lost_log::NO_REPAIR.to_owned() });
    }
    let newer = match evidence.archived(own).filter(|end| position(end) > own.last) {
        Some(end) => format!("backup timeline {} has revision {}", end.timeline, end.revision),
        None if evidence.relayed() == SUCCEEDED => "another member knows of a later restore or recovery".to_owned(),
        None if evidence.relayed() > own.last => format!("the backup archive has entry {}", evidence.relayed().1),
        None => format!("another member has applied entry {}", evidence.committed.1),
    };
    let explanation = format!(
        "Its data (revision {}, log entry {}) is an old copy, and so is that of most voters: {newer}.",
        own.revision, own.last.1
    );
    Some(Stop { cause: Cause::Outdated, newer: own.history, explanation })
}

fn other_voters<'a>(own: &'a Own) -> impl Iterator<Item = u64> + 'a {
    own.members.iter().filter(|it| !it.is_learner && it.id != own.member_id).map(|it| it.id)
}

fn has_forked(own: &Own, end: &ArchiveEnd) -> bool {
    end.epoch.is_some_and(|epoch| own.epochs.contradict(own.applied_index, &epoch, end.index))
}

fn position(end: &ArchiveEnd) -> Position {
    Position(end.epoch.map_or(0, |epoch| epoch.term), end.index)
}
