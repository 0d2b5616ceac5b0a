//! Passes the chunks of a state to a checkpoint file.

use std::io;

use cetera_mvcc::ChunkSink;
use cetera_storage::checkpoint::CheckpointWriter;

pub(crate) struct Sink(pub(crate) CheckpointWriter);

impl ChunkSink for Sink {
    fn chunk(&mut self, kind: u8, data: &[u8]) -> io::Result<()> {
        self.0.chunk(kind, data).map_err(io::Error::other)
    }
}
