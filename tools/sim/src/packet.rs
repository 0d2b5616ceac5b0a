//! The packets of a client connection.

use bytes::Bytes;
use cetera_proto::services::MethodId;
use cetera_services::transport::Status;

/// A packet from a client to a member.
#[derive(Debug)]
pub(crate) enum Packet {
    /// Opens a call with its first message, and the client's token if it has one.
    Open {
        method: MethodId,
        body: Bytes,
        half_close: bool,
        token: Option<Bytes>,
        timeout_ms: Option<u64>,
    },
    /// A further message of a call.
    Message {
        body: Bytes,
    },
    Cancel,
}

impl Packet {
    /// Opens a call without a token or a timeout.
    pub(crate) fn open(method: MethodId, body: Bytes) -> Packet {
        Packet::Open { method, body, half_close: method != MethodId::Watch, token: None, timeout_ms: None }
    }
}

/// A packet from a member to a client.
#[derive(Debug)]
pub(crate) enum ServerPacket {
    Message(Bytes),
    End(Status),
}
