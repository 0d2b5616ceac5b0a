//! Lists every exception that the checks make, with the injected faults that justify it.
//!
//! The code that injects a fault records it here. A check that is about to fail asks for an [`Allowance`], and gets it
//! only if the run has had one of its faults. A healthy run therefore gets none.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use self::Fault::*;
use crate::plan::FaultKind::{self, BitRot, ClockJump, ClockPace, DiskError, FullDisk, SlowDisk, StalledDisk};

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Fault {
    Random(FaultKind),
    /// A process was killed or lost power.
    Crash,
    /// A file system never reports a page as cached.
    HiddenCache,
    /// A member needed a snapshot from a leader that retains only kilobytes of log.
    ScarceLog,
    /// A member was added or fell behind, and installed a snapshot, so its log lacks earlier entries.
    SkippedLog,
    /// A member released log after it had outgrown the limit for the archive, which may be only kilobytes.
    LogOverflow,
    QuotaExhausted,
    /// Another program or a hidden quota took disk space.
    VanishedSpace,
    SmallVolume,
    SlowStore,
    StoreFailure,
    /// An operator restored, forced, wiped or copied members.
    SecondHistory,
    /// An operator put old copies of data directories back.
    RollBack,
    /// An older release left members with different states.
    Divergence,
}

macro_rules! allowances {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal after $faults:expr,)+) => {
        #[derive(Copy, Clone, Debug, Eq, PartialEq)]
        pub(crate) enum Allowance {
            $($(#[doc = $doc])+ $variant,)+
        }

        const TABLE: &[(Allowance, &str, &[Fault])] = &[$((Allowance::$variant, $name, &$faults)),+];
    };
}

allowances! {
    /// A candidate waits longer for votes until it learns that the voters' disks have recovered.
    SlowVotes = "slow-votes" after [Random(SlowDisk), Random(StalledDisk)],
    /// The log can outrun a snapshot while it is installed, which takes another.
    RepeatedSnapshots = "repeated-snapshots" after [ScarceLog],
    /// A NOSPACE alarm clears only after the compactor has freed space, and a second alarm may follow.
    LastingAlarm = "lasting-alarm" after [QuotaExhausted],
    /// A starting member does not vote until it has read the archive.
    ArchiveReading = "archive-reading" after [SlowStore],
    /// A starting member waits for a failing store until the server's timeout, which each new response renews.
    ArchiveTimeout = "archive-timeout" after [StoreFailure],
    /// The archive may take longer to catch up, as long as it advances.
    UploadBacklog = "upload-backlog" after [StoreFailure, SlowStore],
    /// Watchers need one load for each read.
    UncachedWatchers = "uncached-watchers" after [HiddenCache],
    /// A lease may expire early by the error of a member's clock.
    EarlyExpiry = "early-expiry" after [Random(ClockPace), Random(ClockJump)],
    /// The affected process may exit, fail to start or reject a snapshot.
    FailedProcess = "failed-process" after [Random(DiskError)],
    /// A new member cannot create its data directory until there is space.
    DelayedCreation = "delayed-creation" after [Random(FullDisk)],
    /// The affected member may stop, fence itself, fail reads and forget entries and votes.
    DamagedMember = "damaged-member" after [Random(BitRot)],
    /// The affected member may release log that the archive needs.
    ReleasedLog = "released-log" after [Random(FullDisk), Random(DiskError), SmallVolume],
    /// A leader whose log cannot prove that it continues the timeline starts another.
    ExtraTimeline = "extra-timeline" after [Crash, StoreFailure],
    /// A restore may refuse a time as ambiguous.
    AmbiguousTime = "ambiguous-time" after [Crash, Random(ClockJump)],
    /// The status of a member that shares its timeline unknowingly is checked only after the recovery period.
    ContestedClaim = "contested-claim" after [SecondHistory, StoreFailure],
    /// A member that is not the only writer of its timeline vouches only for the revision that it reports.
    OutdatedClaim = "outdated-claim" after [SecondHistory, StoreFailure],
    /// The same holds while the timeline ends in a gap, of which a follower learns only at its next poll.
    UnseenGap = "unseen-gap" after [SmallVolume, SkippedLog, LogOverflow],
    /// Nothing commits while no quorum can log the puts that were already admitted.
    QuorumBlocked = "quorum-blocked" after [VanishedSpace],
    /// A restarted member that needs a snapshot stays closed while the leader has no room to write one.
    BlockedSnapshot = "blocked-snapshot" after [VanishedSpace],
    /// A login is a log entry, as in etcd, so a member that cannot follow the log serves only clients that have a
    /// token.
    BlockedLogin = "blocked-login" after [SmallVolume],
    /// A member may ask for space once more, if a newer snapshot is larger than the one that it refused.
    GrownSnapshot = "grown-snapshot" after [SmallVolume],
    /// A member that does not compress while others do may be full alone, and need a larger volume.
    FullAlone = "full-alone" after [SmallVolume],
    /// A reverted member may exit with the error that names an old copy.
    RevertedExit = "reverted-exit" after [RollBack],
    /// If disks are reverted during a write, the members are compared only once the outcome is known.
    RacingLogs = "racing-logs" after [RollBack],
    /// The last write may be lost if no remaining disk shows that it was committed.
    ForgottenCommit = "forgotten-commit" after [RollBack],
    /// Dropped members may serve old data while they reach neither the forced member nor its backup timeline.
    UnwitnessedForce = "unwitnessed-force" after [Crash],
    /// States may differ and members may fence themselves, until they are repaired or the operator replaces them.
    DivergedStates = "diverged-states" after [Divergence],
}

/// The faults of one run and the allowances that it needed. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Allowances(Rc<RefCell<Record>>);

#[derive(Debug, Default)]
struct Record {
    injected: BTreeSet<Fault>,
    granted: BTreeSet<&'static str>,
}

impl Allowances {
    pub(crate) fn injected(&self, fault: Fault) {
        self.0.borrow_mut().injected.insert(fault);
    }

    /// Returns whether a fault justifies the allowance, and records its use. Call this last in a condition.
    pub(crate) fn grant(&self, allowance: Allowance) -> bool {
        let ((_, name, faults), mut record) = (TABLE[allowance as usize], self.0.borrow_mut());
        let is_justified = faults.iter().any(|fault| record.injected.contains(fault));
        record.granted.extend(is_justified.then_some(name));
        is_justified
    }

    /// Returns a count of one for each allowance that was used.
    pub(crate) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.borrow().granted.iter().map(|name| (*name, 1)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allowance_needs_one_of_its_own_faults() {
        for (allowance, name, faults) in TABLE {
            let run = Allowances::default();
            TABLE.iter().flat_map(|row| row.2).filter(|it| !faults.contains(it)).for_each(|it| run.injected(*it));
            assert!(!run.grant(*allowance) && run.counts().is_empty(), "{name}");
            run.injected(faults[0]);
            assert!(run.grant(*allowance) && run.counts().contains_key(name), "{name}");
        }
    }

    #[test]
    fn the_manual_lists_every_allowance() {
        let page = include_str!("../../../docs/internals/simulator.md");
        for (_, name, _) in TABLE {
            assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
        }
    }
}
