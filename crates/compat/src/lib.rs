//! A drop-in replacement for `etcd-client` 0.21, built on Cetera's etcd client.
//!
//! Change one line in `Cargo.toml` to get endpoint failover, watches that resume after a connection failure, and
//! automatic token refresh. The README lists the differences and the unsupported APIs.
//!
//! ```no_run
//! # async fn example() -> Result<(), etcd_client::Error> {
//! use etcd_client::Client;
//!
//! let mut client = Client::connect(["127.0.0.1:2379"], None).await?;
//! client.put("greeting", "hello", None).await?;
//! for kv in client.get("greeting", None).await?.kvs() {
//!     println!("{} = {}", kv.key_str()?, kv.value_str()?);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! New programs should use [`cetera_etcd`] directly.

mod auth;
mod client;
mod cluster;
mod connection;
mod election;
mod error;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod message;
mod namespace;
mod options;
mod pb;
pub mod proto;
mod range;
mod service;
mod tls;
mod watch;

pub use auth::{
    AuthClient, AuthDisableResponse, AuthEnableResponse, AuthenticateResponse, Permission, PermissionType,
    RoleAddResponse, RoleDeleteResponse, RoleGetResponse, RoleGrantPermissionResponse, RoleListResponse,
    RoleRevokePermissionOptions, RoleRevokePermissionResponse, UserAddOptions, UserAddResponse,
    UserChangePasswordResponse, UserDeleteResponse, UserGetResponse, UserGrantRoleResponse, UserListResponse,
    UserRevokeRoleResponse,
};
pub use client::Client;
pub use cluster::{
    ClusterClient, Member, MemberAddOptions, MemberAddResponse, MemberListResponse, MemberPromoteResponse,
    MemberRemoveResponse, MemberUpdateResponse,
};
pub use election::{
    CampaignResponse, ElectionClient, LeaderKey, LeaderResponse, ObserveStream, ProclaimOptions, ProclaimResponse,
    ResignOptions, ResignResponse,
};
pub(crate) use error::Result;
pub use error::{Error, TransportError};
pub use kv::{
    CompactionOptions, CompactionResponse, Compare, CompareOp, DeleteOptions, DeleteResponse, GetOptions, GetResponse,
    GetStreamResponse, KvClient, PutOptions, PutResponse, SortOrder, SortTarget, Txn, TxnOp, TxnOpResponse,
    TxnResponse,
};
pub use lease::{
    LeaseClient, LeaseGrantOptions, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseKeepAliveStream, LeaseKeeper,
    LeaseLeasesResponse, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveOptions, LeaseTimeToLiveResponse,
};
pub use lock::{LockClient, LockOptions, LockResponse, UnlockResponse};
pub use maintenance::{
    AlarmAction, AlarmMember, AlarmOptions, AlarmResponse, AlarmType, DefragmentResponse, DowngradeInfo,
    DowngradeOptions, DowngradeResponse, HashKvResponse, HashResponse, MaintenanceClient, MoveLeaderResponse,
    SnapshotResponse, SnapshotStreaming, StatusResponse,
};
pub use message::{KeyValue, ResponseHeader};
pub use namespace::{KvClientPrefix, LeaseClientPrefix};
pub use options::ConnectOptions;
pub use tls::{Certificate, Identity, OpenSslClientConfig, TlsOptions};
pub use watch::{
    Event, EventType, WatchClient, WatchFilterType, WatchOptions, WatchRequestSender, WatchResponse,
    WatchResponseStream, WatchStream,
};
