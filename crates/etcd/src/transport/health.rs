//! Probes whether the member behind an open connection still serves requests.
//!
//! A member that is paused or partitioned from its peers keeps its connections open. HTTP/2 pings cannot reveal that
//! quickly, because etcd disconnects clients that ping often. The probe is a linearizable MemberList request, which is
//! cheap and needs no permission on any key. A proxy responds to that by itself, so its probe also reads a key.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use ::bytes::Bytes;
use cetera_proto::etcdserverpb::{MemberListRequest, MemberListResponse, RangeRequest, RangeResponse};
use cetera_proto::services::MethodId;
use http::HeaderMap;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tracing::{info, warn};

use super::balancer::lock;
use super::connection::Connection;
use super::message::encode;
use super::stream::unary;
use crate::bytes::OPEN;
use crate::time::{sleep, timeout};
use crate::{Error, Status};

/// A connection is stalled while its probe has been unsuccessful for this long.
const STALL_TIME: Duration = Duration::from_millis(500);
/// The delay before repeating a probe that failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The size limit of a probe's response, whose content is ignored.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The result of probing one connection.
#[derive(Debug, Default)]
pub(crate) struct Health {
    stalled: watch::Sender<bool>,
    /// The start time and the task of the latest probe.
    probe: Mutex<Option<(Instant, AbortHandle)>>,
    is_learner: AtomicBool,
    is_proxy: OnceLock<bool>,
    /// A key that the client has permission to read, if one is known.
    pub(crate) readable_key: Mutex<Option<Bytes>>,
}

impl Health {
    pub(crate) fn is_stalled(&self) -> bool {
        *self.stalled.borrow()
    }

    /// Waits until the connection is stalled.
    pub(crate) async fn stalled(&self) {
        // `self` owns the sender, so the channel cannot be closed.
        let _ = self.stalled.subscribe().wait_for(|&stalled| stalled).await;
    }

    /// Returns whether the endpoint is a gRPC proxy, once a probe has found out.
    pub(crate) fn is_proxy(&self) -> Option<bool> {
        self.is_proxy.get().copied()
    }

    /// Returns `true` if the latest probe has completed, and was not rejected by a learner.
    pub(crate) fn has_responded(&self) -> bool {
        !self.is_learner.load(Ordering::Relaxed)
            && lock(&self.probe).as_ref().is_some_and(|(_, task)| task.is_finished())
    }
}

impl Connection {
    /// Starts a probe, unless one is in flight or started less than `interval` ago.
    pub(crate) fn probe(self: &Arc<Connection>, metadata: HeaderMap, interval: Duration) {
        let mut probe = lock(&self.health.probe);
        if probe.as_ref().is_none_or(|(started, task)| task.is_finished() && started.elapsed() >= interval) {
            *probe = Some((Instant::now(), tokio::spawn(Probe(Arc::clone(self)).run(metadata)).abort_handle()));
        }
    }
}

struct Probe(Arc<Connection>);

impl Probe {
    async fn run(self, metadata: HeaderMap) {
        let Connection { endpoint, health, .. } = &*self.0;
        let mut response = pin!(self.response(metadata));
        if timeout(STALL_TIME, &mut response).await.is_err() {
            warn!(%endpoint, "endpoint is not responding or has no leader");
            health.stalled.send_replace(true);
            if response.await {
                info!(%endpoint, "endpoint is responding again");
            }
        }
    }

    /// Waits for any response except a transient error. Returns `false` if the connection closes first.
    async fn response(&self, metadata: HeaderMap) -> bool {
        while !self.0.is_draining() {
            let error = self.attempt(&metadata).await.err().map(Error::from);
            self.0.health.is_learner.store(error == Some(Error::NotSupportedForLearner), Ordering::Relaxed);
            if !error.is_some_and(|error| error.is_transient()) {
                return true;
            }
            sleep(RETRY_DELAY).await;
        }
        false
    }

    async fn attempt(&self, metadata: &HeaderMap) -> Result<(), Status> {
        let request = encode(&MemberListRequest { linearizable: true });
        let members: MemberListResponse =
            unary(&self.0, MethodId::MemberList, metadata.clone(), request, MAX_RESPONSE_BYTES).await?;
        if *self.0.health.is_proxy.get_or_init(|| members.header.is_none_or(|header| header.cluster_id == 0)) {
            let key = lock(&self.0.health.readable_key).clone().unwrap_or(OPEN);
            let request = encode(&RangeRequest { key, count_only: true, ..Default::default() });
            unary::<RangeResponse>(&self.0, MethodId::Range, metadata.clone(), request, MAX_RESPONSE_BYTES).await?;
        }
        Ok(())
    }
}

/// Also runs when the runtime shuts down and drops the task.
impl Drop for Probe {
    fn drop(&mut self) {
        self.0.health.stalled.send_if_modified(std::mem::take);
    }
}
