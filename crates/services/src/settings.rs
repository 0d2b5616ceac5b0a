//! Defines the startup configuration of the services.

use std::sync::Arc;

use crate::ids::RequestIds;

#[derive(Debug)]
pub struct Settings {
    /// `--max-request-bytes` (G-3).
    pub max_request_bytes: usize,
    /// `--max-txn-ops` (TX-1).
    pub max_txn_ops: usize,
    /// The logical size in bytes at which writes are rejected, or `None` for no limit.
    pub quota_bytes: Option<u64>,
    /// `--heartbeat-interval` in milliseconds.
    pub heartbeat_ms: u64,
    /// `--election-timeout` in milliseconds.
    pub election_ms: u64,
    pub strict_reconfig_check: bool,
    /// `--max-learners` (C-3).
    pub max_learners: usize,
    pub ids: Arc<RequestIds>,
}

/// The sizes at which responses are split. Tests use small ones.
#[derive(Copy, Clone, Debug)]
pub struct ResponseSizes {
    /// The bytes that a frontend thread reads for one response. A larger response is produced in the background.
    pub inline_bytes: u64,
    /// The largest part of a response that is produced at once.
    pub part_bytes: usize,
}

impl Default for ResponseSizes {
    fn default() -> Self {
        ResponseSizes { inline_bytes: 1 << 20, part_bytes: 256 << 10 }
    }
}

impl Settings {
    /// Returns the request timeout in milliseconds (G-13).
    pub fn request_timeout_ms(&self) -> u64 {
        cetera_node::limits::request_timeout_ms(self.election_ms)
    }

    /// Returns the minimum lease TTL in seconds (L-2). Shorter TTLs are raised to it, because a lease must survive a
    /// failover.
    pub(crate) fn lease_ttl_min(&self) -> i64 {
        cetera_state::lease::lease_ttl_min(self.heartbeat_ms, self.election_ms)
    }
}
