//! A state from what another format holds: the way back of [`crate::StateExport`]. It is the state of a new cluster, whose
//! members have applied nothing but their own founding.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use cetera_mvcc::StoreImport;
use cetera_proto::etcdserverpb::AlarmMember;
use cetera_proto::leasepb;
use cetera_proto::raftpb::ConfState;
use cetera_storage::revlog::{Record, RevLog};

use crate::alarm::Alarms;
use crate::auth::AuthStore;
use crate::epochs::Epochs;
use crate::error::Fatal;
use crate::lease::{LeaseTable, NO_LEASE};
use crate::member::{Member, Membership};
use crate::state::{State, StateLimits};
use crate::version::{AUTH_FEATURE_LEVEL, DowngradeInfo, Version};
use crate::versions::Versions;

/// Why there is no state.
#[derive(Debug)]
pub enum ImportError {
    /// A record, or the revision log.
    Store(cetera_mvcc::ImportError),
    /// A lease stands there twice, or has no id.
    Lease(i64),
    /// This build is too old for it.
    Fatal(Fatal),
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Store(error) => error.fmt(f),
            Self::Lease(id) => write!(f, "lease {id:016x}: not a lease, or there twice"),
            Self::Fatal(fatal) => fatal.fmt(f),
        }
    }
}

impl std::error::Error for ImportError {}

/// What a state is besides records and leases.
#[derive(Debug, Default)]
pub struct Facts {
    /// Members of the new cluster; all of them vote.
    pub members: Vec<Member>,
    /// Users and roles.
    pub auth: AuthStore,
    /// Active alarms.
    pub alarms: Vec<AlarmMember>,
    /// The cluster version, if it was decided.
    pub cluster_version: Option<Version>,
    /// The downgrade job.
    pub downgrade: DowngradeInfo,
    /// Where the last compaction was that is through.
    pub finished_compact: Option<i64>,
    /// Where the last compaction was asked for.
    pub scheduled_compact: Option<i64>,
}

/// See the module.
pub struct StateImport {
    store: StoreImport,
    leases: LeaseTable,
}

impl StateImport {
    /// With these leases, over an empty log.
    pub fn new(log: RevLog, leases: impl IntoIterator<Item = leasepb::Lease>) -> Result<Self, ImportError> {
        let mut table = LeaseTable::default();
        for leasepb::Lease { id, ttl, remaining_ttl } in leases {
            if id == NO_LEASE || table.get(id).is_some() {
                return Err(ImportError::Lease(id));
            }
            table.insert(id, ttl, remaining_ttl);
        }
        Ok(Self { store: StoreImport::new(log), leases: table })
    }

    /// Takes the next record, in the order of revisions.
    pub fn record(&mut self, record: &Record<'_>) -> Result<(), ImportError> {
        let pair = self.store.record(record).map_err(ImportError::Store)?;
        if record.tombstone {
            self.leases.detach(pair.key);
        } else {
            self.leases.assign(pair.key, pair.lease, true);
        }
        Ok(())
    }

    /// The state after the founding of its cluster: one entry of term 1 for each member.
    pub fn finish(self, facts: Facts, limits: StateLimits) -> Result<State, ImportError> {
        // Older members would stop at the first login.
        let feature_level = if facts.auth.is_pristine() { 0 } else { AUTH_FEATURE_LEVEL };
        let mut versions = Versions { cluster: None, downgrade: facts.downgrade, feature_level };
        if let Some(cluster) = facts.cluster_version {
            versions.set_cluster(cluster, limits.server_version).map_err(ImportError::Fatal)?;
        }
        let voters: Vec<u64> = facts.members.iter().map(|member| member.id).collect();
        let applied_index = voters.len() as u64;
        let conf_state = ConfState { voters, ..ConfState::default() };
        Ok(State {
            store: self.store.finish(facts.finished_compact, facts.scheduled_compact),
            leases: self.leases,
            members: Membership::restore(facts.members, BTreeSet::new(), &conf_state),
            alarms: Alarms::from_list(&facts.alarms),
            versions,
            auth: Arc::new(facts.auth),
            applied_index,
            applied_term: 1,
            epochs: Epochs::default(),
            limits,
        })
    }
}
