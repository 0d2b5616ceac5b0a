//! Defines the published state: an immutable view of the applied state that is replaced after every apply batch.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use cetera_mvcc::View;
use cetera_proto::ceterapb::Epoch;
use cetera_proto::etcdserverpb::AlarmMember;
use cetera_rng::member_id::is_replica_id;
use cetera_state::auth::AuthStore;
use cetera_state::member::Member;
use cetera_state::usage_limits::UsageLimits;
use cetera_state::{EtcdFlags, StateHash};
use cetera_storage::compression::Compression;
use cetera_storage::vfs::Loss;

use crate::freshness::{Freshness, Stale};
use crate::history::HistoryStatus;
use crate::migration::MigrationStatus;

/// The leader's view of a member's log.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct MemberProgress {
    pub member: u64,
    /// The member's log is durable and matches the leader's through this index.
    pub matched: u64,
    /// Whether the member was heard from within an election timeout.
    pub is_active: bool,
    pub is_learner: bool,
    pub in_snapshot: bool,
}

/// A member whose disk has been slow to sync for at least an election timeout.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct SlowDisk {
    pub member: u64,
    /// The duration of a recent slow sync, or of the one in progress.
    pub latency_ms: u64,
}

/// The facts about a member that its conditions and its limits on space need.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Facts {
    pub is_reverted: bool,
    /// Its configured peers run another cluster.
    pub has_rival: bool,
    pub is_corrupt: bool,
    pub is_quota_full: bool,
    pub is_disk_full: bool,
    /// Its disk is full, and a leader or a quorum has had the chance to show that its data is outdated.
    pub has_rejoined_full: bool,
    pub is_disk_slow: bool,
    /// A sync takes longer than a request may.
    pub is_disk_hung: bool,
    /// It leads, and lacks the flags with which another voter would back up or compact.
    pub drops_backup: bool,
    pub drops_compaction: bool,
    /// It has no space for the leader's entries.
    pub is_behind_for_space: bool,
    /// The additional space that it needs to receive a snapshot.
    pub snapshot_lacks_bytes: u64,
    /// It has halted for lack of space, and now has some.
    pub can_reopen: bool,
    /// A compaction or a rewrite is about to free space.
    pub is_reclaiming: bool,
    /// See [`crate::space::Budget::reserve`].
    pub reserve_bytes: u64,
    /// The largest quota that a quorum of voters has, and a voter with that quota. `None` if too few have reported.
    pub voters_quota: Option<(u64, u64)>,
}

/// A member's state at one point in time. Readers on any thread may hold it indefinitely without blocking the writer.
#[derive(Clone)]
pub struct Published {
    /// Keys and history.
    pub view: View,
    pub applied_index: u64,
    /// Hash of the whole state at `applied_index`, which members compare.
    pub state_hash: StateHash,
    /// The term of the last applied entry, with a fingerprint that tells forked logs apart.
    pub epoch: Option<Epoch>,
    pub committed_index: u64,
    /// The write-ahead log has the applied entries at least through this index. Later ones may be missing from it, or
    /// it may still have the entries that they replace. Kept current only while the member has a backup archive.
    pub logged_index: u64,
    /// See [`Published::staleness`].
    pub freshness: Arc<Freshness>,
    /// The running members with a slow disk, including this one, sorted by ID.
    pub slow_disks: Arc<Vec<SlowDisk>>,
    pub term: u64,
    /// The leader's member ID, or 0 if no leader is known.
    pub leader: u64,
    pub member_id: u64,
    pub cluster_id: u64,
    /// When `leader` last changed, in milliseconds on the node's clock (G-13).
    pub leader_since_ms: u64,
    /// When the last leader was lost (G-6). `None` while there is a leader.
    pub no_leader_since_ms: Option<u64>,
    pub is_learner: bool,
    /// Whether this member has applied its own removal from the cluster.
    pub removed: bool,
    /// Whether there is no other voter or learner.
    pub is_alone: bool,
    /// Whether this member's state is corrupt or differs from the majority's. It rejects reads and proposals, and does
    /// not campaign, until it receives a snapshot.
    pub fenced: bool,
    /// How often a fenced state has been replaced since the start. A reader that polls can miss `fenced`.
    pub repairs: u64,
    /// How often the state was found to differ from other members' since the start. Clients may have seen it.
    pub divergences: u64,
    /// The last index at which another member had the same state. `None` if a backup should not wait for that.
    pub confirmed_index: Option<u64>,
    /// Whether another member's state differs, and no majority has decided which is correct.
    pub disputed: bool,
    /// This member's history, and the members that do not share it.
    pub history: Arc<HistoryStatus>,
    /// Running members whose state could not be confirmed equal to this member's for [`crate::limits::UNVERIFIED_MS`].
    pub unverified: Arc<Vec<u64>>,
    /// Running members that had different voters or learners than this member at the same log index.
    pub disagreeing: Arc<Vec<u64>>,
    /// The other members' progress as of the last tick, sorted by ID. Empty unless this member leads.
    pub progress: Arc<Vec<MemberProgress>>,
    /// The voters that would lead best in this member's place, sorted by ID. Empty unless this member leads.
    pub successors: Arc<Vec<u64>>,
    /// The members, sorted by ID.
    pub members: Arc<Vec<Member>>,
    /// IDs of removed members, which can never be reused.
    pub removed_members: Arc<BTreeSet<u64>>,
    /// The users and roles that control access to `view`.
    pub auth: Arc<AuthStore>,
    pub usage_limits: Arc<UsageLimits>,
    pub alarms: Arc<Vec<AlarmMember>>,
    /// Decided cluster version such as `3.7.0`; empty until decided (V-1).
    pub cluster_version: Arc<str>,
    /// The level of Cetera-specific features that all members support.
    pub feature_level: u64,
    /// Whether the cluster came from etcd and may still have etcd members. See [`cetera_state::State::is_migrating`].
    pub migrating: bool,
    pub migration: Arc<MigrationStatus>,
    /// The flags that this member logs with new entries while the cluster is migrating.
    pub etcd_flags: EtcdFlags,
    /// The target version of a downgrade in progress (M-8).
    pub downgrade_target: Option<Arc<str>>,
    /// Whether the write-ahead log has failed. Nothing is acknowledged until the member restarts, but reads continue.
    pub log_failed: bool,
    /// Whether it failed on a full disk. The member restarts itself once there is space; an earlier restart may fail.
    pub awaits_space: bool,
    /// Set, along with `log_failed`, once a restart would not find this member's files. This process may then hold the
    /// last copy of the data.
    pub directory_loss: Option<Loss>,
    /// Whether a sync has taken several election timeouts, and another voter's disk is much faster.
    pub disk_stalled: bool,
    /// The checkpointed log that is kept for other members or the archive. It is released before the disk fills.
    pub retained_log_bytes: u64,
    /// The size that counts against the quota: live keys, retained history and leases, rounded up to whole pages. It
    /// excludes garbage, so defragmentation would not reduce it.
    pub db_bytes: u64,
    /// This member's compression switch and counters, which keep changing after publication.
    pub compression: Compression,
    pub facts: Facts,
}

impl Published {
    /// Returns why this member is stale at `now_ms` on the node's clock, if it is. This is one input of [`crate::conditions`].
    pub fn staleness(&self, now_ms: u64) -> Option<Stale> {
        self.freshness.staleness(self.no_leader_since_ms, now_ms)
    }

    /// Returns whether the applied state lists this member as a voter.
    pub fn is_voter(&self) -> bool {
        self.members.iter().any(|member| member.id == self.member_id && !member.is_learner)
    }

    /// Returns whether this member is a learner that serves only what etcd's learners do, and so not a read replica.
    pub fn is_restricted(&self) -> bool {
        self.is_learner && !self.is_replica()
    }

    pub fn is_replica(&self) -> bool {
        self.is_learner && is_replica_id(self.member_id)
    }
}

impl fmt::Debug for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Published(revision {}, applied {}, term {})", self.view.revision(), self.applied_index, self.term)
    }
}
