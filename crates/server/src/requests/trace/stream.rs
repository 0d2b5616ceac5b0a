//! Follows the operations on a sampled stream: each renewal until its response, and each watcher until it is canceled.
//!
//! A stream responds to renewals and to the creation of watchers in the order of their requests.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use cetera_proto::etcdserverpb::WatchResponse;
use cetera_proto::grpc::PREFIX_BYTES;
use cetera_proto::services::MethodId;
use prost::Message as _;

use super::operation::{OPERATION_BYTES, Operation};

/// Further operations have no span. This bounds a stream's memory, and the work when it ends.
const OPEN_MAX: usize = 256;
/// The start of a response that holds its header, IDs and flags.
const HEAD_BYTES: usize = 80;

#[derive(Default)]
pub(super) struct Stream {
    /// The operations that await a response, with the numbers of their requests.
    pending: VecDeque<(u64, Operation)>,
    watchers: BTreeMap<i64, Operation>,
    requests: u64,
    responses: u64,
    /// The most operations that have been open at once.
    peak: usize,
}

impl Stream {
    /// Adds an operation, and returns by how many bytes that raises the stream's peak.
    pub(super) fn begin(&mut self, operation: Operation) -> usize {
        self.requests += 1;
        let open = self.pending.len() + self.watchers.len() + 1;
        if open > OPEN_MAX {
            return 0;
        }
        self.pending.push_back((self.requests, operation));
        let growth = open.saturating_sub(self.peak);
        self.peak += growth;
        growth * OPERATION_BYTES
    }

    /// Returns the operation that a response ends.
    pub(super) fn respond(&mut self, method: MethodId, head: &[u8]) -> Option<Operation> {
        if method != MethodId::Watch {
            return self.next_pending();
        }
        // Decoding fails where the message is cut, but keeps the earlier fields.
        let mut response = WatchResponse::default();
        let _ = response.merge(head);
        match (response.created, response.canceled) {
            (true, is_rejected) => {
                let watcher = self.next_pending().filter(|_| !is_rejected)?;
                self.watchers.insert(response.watch_id, watcher)
            }
            (false, true) => self.watchers.remove(&response.watch_id),
            (false, false) => None,
        }
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Operation> {
        let watchers = std::mem::take(&mut self.watchers).into_values();
        self.pending.drain(..).map(|(_, operation)| operation).chain(watchers)
    }

    fn next_pending(&mut self) -> Option<Operation> {
        self.responses += 1;
        self.pending.pop_front_if(|(number, _)| *number == self.responses).map(|(_, operation)| operation)
    }
}

/// Calls `visit` with the start of each framed message, and skips the rest of it.
pub(super) fn heads(pieces: &[Bytes], mut visit: impl FnMut(&[u8])) {
    let (mut pieces, mut piece) = (pieces.iter(), &[][..]);
    // Consumes `len` bytes, and copies as many as fit into `start`.
    let mut read = |mut len: usize, mut start: &mut [u8]| {
        while len > 0 {
            if piece.is_empty() {
                piece = pieces.next()?;
            }
            let taken = piece.split_off(..len.min(piece.len()))?;
            let copied = taken.len().min(start.len());
            start.split_off_mut(..copied)?.copy_from_slice(&taken[..copied]);
            len -= taken.len();
        }
        Some(())
    };
    let (mut prefix, mut head) = ([0; PREFIX_BYTES], [0; HEAD_BYTES]);
    while read(PREFIX_BYTES, &mut prefix).is_some() {
        let [_, len @ ..] = prefix;
        let len = u32::from_be_bytes(len) as usize;
        if read(len, &mut head).is_some() {
            visit(&head[..len.min(HEAD_BYTES)]);
        }
    }
}
