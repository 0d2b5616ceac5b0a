//! Implements the maintenance RPCs.

use crate::Result;
use crate::connection::{Answers, Connection, MethodId};
use crate::message::{Around, answers, around};
use crate::pb::etcdserverpb::{
    self, AlarmRequest, DefragmentRequest, DowngradeRequest, HashKvRequest, HashRequest, MoveLeaderRequest,
    SnapshotRequest, StatusRequest,
};

pub use crate::pb::etcdserverpb::AlarmType;
pub use crate::pb::etcdserverpb::alarm_request::AlarmAction;
use crate::pb::etcdserverpb::downgrade_request::DowngradeAction;

/// A client for maintenance operations.
#[derive(Clone)]
pub struct MaintenanceClient {
    pub(crate) connection: Connection,
}

impl MaintenanceClient {
    /// Lists, activates or deactivates alarms.
    pub async fn alarm(
        &mut self,
        action: AlarmAction,
        alarm: AlarmType,
        options: Option<AlarmOptions>,
    ) -> Result<AlarmResponse> {
        let member_id = options.unwrap_or_default().member;
        let request = AlarmRequest { action: action.into(), member_id, alarm: alarm.into() };
        Ok(AlarmResponse(self.connection.write(MethodId::Alarm, request).await?))
    }

    /// Returns a member's status.
    pub async fn status(&mut self) -> Result<StatusResponse> {
        Ok(StatusResponse(self.connection.read(MethodId::Status, StatusRequest {}).await?))
    }

    /// Releases a member's unused storage to the file system.
    pub async fn defragment(&mut self) -> Result<DefragmentResponse> {
        Ok(DefragmentResponse(self.connection.write(MethodId::Defragment, DefragmentRequest {}).await?))
    }

    /// Returns a hash of a member's entire store.
    pub async fn hash(&mut self) -> Result<HashResponse> {
        Ok(HashResponse(self.connection.read(MethodId::Hash, HashRequest {}).await?))
    }

    /// Returns a hash of a member's keys up to `revision`, or up to the current revision if it is 0.
    pub async fn hash_kv(&mut self, revision: i64) -> Result<HashKvResponse> {
        Ok(HashKvResponse(self.connection.read(MethodId::HashKv, HashKvRequest { revision }).await?))
    }

    /// Streams a snapshot of a member's store.
    pub async fn snapshot(&mut self) -> Result<SnapshotStreaming> {
        Ok(SnapshotStreaming(self.connection.ask(MethodId::Snapshot, SnapshotRequest {}).await?))
    }

    /// Transfers leadership to the given member. The request must be sent to the current leader.
    pub async fn move_leader(&mut self, target_id: u64) -> Result<MoveLeaderResponse> {
        Ok(MoveLeaderResponse(self.connection.write(MethodId::MoveLeader, MoveLeaderRequest { target_id }).await?))
    }

    /// Validates, starts or cancels a cluster downgrade.
    pub async fn downgrade(&mut self, options: DowngradeOptions) -> Result<DowngradeResponse> {
        let request = DowngradeRequest::from(options);
        Ok(DowngradeResponse(self.connection.write(MethodId::Downgrade, request).await?))
    }
}

/// Options for [`MaintenanceClient::alarm`].
#[derive(Clone, Debug, Default)]
pub struct AlarmOptions {
    member: u64,
}

impl AlarmOptions {
    /// Creates options that select all members.
    pub const fn new() -> AlarmOptions {
        AlarmOptions { member: 0 }
    }
    /// Selects one member.
    pub fn with_member(&mut self, member: u64) {
        self.member = member;
    }
}

/// The action for [`MaintenanceClient::downgrade`].
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum DowngradeOptions {
    /// Checks whether the cluster can be downgraded to this version.
    Validate(String),
    /// Starts a downgrade to this version.
    Enable(String),
    /// Cancels the current downgrade.
    Cancel,
}

impl From<DowngradeOptions> for DowngradeRequest {
    fn from(options: DowngradeOptions) -> DowngradeRequest {
        let (action, version) = match options {
            DowngradeOptions::Validate(version) => (DowngradeAction::Validate, version),
            DowngradeOptions::Enable(version) => (DowngradeAction::Enable, version),
            DowngradeOptions::Cancel => (DowngradeAction::Cancel, String::new()),
        };
        DowngradeRequest { action: action.into(), version }
    }
}

answers! {
    /// The response to [`MaintenanceClient::alarm`].
    AlarmResponse(etcdserverpb::AlarmResponse);
    /// The response to [`MaintenanceClient::status`].
    StatusResponse(etcdserverpb::StatusResponse);
    /// The response to [`MaintenanceClient::defragment`].
    DefragmentResponse(etcdserverpb::DefragmentResponse);
    /// The response to [`MaintenanceClient::hash`].
    HashResponse(etcdserverpb::HashResponse);
    /// The response to [`MaintenanceClient::hash_kv`].
    HashKvResponse(etcdserverpb::HashKvResponse);
    /// A chunk of a snapshot.
    SnapshotResponse(etcdserverpb::SnapshotResponse);
    /// The response to [`MaintenanceClient::move_leader`].
    MoveLeaderResponse(etcdserverpb::MoveLeaderResponse);
    /// The response to [`MaintenanceClient::downgrade`].
    DowngradeResponse(etcdserverpb::DowngradeResponse);
}
around! {
    /// An alarm raised by a member.
    AlarmMember(etcdserverpb::AlarmMember);
    /// The status of a cluster downgrade.
    DowngradeInfo(etcdserverpb::DowngradeInfo);
}

impl AlarmResponse {
    /// Returns the alarms.
    pub fn alarms(&self) -> &[AlarmMember] {
        AlarmMember::all(&self.0.alarms)
    }
}

impl AlarmMember {
    /// Returns the ID of the member that raised the alarm.
    pub fn member_id(&self) -> u64 {
        self.0.member_id
    }
    /// Returns the alarm type.
    pub fn alarm(&self) -> AlarmType {
        self.0.alarm()
    }
}

impl StatusResponse {
    /// Returns the member's version.
    pub fn version(&self) -> &str {
        &self.0.version
    }
    /// Returns the size of the store in bytes.
    pub fn db_size(&self) -> i64 {
        self.0.db_size
    }
    /// Returns the leader's ID, or 0 if the member does not know of a leader.
    pub fn leader(&self) -> u64 {
        self.0.leader
    }
    /// Returns the member's Raft commit index.
    pub fn raft_index(&self) -> u64 {
        self.0.raft_index
    }
    /// Returns the member's Raft term.
    pub fn raft_term(&self) -> u64 {
        self.0.raft_term
    }
    /// Returns the member's Raft applied index.
    pub fn raft_applied_index(&self) -> u64 {
        self.0.raft_applied_index
    }
    /// Returns the member's alarms and health errors.
    pub fn errors(&self) -> &[String] {
        &self.0.errors
    }
    /// Returns the number of bytes in use in the store.
    pub fn raft_used_db_size(&self) -> i64 {
        self.0.db_size_in_use
    }
    /// Returns true if the member is a non-voting learner.
    pub fn is_learner(&self) -> bool {
        self.0.is_learner
    }
    /// Returns the storage version. Requires etcd 3.6 or later.
    pub fn storage_version(&self) -> &str {
        &self.0.storage_version
    }
    /// Returns the storage quota in bytes. Requires etcd 3.6 or later.
    pub fn db_size_quota(&self) -> i64 {
        self.0.db_size_quota
    }
    /// Returns the downgrade status. Requires etcd 3.6 or later.
    pub fn downgrade_info(&self) -> Option<&DowngradeInfo> {
        self.0.downgrade_info.as_ref().map(DowngradeInfo::one)
    }
}

impl DowngradeInfo {
    /// Returns true if a downgrade is in progress.
    pub fn enabled(&self) -> bool {
        self.0.enabled
    }
    /// Returns the version that the cluster is downgrading to.
    pub fn target_version(&self) -> &str {
        &self.0.target_version
    }
}

impl HashResponse {
    /// Returns the hash.
    pub fn hash(&self) -> u32 {
        self.0.hash
    }
}

impl HashKvResponse {
    /// Returns the hash.
    pub fn hash(&self) -> u32 {
        self.0.hash
    }
    /// Returns the compaction revision.
    pub fn compact_version(&self) -> i64 {
        self.0.compact_revision
    }
    /// Returns the revision up to which keys were hashed. Requires etcd 3.6 or later.
    pub fn hash_revision(&self) -> i64 {
        self.0.hash_revision
    }
}

impl SnapshotResponse {
    /// Returns the number of bytes that follow this chunk.
    pub fn remaining_bytes(&self) -> u64 {
        self.0.remaining_bytes
    }
    /// Returns the chunk's data.
    pub fn blob(&self) -> &[u8] {
        &self.0.blob
    }
    /// Returns the version of the member that created the snapshot. Requires etcd 3.6 or later.
    pub fn version(&self) -> &str {
        &self.0.version
    }
}

impl DowngradeResponse {
    /// Returns the cluster version.
    pub fn version(&self) -> &str {
        &self.0.version
    }
}

/// A stream of snapshot chunks, returned by [`MaintenanceClient::snapshot`].
#[derive(Debug)]
pub struct SnapshotStreaming(Answers<SnapshotRequest, etcdserverpb::SnapshotResponse>);

impl SnapshotStreaming {
    /// Returns the next chunk, or `None` at the end of the stream.
    pub async fn message(&mut self) -> Result<Option<SnapshotResponse>> {
        Ok(self.0.message().await?.map(SnapshotResponse))
    }
}
