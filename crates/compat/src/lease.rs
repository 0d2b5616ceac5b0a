//! Implements the lease RPCs.

use crate::connection::{Connection, MethodId};
use crate::message::{Around, answers, around};
use crate::pb::etcdserverpb::{
    self, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use crate::{Error, Result};
use futures_core::Stream;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

/// The maximum number of unread keepalive responses. Further responses are dropped.
const MAX_WAITING: usize = 100;

/// A client for granting, renewing and revoking leases.
#[derive(Clone)]
pub struct LeaseClient {
    pub(crate) connection: Connection,
}

impl LeaseClient {
    /// Grants a lease with a TTL of `ttl` seconds.
    pub async fn grant(&mut self, ttl: i64, options: Option<LeaseGrantOptions>) -> Result<LeaseGrantResponse> {
        let request = LeaseGrantRequest { ttl, id: options.unwrap_or_default().id };
        Ok(LeaseGrantResponse(self.connection.write(MethodId::LeaseGrant, request).await?))
    }

    /// Revokes a lease and deletes its keys.
    pub async fn revoke(&mut self, id: i64) -> Result<LeaseRevokeResponse> {
        Ok(LeaseRevokeResponse(self.connection.write(MethodId::LeaseRevoke, LeaseRevokeRequest { id }).await?))
    }

    /// Renews a lease once and returns handles for further renewals. Each renewal is a separate RPC, so the handles
    /// survive connection failures.
    ///
    /// # Errors
    /// Returns [`Error::LeaseKeepAliveError`] if the lease does not exist.
    pub async fn keep_alive(&mut self, id: i64) -> Result<(LeaseKeeper, LeaseKeepAliveStream)> {
        let (renewed, renewals) = mpsc::channel(MAX_WAITING);
        let keeper = LeaseKeeper { id, connection: self.connection.clone(), renewed };
        if keeper.renew().await?.ttl() <= 0 {
            return Err(Error::LeaseKeepAliveError("lease not found".to_string()));
        }
        Ok((keeper, LeaseKeepAliveStream(renewals)))
    }

    /// Returns a lease's remaining TTL.
    pub async fn time_to_live(
        &mut self,
        id: i64,
        options: Option<LeaseTimeToLiveOptions>,
    ) -> Result<LeaseTimeToLiveResponse> {
        let request = LeaseTimeToLiveRequest { id, keys: options.unwrap_or_default().keys };
        Ok(LeaseTimeToLiveResponse(self.connection.read(MethodId::LeaseTimeToLive, request).await?))
    }

    /// Lists all leases.
    pub async fn leases(&mut self) -> Result<LeaseLeasesResponse> {
        Ok(LeaseLeasesResponse(self.connection.read(MethodId::LeaseLeases, LeaseLeasesRequest {}).await?))
    }
}

/// A handle that renews one lease on demand.
#[derive(Debug)]
pub struct LeaseKeeper {
    id: i64,
    connection: Connection,
    renewed: mpsc::Sender<Result<LeaseKeepAliveResponse>>,
}

impl LeaseKeeper {
    /// Returns the lease ID.
    pub const fn id(&self) -> i64 {
        self.id
    }

    /// Renews the lease. The result is delivered on the [`LeaseKeepAliveStream`].
    ///
    /// # Errors
    /// Returns [`Error::LeaseKeepAliveError`] if the stream has been dropped.
    pub async fn keep_alive(&mut self) -> Result<()> {
        if self.renewed.is_closed() {
            return Err(Error::LeaseKeepAliveError("channel closed".to_string()));
        }
        let renewal = self.renew().await;
        // Drop the response if the caller is not reading the stream.
        let _ = self.renewed.try_send(renewal);
        Ok(())
    }

    /// Sends one renewal. `LeaseKeepAlive` is a streaming RPC, but a single exchange also works as a unary call.
    async fn renew(&self) -> Result<LeaseKeepAliveResponse> {
        let request = LeaseKeepAliveRequest { id: self.id };
        Ok(LeaseKeepAliveResponse(self.connection.read(MethodId::LeaseKeepAlive, request).await?))
    }
}

/// A stream of keepalive responses for one lease.
#[derive(Debug)]
pub struct LeaseKeepAliveStream(mpsc::Receiver<Result<LeaseKeepAliveResponse>>);

impl LeaseKeepAliveStream {
    /// Returns the next response, or `None` once the [`LeaseKeeper`] is dropped. A TTL of 0 means that the lease no
    /// longer exists.
    pub async fn message(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        self.0.recv().await.transpose()
    }
}

impl Stream for LeaseKeepAliveStream {
    type Item = Result<LeaseKeepAliveResponse>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx)
    }
}

/// Options for [`LeaseClient::grant`].
#[derive(Clone, Debug, Default)]
pub struct LeaseGrantOptions {
    id: i64,
}

impl LeaseGrantOptions {
    /// Creates options that let the server choose the lease ID.
    pub const fn new() -> LeaseGrantOptions {
        LeaseGrantOptions { id: 0 }
    }
    /// Sets the lease ID.
    pub const fn with_id(mut self, id: i64) -> LeaseGrantOptions {
        self.id = id;
        self
    }
}

/// Options for [`LeaseClient::time_to_live`].
#[derive(Clone, Debug, Default)]
pub struct LeaseTimeToLiveOptions {
    keys: bool,
}

impl LeaseTimeToLiveOptions {
    /// Creates options that request only the TTL.
    pub const fn new() -> LeaseTimeToLiveOptions {
        LeaseTimeToLiveOptions { keys: false }
    }
    /// Includes the lease's keys in the response.
    pub const fn with_keys(mut self) -> LeaseTimeToLiveOptions {
        self.keys = true;
        self
    }
}

answers! {
    /// The response to [`LeaseClient::grant`].
    LeaseGrantResponse(etcdserverpb::LeaseGrantResponse);
    /// The response to [`LeaseClient::revoke`].
    LeaseRevokeResponse(etcdserverpb::LeaseRevokeResponse);
    /// The response to [`LeaseKeeper::keep_alive`].
    LeaseKeepAliveResponse(etcdserverpb::LeaseKeepAliveResponse);
    /// The response to [`LeaseClient::time_to_live`].
    LeaseTimeToLiveResponse(etcdserverpb::LeaseTimeToLiveResponse);
    /// The response to [`LeaseClient::leases`].
    LeaseLeasesResponse(etcdserverpb::LeaseLeasesResponse);
}
around! {
    /// An entry in the list of leases.
    LeaseStatus(etcdserverpb::LeaseStatus);
}

impl LeaseGrantResponse {
    /// Returns the TTL that the server chose, in seconds.
    pub const fn ttl(&self) -> i64 {
        self.0.ttl
    }
    /// Returns the lease ID.
    pub const fn id(&self) -> i64 {
        self.0.id
    }
    /// Returns an empty string. Failures are reported as [`Error`] values.
    pub fn error(&self) -> &str {
        &self.0.error
    }
}

impl LeaseKeepAliveResponse {
    /// Returns the new TTL in seconds, or 0 if the lease no longer exists.
    pub const fn ttl(&self) -> i64 {
        self.0.ttl
    }
    /// Returns the lease ID.
    pub const fn id(&self) -> i64 {
        self.0.id
    }
}

impl LeaseTimeToLiveResponse {
    /// Returns the remaining TTL in seconds, or -1 if the lease no longer exists.
    pub const fn ttl(&self) -> i64 {
        self.0.ttl
    }
    /// Returns the lease ID.
    pub const fn id(&self) -> i64 {
        self.0.id
    }
    /// Returns the TTL that the lease was granted with, in seconds.
    pub const fn granted_ttl(&self) -> i64 {
        self.0.granted_ttl
    }
    /// Returns the keys attached to the lease, if they were requested.
    pub fn keys(&self) -> &[Vec<u8>] {
        &self.0.keys
    }
}

impl LeaseLeasesResponse {
    /// Returns the leases.
    pub fn leases(&self) -> &[LeaseStatus] {
        LeaseStatus::all(&self.0.leases)
    }
}

impl LeaseStatus {
    /// Returns the lease ID.
    pub const fn id(&self) -> i64 {
        self.0.id
    }
}
