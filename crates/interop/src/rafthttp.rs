//! Implements the protocol in which etcd members exchange Raft messages (etcd's `rafthttp`).
//!
//! A member that wants to receive opens two streams to each peer: it sends a GET request, and the response body never
//! ends. Messages therefore flow toward the dialer. Until a peer has opened its streams, messages for it are posted one
//! at a time to its pipeline endpoint. A member that is joining knows no peers yet and uses only the pipeline.
//!
//! The peer transport owns the sockets and decides when to use this protocol.

mod client;
mod codec;
mod outlet;
mod translate;

pub use self::client::{Caller, Connection, Inlet, RequestError};
pub use self::codec::{DecodeError, Decoder, MESSAGE_BYTES_MAX, StreamKind};
pub use self::outlet::{Outlet, OutletBody};
pub use self::translate::{inbound, outbound, stamp};

/// The path of the pipeline endpoint.
pub const PIPELINE_PATH: &str = "/raft";
/// The common prefix of the stream endpoints.
pub const STREAM_PREFIX: &str = "/raft/stream/";
/// The body of the 403 response that tells a pipeline's sender that it was removed.
pub const SENDER_REMOVED: &str = "cannot process message from removed member";
/// Only Cetera members send this header, in both requests and responses.
pub const CETERA_HEADER: &str = "x-cetera-history";
