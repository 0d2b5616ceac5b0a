//! Builds a state from data in another format, which is the inverse of [`crate::StateExport`]. The result is either
//! the state of a new cluster whose members have applied only their bootstrap entries, or that of an etcd cluster that
//! continues with its own log.

use std::collections::BTreeSet;
use std::sync::Arc;

use cetera_mvcc::StoreImport;
use cetera_proto::etcdserverpb::AlarmMember;
use cetera_proto::leasepb;
use cetera_proto::raftpb::ConfState;
use cetera_storage::revlog::{Record, RevLog};

use crate::alarm::Alarms;
use crate::allowances::Allowances;
use crate::auth::AuthStore;
use crate::boundary::Boundaries;
use crate::epochs::Epochs;
use crate::error::Fatal;
use crate::lease::{LeaseTable, NO_LEASE};
use crate::member::{Member, Membership};
use crate::rules::Rules;
use crate::state::{State, StateLimits};
use crate::usage_limits::UsageLimits;
use crate::version::{DowngradeInfo, Version};
use crate::versions::Versions;

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A record is invalid, or the revision log failed.
    #[error("{0}")]
    Store(cetera_mvcc::ImportError),
    /// A lease ID is duplicated or 0.
    #[error("invalid or duplicate lease ID {0:016x}")]
    Lease(i64),
    /// The data requires a newer release.
    #[error("{0}")]
    Fatal(Fatal),
}

/// The parts of a state other than records and leases.
#[derive(Debug, Default)]
pub struct Facts {
    pub members: Vec<Member>,
    pub auth: AuthStore,
    pub usage_limits: UsageLimits,
    pub alarms: Vec<AlarmMember>,
    /// The cluster version, if it was decided.
    pub cluster_version: Option<Version>,
    pub downgrade: DowngradeInfo,
    /// Revision of the last finished compaction.
    pub finished_compact: Option<i64>,
    /// Revision of the last requested compaction.
    pub scheduled_compact: Option<i64>,
}

/// The point in an etcd cluster's log at which its data was saved.
#[derive(Clone, Debug, Default)]
pub struct Position {
    pub applied_index: u64,
    pub applied_term: u64,
    /// IDs of the members that had been removed by then.
    pub removed: BTreeSet<u64>,
}

pub struct StateImport {
    store: StoreImport,
    leases: LeaseTable,
}

impl StateImport {
    /// Starts an import with these leases. `log` must be empty.
    pub fn new(log: RevLog, leases: impl IntoIterator<Item = leasepb::Lease>) -> Result<Self, ImportError> {
        let mut table = LeaseTable::default();
        for leasepb::Lease { id, ttl, remaining_ttl } in leases {
            if id == NO_LEASE || table.get(id).is_some() {
                return Err(ImportError::Lease(id));
            }
            table.insert(id, ttl, remaining_ttl, false);
        }
        Ok(Self { store: StoreImport::new(log), leases: table })
    }

    /// Adds a record. Records must arrive in revision order.
    pub fn record(&mut self, record: &Record<'_>) -> Result<(), ImportError> {
        let pair = self.store.record(record).map_err(ImportError::Store)?;
        if record.tombstone {
            self.leases.detach(pair.key);
        } else {
            self.leases.assign(pair.key, pair.lease, true);
        }
        Ok(())
    }

    /// Returns the state after bootstrap, which counts as one applied entry of term 1 per member.
    pub fn finish(self, mut facts: Facts, limits: StateLimits) -> Result<State, ImportError> {
        let feature_level = facts.auth.required_feature_level().max(facts.usage_limits.required_feature_level());
        facts.auth.set_feature_level(feature_level);
        let position = Position { applied_index: facts.members.len() as u64, applied_term: 1, ..Position::default() };
        self.build(facts, position, Versions { feature_level, ..Versions::default() }, limits)
    }

    /// Returns the state of an etcd cluster at `position`, which is migrating (see [`State::is_migrating`]).
    ///
    /// A compaction that etcd had begun is finished first. The state hash must reflect a finished compaction, and etcd
    /// may have deleted any number of the records.
    pub fn resume(mut self, mut facts: Facts, position: Position, limits: StateLimits) -> Result<State, ImportError> {
        self.leases.inherit();
        facts.auth.inherit();
        // etcd keeps the limits of a restored snapshot in its database, but does not enforce them.
        facts.usage_limits = UsageLimits::default();
        if !facts.downgrade.enabled {
            facts.downgrade = DowngradeInfo::default();
        }
        let versions = Versions { rules: Rules::Etcd, ..Versions::default() };
        let mut state = self.build(facts, position, versions, limits)?;
        let log_error = |error| ImportError::Store(cetera_mvcc::ImportError::Log(error));
        while state.store.compaction_step(usize::MAX).map_err(log_error)? {}
        state.boundaries.record(&mut state.store).map_err(log_error)?;
        Ok(state)
    }

    fn build(
        self,
        facts: Facts,
        position: Position,
        mut versions: Versions,
        limits: StateLimits,
    ) -> Result<State, ImportError> {
        versions.downgrade = facts.downgrade;
        if let Some(cluster) = facts.cluster_version {
            versions.set_cluster(cluster, limits.server_version).map_err(ImportError::Fatal)?;
        }
        let ids = |is_learner| facts.members.iter().filter(|it| it.is_learner == is_learner).map(|it| it.id).collect();
        let conf_state = ConfState { voters: ids(false), learners: ids(true), ..ConfState::default() };
        Ok(State {
            store: self.store.finish(facts.finished_compact, facts.scheduled_compact),
            leases: self.leases,
            members: Membership::restore(facts.members, position.removed, &conf_state),
            alternatives: None,
            alarms: Alarms::from_list(&facts.alarms),
            versions,
            auth: Arc::new(facts.auth),
            usage_limits: Arc::new(facts.usage_limits),
            allowances: Allowances::default(),
            applied_index: position.applied_index,
            applied_term: position.applied_term,
            epochs: Epochs::default(),
            boundaries: Boundaries::default(),
            limits,
        })
    }
}
