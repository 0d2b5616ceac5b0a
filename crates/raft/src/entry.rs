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
    /// Opaque bytes that are stored and replicated with the entry, but that etcd does not see. See
    /// [`crate::Group::annotate`].
    pub annotation: Bytes,
}

/// The stored form of an entry: a `raftpb.Entry` with one more field.
#[derive(prost::Message)]
struct Stored {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
    #[prost(bytes = "bytes", tag = "15")]
    annotation: Bytes,
}

impl Entry {
    /// The field number of the annotation in the stored form.
    pub const ANNOTATION_FIELD: u8 = 15;

    pub fn new(index: u64, term: u64, kind: EntryKind, data: Bytes) -> Self {
        Self { index, term, kind, data, annotation: Bytes::new() }
    }

    /// Encodes the entry for the write-ahead log and the backup archive.
    pub fn encode(&self) -> Bytes {
        let Self { index, term, kind, data, annotation } = self.clone();
        Stored { kind: kind as i32, term, index, data, annotation }.encode_to_vec().into()
    }

    /// Decodes a stored entry. Returns `None` if it is malformed or has an unknown type.
    pub fn decode(stored: Bytes) -> Option<Self> {
        let Stored { kind, term, index, data, annotation } = Stored::decode(stored).ok()?;
        Some(Self { index, term, kind: EntryKind::from_wire(kind)?, data, annotation })
    }

    /// Converts to etcd's wire format, which has no annotation.
    pub fn into_wire(self) -> raftpb::Entry {
        raftpb::Entry { r#type: self.kind as i32, term: self.term, index: self.index, data: self.data }
    }

    /// Converts from etcd's wire format. Returns `None` for an unknown entry type.
    pub fn from_wire(entry: raftpb::Entry) -> Option<Self> {
        let kind = EntryKind::from_wire(entry.r#type)?;
        Some(Self::new(entry.index, entry.term, kind, entry.data))
    }
}
