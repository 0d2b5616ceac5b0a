//! Defines the continuations of waiting RPCs, which determine how a reply is handled. A few are shared by all services.
//! For the rest, each service has its own type, which only that service creates and consumes.

pub(crate) mod auth;
pub(crate) mod cluster;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod maintenance;

use std::sync::Arc;

/// How to handle the reply that an RPC is waiting for.
#[derive(Debug)]
pub(crate) enum Wait {
    /// Respond with the result of applying the write.
    Applied,
    /// The write exceeded the quota and an alarm was proposed. Reject the write.
    OverQuota,
    /// Add a header to a response that is built elsewhere, and send it. A background job is skipped if `_awaited` has
    /// been dropped.
    Background {
        _awaited: Option<Arc<()>>,
    },
    Kv(kv::Wait),
    Lease(lease::Wait),
    Cluster(cluster::Wait),
    Maintenance(maintenance::Wait),
    Auth(auth::Wait),
}

impl From<kv::Wait> for Wait {
    fn from(wait: kv::Wait) -> Wait {
        Wait::Kv(wait)
    }
}

impl From<lease::Wait> for Wait {
    fn from(wait: lease::Wait) -> Wait {
        Wait::Lease(wait)
    }
}

impl From<cluster::Wait> for Wait {
    fn from(wait: cluster::Wait) -> Wait {
        Wait::Cluster(wait)
    }
}

impl From<auth::Wait> for Wait {
    fn from(wait: auth::Wait) -> Wait {
        Wait::Auth(wait)
    }
}

impl From<maintenance::Wait> for Wait {
    fn from(wait: maintenance::Wait) -> Wait {
        Wait::Maintenance(wait)
    }
}
