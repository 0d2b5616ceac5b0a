//! Defines the injected bugs that the simulator must find.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Each injection site calls [`is_injected`]. Without the `plants` feature, that function is the constant `false` and
//! the bug is compiled out. With the feature, each thread can enable one bug at a time.

#![forbid(unsafe_code)]

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        #[derive(Copy, Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum Bug {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl Bug {
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            pub fn what(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($($doc),+).trim_ascii(),)+
                }
            }
        }
    };
}

bugs! {
    // The shell, which performs a member's effects.
    /// The write-ahead log is reported durable after the write, before its fsync.
    AckBeforeSync = "ack-before-sync",
    /// The write-ahead log is never synced.
    NoSync = "no-sync",

    // Consensus.
    /// A follower acknowledges entries before they are durable.
    AppendAckBeforeDurable = "append-ack-before-durable",
    /// A leader counts its own unsynced entries toward the quorum.
    UnsyncedLeaderCounts = "unsynced-leader-counts",
    /// A checkpoint is written before the entries that it covers are durable.
    CheckpointAheadOfLog = "checkpoint-ahead-of-log",
    /// A vote is sent before it is durable.
    VoteBeforeDurable = "vote-before-durable",
    /// A member forgets its vote when it restarts.
    VoteForgotten = "vote-forgotten",
    /// A leader serves reads without confirming its leadership.
    ReadWithoutRound = "read-without-round",
    /// A read joins a confirmation round that is already in flight.
    ReadJoinsRound = "read-joins-round",
    /// A pending proposal is proposed again after a leader change.
    ProposalSentAgain = "proposal-sent-again",
    /// Request IDs depend only on the low 16 bits of the member ID, as if all members started at the same time.
    RequestIdsCollide = "request-ids-collide",

    // Membership.
    /// A removed member still counts toward the quorum.
    RemovedMemberCounts = "removed-member-counts",
    /// A learner counts as a voter.
    LearnerCounts = "learner-counts",
    /// A learner is promoted regardless of its lag.
    PromotedUnready = "promoted-unready",
    /// A member whose disk was wiped starts as a new member and votes.
    EmptiedMemberVotes = "emptied-member-votes",
    /// A wiped `auto` member takes its initial ID again if the other members have no leader.
    WipedMemberKeepsId = "wiped-member-keeps-id",
    /// The leader replaces a member that it is in contact with, if another process has the same name.
    ActiveMemberReplaced = "active-member-replaced",
    /// Only the leader that admitted a learner promotes it.
    LearnerForgotten = "learner-forgotten",

    // Lagging members.
    /// A member keeps its old membership when it installs a snapshot.
    SnapshotKeepsMembers = "snapshot-keeps-members",
    /// A checkpoint is reported durable before its directory entry is synced.
    CheckpointNameNotSynced = "checkpoint-name-not-synced",
    /// Entries read back from disk are shifted by one index.
    FetchedEntriesShifted = "fetched-entries-shifted",
    /// Watchers miss the changes covered by a snapshot.
    WatchGapAfterSnapshot = "watch-gap-after-snapshot",

    // Recovery.
    /// A restarted member applies its whole log, including uncommitted entries.
    UncommittedApplied = "uncommitted-applied",
    /// A checkpoint records an applied index that is one too high.
    CheckpointIndexHigh = "checkpoint-index-high",
    /// A torn batch at the end of the write-ahead log is accepted as complete.
    TornTailKept = "torn-tail-kept",
    /// The write-ahead log is truncated at a corrupt batch, even if that batch was synced.
    DamageSkipped = "damage-skipped",
    /// A key that was deleted before a checkpoint reappears after a restart.
    TombstoneLost = "tombstone-lost",
    /// A restarted member replays the entries of a migration with its current flags.
    ReplayUsesCurrentFlags = "replay-uses-current-flags",

    // Disaster recovery.
    /// A restored member offers its log from the first entry, so a joiner replays it onto an empty state.
    RestoredLogOffered = "restored-log-offered",
    /// Members compare their states only if they have finished the same compaction.
    ComparedAtEqualCompactionOnly = "compared-at-equal-compaction-only",
    /// Members accept messages from another history.
    HistoryIgnored = "history-ignored",

    // Leases.
    /// A former leader keeps expiring leases, and its revocations reach the new leader.
    RevokeByOldLeader = "revoke-by-old-leader",
    /// A new leader measures a lease's TTL from its grant instead of from the leader change.
    LeaseEarlyAfterLeaderChange = "lease-early-after-leader-change",
    /// A lease is renewed after its revocation has been proposed.
    RenewalAfterRevocation = "renewal-after-revocation",
    /// A follower responds to keep-alives itself instead of resending them to a new leader.
    RenewalAnsweredByFollower = "renewal-answered-by-follower",
    /// A checkpoint omits the keys attached to leases.
    LeaseKeysForgotten = "lease-keys-forgotten",
    /// Revoking a lease with several keys does not delete the last key.
    RevokeLeavesKey = "revoke-leaves-key",
    /// Revoking a lease with several keys deletes the first key one revision before the rest.
    RevokeTwoRevisions = "revoke-two-revisions",

    // Keys.
    /// Comparisons in a nested transaction see earlier writes of the outer transaction.
    CompareAfterWrite = "compare-after-write",
    /// One member occasionally skips an entry that the others apply.
    ApplyDependsOnMember = "apply-depends-on-member",
    /// A read at a past revision returns current data.
    PastIsPresent = "past-is-present",
    /// A count at a past revision counts the current keys.
    CountOfPresent = "count-of-present",
    /// Compacting at a key's last revision removes the key from the index.
    CompactionLosesKey = "compaction-loses-key",

    // Watches.
    /// A watcher skips one revision when it finishes catching up.
    WatchGapAtHandOver = "watch-gap-at-hand-over",
    /// A watcher that starts at a past revision also receives the preceding revision.
    WatchDuplicate = "watch-duplicate",
    /// A progress response reports a revision whose events have not been sent yet.
    ProgressBeforeEvents = "progress-before-events",
    /// A watcher at a compacted revision silently starts at the oldest available revision.
    CompactedWatchBegins = "compacted-watch-begins",
    /// A watcher that starts at a future revision receives earlier events.
    FutureWatchOldEvents = "future-watch-old-events",
    /// `prev_kv` holds the value after the change.
    PrevKvIsNew = "prev-kv-is-new",
    /// A watcher receives each event of a transaction in a separate response.
    TxnSplitForWatcher = "txn-split-for-watcher",

    // Users and roles.
    /// A member keeps its old users and roles when it installs a snapshot.
    SnapshotKeepsRoles = "snapshot-keeps-roles",
    /// A write is applied even though its user lost the permission after it was proposed.
    RightsOfProposal = "rights-of-proposal",
    /// Users keep their old permissions when their role changes.
    RightsNotRenewed = "rights-not-renewed",

    // Clients.
    /// A write ends with `DeadlineExceeded` at its deadline on the member's clock, which can precede the client's.
    EarlyDeadline = "early-deadline",
    // Old disks and health signals.
    /// Members elect a log that lacks an entry which they know to be committed.
    OlderLogElected = "older-log-elected",
    /// A member whose disk hangs stays ready.
    ReadyWithHungDisk = "ready-with-hung-disk",
    /// A member whose disk is full reports no problem.
    HealthyWithFullDisk = "healthy-with-full-disk",
    /// The recovery advice counts entries that are only in memory.
    AdviceCountsUnsynced = "advice-counts-unsynced",
    /// A member reports a restorable backup although a restore would choose another timeline.
    RestorableAsGuest = "restorable-as-guest",
    /// A starting member stops waiting for its archive after a fixed time, although its reads make progress.
    SlowArchiveIgnored = "slow-archive-ignored",
    /// A restored cluster starts its terms again from the beginning.
    RestoreForgetsTerm = "restore-forgets-term",
    /// A member whose log lags rejects lease renewals, although it can reach the leader.
    LaggingMemberRejectsRenewals = "lagging-member-rejects-renewals",

    // Disk space.
    /// Reclamation copies records regardless of the free space.
    ReclamationIgnoresBudget = "reclamation-ignores-budget",
    /// The leader admits writes if its own disk has room.
    LeaderChecksOwnDisk = "leader-checks-own-disk",
    /// A delete is admitted without counting its tombstones.
    TombstonesNotCounted = "tombstones-not-counted",
    /// A member exits if a write to its store finds the disk full.
    FullStoreIsFatal = "full-store-is-fatal",
    /// A voter that reports no budget counts as full.
    UnknownBudgetBlocksWrites = "unknown-budget-blocks-writes",
    /// A read replica without room blocks writes.
    ReplicaBlocksWrites = "replica-blocks-writes",

    // Leader placement.
    /// A leader never hands over to a voter with a higher priority.
    PriorityIgnored = "priority-ignored",
    /// A leader that the operator chose hands over to a voter with a higher priority or a lower latency.
    ChosenLeaderYields = "chosen-leader-yields",

    // Limits.
    /// A limit is compared with the usage before a write instead of after it.
    LimitIgnoresGrowth = "limit-ignores-growth",
    /// A checkpoint omits the limits.
    LimitsForgotten = "limits-forgotten",

    // Compression.
    /// A member compresses before the feature level allows it.
    CompressesEarly = "compresses-early",
    /// A record that was compressed against another is read without it.
    DeltaReadWithoutFrame = "delta-read-without-frame",
    /// A limit counts the compressed size of an overwritten value, which differs between members.
    LimitCountsCompressed = "limit-counts-compressed",
}

impl Bug {
    /// Returns whether the bug can appear only when clients authenticate.
    pub fn needs_users(self) -> bool {
        matches!(self, Self::SnapshotKeepsRoles | Self::RightsOfProposal | Self::RightsNotRenewed)
    }
}

impl Bug {
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|bug| bug.name() == name)
    }
}

#[cfg(feature = "plants")]
mod injected {
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeMap;

    use super::Bug;

    thread_local! {
        static INJECTED: Cell<Option<Bug>> = const { Cell::new(None) };
        static KEPT: RefCell<BTreeMap<(u64, u64), Vec<u8>>> = const { RefCell::new(BTreeMap::new()) };
    }

    /// Enables a bug on this thread, replacing the previous one. `None` disables it.
    pub fn inject(bug: Option<Bug>) {
        INJECTED.set(bug);
        KEPT.take();
    }

    /// Saves a member's proposal for [`Bug::ProposalSentAgain`].
    pub fn keep(member: u64, id: u64, request: &[u8]) {
        if is_injected(Bug::ProposalSentAgain) {
            KEPT.with_borrow_mut(|kept| kept.insert((member, id), request.to_vec()));
        }
    }

    /// Returns the proposals saved for a member.
    pub fn kept(member: u64) -> Vec<(u64, Vec<u8>)> {
        KEPT.with_borrow(|kept| {
            kept.range((member, 0)..=(member, u64::MAX)).map(|((_, id), request)| (*id, request.clone())).collect()
        })
    }

    /// Returns whether this bug is enabled on this thread.
    pub fn is_injected(bug: Bug) -> bool {
        INJECTED.get() == Some(bug)
    }
}

#[cfg(feature = "plants")]
pub use injected::{inject, is_injected, keep, kept};

/// Returns false, because this build has no injected bugs.
#[cfg(not(feature = "plants"))]
#[inline(always)]
pub const fn is_injected(_bug: Bug) -> bool {
    false
}

/// Does nothing in this build.
#[cfg(not(feature = "plants"))]
#[inline(always)]
pub const fn keep(_member: u64, _id: u64, _request: &[u8]) {}

/// Returns an empty list in this build.
#[cfg(not(feature = "plants"))]
#[inline(always)]
pub const fn kept(_member: u64) -> Vec<(u64, Vec<u8>)> {
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::Bug;

    #[test]
    fn names_are_unique_and_found() {
        for bug in Bug::ALL {
            assert_eq!(Bug::from_name(bug.name()), Some(*bug));
            assert!(!bug.what().is_empty());
        }
    }
}
