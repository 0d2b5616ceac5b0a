//! Maintains one outbound connection to a peer, redialing whenever it closes.
//!
//! Frames stay queued while a dial is in progress, and a failed dial discards them.
//!
//! Invariant: a frame is written at most once, so a proposal leaves this member at most once. Frames in flight are lost
//! when a connection closes.

mod etcd;
pub(super) mod etcd_dial;
mod etcd_leases;
mod etcd_sender;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cetera_config::Url;
use cetera_interop::rafthttp::Outlet;
use cetera_log as log;
use cetera_node::event::{Event, Implementation};
use cetera_storage::compression::Compression;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::{Instant, Sleep};

use super::Net;
use crate::dial::{self, DialError, Dialled, Hello};
use crate::frame::{ALIVE, Parcel, skip};
use crate::queue::{Queue, SLICES_MAX};
use crate::race::race;
use crate::stream::second_handle;

/// The initial redial delay. It doubles after each failure.
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// The delay after a rejection that is likely to persist, such as an unknown member or a different cluster.
const BACKOFF_REJECTED: Duration = Duration::from_millis(500);
/// The most distinct dial errors logged between successful connections.
const LOGGED_ERRORS_MAX: usize = 16;
/// A connection that closes sooner counts as a failed dial.
const SETTLED: Duration = BACKOFF_MAX;

/// An outbound connection and its queue.
pub(crate) struct Link {
    pub(crate) queue: Arc<Queue>,
    connected: Cell<bool>,
    overflowed: Cell<bool>,
    hurry: Notify,
    /// A stream that an etcd member has just requested.
    outlet: Cell<Option<Outlet>>,
    attached: Notify,
}

impl Link {
    pub(crate) fn new(queue: Arc<Queue>) -> Link {
        let (connected, overflowed, hurry, outlet, attached) = Default::default();
        Link { queue, connected, overflowed, hurry, outlet, attached }
    }

    /// Offers a stream to the peer, which is etcd. It replaces any earlier one.
    pub(crate) fn attach(&self, outlet: Outlet) {
        self.outlet.set(Some(outlet));
        self.attached.notify_one();
        self.hurry();
    }

    /// Records a dropped message, which makes later ones useless to the peer. The node is notified only once the queue
    /// drains; otherwise it would resend entries that are still queued.
    pub(crate) fn overflow(&self) {
        self.overflowed.set(true);
    }

    pub(crate) fn has_overflowed(&self) -> bool {
        self.overflowed.get()
    }

    /// Empties the queue. Returns whether anything was lost since the node was last notified.
    fn clear(&self) -> bool {
        self.queue.clear() | self.overflowed.take()
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.connected.get() && self.queue.bytes() > 0
    }

    /// Skips the redial delay, because the peer is known to be up.
    pub(crate) fn hurry(&self) {
        self.hurry.notify_one();
    }
}

/// Disables direct writes on drop, because the connection is then no longer monitored.
struct Connected<'a>(&'a Link);

impl<'a> Connected<'a> {
    /// Without a second descriptor in `socket`, all writes go through the writer.
    fn begin(link: &'a Link, socket: Option<std::net::TcpStream>, compression: Compression) -> Self {
        link.connected.set(true);
        link.queue.connect(socket, compression);
        Connected(link)
    }
}

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.0.queue.connect(None, Compression::default());
        self.0.connected.set(false);
        // The node is notified of the disconnect instead.
        self.0.overflowed.set(false);
    }
}

/// Keeps `link` connected until the task is aborted.
pub(crate) async fn run(link: Rc<Link>, urls: Rc<RefCell<Vec<Url>>>, hello: Hello, net: Rc<Net>) {
    let (peer, kind) = (hello.to, hello.kind);
    let mut backoff = Duration::ZERO;
    let mut at = 0;
    // Log each distinct error once per outage; each URL may fail differently.
    let mut told = BTreeSet::new();
    let mut has_failed = false;
    loop {
        let started = Instant::now();
        let url = {
            let urls = urls.borrow();
            urls.get(at % urls.len().max(1)).cloned()
        };
        let served = match &url {
            Some(url) => match net.dial(url, &hello).await {
                Ok(dialled) => {
                    net.exits.dial_took(peer, started.elapsed());
                    Ok(serve(&link, dialled, &hello, &net).await)
                }
                Err(DialError::NotCetera) => etcd::run(&link, url, &hello, &net).await,
                Err(error) => Err(error),
            },
            None => Err(DialError::Failed(io::Error::new(io::ErrorKind::NotFound, "the peer has no known URL"))),
        };
        backoff = (backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        let mut pause = backoff;
        let had_failed = std::mem::replace(&mut has_failed, served.is_err());
        match served {
            Ok(lasted) => {
                told.clear();
                if lasted >= SETTLED || had_failed {
                    // Redial immediately, because the result shows whether the peer has exited.
                    backoff = Duration::ZERO;
                    continue;
                }
            }
            Err(error) => {
                at += 1;
                if told.len() < LOGGED_ERRORS_MAX && told.insert(error.to_string()) {
                    log_failure(&hello, &error);
                }
                net.dial_failed(peer, kind, &error, link.clear());
                if had_failed {
                    net.dial_failed_again(peer);
                }
                // 503 means that the peer is starting and will be ready soon.
                if !matches!(error, DialError::Rejected(503, _))
                    && matches!(
                        error,
                        DialError::Removed { .. }
                            | DialError::Foreign
                            | DialError::TooOld
                            | DialError::NotCetera
                            | DialError::OtherCluster(_)
                            | DialError::Rejected(..)
                    )
                {
                    pause = BACKOFF_REJECTED;
                }
            }
        }
        if tokio::time::timeout(pause, link.hurry.notified()).await.is_ok() {
            backoff = Duration::ZERO;
        }
    }
}

/// Writes to a native connection until it ends, and returns how long it lasted.
async fn serve(link: &Link, dialled: Dialled, hello: &Hello, net: &Net) -> Duration {
    let (peer, kind, since) = (hello.to, hello.kind, Instant::now());
    net.identified(peer, Implementation::Cetera);
    net.dialled(peer, kind);
    let Dialled { channel: stream, accepts_compression, release } = dialled;
    let compression = accepts_compression.then(|| net.node.published().compression.clone());
    let connected = Connected::begin(link, second_handle(&stream), compression.unwrap_or_default());
    let tell = || net.tell(Event::PeerUnreachable(peer));
    let writer = Writer::new(link, stream, net.options.read_timeout / 3, net.options.write_timeout, &tell);
    let end = race(writer, net.until_too_old(peer, release)).await;
    drop(connected);
    net.dialled_ended(peer, kind, &end);
    since.elapsed()
}

fn log_failure(hello: &Hello, error: &DialError) {
    match error {
        DialError::OtherCluster(other) => dial::log_other_cluster(hello.to, *other, hello.from, hello.cluster_id),
        _ => log::warning!(
            "failed to dial peer",
            "remote-peer-id" = log::Hex(hello.to),
            "stream" = hello.kind.name(),
            "error" = log::Shown(error)
        ),
    }
}

#[derive(Debug)]
pub(crate) enum End {
    /// The peer closed the connection or exited.
    Closed,
    Broken(io::Error),
    /// A read or write timed out.
    Stalled,
    /// The peer violated the protocol.
    Nonsense(String),
    /// The peer opened a newer connection of this kind.
    Superseded,
    /// The peer runs a release that this member refuses.
    TooOld,
}

impl End {
    /// Returns whether the peer's process may have exited. A timeout is no evidence of that.
    pub(crate) fn is_gone(&self) -> bool {
        match self {
            End::Closed => true,
            End::Broken(error) => {
                error.kind() != io::ErrorKind::TimedOut && error.kind() != io::ErrorKind::HostUnreachable
            }
            End::Stalled | End::Nonsense(_) | End::Superseded | End::TooOld => false,
        }
    }
}

impl std::fmt::Display for End {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            End::Closed => f.write_str("EOF"),
            End::Broken(error) => error.fmt(f),
            End::Stalled => f.write_str("i/o timeout"),
            End::Nonsense(text) => f.write_str(text),
            End::Superseded => f.write_str("the peer reconnected"),
            End::TooOld => DialError::TooOld.fmt(f),
        }
    }
}

/// A future that writes queued frames until the connection ends.
struct Writer<'a, T> {
    link: &'a Link,
    io: T,
    /// Dequeued but not yet written.
    pieces: VecDeque<Bytes>,
    /// Dequeued after `pieces`, and not yet compressed.
    run: VecDeque<Bytes>,
    unflushed: bool,
    /// The next keepalive, or the write timeout while stalled.
    timer: Pin<Box<Sleep>>,
    stalled: bool,
    alive_every: Duration,
    write_timeout: Duration,
    /// Called when the queue drains after an overflow.
    tell: &'a dyn Fn(),
}

impl<'a, T: AsyncRead + AsyncWrite + Unpin> Writer<'a, T> {
    fn new(link: &'a Link, io: T, alive_every: Duration, write_timeout: Duration, tell: &'a dyn Fn()) -> Self {
        let timer = Box::pin(tokio::time::sleep(alive_every));
        let (pieces, run) = Default::default();
        Self { link, io, pieces, run, unflushed: false, timer, stalled: false, alive_every, write_timeout, tell }
    }

    /// Detects a closed connection. The peer never sends data on it.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        let mut space = [0; 16];
        let mut buffer = ReadBuf::new(&mut space);
        match Pin::new(&mut self.io).poll_read(cx, &mut buffer) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(Err(error)) => Poll::Ready(End::Broken(error)),
            Poll::Ready(Ok(())) if buffer.filled().is_empty() => Poll::Ready(End::Closed),
            Poll::Ready(Ok(())) => Poll::Ready(End::Nonsense("unexpected data on a send-only connection".into())),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut has_compressed = false;
        loop {
            if self.pieces.is_empty() && self.run.is_empty() {
                self.run = self.link.queue.take(&mut self.pieces, cx.waker());
            }
            if self.pieces.is_empty() && !self.run.is_empty() {
                // Yield between blocks, because this thread also sends the heartbeats.
                if std::mem::replace(&mut has_compressed, true) {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                self.pieces.push_back(self.link.queue.compress(&mut self.run).ok_or(io::ErrorKind::OutOfMemory)?);
            }
            if self.pieces.is_empty() {
                break;
            }
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let count = self.pieces.len().min(SLICES_MAX);
            for (slice, piece) in slices.iter_mut().zip(&self.pieces) {
                *slice = IoSlice::new(piece);
            }
            let written = ready!(Pin::new(&mut self.io).poll_write_vectored(cx, &slices[..count]))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.link.queue.written(written);
            skip(&mut self.pieces, written);
            self.unflushed = true;
            self.stalled = false;
        }
        if self.link.overflowed.take() {
            (self.tell)();
        }
        if self.unflushed {
            ready!(Pin::new(&mut self.io).poll_flush(cx))?;
            self.unflushed = false;
            self.timer.as_mut().reset(Instant::now() + self.alive_every);
        }
        Poll::Ready(Ok(()))
    }
}

/// Discards frames that were dequeued but not written.
impl<T> Drop for Writer<'_, T> {
    fn drop(&mut self) {
        // A direct write must not follow the gap.
        self.link.queue.connect(None, Compression::default());
        self.link.queue.forget(self.pieces.iter().chain(&self.run).map(Bytes::len).sum());
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Future for Writer<'_, T> {
    type Output = End;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<End> {
        let this = self.get_mut();
        if let Poll::Ready(end) = this.poll_end(cx) {
            return Poll::Ready(end);
        }
        loop {
            match this.poll_write(cx) {
                Poll::Ready(Err(error)) => return Poll::Ready(End::Broken(error)),
                Poll::Ready(Ok(())) => {
                    if this.timer.as_mut().poll(cx).is_pending() {
                        return Poll::Pending;
                    }
                    // Use the queue, because another thread may have written a partial frame.
                    let pieces = vec![Bytes::from_static(&ALIVE)];
                    this.link.queue.push(Parcel { pieces, bytes: ALIVE.len(), ..Parcel::default() });
                }
                Poll::Pending => {
                    if !this.stalled {
                        this.stalled = true;
                        this.timer.as_mut().reset(Instant::now() + this.write_timeout);
                    }
                    return this.timer.as_mut().poll(cx).map(|()| End::Stalled);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::metrics::PEERS;

    #[tokio::test]
    async fn an_overflow_is_reported_to_the_node_once_the_queue_is_empty() {
        const BYTES: usize = 100_000;
        let link = Link::new(Arc::new(Queue::new(PEERS.of(u64::MAX))));
        link.queue.push(Parcel { pieces: vec![vec![7; BYTES].into()], bytes: BYTES, ..Parcel::default() });
        link.overflow();
        let (ours, mut theirs) = tokio::io::duplex(1_000);
        let told = Cell::new(0);
        let tell = || told.set(told.get() + 1);
        let minute = Duration::from_secs(60);
        let mut writer = Writer::new(&link, ours, minute, minute, &tell);
        let mut read = vec![0; BYTES / 2];
        for expected in [0, 1] {
            tokio::select! {
                end = &mut writer => panic!("{end}"),
                done = theirs.read_exact(&mut read) => drop(done.expect("written")),
            }
            assert_eq!((told.get(), link.has_overflowed()), (expected, expected == 0));
        }
    }
}
