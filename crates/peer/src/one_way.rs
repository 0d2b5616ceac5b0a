//! Reads a receive-only connection with delayed TCP ACKs.
//!
//! On a connection that never sends, the kernel acknowledges each small message during the read, before the reader sees
//! it. With delayed ACKs, it acknowledges every second message, or after 40 ms.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes};
use hyper::upgrade::Parts;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;

/// The kernel stops delaying ACKs whenever one has waited for 40 ms, so the option is set again after this interval.
const RENEWAL: Duration = Duration::from_millis(10);

pub(super) struct OneWay {
    /// Bytes that were read along with the upgrade request.
    early: Bytes,
    stream: TcpStream,
    renew_at: Instant,
}

impl From<Parts<TokioIo<TcpStream>>> for OneWay {
    fn from(parts: Parts<TokioIo<TcpStream>>) -> OneWay {
        OneWay { early: parts.read_buf, stream: parts.io.into_inner(), renew_at: Instant::now() }
    }
}

impl AsyncRead for OneWay {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.early.is_empty() {
            let count = self.early.len().min(buf.remaining());
            buf.put_slice(&self.early[..count]);
            self.early.advance(count);
            return Poll::Ready(Ok(()));
        }
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        let now = Instant::now();
        if now >= self.renew_at {
            self.renew_at = now + RENEWAL;
            // A failure only adds latency.
            #[cfg(target_os = "linux")]
            let _ = rustix::net::sockopt::set_tcp_quickack(&self.stream, false);
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn buffered_bytes_are_read_before_the_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let mut peer = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("listening");
        let (stream, _) = listener.accept().await.expect("dialled");
        let mut connection = OneWay { early: Bytes::from_static(b"before "), stream, renew_at: Instant::now() };
        peer.write_all(b"and behind").await.expect("connected");
        drop(peer);
        let mut space = [0; 3];
        connection.read_exact(&mut space).await.expect("it came early");
        let mut rest = Vec::new();
        connection.read_to_end(&mut rest).await.expect("it came later");
        assert_eq!((&space, &rest[..]), (b"bef", &b"ore and behind"[..]));
    }
}
