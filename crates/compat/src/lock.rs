//! Implements the lock RPCs, with a client-side fallback for servers that lack the Lock service.

use crate::Result;
use crate::connection::{Connection, MethodId};
use crate::message::answers;
use crate::pb::v3lockpb::{self, LockRequest, UnlockRequest};
use crate::service::{self, or};

/// A client for distributed locks.
#[derive(Clone)]
pub struct LockClient {
    pub(crate) connection: Connection,
}

impl LockClient {
    /// Waits until the lock is acquired. The lock is held until [`LockClient::unlock`] is called or its lease ends.
    pub async fn lock(&mut self, name: impl Into<Vec<u8>>, options: Option<LockOptions>) -> Result<LockResponse> {
        let request = LockRequest { name: name.into(), lease: options.unwrap_or_default().lease };
        let here = service::lock(&self.connection, request.clone());
        Ok(LockResponse(or(self.connection.write(MethodId::Lock, request), here).await?))
    }

    /// Releases the lock identified by `key`.
    pub async fn unlock(&mut self, key: impl Into<Vec<u8>>) -> Result<UnlockResponse> {
        let request = UnlockRequest { key: key.into() };
        let here = service::unlock(&self.connection, request.clone());
        Ok(UnlockResponse(or(self.connection.write(MethodId::Unlock, request), here).await?))
    }
}

/// Options for [`LockClient::lock`].
#[derive(Clone, Debug, Default)]
pub struct LockOptions {
    lease: i64,
}

impl LockOptions {
    /// Creates options without a lease. The lock then gets a 60-second lease that is never renewed.
    pub const fn new() -> LockOptions {
        LockOptions { lease: 0 }
    }
    /// Attaches the lock to a lease.
    pub const fn with_lease(mut self, lease: i64) -> LockOptions {
        self.lease = lease;
        self
    }
}

answers! {
    /// The response to [`LockClient::lock`].
    LockResponse(v3lockpb::LockResponse);
    /// The response to [`LockClient::unlock`].
    UnlockResponse(v3lockpb::UnlockResponse);
}

impl LockResponse {
    /// Returns the key that exists while the lock is held.
    pub fn key(&self) -> &[u8] {
        &self.0.key
    }
}
