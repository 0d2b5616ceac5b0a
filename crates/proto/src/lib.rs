//! Defines the wire messages of etcd 3.7 and the table of its RPCs.
//!
//! The crate contains the generated message types, [`services::METHODS`], and the [`wire`] helpers for code that
//! encodes messages by hand. Every `bytes` field is a [`bytes::Bytes`] that shares the buffer it was decoded from. The
//! crate builds without an async runtime, sockets or an RPC library.

#![forbid(unsafe_code)]
#![allow(unreachable_pub)] // generated code

#[doc(hidden)]
pub mod cause;
mod errors;
pub mod grpc;
pub mod services;
pub mod watch;
pub mod wire;

/// Cetera's peer protocol, and the RPCs that Cetera adds to etcd's.
#[allow(clippy::large_enum_variant)] // nearly all messages use the large variant
pub mod ceterapb {
    include!("../generated/ceterapb.rs");

    impl PeerMessage {
        /// Wraps a Raft message that came with this stamp.
        pub fn raft(message: crate::raftpb::Message, history: Option<HistoryStamp>) -> Self {
            Self {
                from: message.from,
                to: message.to,
                body: Some(peer_message::Body::Raft(message)),
                history,
                ..Self::default()
            }
        }
    }

    impl From<crate::raftpb::Message> for PeerMessage {
        /// Wraps a Raft message without a stamp.
        fn from(message: crate::raftpb::Message) -> Self {
            Self::raft(message, None)
        }
    }
}

/// Users and roles, as replicated.
pub mod authpb {
    include!("../generated/authpb.rs");
}

/// Client RPC messages and Raft log entry payloads.
pub mod etcdserverpb {
    include!("../generated/etcdserverpb.rs");
}

/// The standard gRPC health check (`grpc.health.v1`).
pub mod health {
    include!("../generated/grpc.health.v1.rs");
}

/// Stored leases and etcd's internal lease requests.
pub mod leasepb {
    include!("../generated/leasepb.rs");
}

/// Membership and version requests in the Raft log.
pub mod membershippb {
    include!("../generated/membershippb.rs");
}

/// Key-value pairs and watch events.
pub mod mvccpb {
    include!("../generated/mvccpb.rs");
}

/// Raft messages.
pub mod raftpb {
    include!("../generated/raftpb.rs");
}

/// The Election service.
pub mod v3electionpb {
    include!("../generated/v3electionpb.rs");
}

/// The Lock service.
pub mod v3lockpb {
    include!("../generated/v3lockpb.rs");
}

#[cfg(test)]
mod tests;
