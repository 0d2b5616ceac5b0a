//! Manages the client's endpoints and syncs them with the cluster membership.

use super::{Client, RetryPolicy};
use crate::Error;
use crate::config::{Config, Endpoints};
use crate::sync::lock;
use crate::time::sleep;
use crate::transport::endpoint::Endpoint;
use cetera_proto::etcdserverpb::{MemberListRequest, MemberListResponse};
use cetera_proto::services::MethodId;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::AbortHandle;
use tracing::debug;

/// The timeout for one automatic sync (clientv3 `autoSync`).
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// Returns the current endpoints, as they were specified. A user and password in a URL are masked.
    pub fn endpoints(&self) -> Vec<String> {
        self.core.balancer.endpoints()
    }

    /// Replaces the endpoints for all clones. Requests in flight complete on their existing connections.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Invalid`] if `endpoints` is empty or contains a malformed address.
    pub fn set_endpoints(&self, endpoints: impl Endpoints) -> Result<(), Error> {
        let endpoints = endpoints.addresses();
        if endpoints.is_empty() {
            return Err(Error::Invalid("no endpoints were specified".to_string()));
        }
        let endpoints = endpoints.iter().map(|e| Endpoint::parse(e)).collect::<Result<_, _>>()?;
        self.core.balancer.set_endpoints(endpoints);
        Ok(())
    }

    /// Returns a client with the same settings and its own connection to `endpoint`, for callers that choose members
    /// themselves.
    ///
    /// While it is not connected, its requests fail at once with [`Error::Unreachable`]. The first request starts
    /// connecting, and therefore always fails.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Invalid`] if `endpoint` is malformed.
    pub fn with_endpoint_raw(&self, endpoint: &str) -> Result<Client, Error> {
        let config =
            Config { connection_wait: Some(Duration::ZERO), sync_interval: None, ..(*self.core.config).clone() };
        let client = Client::assemble(vec![Endpoint::parse(endpoint)?], config, Arc::clone(&self.core.tokens));
        Ok(Client { scope: self.scope.clone(), ..client })
    }

    /// Replaces the endpoints for all clones with the client URLs of the voting members that have started.
    ///
    /// Use [`ClientBuilder::sync_every`](crate::ClientBuilder::sync_every) to do this periodically.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Invalid`] and keeps the current endpoints if no member advertises a client URL.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn sync(&self) -> Result<(), Error> {
        let request = MemberListRequest { linearizable: true };
        let response: MemberListResponse = self.unary(MethodId::MemberList, RetryPolicy::Yes, &request).await?;
        // A member without a name has not started yet.
        let serving = response.members.iter().filter(|member| !member.name.is_empty() && !member.is_learner);
        self.set_endpoints(serving.flat_map(|member| &member.client_urls).collect::<Vec<_>>())
    }

    /// Starts the sync task if it is configured and not running.
    pub(crate) fn start_sync(&self) {
        let Some(interval) = self.core.config.sync_interval else { return };
        let mut sync_task = lock(&self.core.sync_task.0);
        // The task only finishes when its runtime shuts down.
        if sync_task.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        let core = Arc::downgrade(&self.core);
        let sync_loop = async move {
            loop {
                sleep(interval).await;
                let Some(core) = core.upgrade() else { return };
                if let Err(error) = Client::on(core).with_timeout(SYNC_TIMEOUT).sync().await {
                    debug!(%error, "failed to sync endpoints; keeping the current ones");
                }
            }
        };
        *sync_task = Some(tokio::spawn(sync_loop).abort_handle());
    }
}

/// The task that syncs the endpoints, if it has started.
#[derive(Default)]
pub(crate) struct SyncTask(Mutex<Option<AbortHandle>>);

impl Drop for SyncTask {
    fn drop(&mut self) {
        if let Some(task) = lock(&self.0).take() {
            task.abort();
        }
    }
}
