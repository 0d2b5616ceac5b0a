//! Moves requests and streams away from a member that has stopped responding.
//!
//! A slow response alone proves nothing, because the request may be expensive. The client abandons a request only if
//! its member fails a probe that another member passes, so a cluster that is slow everywhere receives no duplicates.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::Client;
use crate::Status;
use crate::time::{sleep, timeout};
use crate::transport::connection::Connection;

/// How long a response may take before its member is probed. This is also the minimum interval between probes.
pub(super) const PROBE_DELAY: Duration = Duration::from_millis(250);
/// How often a request on a stalled connection looks for a better one.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Client {
    /// Probes a connection, unless it was probed within `interval`. New requests avoid it while it is stalled.
    pub(super) fn probe(&self, connection: &Arc<Connection>, interval: Duration) {
        connection.probe(self.metadata(&self.core.tokens.current(), None), interval);
    }

    /// Returns whether a connection leads to a gRPC proxy. If that is not known yet, starts a probe to find out.
    pub(crate) fn is_proxy(&self, connection: &Arc<Connection>) -> Option<bool> {
        let is_proxy = connection.health.is_proxy();
        if is_proxy.is_none() {
            self.probe(connection, Duration::MAX);
        }
        is_proxy
    }

    /// Waits until `connection` is stalled and another one responds. Returns the error for abandoning it.
    pub(super) async fn superseded(&self, connection: &Connection) -> Status {
        loop {
            connection.health.stalled().await;
            let others = self.core.balancer.connections();
            others.iter().for_each(|other| self.probe(other, PROBE_DELAY));
            sleep(POLL_INTERVAL).await;
            let responds = |other: &Arc<Connection>| other.health.has_responded() && !other.is_draining();
            if connection.health.is_stalled() && others.iter().any(responds) {
                return Status::broken("the member stopped responding");
            }
        }
    }

    /// Awaits the response to a request that is safe to repeat, or fails once another member should serve it.
    ///
    /// `moves` counts these failures. Each one doubles the wait, so that a request which overloads every member that
    /// it reaches still completes.
    pub(crate) async fn or_move_on<T>(
        &self,
        connection: &Arc<Connection>,
        moves: &mut u32,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let delay = PROBE_DELAY * 2_u32.saturating_pow(*moves);
        let stalled = async {
            sleep(delay).await;
            loop {
                self.probe(connection, PROBE_DELAY);
                if let Ok(status) = timeout(PROBE_DELAY, self.superseded(connection)).await {
                    return status;
                }
            }
        };
        tokio::select! {
            biased;
            response = response => response,
            status = stalled, if self.core.balancer.len() > 1 => {
                *moves += 1;
                Err(status)
            }
        }
    }

    /// Awaits the response to a write. If it is late, probes the member for the benefit of later requests.
    pub(super) async fn probing<T>(&self, connection: &Arc<Connection>, response: impl Future<Output = T>) -> T {
        let mut response = pin!(response);
        if self.core.balancer.len() > 1 {
            match timeout(PROBE_DELAY, &mut response).await {
                Ok(response) => return response,
                Err(_elapsed) => self.probe(connection, PROBE_DELAY),
            }
        }
        response.await
    }
}
