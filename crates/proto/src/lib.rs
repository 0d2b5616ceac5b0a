//! Defines the wire messages of etcd 3.7 and the table of its RPCs.
//!
//! The crate contains the generated message types, [`services::METHODS`], and the [`wire`] helpers for code that
//! encodes messages by hand. Every `bytes` field is a [`bytes::Bytes`] that shares the buffer it was decoded from. The
//! crate has no protocol logic and builds without an async runtime, sockets or an RPC library.

#![allow(unreachable_pub)] // generated code

pub mod services;
pub mod wire;

/// Cetera's peer protocol, and the RPCs that Cetera adds to etcd's.
#[allow(clippy::large_enum_variant)] // nearly all messages use the large variant
pub mod ceterapb {
    include!(concat!(env!("OUT_DIR"), "/ceterapb.rs"));

    impl PeerMessage {
        /// Wraps a Raft message that came with this stamp.
        pub fn raft(message: crate::raftpb::Message, history: Option<HistoryStamp>) -> Self {
            Self { from: message.from, to: message.to, body: Some(peer_message::Body::Raft(message)), history }
        }
    }

    impl From<crate::raftpb::Message> for PeerMessage {
        /// Wraps a Raft message without a stamp, as an older release does.
        fn from(message: crate::raftpb::Message) -> Self {
            Self::raft(message, None)
        }
    }
}

/// Users and roles, as replicated.
pub mod authpb {
    include!(concat!(env!("OUT_DIR"), "/authpb.rs"));
}

/// Client RPC messages and Raft log entry payloads.
pub mod etcdserverpb {
    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.rs"));
}

/// The standard gRPC health check (`grpc.health.v1`).
pub mod health {
    include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
}

/// Stored leases and etcd's internal lease requests.
pub mod leasepb {
    include!(concat!(env!("OUT_DIR"), "/leasepb.rs"));
}

/// Membership and version requests in the Raft log.
pub mod membershippb {
    include!(concat!(env!("OUT_DIR"), "/membershippb.rs"));
}

/// Key-value pairs and watch events.
pub mod mvccpb {
    include!(concat!(env!("OUT_DIR"), "/mvccpb.rs"));
}

/// Raft messages.
pub mod raftpb {
    include!(concat!(env!("OUT_DIR"), "/raftpb.rs"));
}

/// The Election service.
pub mod v3electionpb {
    include!(concat!(env!("OUT_DIR"), "/v3electionpb.rs"));
}

/// The Lock service.
pub mod v3lockpb {
    include!(concat!(env!("OUT_DIR"), "/v3lockpb.rs"));
}

#[cfg(test)]
mod tests;
