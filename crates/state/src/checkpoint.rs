//! Writes the state to a checkpoint and restores it.
//!
//! A checkpoint holds everything at one applied index, so replaying the log from there reproduces the member's state
//! exactly. The revision log is synced before any chunk is written, and the write-ahead log may drop entries only once
//! the checkpoint is durable. The store writes its own chunks, and this module adds the following:
//!
//! ```text
//! META    one Meta message: index, term, members, configuration, alarms, versions, limits
//! LEASES  length-prefixed LeaseRecord messages; a lease with many keys spans several records
//! AUTH    users and roles; absent if the auth store has never changed
//! SPENT   the allowances that keys have spent under a full prefix; absent if there are none
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{ChunkSink, LogError, Store, StoreCheckpoint, StoreRestore, WriteError};
use cetera_proto::ceterapb::{Epoch, Limit};
use cetera_proto::etcdserverpb::AlarmMember;
use cetera_proto::membershippb;
use cetera_proto::raftpb::ConfState;
use cetera_storage::revlog::{LogManifest, RevLog};
use prost::Message;
use prost::bytes::{Buf, Bytes};

use crate::alarm::Alarms;
use crate::allowances::Allowances;
use crate::auth::{AuthStore, read_records, write_records};
use crate::boundary::{Boundaries, Boundary};
use crate::epochs::Epochs;
use crate::error::Fatal;
use crate::lease::{LeaseSnapshot, LeaseTable};
use crate::member::{Member, Membership};
use crate::rules::Rules;
use crate::state::{State, StateLimits};
use crate::usage_limits::UsageLimits;
use crate::version::{DowngradeInfo, Version};
use crate::versions::Versions;

/// The chunk kinds that this module owns. A checkpoint also contains other kinds.
const META: u8 = 0x20;
const LEASES: u8 = 0x21;
const AUTH: u8 = 0x22;
const SPENT: u8 = 0x23;

/// The format version of META and LEASES.
const FORMAT: u32 = 1;
/// A chunk ends after the record that takes it past this size in bytes.
const CHUNK_BYTES: usize = 1 << 20;
/// Approximate limit in bytes on the keys in one lease record. Further keys go into continuation records.
const RECORD_BYTES: usize = 256 << 10;

#[derive(Clone, PartialEq, prost::Message)]
struct Meta {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(uint64, tag = "2")]
    applied_index: u64,
    #[prost(uint64, tag = "3")]
    applied_term: u64,
    #[prost(message, optional, tag = "4")]
    conf_state: Option<ConfState>,
    #[prost(message, repeated, tag = "5")]
    members: Vec<membershippb::Member>,
    #[prost(uint64, repeated, tag = "6")]
    removed: Vec<u64>,
    #[prost(message, repeated, tag = "7")]
    alarms: Vec<AlarmMember>,
    /// Empty until decided.
    #[prost(string, tag = "8")]
    cluster_version: String,
    #[prost(bool, tag = "9")]
    downgrade_enabled: bool,
    #[prost(string, tag = "10")]
    downgrade_target: String,
    #[prost(uint64, tag = "11")]
    feature_level: u64,
    /// Number of leases in the LEASES chunks.
    #[prost(uint64, tag = "12")]
    leases: u64,
    /// The value that [`State::hash`] must return after a restore.
    #[prost(fixed64, tag = "13")]
    hash: u64,
    /// 0.1.0a and 0.1.0b ignore these and write none.
    #[prost(message, repeated, tag = "14")]
    epochs: Vec<Epoch>,
    /// It is part of the hash, so older releases reject a checkpoint in which it is set.
    #[prost(bool, tag = "15")]
    migrating: bool,
    #[prost(bool, tag = "16")]
    from_etcd: bool,
    #[prost(message, repeated, tag = "17")]
    boundaries: Vec<Boundary>,
    /// They need a feature level that older releases reject.
    #[prost(message, repeated, tag = "18")]
    limits: Vec<Limit>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LeaseRecord {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
    #[prost(int64, tag = "3")]
    remaining_ttl: i64,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    keys: Vec<Bytes>,
    /// Whether this continues the lease of the previous record.
    #[prost(bool, tag = "5")]
    continued: bool,
    #[prost(bool, tag = "6")]
    from_etcd: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The store could not be restored from its chunks.
    #[error("{0}")]
    Store(cetera_mvcc::RestoreError),
    /// A chunk is invalid for the given reason.
    #[error("checkpoint: bad state chunk: {0}")]
    Malformed(&'static str),
    /// The checkpoint requires a newer release.
    #[error("{0}")]
    Fatal(Fatal),
}

/// A snapshot of the state, to be written on a background thread.
pub struct StateCheckpoint {
    store: StoreCheckpoint,
    tables: StateTables,
}

/// Everything in a state except its keys and their history.
pub struct StateTables {
    pub(crate) leases: LeaseSnapshot,
    auth: Arc<AuthStore>,
    allowances: Allowances,
    meta: Meta,
}

impl State {
    /// Flushes the revision log and captures the state for a checkpoint. The capture costs only reference counts and
    /// small copies.
    pub fn checkpoint(&mut self) -> Result<StateCheckpoint, LogError> {
        Ok(StateCheckpoint { store: self.store.checkpoint()?, tables: self.tables() })
    }

    pub(crate) fn tables(&self) -> StateTables {
        let downgrade = self.versions.downgrade();
        let meta = Meta {
            format: FORMAT,
            applied_index: self.applied_index + u64::from(is_injected(Bug::CheckpointIndexHigh)),
            applied_term: self.applied_term,
            conf_state: Some(self.members.conf_state()),
            members: self.members.list().iter().map(member_out).collect(),
            removed: self.members.removed().iter().copied().collect(),
            alarms: self.alarms.list().to_vec(),
            cluster_version: self.versions.cluster().map_or_else(String::new, |version| version.to_string()),
            downgrade_enabled: downgrade.enabled,
            downgrade_target: downgrade.target_version.clone(),
            feature_level: self.versions.feature_level(),
            leases: self.leases.len() as u64,
            hash: self.hash().sum,
            epochs: self.epochs.0.clone(),
            migrating: self.is_migrating(),
            from_etcd: self.versions.rules != Rules::Native,
            boundaries: self.boundaries.0.clone(),
            limits: self.usage_limits.iter().filter(|_| !is_injected(Bug::LimitsForgotten)).cloned().collect(),
        };
        StateTables {
            leases: self.leases.snapshot(),
            auth: self.auth_view(),
            allowances: self.allowances.clone(),
            meta,
        }
    }
}

impl StateCheckpoint {
    /// Returns the index of the last included entry. Once the checkpoint is durable, the log may drop entries up to and
    /// including it.
    pub fn applied_index(&self) -> u64 {
        self.tables.meta.applied_index
    }

    pub fn applied_term(&self) -> u64 {
        self.tables.meta.applied_term
    }

    /// Returns the Raft configuration at the last included entry.
    pub fn conf_state(&self) -> ConfState {
        self.tables.meta.conf_state.clone().unwrap_or_default()
    }

    /// Returns the manifest of the revision log that the checkpoint records.
    pub fn manifest(&self) -> &LogManifest {
        self.store.manifest()
    }

    /// Syncs the revision log and then writes all chunks. Blocks on disk I/O.
    pub fn write(self, sink: &mut impl ChunkSink) -> Result<(), WriteError> {
        self.store.write(sink)?;
        self.tables.write(sink)
    }
}

impl StateTables {
    /// Writes the META, LEASES, SPENT and AUTH chunks, which [`StateRestore::chunk`] reads.
    pub fn write(&self, sink: &mut impl ChunkSink) -> Result<(), WriteError> {
        sink.chunk(META, &self.meta.encode_to_vec()).map_err(WriteError::Sink)?;
        write_leases(&self.leases, &mut |chunk| sink.chunk(LEASES, chunk)).map_err(WriteError::Sink)?;
        self.allowances.chunks().try_for_each(|chunk| sink.chunk(SPENT, &chunk)).map_err(WriteError::Sink)?;
        write_records(&self.auth, &mut |chunk| sink.chunk(AUTH, chunk)).map_err(WriteError::Sink)
    }
}

fn write_leases(leases: &LeaseSnapshot, sink: &mut dyn FnMut(&[u8]) -> std::io::Result<()>) -> std::io::Result<()> {
    let mut out = Vec::new();
    for (id, lease) in leases.iter() {
        let (ttl, remaining_ttl, from_etcd) = (lease.ttl, lease.remaining_ttl, lease.is_inexact);
        let mut record = LeaseRecord { id, ttl, remaining_ttl, keys: Vec::new(), continued: false, from_etcd };
        let mut key_bytes = 0;
        for key in lease.keys().take(if is_injected(Bug::LeaseKeysForgotten) { 0 } else { usize::MAX }) {
            record.keys.push(Bytes::copy_from_slice(key));
            key_bytes += key.len();
            if key_bytes >= RECORD_BYTES {
                flush_record(&mut record, &mut out, sink)?;
                key_bytes = 0;
            }
        }
        if !record.continued || !record.keys.is_empty() {
            flush_record(&mut record, &mut out, sink)?;
        }
    }
    if out.is_empty() { Ok(()) } else { sink(&out) }
}

/// Appends a record and emits the chunk if it is full. Marks the lease's next record as a continuation.
fn flush_record(
    record: &mut LeaseRecord,
    out: &mut Vec<u8>,
    sink: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
) -> std::io::Result<()> {
    out.extend_from_slice(&record.encode_length_delimited_to_vec());
    record.keys.clear();
    record.continued = true;
    if out.len() >= CHUNK_BYTES {
        sink(out)?;
        out.clear();
    }
    Ok(())
}

/// Rebuilds a state from the chunks of a checkpoint.
#[derive(Default)]
pub struct StateRestore {
    store: StoreRestore,
    meta: Option<Meta>,
    leases: LeaseTable,
    allowances: Allowances,
    /// The AUTH chunks, which are decoded together at the end.
    auth: Vec<Vec<u8>>,
}

impl StateRestore {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a chunk. Chunks must arrive in the order they were written. Returns `Ok(false)` if the chunk does not
    /// belong to the state.
    pub fn chunk(&mut self, kind: u8, data: Vec<u8>) -> Result<bool, RestoreError> {
        match kind {
            META => {
                let meta =
                    Meta::decode(&data[..]).map_err(|_| RestoreError::Malformed("cannot decode the metadata"))?;
                if meta.format != FORMAT {
                    return Err(RestoreError::Malformed("unknown format"));
                }
                self.meta = Some(meta);
                Ok(true)
            }
            LEASES => {
                read_leases(data, &mut self.leases)?;
                Ok(true)
            }
            SPENT => self.allowances.read_chunk(&data).map(|()| true).map_err(RestoreError::Malformed),
            AUTH => {
                self.auth.push(data);
                Ok(true)
            }
            _ => self.store.chunk(kind, data).map_err(RestoreError::Store),
        }
    }

    /// Builds the state. `open` must open the revision log with the recorded manifest.
    pub fn finish(
        self,
        limits: StateLimits,
        open: impl FnOnce(&LogManifest) -> Result<RevLog, LogError>,
    ) -> Result<State, RestoreError> {
        let hash = self.meta.as_ref().map(|meta| meta.hash);
        let state = self.build(limits, |store| store.finish(open).map_err(RestoreError::Store))?;
        if Some(state.hash().sum) != hash && !is_injected(Bug::LeaseKeysForgotten) {
            return Err(RestoreError::Malformed("state hash mismatch"));
        }
        Ok(state)
    }

    /// Builds the state from the chunks of [`StateTables`] and a store that was imported separately. The caller must
    /// compare the hash, which depends on how far the store's compaction had progressed.
    pub fn finish_with(self, store: Store, limits: StateLimits) -> Result<State, RestoreError> {
        self.build(limits, |_| Ok(store))
    }

    fn build(
        self,
        limits: StateLimits,
        store: impl FnOnce(StoreRestore) -> Result<Store, RestoreError>,
    ) -> Result<State, RestoreError> {
        let meta = self.meta.ok_or(RestoreError::Malformed("the metadata is missing"))?;
        if self.leases.len() as u64 != meta.leases {
            return Err(RestoreError::Malformed("leases are missing"));
        }
        let members = meta.members.into_iter().map(member_in).collect();
        let removed: BTreeSet<u64> = meta.removed.into_iter().collect();
        let mut versions = Versions {
            cluster: None,
            downgrade: DowngradeInfo { enabled: meta.downgrade_enabled, target_version: meta.downgrade_target },
            feature_level: 0,
            rules: match (meta.migrating, meta.from_etcd) {
                (true, _) => Rules::Etcd,
                (false, true) => Rules::Finalized,
                (false, false) => Rules::Native,
            },
        };
        versions.raise_feature_level(meta.feature_level, limits.known_feature_level).map_err(RestoreError::Fatal)?;
        if !meta.cluster_version.is_empty() {
            let cluster =
                Version::parse(&meta.cluster_version).ok_or(RestoreError::Malformed("invalid cluster version"))?;
            versions.set_cluster(cluster, limits.server_version).map_err(RestoreError::Fatal)?;
        }
        let mut auth = read_records(self.auth).map_err(RestoreError::Malformed)?;
        if meta.from_etcd {
            auth.inherit();
        }
        auth.set_feature_level(meta.feature_level);
        Ok(State {
            store: store(self.store)?,
            leases: self.leases,
            members: Membership::restore(members, removed, &meta.conf_state.unwrap_or_default()),
            alternatives: None,
            alarms: Alarms::from_list(&meta.alarms),
            versions,
            auth: Arc::new(auth),
            usage_limits: Arc::new(UsageLimits::from_list(&meta.limits).map_err(RestoreError::Malformed)?),
            allowances: self.allowances,
            applied_index: meta.applied_index,
            applied_term: meta.applied_term,
            epochs: Epochs(meta.epochs),
            boundaries: Boundaries(meta.boundaries),
            limits,
        })
    }
}

fn read_leases(data: Vec<u8>, leases: &mut LeaseTable) -> Result<(), RestoreError> {
    const BAD: RestoreError = RestoreError::Malformed("invalid lease record");
    let mut input = Bytes::from(data);
    while input.has_remaining() {
        let record = LeaseRecord::decode_length_delimited(&mut input).map_err(|_| BAD)?;
        if record.continued != leases.get(record.id).is_some() {
            return Err(BAD);
        }
        if !record.continued {
            leases.insert(record.id, record.ttl, record.remaining_ttl, record.from_etcd);
        }
        for key in record.keys {
            if leases.lease_of(&key) != crate::lease::NO_LEASE {
                return Err(BAD);
            }
            leases.attach(record.id, (&key[..]).into());
        }
    }
    Ok(())
}

fn member_out(member: &Member) -> membershippb::Member {
    membershippb::Member {
        id: member.id,
        raft_attributes: Some(membershippb::RaftAttributes {
            peer_urls: member.peer_urls.clone(),
            is_learner: member.is_learner,
        }),
        member_attributes: Some(membershippb::Attributes {
            name: member.name.clone(),
            client_urls: member.client_urls.clone(),
        }),
    }
}

fn member_in(member: membershippb::Member) -> Member {
    let raft = member.raft_attributes.unwrap_or_default();
    let attributes = member.member_attributes.unwrap_or_default();
    Member {
        id: member.id,
        peer_urls: raft.peer_urls,
        is_learner: raft.is_learner,
        name: attributes.name,
        client_urls: attributes.client_urls,
    }
}
