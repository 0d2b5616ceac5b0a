//! Implements the gRPC transport: endpoints, connections, load balancing and message framing.

pub(crate) mod balancer;
pub(crate) mod connection;
pub(crate) mod dial;
pub(crate) mod endpoint;
pub(crate) mod health;
pub(crate) mod message;
pub(crate) mod parts;
mod preface;
mod probe;
#[cfg(feature = "tls")]
mod sniff;
// Windows has no SIGPIPE, and on Apple's systems Tokio sets `SO_NOSIGPIPE`.
#[cfg(all(unix, not(target_vendor = "apple")))]
mod socket;
pub(crate) mod stream;
