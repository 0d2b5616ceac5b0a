//! Runs hyper's HTTP/1.1 client on one connection.
//!
//! The connection has no task of its own. It makes progress only during a call, and the caller sets the timeouts.

use std::error::Error as _;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::request::Builder;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, Parts, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{HEADERS_MAX, Response};
use crate::socket::Stream;

/// The maximum size of a response's status line and headers. Members send a few hundred bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// An HTTP/1.1 client connection. Dropping it closes the socket.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    driver: Driver,
    /// The unread body of the last response.
    body: Option<Incoming>,
}

impl Connection {
    pub async fn new(stream: Stream) -> io::Result<Connection> {
        let mut builder = http1::Builder::new();
        builder.max_headers(HEADERS_MAX).max_header_size(HEAD_BYTES_MAX);
        let wire = TokioIo::new(Wire { stream, has_written: false });
        let (sender, running) = builder.handshake(wire).await.map_err(io_error)?;
        Ok(Connection { sender, driver: Driver { running: Some(running), ended: None }, body: None })
    }

    /// Sends a request, and returns the response without its body, whatever its status.
    pub async fn send(&mut self, head: Builder, body: Bytes) -> io::Result<Response> {
        let request = head.body(Full::new(body)).map_err(io::Error::other)?;
        self.body = None;
        self.driver.run(self.sender.ready()).await.map_err(io_error)?;
        let (head, body) = self.driver.run(self.sender.send_request(request)).await.map_err(io_error)?.into_parts();
        self.body = Some(body);
        let headers = head.headers.iter();
        let headers = headers.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into()));
        Ok(Response { status: head.status.as_u16(), headers: headers.collect(), body: Vec::new() })
    }

    /// Returns the next bytes of the response body, or `None` at its end.
    pub async fn read(&mut self) -> io::Result<Option<Bytes>> {
        let Some(body) = &mut self.body else { return Ok(None) };
        let frame = self.driver.run(body.frame()).await.transpose().map_err(io_error)?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    /// Returns the rest of the response body. Fails if it exceeds `bytes_max`.
    pub async fn read_to_end(&mut self, bytes_max: usize) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        while let Some(bytes) = self.read().await? {
            if bytes.len() > bytes_max - body.len() {
                return Err(io::Error::other("response is too long"));
            }
            body.extend_from_slice(&bytes);
        }
        Ok(body)
    }

    /// Takes the stream back after a 101 response, with any bytes that were read beyond that response.
    pub async fn into_upgraded(mut self) -> (Stream, Bytes) {
        let parts = poll_fn(|cx| {
            self.driver.advance(cx);
            self.driver.ended.take().map_or(Poll::Pending, Poll::Ready)
        });
        let Parts { io, read_buf, .. } = parts.await;
        (io.into_inner().stream, read_buf)
    }
}

/// Performs the connection's I/O. Exactly one field is set.
struct Driver {
    running: Option<http1::Connection<TokioIo<Wire>, Full<Bytes>>>,
    ended: Option<Parts<TokioIo<Wire>>>,
}

impl Driver {
    async fn run<F: Future>(&mut self, awaited: F) -> F::Output {
        let mut awaited = pin!(awaited);
        poll_fn(|cx| {
            self.advance(cx);
            awaited.as_mut().poll(cx)
        })
        .await
    }

    fn advance(&mut self, cx: &mut Context<'_>) {
        // Taking the connection apart fails any request or body that still waits for it.
        if let Some(finished) = self.running.take_if(|running| running.poll_without_shutdown(cx).is_ready()) {
            self.ended = Some(finished.into_parts());
        }
    }
}

/// Adapts a stream to two kinds of server that hyper would reject: one that responds before it has read the first
/// request, and one that closes a TLS connection without `close_notify`.
struct Wire {
    stream: Stream,
    has_written: bool,
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.has_written {
            return Poll::Pending;
        }
        Poll::Ready(match ready!(Pin::new(&mut self.stream).poll_read(cx, buf)) {
            // hyper still detects a truncated body if the response has a length or is chunked.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            result => result,
        })
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !std::mem::replace(&mut self.has_written, true) {
            // Repeat the read that was held back.
            cx.waker().wake_by_ref();
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Keeps the kind and text of an underlying I/O error, which hyper's own text omits.
fn io_error(error: hyper::Error) -> io::Error {
    let source = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    if error.is_incomplete_message() || source.is_some_and(|it| it.kind() == io::ErrorKind::UnexpectedEof) {
        return io::Error::new(io::ErrorKind::UnexpectedEof, "unexpected EOF");
    }
    match source {
        Some(source) => io::Error::new(source.kind(), source.to_string()),
        None if error.is_parse() => {
            io::Error::new(io::ErrorKind::InvalidData, format!("malformed HTTP response: {error}"))
        }
        None => io::Error::other(error),
    }
}
