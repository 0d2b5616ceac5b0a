//! Defines the HTTP/2 settings of the ports that serve gRPC, and corrects the requests that arrive there. Members and
//! the gRPC proxy share both, so that a client that works with one also works with the other.

mod headers;
mod hpack;
mod normalize;

pub use self::normalize::{Normalized, Normalizer};

pub const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Large enough that a stream with unread requests never blocks the others. The stream windows bound memory instead.
pub const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
/// The size of a request's headers, as in grpc-go.
pub const HEADER_LIST_BYTES_MAX: u32 = 16 << 20;
/// Streams that a client may reset before they are accepted; more are treated as an attack. Several seconds' worth can
/// accumulate while this process is paused.
pub const EARLY_RESETS_MAX: usize = 1 << 16;
/// Streams that the server may reset because of errors, over the life of a connection. A request that arrives late for
/// an RPC that has already ended can count as one.
pub const ERROR_RESETS_MAX: usize = 1 << 16;
