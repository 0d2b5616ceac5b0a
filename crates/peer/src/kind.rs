//! Defines the kinds of connection between two members.

use cetera_interop::rafthttp::StreamKind;

/// What a connection carries.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Kind {
    /// Log entries and forwarded proposals.
    Append,
    /// Small, latency-sensitive messages.
    Other,
    /// One snapshot.
    Snapshot,
}

impl Kind {
    /// The kinds that have a permanent connection.
    pub const LINKS: [Kind; 2] = [Kind::Append, Kind::Other];

    /// Returns the value of the `X-Cetera-Stream` header.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Append => "append",
            Kind::Other => "other",
            Kind::Snapshot => "snapshot",
        }
    }

    /// Returns the stream that takes the place of this link if the peer is etcd.
    pub(crate) fn etcd_stream(self) -> StreamKind {
        if self == Kind::Append { StreamKind::Append } else { StreamKind::Message }
    }

    pub(crate) fn parse(name: &[u8]) -> Option<Kind> {
        [Kind::Append, Kind::Other, Kind::Snapshot].into_iter().find(|kind| kind.name().as_bytes() == name)
    }

    /// Returns the queue limit in bytes. An empty queue also accepts a larger message.
    pub fn queue_bytes_max(self, backlog_bytes: usize) -> usize {
        match self {
            Kind::Append => backlog_bytes.min(64 << 20),
            Kind::Other => 4 << 20,
            // Snapshots are sent chunk by chunk, without a queue.
            Kind::Snapshot => 0,
        }
    }
}
