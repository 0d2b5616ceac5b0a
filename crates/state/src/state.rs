//! Defines [`State`], which holds all replicated data at one log index, and its hashes.
//!
//! Invariant: hashes are comparable only at the same applied index, and full state hashes only if both members have
//! also finished the same compaction. A new kind of state must add nothing to the hash or to checkpoints while it is
//! unused. Otherwise members that run an older release would appear to diverge and be fenced.

use std::mem;
use std::sync::Arc;

use cetera_mvcc::{LogError, Store, View};
use cetera_proto::etcdserverpb::AlarmMember;
use cetera_proto::raftpb::ConfState;

use crate::alarm::Alarms;
use crate::allowances::Allowances;
use crate::auth::AuthStore;
use crate::boundary::Boundaries;
use crate::epochs::Epochs;
use crate::hash::{Kind, fingerprint};
use crate::lease::LeaseTable;
use crate::member::{Alternatives, Member, Membership};
use crate::rules::Rules;
use crate::usage_limits::UsageLimits;
use crate::version::{KNOWN_FEATURE_LEVEL, Version};
use crate::versions::Versions;

/// The [`State::origin`] of a cluster that was bootstrapped without data.
pub const EMPTY_ORIGIN: u64 = 1;

/// The limits of this build and member. None of them changes the outcome of an entry.
#[derive(Copy, Clone, Debug)]
pub struct StateLimits {
    /// This server's version. A newer cluster version stops the node (V-2).
    pub server_version: Version,
    /// The highest feature level this server applies. Lower than [`KNOWN_FEATURE_LEVEL`] only in tests.
    pub known_feature_level: u64,
    /// The bytes that apply reads for one response. The pairs of a larger response are read as it is sent.
    pub inline_response_bytes: u64,
}

/// Covers the usual response to a failed compare-and-swap, and keeps the replies to a full batch of entries small.
const INLINE_RESPONSE_BYTES: u64 = 32 << 10;

impl Default for StateLimits {
    fn default() -> Self {
        Self {
            server_version: Version::SERVER,
            known_feature_level: KNOWN_FEATURE_LEVEL,
            inline_response_bytes: INLINE_RESPONSE_BYTES,
        }
    }
}

/// The replicated state machine. Only log entries change it; see [`State::apply`].
pub struct State {
    pub(crate) store: Store,
    pub(crate) leases: LeaseTable,
    pub(crate) members: Membership,
    /// See [`State::track_alternative_memberships`].
    pub(crate) alternatives: Option<Alternatives>,
    pub(crate) alarms: Alarms,
    pub(crate) versions: Versions,
    pub(crate) auth: Arc<AuthStore>,
    pub(crate) usage_limits: Arc<UsageLimits>,
    pub(crate) allowances: Allowances,
    pub(crate) applied_index: u64,
    pub(crate) applied_term: u64,
    pub(crate) epochs: Epochs,
    pub(crate) boundaries: Boundaries,
    pub(crate) limits: StateLimits,
}

/// The hash that members compare to detect divergence. It must match if the applied index and `finished` are equal.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct StateHash {
    /// Covers keys and their history, leases, members, alarms, versions, users and roles.
    pub sum: u64,
    /// Revision of the last compaction whose background pass is reflected in `sum`, or -1 before the first.
    pub finished: i64,
}

impl State {
    /// Creates the state before the first entry. `store` must be empty.
    pub fn create(store: Store, limits: StateLimits) -> State {
        State {
            store,
            leases: LeaseTable::default(),
            members: Membership::default(),
            alternatives: None,
            alarms: Alarms::default(),
            versions: Versions::default(),
            auth: Arc::default(),
            usage_limits: Arc::default(),
            allowances: Allowances::default(),
            applied_index: 0,
            applied_term: 0,
            epochs: Epochs::default(),
            boundaries: Boundaries::default(),
            limits,
        }
    }

    /// Returns a read-only copy, for use while another thread applies an entry to this state. It shares the keys and
    /// the leases, so it is cheap. It must not apply entries, maintain its store or be checkpointed.
    pub fn stand_in(&mut self) -> Result<State, LogError> {
        Ok(State {
            store: self.store.stand_in()?,
            leases: self.leases.stand_in(),
            members: self.members.clone(),
            alternatives: None,
            alarms: self.alarms.clone(),
            versions: self.versions.clone(),
            auth: self.auth.clone(),
            usage_limits: self.usage_limits.clone(),
            allowances: self.allowances.clone(),
            epochs: self.epochs.clone(),
            boundaries: self.boundaries.clone(),
            ..*self
        })
    }

    /// Returns the index of the last applied entry, or 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    pub fn applied_term(&self) -> u64 {
        self.applied_term
    }

    /// Returns the most recent terms of the applied log.
    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }

    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// Returns a snapshot of keys and history for readers. This flushes the revision log, so it fails if the disk is
    /// full. It can be retried.
    pub fn view(&mut self) -> Result<View, LogError> {
        self.store.view()
    }

    pub fn leases(&self) -> &LeaseTable {
        &self.leases
    }

    /// Returns the members, sorted by ID.
    pub fn members(&self) -> Arc<Vec<Member>> {
        self.members.list()
    }

    pub fn membership(&self) -> &Membership {
        &self.members
    }

    /// Starts following both outcomes of each learner addition that is applied under etcd's rules.
    pub fn track_alternative_memberships(&mut self) {
        self.alternatives.get_or_insert_default();
    }

    /// Returns whether `matches` holds, after switching to an alternative membership if that makes it hold.
    pub fn choose_membership(&mut self, matches: impl Fn(&State) -> bool) -> bool {
        if matches(self) {
            return true;
        }
        let Some(mut alternatives) = self.alternatives.take() else { return false };
        let found = alternatives.iter_mut().any(|alternative| {
            mem::swap(&mut self.members, alternative);
            let found = matches(self);
            if !found {
                mem::swap(&mut self.members, alternative);
            }
            found
        });
        self.alternatives = Some(alternatives);
        found
    }

    /// Returns the Raft configuration after the last applied entry.
    pub fn conf_state(&self) -> ConfState {
        self.members.conf_state()
    }

    pub fn alarms(&self) -> Arc<Vec<AlarmMember>> {
        self.alarms.list()
    }

    /// Returns whether a NOSPACE alarm is rejecting writes that need space.
    pub fn no_space(&self) -> bool {
        self.alarms.no_space()
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Returns the cluster version, once it is decided (V-1).
    pub fn cluster_version(&self) -> Option<Version> {
        self.versions.cluster()
    }

    /// Returns the feature level that all members support.
    pub fn feature_level(&self) -> u64 {
        self.versions.feature_level()
    }

    /// Returns whether the cluster came from etcd and its migration has not been finalized. It may then have etcd
    /// members, so apply follows etcd exactly, and members propose only entries that etcd can apply.
    pub fn is_migrating(&self) -> bool {
        self.versions.rules == Rules::Etcd
    }

    /// Records that the log was started by etcd. It does not undo a finalization.
    pub fn begin_migration(&mut self) {
        self.versions.rules = if self.versions.feature_level == 0 { Rules::Etcd } else { Rules::Finalized };
        Arc::make_mut(&mut self.auth).inherit();
    }

    /// Returns a snapshot of users and roles for readers. Publish it together with [`State::view`], so that a read is
    /// authorized against the same state that serves it.
    pub fn auth_view(&self) -> Arc<AuthStore> {
        self.auth.clone()
    }

    /// Returns the limits on prefixes and clients.
    pub fn usage_limits(&self) -> Arc<UsageLimits> {
        self.usage_limits.clone()
    }

    /// Copies the users and roles of another state, for the injected bug [`cetera_bugs::Bug::SnapshotKeepsRoles`].
    pub fn keep_roles(&mut self, other: &State) {
        self.auth = other.auth.clone();
    }

    /// Returns the store, for queries about its size and health.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the store for background work: compaction and rewrite steps, retired files and compaction hashes.
    /// Writing keys or moving the watermark through it would make this member diverge.
    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// Returns the hash of all replicated data. It costs a few fingerprints, because the large parts keep running sums.
    pub fn hash(&self) -> StateHash {
        let (store_sum, finished) = self.store.hash_sum();
        let store_sum = store_sum.wrapping_sub(self.boundaries.sum_at(finished));
        StateHash { sum: store_sum.wrapping_add(self.members.sum()).wrapping_add(self.tables_sum()), finished }
    }

    /// Returns a hash of all replicated data except the store's records. Unlike [`State::hash`], it does not depend on
    /// how far compaction has progressed, so it is comparable at any applied index. It is never 0.
    pub fn outline(&self) -> u64 {
        let numbers = [self.revision() as u64, self.store.compacted() as u64, self.members.sum(), self.tables_sum()];
        fingerprint(Kind::Outline, &numbers, b"").max(1)
    }

    /// Returns a fingerprint of the data that a new cluster starts from. All members restored from one snapshot get the
    /// same value. Values below 256, other than [`EMPTY_ORIGIN`], are reserved for the caller.
    pub fn origin(&self) -> u64 {
        let has_no_tables = self.leases.is_empty() && self.auth.is_pristine() && self.usage_limits.is_empty();
        if self.revision() == 1 && self.cluster_version().is_none() && has_no_tables {
            return EMPTY_ORIGIN;
        }
        let (store_sum, _) = self.store.hash_sum();
        let numbers = [self.revision() as u64, self.store.compacted() as u64, store_sum, self.tables_sum()];
        fingerprint(Kind::Origin, &numbers, b"").max(256)
    }

    /// Returns the part of the hash that covers leases, users, roles, limits, alarms and versions.
    fn tables_sum(&self) -> u64 {
        let mut sum = self.leases.sum().wrapping_add(self.auth.sum()).wrapping_add(self.usage_limits.sum());
        sum = sum.wrapping_add(self.allowances.sum());
        let mut add = |kind, numbers: &[u64], bytes: &[u8]| sum = sum.wrapping_add(fingerprint(kind, numbers, bytes));
        for alarm in self.alarms.list().iter() {
            add(Kind::Alarm, &[alarm.alarm as u64, alarm.member_id], b"");
        }
        if let Some(Version { major, minor, patch }) = self.versions.cluster() {
            add(Kind::ClusterVersion, &[major, minor, patch], b"");
        }
        let downgrade = self.versions.downgrade();
        add(Kind::Downgrade, &[u64::from(downgrade.enabled)], downgrade.target_version.as_bytes());
        add(Kind::FeatureLevel, &[self.versions.feature_level()], b"");
        if self.is_migrating() {
            add(Kind::Migrating, &[], b"");
        }
        sum
    }

    /// Panics if the state is inconsistent. Takes linear time; intended for tests and simulation.
    pub fn check_invariants(&self) {
        self.store.check_invariants();
        self.leases.check_invariants();
        self.auth.check_invariants();
        let members = self.members.list();
        let conf_state = self.members.conf_state();
        assert_eq!(members.len(), conf_state.voters.len() + conf_state.learners.len());
        assert_eq!(self.members.sum(), self.members.compute_sum(), "the cached membership fingerprint is stale");
        for member in members.iter() {
            let side = if member.is_learner { &conf_state.learners } else { &conf_state.voters };
            assert!(side.contains(&member.id), "member {:x} is missing from the Raft configuration", member.id);
            assert!(!self.members.removed().contains(&member.id), "member {:x} was removed", member.id);
        }
    }
}
