//! Buffers a connection's output so that each turn of its task makes one write.
//!
//! `h2` flushes after every data frame over 256 bytes, which would cost a system call per response. Here writes only
//! append to a buffer, and the task calls [`Gathered::poll_send`] at the end of its turn. Beyond
//! [`GATHERED_BYTES_MAX`], writes wait for the socket. After [`TURN_BYTES_MAX`], the task yields so that a fast reader
//! cannot starve other tasks.

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use cetera_net::http2::Normalizer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::pings::Scanner;

const GATHERED_BYTES_MAX: usize = 256 << 10;
const TURN_BYTES_MAX: usize = 1 << 20;
/// Up to this much output that the socket has not taken is copied out of the thread's [`Spare`].
const RETAINED_BYTES_MAX: usize = 16 << 10;
/// The largest write from `h2`: a default-size frame and its header.
const FRAME_BYTES_MAX: usize = (16 << 10) + 9;

/// A large buffer that a thread's connections borrow while they have output, so that an idle connection has none.
pub(crate) type Spare = Rc<Cell<Vec<u8>>>;

/// The connection task's half, which sends the buffer.
pub(crate) struct Gathered<T>(Rc<RefCell<Inner<T>>>);

/// The half that `h2` reads and writes.
pub(crate) struct Buffered<T>(Rc<RefCell<Inner<T>>>);

struct Inner<T> {
    io: T,
    out: Vec<u8>,
    /// Bytes of `out` already written to the socket.
    sent: usize,
    sent_in_turn: usize,
    spare: Spare,
    normalizer: Normalizer,
    has_read: bool,
    is_paused: bool,
    /// Whether a read in this turn was pending, and so will wake the task. `h2` tries again for each stream that it
    /// returns. `None` during the handshake, which has no turns.
    is_drained: Option<bool>,
    received: Scanner,
    sent_frames: Scanner,
}

pub(crate) fn buffered<T>(io: T, spare: Spare) -> (Gathered<T>, Buffered<T>) {
    let inner = Rc::new(RefCell::new(Inner {
        io,
        out: Vec::new(),
        sent: 0,
        sent_in_turn: 0,
        spare,
        normalizer: Normalizer::default(),
        has_read: false,
        is_paused: false,
        is_drained: None,
        received: Scanner::for_client(),
        sent_frames: Scanner::for_server(),
    }));
    (Gathered(Rc::clone(&inner)), Buffered(inner))
}

impl<T: AsyncWrite + Unpin> Gathered<T> {
    pub(crate) fn begin_turn(&self) {
        let mut inner = self.0.borrow_mut();
        inner.sent_in_turn = 0;
        inner.is_drained = Some(false);
        inner.normalizer.begin_turn();
    }

    pub(crate) fn header_memory(&self) -> usize {
        self.0.borrow().normalizer.header_memory()
    }

    /// Writes as much as the socket and the turn's limit allow. The task is woken for the rest.
    pub(crate) fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.borrow_mut().poll_send(cx)
    }

    pub(crate) fn push(&self, bytes: &[u8]) {
        self.0.borrow_mut().out.extend_from_slice(bytes);
    }

    pub(crate) fn unsent_bytes(&self) -> usize {
        let inner = self.0.borrow();
        inner.out.len() - inner.sent
    }

    /// Stops or resumes reading. Returns whether reading has resumed, in which case the caller must poll again.
    pub(crate) fn set_paused(&self, is_paused: bool) -> bool {
        std::mem::replace(&mut self.0.borrow_mut().is_paused, is_paused) && !is_paused
    }

    pub(crate) fn take_pings(&self) -> u32 {
        self.0.borrow_mut().received.take()
    }

    /// Returns the streams that the client has reset since the last call.
    pub(crate) fn take_resets(&self) -> Vec<u32> {
        self.0.borrow_mut().received.take_resets()
    }

    pub(crate) fn take_has_read(&self) -> bool {
        std::mem::take(&mut self.0.borrow_mut().has_read)
    }

    /// Returns the number of DATA and HEADERS frames written since the last call.
    pub(crate) fn take_sent_frames(&self) -> u32 {
        self.0.borrow_mut().sent_frames.take()
    }
}

impl<T: AsyncWrite + Unpin> Inner<T> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.out.len() {
            let written = if self.sent_in_turn < TURN_BYTES_MAX {
                Pin::new(&mut self.io).poll_write(cx, &self.out[self.sent..])
            } else {
                cx.waker().wake_by_ref();
                Poll::Pending
            };
            let Poll::Ready(written) = written else {
                // Drop sent bytes, or the buffer of a socket that never catches up would grow forever.
                if self.sent >= GATHERED_BYTES_MAX {
                    self.out.drain(..self.sent);
                    self.sent = 0;
                }
                if self.out.len() - self.sent <= RETAINED_BYTES_MAX && self.out.capacity() >= GATHERED_BYTES_MAX {
                    self.replace_buffer(self.out[self.sent..].to_vec());
                }
                return Poll::Pending;
            };
            let written = written?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sent += written;
            self.sent_in_turn += written;
        }
        self.replace_buffer(Vec::new());
        // TLS may still have buffered data.
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn replace_buffer(&mut self, unsent: Vec<u8>) {
        let mut buffer = std::mem::replace(&mut self.out, unsent);
        self.sent = 0;
        if buffer.capacity() >= GATHERED_BYTES_MAX {
            buffer.clear();
            self.spare.set(buffer);
        }
    }

    /// Switches to a full-size buffer, unless only a little output is waiting for the socket.
    fn grow(&mut self, more: usize) {
        let is_trickling = !self.out.is_empty() && self.out.len() + more <= RETAINED_BYTES_MAX;
        if !is_trickling && self.out.capacity() < GATHERED_BYTES_MAX {
            let mut large = self.spare.take();
            large.reserve_exact(GATHERED_BYTES_MAX + FRAME_BYTES_MAX);
            large.extend_from_slice(&self.out);
            self.out = large;
        }
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.out.len() - self.sent < GATHERED_BYTES_MAX { Poll::Ready(Ok(())) } else { self.poll_send(cx) }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Buffered<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let inner = &mut *self.0.borrow_mut();
        if inner.is_paused || inner.is_drained == Some(true) {
            return Poll::Pending;
        }
        let before = buf.filled().len();
        let read = inner.normalizer.poll_read(&mut inner.io, cx, buf);
        inner.is_drained = inner.is_drained.map(|_| read.is_pending());
        inner.has_read |= buf.filled().len() > before;
        inner.received.scan(&buf.filled()[before..]);
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Buffered<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let mut inner = self.0.borrow_mut();
        ready!(inner.poll_capacity(cx))?;
        inner.sent_frames.scan(buf);
        inner.grow(buf.len());
        inner.out.extend_from_slice(buf);
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.0.borrow_mut();
        ready!(inner.poll_capacity(cx))?;
        let before = inner.out.len();
        inner.grow(bufs.iter().map(|buf| buf.len()).sum());
        for buf in bufs {
            inner.sent_frames.scan(buf);
            inner.out.extend_from_slice(buf);
        }
        Poll::Ready(Ok(inner.out.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Does nothing: the task sends at the end of its turn.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.0.borrow_mut();
        ready!(inner.poll_send(cx))?;
        Pin::new(&mut inner.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    #[test]
    fn a_drained_socket_is_read_again_in_the_next_turn_or_during_the_handshake() {
        let (near, mut far) = tokio::io::duplex(1 << 10);
        let (gathered, mut protocol) = buffered(near, Spare::default());
        let cx = || Context::from_waker(std::task::Waker::noop());
        let mut reads = || Pin::new(&mut protocol).poll_read(&mut cx(), &mut ReadBuf::new(&mut [0; 8])).is_ready();
        for is_handshake in [true, false] {
            assert!(!reads());
            assert!(Pin::new(&mut far).poll_write(&mut cx(), b"x").is_ready());
            assert_eq!(reads(), is_handshake);
            gathered.begin_turn();
        }
        assert!(reads());
    }

    #[test]
    fn sent_bytes_are_released_while_more_are_pending() {
        let (near, mut far) = tokio::io::duplex(1 << 10);
        let (gathered, mut protocol) = buffered(near, Spare::default());
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let (mut written, mut read) = (0, 0);
        while read < 4 * GATHERED_BYTES_MAX {
            while let Poll::Ready(taken) = Pin::new(&mut protocol).poll_write(&mut cx, &[7; 5_000]) {
                written += taken.expect("open");
            }
            let mut buf = [0; 1 << 10];
            let mut buf = ReadBuf::new(&mut buf);
            assert!(Pin::new(&mut far).poll_read(&mut cx, &mut buf).is_ready(), "something always waits");
            read += buf.filled().len();
            gathered.begin_turn();
            assert!(gathered.poll_send(&mut cx).is_pending());
            let held = gathered.0.borrow().out.len();
            assert!(held < 2 * GATHERED_BYTES_MAX + 6_000, "{held} bytes are held of {written}");
        }
    }

    #[test]
    fn a_connection_keeps_only_the_bytes_that_its_socket_has_not_taken() {
        let (near, _far) = tokio::io::duplex(1_000);
        let (gathered, mut protocol) = buffered(near, Spare::default());
        let mut cx = Context::from_waker(std::task::Waker::noop());
        for kept in [0, 200] {
            assert!(Pin::new(&mut protocol).poll_write(&mut cx, &[7; 600]).is_ready());
            assert_eq!(gathered.poll_send(&mut cx).is_ready(), kept == 0);
            assert_eq!(gathered.0.borrow().out.capacity(), kept);
        }
    }

    #[test]
    fn a_turn_is_bounded_even_if_the_socket_accepts_more() {
        let (near, _far) = tokio::io::duplex(16 * TURN_BYTES_MAX);
        let (gathered, mut protocol) = buffered(near, Spare::default());
        let mut cx = Context::from_waker(std::task::Waker::noop());
        for turn in 1..4 {
            gathered.begin_turn();
            while Pin::new(&mut protocol).poll_write(&mut cx, &[7; 5_000]).is_ready() {}
            assert!(gathered.poll_send(&mut cx).is_pending());
            let sent = gathered.0.borrow().sent_in_turn;
            let max = TURN_BYTES_MAX + GATHERED_BYTES_MAX + 5_000;
            assert!((TURN_BYTES_MAX..max).contains(&sent), "{sent} bytes in turn {turn}");
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn writes_are_buffered_until_sent_and_the_buffer_is_bounded() {
        let (near, mut far) = tokio::io::duplex(1 << 10);
        let (gathered, mut protocol) = buffered(near, Spare::default());
        protocol.write_all(b"one ").await.expect("gathers");
        protocol.write_all(b"two").await.expect("gathers");
        protocol.flush().await.expect("does nothing");
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let mut buf = [0; 16];
        assert!(Pin::new(&mut far).poll_read(&mut cx, &mut ReadBuf::new(&mut buf)).is_pending());
        assert!(gathered.poll_send(&mut cx).is_ready());
        assert_eq!(far.read(&mut buf).await.expect("open"), 7);
        assert_eq!(&buf[..7], b"one two");
        // A peer that does not read blocks the writer at the limit.
        let mut written = 0;
        while let Poll::Ready(taken) = Pin::new(&mut protocol).poll_write(&mut cx, &[7; 5_000]) {
            written += taken.expect("open");
        }
        assert!((GATHERED_BYTES_MAX..GATHERED_BYTES_MAX + 6_000).contains(&written), "{written}");
        let read = async {
            let mut all = vec![0; written];
            far.read_exact(&mut all).await.expect("open");
            assert_eq!(all, vec![7; written]);
        };
        let send = std::future::poll_fn(|cx| gathered.poll_send(cx));
        let (sent, ()) = tokio::join!(send, read);
        sent.expect("open");
    }
}
