//! Decides which timeline owns an archive, and so which one a restore without options returns.
//!
//! A running cluster rewrites its head every interval, and a new timeline records the heads before it. The rest follows
//! from those records, without comparing clocks:
//!
//! - A timeline is a *guest* if a contender before it has written since it began. That is final, so a guest does not
//!   inherit the archive when the owner dies.
//! - Any other timeline is a *contender*. Once the contenders before it have stayed silent for long enough, its leader
//!   writes an [`Owner`] record, which ends their claim.
//! - Two timelines are *twins* if a cluster and its copy wrote them at the same time. Nothing shows which of them is the
//!   original, so a restore without options returns neither.

use cetera_node::history::History;

use crate::records::{self, Cause, Earlier, Head, Owner, Timeline};
use crate::{Error, Store, layout};

/// The clocks of two clusters are assumed to differ by less than this.
pub(crate) const SKEW_MS_MAX: u64 = 60_000;
/// A running cluster may miss this many heads, for example during an election.
const SILENT_INTERVALS: u64 = 3;
const ELECTION_MS: u64 = 3_000;
/// 0.1.3 and earlier rewrite the head of an idle cluster this often.
const OLDER_IDLE_MS: u64 = 60_000;

/// The records of one timeline that decide its claim.
#[derive(Copy, Clone)]
pub(crate) struct Claim<'a> {
    pub(crate) timeline: &'a Timeline,
    pub(crate) head: Option<&'a Head>,
    pub(crate) is_owner: bool,
}

impl Claim<'_> {
    /// Returns what this timeline recorded about `older` when it began.
    pub(crate) fn record_of(&self, older: &Claim) -> Option<Earlier> {
        self.timeline.start.as_ref()?.earlier.iter().find(|it| it.timeline_id == older.timeline.id).copied()
    }

    pub(crate) fn has_base(&self) -> bool {
        self.head.is_some_and(|head| head.base.is_some())
    }

    /// Returns whether this timeline has all writes of `older`, or has given them up by taking over the archive.
    pub(crate) fn supersedes(&self, older: &Claim) -> bool {
        !older.has_outlived(self) && (self.is_owner || self.record_of(older).is_none_or(|it| !it.is_ahead))
    }

    fn has_history_of(&self, other: &Claim) -> bool {
        let histories = History::parse(&self.timeline.history).zip(History::parse(&other.timeline.history));
        self.timeline.cluster_id == other.timeline.cluster_id
            && histories.is_some_and(|(own, other)| own.conflict_with(other).is_none())
    }

    /// Returns whether this timeline's head was written after `newer` began.
    pub(crate) fn has_outlived(&self, newer: &Claim) -> bool {
        self.head.is_some_and(|Head { mark, .. }| match newer.record_of(self) {
            Some(Earlier { end, .. }) => mark.time_ms != end.time_ms || mark.index > end.index,
            None => mark.time_ms > newer.timeline.created_ms.saturating_add(SKEW_MS_MAX),
        })
    }
}

/// The roles of a list of timelines, by position.
pub(crate) struct Succession {
    pub(crate) guests: Vec<usize>,
    /// The last owner, if there is one, and the timelines that may yet take over from it.
    pub(crate) contenders: Vec<usize>,
}

impl Succession {
    /// `claims` are in ascending order, and begin with the first timeline or with an owner.
    pub(crate) fn of(claims: &[Claim]) -> Self {
        let (mut guests, mut contenders) = (Vec::new(), Vec::<usize>::new());
        for (at, claim) in claims.iter().enumerate() {
            if claim.is_owner {
                contenders = vec![at];
                continue;
            }
            let rivals = || contenders.iter().map(|at| &claims[*at]);
            // Only an operator's choice may take over. Without a start, the cause may be a guess.
            let is_unchosen = match claim.timeline.cause {
                _ if claim.timeline.start.is_none() => false,
                Cause::Restore | Cause::ForceNewCluster => false,
                Cause::Bootstrap => {
                    !History::parse(&claim.timeline.history).is_some_and(History::is_from_etcd)
                        && rivals().any(|rival| rival.is_owner || rival.has_base())
                }
                Cause::Rollback => {
                    let mut own =
                        (0..at).filter(|it| claims[*it].timeline.history == claim.timeline.history).peekable();
                    own.peek().is_some() && own.all(|it| guests.contains(&it))
                }
            };
            let is_guest = is_unchosen || rivals().any(|rival| rival.has_outlived(claim));
            if is_guest { &mut guests } else { &mut contenders }.push(at);
        }
        Self { guests, contenders }
    }
}

/// Returns the position of a twin of the timeline at `own`. The search goes back to the previous owner.
pub(crate) fn twin(claims: &[Claim], own: usize) -> Option<usize> {
    let first = claims[..own].iter().rposition(|claim| claim.is_owner).unwrap_or(0);
    (first..claims.len()).filter(|other| *other != own).find(|&other| {
        let (older, newer) = (&claims[own.min(other)], &claims[own.max(other)]);
        newer.timeline.cause == Cause::Rollback
            && newer.record_of(older).is_some()
            && newer.has_history_of(older)
            && older.has_outlived(newer)
    })
}

/// Returns whether a timeline has an intact [`Owner`] record.
pub(crate) fn is_owner(store: &dyn Store, number: u32, timeline: &Timeline) -> Result<bool, Error> {
    match records::read::<Owner>(store, &layout::owner(number)) {
        Err(Error::Corrupt { .. }) => Ok(false),
        read => Ok(read?.is_some_and(|owner| owner.timeline_id == timeline.id)),
    }
}

/// Returns how long `head` must stay unchanged to show that its cluster has stopped. `interval_ms` is the caller's own.
pub fn silence_ms(head: Option<&Head>, interval_ms: u64) -> u64 {
    let (interval_ms, idle_ms) = match head.map(|head| head.interval_ms) {
        Some(Some(promised_ms)) => (promised_ms, 0),
        Some(None) => (interval_ms, OLDER_IDLE_MS),
        None => (interval_ms, 0),
    };
    interval_ms.saturating_mul(SILENT_INTERVALS).saturating_add(idle_ms + ELECTION_MS)
}
