//! Queues frames for one connection. The peer thread shares the queue with whichever thread steps the node.
//!
//! If the queue is empty, the producer writes small frames directly, which avoids a wake-up: most of the cost of a
//! small message. Bytes that the socket does not accept immediately are queued.
//!
//! Invariants:
//!
//! - Frames are written in order. A direct write never overtakes queued bytes.
//! - Frames are compressed just before they are written, so queued ones are valid on any connection.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::net::TcpStream;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;

use bytes::Bytes;
use cetera_net::socket::send_vectored;
use cetera_storage::compression::Compression;

use super::compression::Sender;
use super::frame::{BLOCK_BYTES_MAX, Parcel, skip};
use super::lock;
use crate::metrics::PeerCounters;

pub(super) const SLICES_MAX: usize = 64;

pub(super) struct Queue {
    state: Mutex<State>,
    /// Locked after `state`, or alone, so that the producer does not wait while the writer compresses.
    sender: Mutex<Sender>,
    counters: Arc<PeerCounters>,
}

#[derive(Default)]
struct State {
    pieces: VecDeque<Bytes>,
    /// Unwritten bytes, including those held by the writer.
    bytes: usize,
    /// See [`Parcel`]. These do not describe the `torn` bytes.
    entry_bytes: usize,
    is_padded: bool,
    /// Leading bytes that remain from a partial write to the current connection.
    torn: usize,
    /// The connection, if it allows direct writes.
    socket: Option<TcpStream>,
    writer: Option<Waker>,
}

impl Queue {
    pub(super) fn new(counters: Arc<PeerCounters>) -> Queue {
        Queue { state: Mutex::default(), sender: Mutex::default(), counters }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn bytes(&self) -> usize {
        self.lock().bytes
    }

    pub(super) fn push(&self, parcel: Parcel) {
        self.lock().push(parcel);
    }

    /// Returns whether a direct write is possible.
    pub(super) fn is_open(&self) -> bool {
        let state = self.lock();
        state.bytes == 0 && state.socket.is_some()
    }

    /// Writes frames directly if the queue is empty, and queues whatever remains.
    pub(super) fn write(&self, parcel: Parcel) {
        let mut state = self.lock();
        let (0, Some(socket)) = (state.bytes, &state.socket) else { return state.push(parcel) };
        let (mut pieces, mut bytes) = (VecDeque::from(parcel.pieces), parcel.bytes);
        let mut is_compressed = false;
        if parcel.entry_bytes > 0
            && bytes <= BLOCK_BYTES_MAX
            && let mut sender = lock(&self.sender)
            && sender.admits(&pieces, parcel.entry_bytes)
            && let Some((_, frame)) = sender.compress(&mut pieces)
        {
            (bytes, is_compressed) = (frame.len(), true);
            pieces.push_back(frame);
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        for (slice, piece) in slices.iter_mut().zip(&pieces) {
            *slice = IoSlice::new(piece);
        }
        // On error, the bytes are queued and the writer runs into the error itself.
        let written = send_vectored(socket, &slices[..pieces.len().min(SLICES_MAX)]).unwrap_or(0);
        self.counters.sent_bytes.fetch_add(written as u64, Ordering::Relaxed);
        if written < bytes {
            if written > 0 || is_compressed {
                state.torn = bytes - written;
            }
            skip(&mut pieces, written);
            state.push(Parcel { pieces: pieces.into(), bytes: bytes - written, entry_bytes: 0, ..parcel });
        }
    }

    /// Sets or clears the socket for direct writes, and discards the remainder of a partial write to the previous one.
    /// The new connection is compressed while `compression` is active.
    pub(super) fn connect(&self, socket: Option<TcpStream>, compression: Compression) {
        let mut state = self.lock();
        *lock(&self.sender) = Sender::new(compression);
        state.socket = socket;
        let torn = std::mem::take(&mut state.torn);
        skip(&mut state.pieces, torn);
        state.bytes -= torn;
    }

    /// Takes all queued bytes and registers `writer` for a wake-up. The bytes count until [`Queue::written`].
    ///
    /// Those that are ready to be written go into `pieces`, which must be empty. Any that follow them are returned, and
    /// must pass through [`Queue::compress`].
    pub(super) fn take(&self, pieces: &mut VecDeque<Bytes>, writer: &Waker) -> VecDeque<Bytes> {
        let mut state = self.lock();
        if !state.writer.as_ref().is_some_and(|known| known.will_wake(writer)) {
            state.writer = Some(writer.clone());
        }
        while state.torn > 0
            && let Some(piece) = state.pieces.pop_front()
        {
            state.torn -= piece.len();
            pieces.push_back(piece);
        }
        let entry_bytes = std::mem::take(&mut state.entry_bytes);
        if !std::mem::take(&mut state.is_padded) && lock(&self.sender).admits(&state.pieces, entry_bytes) {
            return std::mem::take(&mut state.pieces);
        }
        pieces.append(&mut state.pieces);
        VecDeque::new()
    }

    /// Turns the start of `run` into a compressed frame. Returns `None` if memory is exhausted.
    pub(super) fn compress(&self, run: &mut VecDeque<Bytes>) -> Option<Bytes> {
        let (len, frame) = lock(&self.sender).compress(run)?;
        let mut state = self.lock();
        state.bytes = state.bytes + frame.len() - len;
        Some(frame)
    }

    /// Stops counting bytes that the writer has written or discarded.
    pub(super) fn forget(&self, bytes: usize) {
        self.lock().bytes -= bytes;
    }

    pub(super) fn written(&self, bytes: usize) {
        self.forget(bytes);
        self.counters.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Empties the queue and returns whether it held anything.
    pub(super) fn clear(&self) -> bool {
        let mut state = self.lock();
        state.pieces.clear();
        (state.torn, state.entry_bytes, state.is_padded) = (0, 0, false);
        std::mem::take(&mut state.bytes) > 0
    }
}

impl State {
    fn push(&mut self, parcel: Parcel) {
        self.bytes += parcel.bytes;
        self.entry_bytes += parcel.entry_bytes;
        self.is_padded |= parcel.is_padded;
        self.pieces.extend(parcel.pieces);
        if let Some(writer) = &self.writer {
            writer.wake_by_ref();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::TcpListener;

    use super::*;
    use crate::metrics::PEERS;

    fn parcel(bytes: &[u8]) -> Parcel {
        Parcel {
            pieces: bytes.chunks(1_000).map(Bytes::copy_from_slice).collect(),
            bytes: bytes.len(),
            ..Parcel::default()
        }
    }

    #[test]
    fn bytes_that_the_socket_does_not_accept_are_queued_in_order() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let socket = TcpStream::connect(listener.local_addr().expect("bound")).expect("listening");
        socket.set_nonblocking(true).expect("nonblocking");
        let (mut reader, _) = listener.accept().expect("dialled");
        let queue = Queue::new(PEERS.of(u64::MAX));
        assert!(!queue.is_open());
        queue.connect(Some(socket), Compression::default());
        assert!(queue.is_open());
        let mut sent = Vec::new();
        for n in 0..4_000_u32 {
            let bytes: Vec<u8> = n.to_le_bytes().repeat(500);
            sent.extend_from_slice(&bytes);
            queue.write(parcel(&bytes));
        }
        let waiting = queue.bytes();
        assert!(waiting > 0 && waiting < sent.len(), "{waiting}");
        assert!(!queue.is_open());
        let mut read = vec![0; sent.len() - waiting];
        reader.read_exact(&mut read).expect("written");
        let mut pieces = VecDeque::new();
        queue.take(&mut pieces, Waker::noop());
        read.extend(pieces.iter().flatten());
        assert!(read == sent);
        queue.written(waiting);
        assert!(queue.is_open());
        // A partial write does not continue on a new connection.
        let socket = TcpStream::connect(listener.local_addr().expect("bound")).expect("listening");
        socket.set_nonblocking(true).expect("nonblocking");
        queue.connect(Some(socket), Compression::default());
        // The last write is either partial or not started.
        while queue.bytes() == 0 {
            queue.write(parcel(&[7; 50_000]));
        }
        queue.push(parcel(b"whole"));
        queue.connect(None, Compression::default());
        let mut pieces = VecDeque::new();
        queue.take(&mut pieces, Waker::noop());
        assert!(
            pieces.iter().flatten().copied().eq(*b"whole") || pieces.iter().map(Bytes::len).sum::<usize>() == 50_005
        );
    }
}
