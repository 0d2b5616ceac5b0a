//! Holds the connection to one member and the results of its probes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_etcd::{Client, Code};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use cetera_proto::services::MethodId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::lock;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a probe checks whether the connection has been established.
const CONNECT_POLL: Duration = Duration::from_millis(50);

/// The number of strikes after which a request in flight is abandoned.
#[derive(Copy, Clone)]
pub(in crate::grpc) enum Tolerance {
    /// For reads and lease renewals, which are cheap to repeat.
    Low = 2,
    /// For watches, whose token another member may not accept.
    Medium = 4,
    /// For writes, which fail with an unknown outcome.
    High = 10,
    /// For maintenance of the member itself, which may block it for a long time.
    Unlimited = i32::MAX as isize,
}

pub(in crate::grpc) struct Member {
    pub(in crate::grpc) endpoint: String,
    /// Changes when a dead connection is replaced.
    client: watch::Sender<Client>,
    probes: Mutex<Probes>,
    strikes: watch::Sender<u32>,
}

#[derive(Default)]
struct Probes {
    is_in_flight: bool,
    is_connected: bool,
    /// A second connection is being tried.
    is_redialing: bool,
    /// A probe succeeded in this round.
    has_served: bool,
    /// The last probe succeeded, in this round or the one before.
    is_healthy: bool,
}

impl Member {
    /// Creates a member for one of the endpoints of `client`, and starts connecting.
    pub(super) fn new(client: &Client, endpoint: String) -> Arc<Member> {
        let client = watch::Sender::new(dial(client, &endpoint));
        let member = Arc::new(Member { endpoint, client, probes: Mutex::default(), strikes: watch::Sender::new(0) });
        Arc::clone(&member).next_round(false);
        member
    }

    /// Returns a client that fails requests at once while the member is not connected.
    pub(in crate::grpc) fn client(&self) -> Client {
        self.client.borrow().clone()
    }

    pub(in crate::grpc) fn is_among(&self, members: &[Arc<Member>]) -> bool {
        members.iter().any(|member| std::ptr::eq(&raw const **member, self))
    }

    pub(in crate::grpc) fn is_connected(&self) -> bool {
        lock(&self.probes).is_connected
    }

    pub(super) fn is_healthy(&self) -> bool {
        lock(&self.probes).is_healthy
    }

    pub(super) fn has_served(&self) -> bool {
        lock(&self.probes).has_served
    }

    /// Returns whether new requests should avoid this member.
    pub(in crate::grpc) fn is_stalled(&self) -> bool {
        *self.strikes.borrow() >= Tolerance::Low as u32
    }

    /// Returns a key that sorts the best members first.
    pub(in crate::grpc) fn rank(&self) -> (bool, u32, bool) {
        let probes = lock(&self.probes);
        (!probes.is_connected, *self.strikes.borrow(), !probes.is_healthy)
    }

    /// Runs `request`, but fails if the member stalls or its connection is replaced. Only a new strike counts, because
    /// it proves that another member is healthy now.
    pub(in crate::grpc) async fn unless_stalled<T>(
        &self,
        tolerance: Tolerance,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut strikes = self.strikes.subscribe();
        let stalled = async { while strikes.changed().await.is_ok() && *strikes.borrow() < tolerance as u32 {} };
        let mut client = self.client.subscribe();
        tokio::select! {
            biased;
            result = request => return result,
            () = stalled => {}
            _ = client.changed() => {}
        }
        Err(Status::new(Code::Unavailable, "etcdserver: request timed out, possibly due to connection lost"))
    }

    /// Ends a round, and starts a probe unless one is still in flight.
    pub(super) fn next_round(self: Arc<Member>, any_served: bool) {
        let mut probes = lock(&self.probes);
        let has_served = std::mem::take(&mut probes.has_served);
        probes.is_healthy &= has_served;
        if any_served && !has_served {
            self.strikes.send_modify(|strikes| *strikes = strikes.saturating_add(1));
            if *self.strikes.borrow() == Tolerance::Low as u32 {
                say!(Warn, "member is unhealthy; using the other members", "endpoint" = self.endpoint);
            }
        }
        let was_in_flight = std::mem::replace(&mut probes.is_in_flight, true);
        drop(probes);
        if !was_in_flight {
            tokio::spawn(async move {
                let result = self.probe(PROBE_TIMEOUT).await;
                self.record(result.is_ok());
                if result.is_err_and(|status| status.code == Code::DeadlineExceeded) {
                    self.redial().await;
                }
            });
        }
    }

    /// Replaces the connection if the member responds only on a new one, as it does after its host has vanished and
    /// come back. A member that is frozen or has no quorum keeps its connection, and with it the waiting requests.
    async fn redial(&self) {
        if std::mem::replace(&mut lock(&self.probes).is_redialing, true) {
            return;
        }
        let old = self.client();
        let new = dial(&old, &self.endpoint);
        if responds(&new, PROBE_TIMEOUT).await && !responds(&old, PROBE_TIMEOUT).await {
            say!(Warn, "connection to member is unresponsive; using a new one", "endpoint" = self.endpoint);
            self.client.send_replace(new);
        }
        lock(&self.probes).is_redialing = false;
    }

    fn record(&self, has_served: bool) {
        let mut probes = lock(&self.probes);
        probes.is_in_flight = false;
        probes.is_healthy = has_served;
        probes.has_served = has_served;
        if has_served {
            if self.is_stalled() {
                say!(Info, "member is healthy again", "endpoint" = self.endpoint);
            }
            self.strikes.send_if_modified(|strikes| std::mem::take(strikes) > 0);
        }
    }

    /// Checks that the member can serve a linearizable read.
    pub(super) async fn probe(&self, timeout: Duration) -> Result<(), Status> {
        // Reads of this key are exempt from a client's limits.
        let request = RangeRequest { key: "health".into(), count_only: true, ..Default::default() };
        let deadline = Instant::now() + timeout;
        loop {
            let client =
                self.client().require_leader().with_timeout(deadline.saturating_duration_since(Instant::now()));
            let result = client.call_raw::<_, RangeResponse>(MethodId::Range, RetryPolicy::No, &request).await;
            let is_connected = !result.as_ref().is_err_and(|status| status.unreachable);
            lock(&self.probes).is_connected = is_connected;
            match result {
                Ok(_) => return Ok(()),
                // The proxy has no credentials. A member checks them only after a quorum has confirmed the read.
                Err(status) if status.reason() == Cause::UserEmpty => return Ok(()),
                Err(status) if status.code == Code::PermissionDenied => return Ok(()),
                Err(_) if !is_connected && Instant::now() + CONNECT_POLL < deadline => sleep(CONNECT_POLL).await,
                Err(status) => return Err(status),
            }
        }
    }
}

/// Returns a client with the settings of `client` and its own connection to `endpoint`.
fn dial(client: &Client, endpoint: &str) -> Client {
    client.with_endpoint_raw(endpoint).expect("the client has already parsed its endpoints")
}

/// Returns whether the member responds to an empty transaction, which needs neither a quorum nor a token.
async fn responds(client: &Client, limit: Duration) -> bool {
    let request = TxnRequest::default();
    let ask = async {
        loop {
            match client.call_raw::<_, TxnResponse>(MethodId::Txn, RetryPolicy::No, &request).await {
                Err(status) if !status.is_etcd() => sleep(CONNECT_POLL).await,
                _ => break,
            }
        }
    };
    tokio::time::timeout(limit, ask).await.is_ok()
}
