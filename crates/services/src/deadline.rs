//! Decides when and how an RPC ends after the timeout that its client sent (G-11).
//!
//! Go's clientv3 resends any RPC that ends with `DeadlineExceeded` or `Canceled` before its own timer has fired, and no
//! margin can rule that out, because the two clocks are unrelated. A write therefore gets a grace period in which its
//! client normally cancels it, and then ends with etcd's error for an unknown outcome.

use cetera_bugs::{Bug, is_injected};
use cetera_proto::grpc::write_grace_ms;
use cetera_proto::services::Method;

use crate::status::{Code, Error, other};
use crate::transport::Status;

/// Returns the time at which to end an RPC that arrived at `now_ms`.
pub fn ends_at_ms(method: &Method, now_ms: u64, timeout_ms: u64) -> u64 {
    let due_ms = now_ms.saturating_add(timeout_ms);
    if is_injected(Bug::EarlyDeadline) {
        return due_ms;
    }
    // `now_ms` is truncated, so up to a millisecond more has passed.
    due_ms.saturating_add(if method.is_write() { write_grace_ms(timeout_ms) } else { 1 })
}

/// Returns the status with which to end an RPC at that time.
pub fn status(method: &Method) -> Status {
    // As in etcd, a wait for a lock or for leadership just times out. Some clients repeat it after `Unavailable`.
    if method.is_write() && !method.is_open_ended() && !is_injected(Bug::EarlyDeadline) {
        Error::Timeout.into()
    } else {
        exceeded()
    }
}

/// Returns grpc-go's status for an expired context.
pub fn exceeded() -> Status {
    other(Code::DeadlineExceeded, "context deadline exceeded")
}
