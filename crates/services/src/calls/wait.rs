//! Defines the continuations of waiting RPCs, which determine how a reply is handled. A few are shared by all services.
//! For the rest, each service has its own type, which only that service creates and consumes.

pub(crate) mod auth;
pub(crate) mod cluster;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod maintenance;
pub(crate) mod throttle;
pub(crate) mod traffic;

use std::sync::Arc;

use crate::caller::ClientId;

/// How to handle the reply that an RPC is waiting for.
#[derive(Debug)]
pub(crate) enum Wait {
    /// Respond with the result of applying the write.
    Applied(ClientId),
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
    Traffic(traffic::Wait),
    Throttle(throttle::Wait),
}

/// Implements the conversion from each service's continuation to its variant.
macro_rules! from_service_waits {
    ($($service:ident => $variant:ident),*) => {$(
        impl From<$service::Wait> for Wait {
            fn from(wait: $service::Wait) -> Wait {
                Wait::$variant(wait)
            }
        }
    )*};
}

from_service_waits!(kv => Kv, lease => Lease, cluster => Cluster, maintenance => Maintenance);
from_service_waits!(auth => Auth, traffic => Traffic, throttle => Throttle);
