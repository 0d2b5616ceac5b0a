//! Defines Raft log entries.

use bytes::Bytes;
use cetera_proto::raftpb;
use prost::Message as _;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum EntryKind {
    /// An `InternalRaftRequest`, or empty for the first entry of a term.
    Normal,
    /// A `raftpb.ConfChange`.
    ConfChange,
    /// A `raftpb.ConfChangeV2`. etcd never proposes one, but the wire format has the type.
    ConfChangeV2,
}

impl EntryKind {
    /// Converts a `raftpb.EntryType` value. Returns `None` if it is unknown.
    pub fn from_wire(number: i32) -> Option<Self> {
        match number {
            0 => Some(Self::Normal),
            1 => Some(Self::ConfChange),
            2 => Some(Self::ConfChangeV2),
            _ => None,
        }
    }

    pub(crate) fn parses(self, data: &[u8]) -> bool {
        match self {
            Self::Normal => true,
            Self::ConfChange => raftpb::ConfChange::decode(data).is_ok(),
            Self::ConfChangeV2 => raftpb::ConfChangeV2::decode(data).is_ok(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Entry {
    /// Position in the log, starting at 1.
    pub index: u64,
    /// The term in which the entry was proposed.
    pub term: u64,
    pub kind: EntryKind,
    pub data: Bytes,
}

impl Entry {
    pub fn to_wire(&self) -> raftpb::Entry {
        raftpb::Entry { r#type: self.kind as i32, term: self.term, index: self.index, data: self.data.clone() }
    }

    /// Converts from etcd's wire format. Returns `None` for an unknown entry type.
    pub fn from_wire(entry: raftpb::Entry) -> Option<Self> {
        let kind = EntryKind::from_wire(entry.r#type)?;
        Some(Self { index: entry.index, term: entry.term, kind, data: entry.data })
    }
}
