//! Ends an RPC after the timeout that its client sent, by the same rule as a member (G-11).
//!
//! Go's clientv3 resends a write that ends with `DeadlineExceeded` or `Canceled` before its own timer has fired. A
//! write therefore gets a grace period, and then ends with etcd's error for an unknown outcome.

use std::time::Duration;

use cetera_etcd::Code;
use cetera_etcd::raw::Status;
use cetera_net::grpc::timeout_ms;
use cetera_proto::grpc::write_grace_ms;
use cetera_proto::services::Method;
use http::HeaderMap;
use tokio::time::{Instant, timeout_at};

/// The timeout for a member is truncated to milliseconds. The second millisecond is a margin.
const READ_GRACE_MS: u64 = 2;

pub(super) struct Deadline {
    method: &'static Method,
    /// The client's deadline.
    due: Option<Instant>,
    /// When the proxy ends the RPC.
    end: Option<Instant>,
}

impl Deadline {
    /// Reads the timeout of a request. Fails if it is malformed or has already expired.
    pub(super) fn of(method: &'static Method, headers: &HeaderMap) -> Result<Deadline, Status> {
        let Some(value) = headers.get("grpc-timeout") else { return Ok(Deadline { method, due: None, end: None }) };
        let ms = match timeout_ms(value.as_bytes()) {
            Some(0) => return Err(exceeded()),
            Some(ms) => ms,
            None => return Err(Status::new(Code::Internal, format!("malformed grpc-timeout: {value:?}"))),
        };
        let grace_ms = if method.is_write() { write_grace_ms(ms) } else { READ_GRACE_MS };
        let after = |ms| Instant::now().checked_add(Duration::from_millis(ms));
        Ok(Deadline { method, due: after(ms), end: after(ms + grace_ms) })
    }

    /// Returns the timeout for a request to a member.
    pub(super) fn remaining(&self) -> Option<Duration> {
        self.end.map(|end| end.saturating_duration_since(Instant::now()))
    }

    /// Runs `work` until the RPC must end.
    pub(super) async fn limit<T>(&self, work: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let Some(end) = self.end else { return work.await };
        timeout_at(end, work).await.map_err(|_| exceeded())?
    }

    /// Returns what to tell the client about a unary RPC that failed with `status`.
    pub(super) fn report(&self, status: Status) -> Status {
        let invites_resend = match status.code {
            // Before the deadline, this comes from a member that found no leader and proposed nothing.
            Code::DeadlineExceeded => self.due.is_some_and(|due| Instant::now() >= due) && !self.method.is_open_ended(),
            Code::Canceled => true,
            _ => false,
        };
        if invites_resend && self.method.is_write() {
            Status::new(Code::Unavailable, "etcdserver: request timed out")
        } else {
            status
        }
    }
}

fn exceeded() -> Status {
    Status::new(Code::DeadlineExceeded, "context deadline exceeded")
}
