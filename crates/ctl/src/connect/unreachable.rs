//! Reports that no server is reachable.
//!
//! etcdctl reports this as a timeout, or waits silently, and its callers depend on that. `cetera ctl` says it plainly.

use super::{Session, rpc};
use cetera_etcd::Lease;
use cetera_proto::etcdserverpb::MemberListRequest;
use std::time::Duration;

/// Describes the connection failures, which name their endpoints.
pub(crate) fn sentence(failures: &str) -> String {
    format!("cannot connect: {failures}; check that a server is running there, or set --endpoints")
}

impl Session {
    /// Fails if no server is reachable within `--command-timeout`. Call it before a request that has no timeout.
    pub(crate) fn require_server(&self) -> Result<(), rpc::Error> {
        self.connection_error(self.config.command_timeout).map_or(Ok(()), Err)
    }

    /// Describes a lease whose TTL passed without an answer. Unlike a lease that is gone, it may still exist.
    pub(crate) fn unanswered_renewals(&self, lease: &Lease) -> String {
        let (endpoints, id, ttl) = (self.endpoints.join(", "), lease.id().get(), lease.ttl().as_secs());
        format!("no response from {endpoints} to the renewals of lease {id:016x} within its TTL of {ttl}s")
    }

    /// Warns if no server is reachable within `--dial-timeout`, for a command whose purpose is to wait.
    pub(crate) fn warn_without_server(&self) {
        if let Some(error) = self.connection_error(self.config.dial_timeout) {
            crate::cli::warn(format_args!("{error} (still trying)"));
        }
    }

    /// Waits for a connection, and returns the reason if there is none. Does nothing as etcdctl.
    pub(crate) fn connection_error(&self, timeout: Duration) -> Option<rpc::Error> {
        if !crate::program::is_cetera() || timeout.is_zero() {
            return None;
        }
        let probe = MemberListRequest { linearizable: false };
        let result = self.block_on(rpc::quietly(rpc::call(&self.client.with_timeout(timeout), &probe)));
        result.err().filter(|error| error.0.unreachable)
    }
}
