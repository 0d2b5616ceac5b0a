//! What goes over the connection of a client.

use bytes::Bytes;
use cetera_proto::services::MethodId;
use cetera_services::transport::Status;

/// Bytes of a client on their way to a member.
#[derive(Debug)]
pub(crate) enum Packet {
    /// A call begins with this message, and shows the token if its client has one.
    Open { method: MethodId, body: Bytes, half_close: bool, token: Option<Bytes> },
    /// One more message of a call.
    Message { body: Bytes },
    /// The client gives a call up.
    Cancel,
}

/// Bytes of a member on their way to a client.
#[derive(Debug)]
pub(crate) enum Answer {
    /// A message of a call.
    Message(Bytes),
    /// The end of a call.
    End(Status),
}
