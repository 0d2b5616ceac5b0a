//! Reports that no server is reachable.
//!
//! etcdctl reports this as a timeout, or waits silently, and its callers depend on that. `cetera ctl` says it plainly.

use super::{Session, hint, rpc};
use cetera_etcd::{Client, Code, Lease};
use cetera_proto::etcdserverpb::{MemberListRequest, StatusRequest};
use std::time::{Duration, Instant};

/// Describes the connection failures, which name their endpoints.
pub(crate) fn sentence(failures: &str) -> String {
    let advice =
        if crate::program::is_cetera() { "" } else { "; check that a server is running there, or set --endpoints" };
    format!("cannot connect: {failures}{advice}")
}

/// Warns if `client` has no response after `timeout`, for a command whose purpose is to wait. `target` is `None` as
/// etcdctl, which does not warn.
pub(crate) async fn warn_while_trying(client: &Client, timeout: Duration, target: Option<hint::Target>) {
    let started = Instant::now();
    // A proxy forwards this request, unlike that for the member list.
    let (Some(target), Some(error)) = (target, probe(client, timeout, &StatusRequest {}).await) else { return };
    if error.0.unreachable {
        // An earlier failure is permanent, so the command ends with the same error.
        if started.elapsed() >= timeout {
            cetera_args::warn(format_args!("{error} (still trying)"));
            hint::print(&error.0, &target).await;
        }
    } else if matches!(error.0.code, Code::DeadlineExceeded | Code::Unavailable) {
        cetera_args::warn(format_args!("no response from {} yet (still trying)", target.endpoints.join(", ")));
    }
}

async fn probe(client: &Client, timeout: Duration, request: &impl rpc::Request) -> Option<rpc::Error> {
    if !crate::program::is_cetera() || timeout.is_zero() {
        return None;
    }
    rpc::quietly(rpc::call(&client.with_timeout(timeout), request)).await.err()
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
        self.block_on(warn_while_trying(&self.client, self.config.dial_timeout, hint::target()));
    }

    /// Waits for a connection, and returns the reason if there is none. Does nothing as etcdctl.
    pub(crate) fn connection_error(&self, timeout: Duration) -> Option<rpc::Error> {
        let request = MemberListRequest { linearizable: false };
        self.block_on(probe(&self.client, timeout, &request)).filter(|error| error.0.unreachable)
    }
}
