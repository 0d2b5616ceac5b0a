//! Probes whether the member behind an open connection still serves requests.
//!
//! A member that is paused or partitioned from its peers keeps its connections open. HTTP/2 pings cannot reveal that
//! quickly, because etcd disconnects clients that ping often. The probe is a linearizable MemberList request, which is
//! cheap and needs no permission on any key. A proxy responds to that by itself, so its probe also reads a key.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cetera_proto::etcdserverpb::{MemberListRequest, MemberListResponse, RangeRequest, RangeResponse};
use cetera_proto::services::MethodId;
use http::HeaderMap;
use tracing::{info, warn};

use super::connection::Connection;
use super::message::encode;
use super::stream::unary;
use crate::bytes::OPEN;
use crate::sync::lock;
use crate::time::{sleep, timeout};
use crate::{Error, Status};

/// A connection is stalled while its probe has been unsuccessful for this long.
const STALL_TIME: Duration = Duration::from_millis(500);
/// The delay before repeating a probe that failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The size limit of a probe's response, whose content is ignored.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Applications may filter their logs by this name.
const LOG_TARGET: &str = concat!(env!("CARGO_CRATE_NAME"), "::transport::health");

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
            warn!(target: LOG_TARGET, %endpoint, "endpoint is not responding or has no leader");
            health.stalled.send_replace(true);
            if response.await {
                info!(target: LOG_TARGET, %endpoint, "endpoint is responding again");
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
