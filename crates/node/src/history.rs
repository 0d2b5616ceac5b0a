//! Identifies the history of a cluster, so that members of different histories never work together.
//!
//! Member and cluster IDs are derived from flags, so they repeat when an operator bootstraps again, restores a snapshot
//! or forces a new cluster. Raft would treat the unrelated logs as one. A [`History`] tells them apart. Every message
//! between members carries the sender's history, and [`Peers`] decides whether the receiver may act on it.
//!
//! A history gets its ID in one of three ways:
//!
//! - A sole initial member picks a random ID at startup.
//! - Among several initial members, the first leader commits a no-op request with a random value. Its fingerprint is
//!   the ID.
//! - A member without an ID (a joiner or a late initial member) adopts the ID of the first compatible leader or
//!   candidate that contacts it.
//!
//! A log that etcd started has the fixed history [`History::ETCD`], because etcd members send none.
//!
//! `--force-new-cluster` keeps the ID and starts a new branch, which is a different history.
//!
//! Invariants:
//!
//! - Members of different histories never vote for, replicate to or repair each other.
//! - The ID is durable before any message that carries it is sent, and a member proposes no client request before it
//!   has an ID. So if the cluster lists a member's client URLs and that member has no ID, it has lost its data
//!   directory.

pub(crate) mod bootstrap;
pub(crate) mod file;
mod peers;
pub(crate) mod stop;

use std::fmt;
use std::sync::Arc;

use cetera_proto::ceterapb::HistoryStamp;
use cetera_state::EMPTY_ORIGIN;

pub(crate) use self::file::HistoryFile;
pub(crate) use self::peers::{Admission, Peers};
use self::stop::Stop;

/// The origin of a joiner in a legacy history that has not received a snapshot. Its state is the log applied to an empty state,
/// which is wrong if the cluster was restored.
pub(crate) const REPLAYED_ORIGIN: u64 = 2;

/// The identity of a cluster's history.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct History {
    /// Fingerprint of the state that the log starts from (see [`cetera_state::State::origin`]), or 0 if it is not known.
    pub origin: u64,
    /// Distinguishes histories with the same origin. 0 until it is decided.
    pub id: u64,
    /// 0 at first. Each `--force-new-cluster` raises it by a random amount.
    pub branch: u64,
}

impl History {
    /// The history of a directory that 0.1.0a or 0.1.0b created, because they record none.
    pub const LEGACY: History = History { origin: 0, id: 1, branch: 0 };

    /// The history of every cluster that etcd started. It stays the same when the migration is finalized.
    pub const ETCD: History = History { origin: 0, id: u64::MAX, branch: 0 };

    /// Returns the history of the member that sent a message with this stamp.
    pub fn of(stamp: Option<&HistoryStamp>) -> History {
        stamp.map_or(Self::LEGACY, |stamp| History { origin: stamp.origin, id: stamp.id, branch: stamp.branch })
    }

    /// Returns this history with a new ID derived from `random`.
    pub(crate) fn decided(self, random: u64) -> History {
        History { id: random.clamp(Self::LEGACY.id + 1, Self::ETCD.id - 1), ..self }
    }

    /// Returns the history that `--force-new-cluster` branches from this one. It must outrank a branch that has dropped
    /// this member, or that branch could drop it again.
    pub(crate) fn branched_past(self, dropped_by: Option<History>, random: u64) -> History {
        let rival = dropped_by.filter(|it| it.id == self.id).map_or(0, |it| it.branch);
        History { branch: self.branch.max(rival), ..self }.branched(random)
    }

    fn branched(self, random: u64) -> History {
        let parent = if self.is_decided() { self } else { self.decided(random) };
        History { branch: parent.branch.wrapping_add(1 + random % (1 << 40)), ..parent }
    }

    pub fn is_decided(self) -> bool {
        self.id != 0
    }

    /// Returns whether 0.1.0a or 0.1.0b bootstrapped the cluster. All such clusters have the same ID.
    pub fn is_legacy(self) -> bool {
        self.id == Self::LEGACY.id
    }

    /// Returns whether etcd bootstrapped the cluster. All such clusters have the same ID.
    pub fn is_from_etcd(self) -> bool {
        self.id == Self::ETCD.id
    }

    /// Returns whether no other cluster has this history. All clusters of etcd, and all legacy ones, share one.
    pub fn is_unique(self) -> bool {
        self.is_decided() && !self.is_legacy() && !self.is_from_etcd()
    }

    /// Returns whether the log starts from a restored snapshot.
    pub fn is_restored(self) -> bool {
        self.has_known_origin() && self.origin != EMPTY_ORIGIN
    }

    /// Returns whether the cluster was bootstrapped without data, and has not been forced since.
    pub fn has_started_empty(self) -> bool {
        self.origin == EMPTY_ORIGIN && self.branch == 0 && !self.is_from_etcd()
    }

    fn has_known_origin(self) -> bool {
        self.origin != 0 && self.origin != REPLAYED_ORIGIN
    }

    /// Returns whether a member of this history joined the cluster of `other` without its restored data, as 0.1.0a
    /// and 0.1.0b allowed.
    pub(crate) fn lacks_data_of(self, other: History) -> bool {
        self.origin == REPLAYED_ORIGIN && other.is_restored()
    }

    /// Returns the reason that the two cannot be the same history, if any.
    pub fn conflict_with(self, other: History) -> Option<Conflict> {
        // A cluster of unknown origin may be the one that the restore is meant to replace.
        let cannot_verify = |one: History, other: History| {
            one.is_restored() && !one.is_decided() && other.is_legacy() && !other.has_known_origin()
        };
        let replaces_etcd = |one: History, other: History| one.is_restored() && other.is_from_etcd();
        let origins_differ = self.origin != other.origin && self.has_known_origin() && other.has_known_origin();
        if origins_differ || replaces_etcd(self, other) || replaces_etcd(other, self) {
            Some(Conflict::Origin)
        } else if cannot_verify(self, other) || cannot_verify(other, self) {
            Some(Conflict::OlderRelease)
        } else if !self.is_decided() || !other.is_decided() {
            None
        } else if self.id == other.id {
            (self.branch != other.branch).then_some(Conflict::Branch)
        } else if self.is_legacy() || other.is_legacy() {
            Some(Conflict::OlderRelease)
        } else {
            Some(Conflict::Id)
        }
    }

    /// Returns whether a removal recorded in `other` applies to a member of this history.
    pub fn accepts_removal_by(self, other: History) -> bool {
        match self.conflict_with(other) {
            // A restored member may have the ID of a member that an earlier cluster removed.
            None => self.is_decided() || !self.is_restored(),
            // The members that a forced member removed must stop, or two clusters would accept writes.
            Some(Conflict::Branch) => other.branch > self.branch,
            Some(_) => false,
        }
    }

    /// Parses the text that [`fmt::Display`] produces.
    pub fn parse(text: &str) -> Option<History> {
        let mut parts = text.splitn(3, '-').map(|part| u64::from_str_radix(part, 16).ok());
        Some(History { origin: parts.next()??, id: parts.next()??, branch: parts.next()?? })
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}-{:x}", self.origin, self.id, self.branch)
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Conflict {
    /// The logs start from different states.
    Origin,
    /// The logs start from the same state, but were started separately.
    Id,
    /// One history was branched from the other with `--force-new-cluster`.
    Branch,
    /// Only one of the histories was started by 0.1.0a or 0.1.0b.
    OlderRelease,
    /// The other member remembers this one with data that is not in its directory.
    DataLost,
    /// The members have applied different entries at the same index.
    Forked,
    /// The other member, or the connection handshake, detected the conflict.
    Reported,
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Origin => "the members were restored from different snapshots, or only one of them was restored",
            Self::Id => "the members were bootstrapped or restored separately",
            Self::Branch => "one of the members, or a member of its cluster, was started with --force-new-cluster",
            Self::OlderRelease => {
                "one member has data from an older release, and the other was bootstrapped or \
                 restored since"
            }
            Self::DataLost => "this member's data directory was emptied or restored, but the other member's was not",
            Self::Forked => {
                "the logs have forked, because members were started on old copies of their data directories"
            }
            Self::Reported => "the other member rejects this member's history and logs the reason",
        })
    }
}

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct HistoryStatus {
    pub history: History,
    /// Running members that belong to another history, by ID.
    pub conflicts: Vec<(u64, Conflict)>,
    /// The member encountered another history and has had no leader since. It rejects requests, because its data may be
    /// obsolete.
    pub isolated: bool,
    /// Set, along with `isolated`, if newer data is known to exist.
    pub stop: Option<Arc<Stop>>,
    /// The member must not write to the backup archive until it has [compared](crate::Event::Archive) its log with it.
    pub awaits_archive: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRESH: History = History { origin: EMPTY_ORIGIN, ..JOINER };
    const RESTORED: History = History { origin: 0xabc, ..JOINER };
    const JOINER: History = History { origin: 0, id: 0, branch: 0 };

    #[test]
    fn conflicts_are_symmetric() {
        let upgraded = |history| History { id: History::LEGACY.id, ..history };
        for (one, other, conflict) in [
            (FRESH, FRESH.decided(7), None),
            (FRESH, History::LEGACY, None),
            (JOINER, RESTORED.decided(7), None),
            (JOINER, History::LEGACY, None),
            (RESTORED, upgraded(RESTORED), None),
            (upgraded(RESTORED), History::LEGACY, None),
            (upgraded(RESTORED), upgraded(History { origin: REPLAYED_ORIGIN, ..JOINER }), None),
            (JOINER, History::ETCD, None),
            (RESTORED, History::ETCD, Some(Conflict::Origin)),
            (FRESH.decided(u64::MAX), History::ETCD, Some(Conflict::Id)),
            (FRESH, RESTORED, Some(Conflict::Origin)),
            (RESTORED, History { origin: 0xdef, ..JOINER }, Some(Conflict::Origin)),
            (upgraded(FRESH), upgraded(RESTORED), Some(Conflict::Origin)),
            (RESTORED.decided(7), RESTORED.decided(8), Some(Conflict::Id)),
            (FRESH.decided(7), FRESH.decided(7).branched(0), Some(Conflict::Branch)),
            (History::LEGACY.branched(1), History::LEGACY.branched(2), Some(Conflict::Branch)),
            (RESTORED, History::LEGACY, Some(Conflict::OlderRelease)),
            (FRESH.decided(1), History::LEGACY, Some(Conflict::OlderRelease)),
        ] {
            assert_eq!((one.conflict_with(other), other.conflict_with(one)), (conflict, conflict), "{one} and {other}");
        }
    }

    #[test]
    fn only_the_own_history_or_a_branch_of_it_removes_a_member() {
        let forced = FRESH.decided(7).branched(5);
        assert!(FRESH.decided(7).accepts_removal_by(forced.branched(6)));
        assert!(!forced.accepts_removal_by(FRESH.decided(7)));
        assert!(FRESH.accepts_removal_by(FRESH.decided(7)));
        assert!(RESTORED.decided(7).accepts_removal_by(RESTORED.decided(7)));
        assert!(!RESTORED.accepts_removal_by(RESTORED.decided(7)));
        assert!(!FRESH.decided(7).accepts_removal_by(FRESH.decided(8)));
    }
}
