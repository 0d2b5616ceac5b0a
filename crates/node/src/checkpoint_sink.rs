//! Passes the chunks of a state to a checkpoint file.

use std::io;

use cetera_mvcc::ChunkSink;
use cetera_storage::checkpoint::{CheckpointError, CheckpointWriter};

pub(crate) struct Sink(pub(crate) CheckpointWriter);

impl ChunkSink for Sink {
    fn chunk(&mut self, kind: u8, data: &[u8]) -> io::Result<()> {
        self.0.chunk(kind, data).map_err(to_io)
    }
}

/// Converts an error, and keeps the kind of its cause.
pub(crate) fn to_io(error: CheckpointError) -> io::Error {
    let kind = if let CheckpointError::Io { error, .. } = &error { error.kind() } else { io::ErrorKind::Other };
    io::Error::new(kind, error)
}
