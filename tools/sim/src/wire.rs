//! What goes over the lines on which members send each other snapshots.

use cetera_proto::ceterapb::{SnapshotChunk, SnapshotHeader, SnapshotPosition};

/// A line between two members, by its number.
pub(crate) type Line = u64;

/// What goes over a line.
#[derive(Debug)]
pub(crate) enum Wire {
    /// To the receiver: what is to come.
    Header(Box<SnapshotHeader>),
    /// To the sender: go on here.
    Position(SnapshotPosition),
    /// To the receiver.
    Chunk(SnapshotChunk),
    /// To the receiver: that was all.
    End,
    /// To the sender: whether everything is there, and good.
    Took(bool),
    /// To either: the line broke.
    Broken,
}

impl Wire {
    /// What the trace keeps of it.
    pub(crate) fn content(&self) -> u64 {
        match self {
            Self::Header(header) => header.id,
            Self::Position(at) => u64::from(at.file) << 40 | at.offset,
            Self::Chunk(chunk) => chunk.data.len() as u64,
            Self::End => 1,
            Self::Took(ok) => 2 + u64::from(*ok),
            Self::Broken => 4,
        }
    }
}

/// The two ends of a line.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Ends {
    pub(crate) from: usize,
    pub(crate) to: usize,
}
