//! Sends HTTP/1.1 requests to members, for other members and for the gRPC proxy. Redirects are not followed.
//!
//! A [`Request`] blocks, uses a new connection and is limited in time and size. Async callers use a [`Connection`].

mod connection;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use bytes::Bytes;
use cetera_formats::Url;
use cetera_tls::Tls;
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST};
use tokio::runtime::{Builder, Handle};
use tokio::time::Instant;

pub use self::connection::Connection;
use crate::socket::{Either, Socket, in_order};

/// The maximum number of headers in a response.
pub(crate) const HEADERS_MAX: usize = 100;

pub struct Request<'a> {
    pub method: &'a str,
    pub path: &'a str,
    /// The `Authorization` header. It is omitted unless it is printable ASCII, because it may come from a client.
    pub token: Option<&'a str>,
    pub body: &'a str,
    /// Excludes the DNS lookup. Callers that need a hard limit stop waiting on their own.
    pub timeout: Duration,
    pub response_bytes_max: usize,
}

impl Request<'_> {
    /// Sends the request and returns the response, whatever its status. The scheme of `url` alone decides whether the
    /// connection uses `tls`, so a secure URL never gets plaintext.
    pub fn send(&self, url: &Url, tls: Option<&Tls>) -> Result<Response, String> {
        self.attempt(url, tls).map_err(|failure| failure.text)
    }

    /// As [`Request::send`], with details about a failure.
    pub fn attempt(&self, url: &Url, tls: Option<&Tls>) -> Result<Response, Failure> {
        let tls = url.is_secure().then(|| tls.ok_or_else(|| "TLS is not configured".to_owned())).transpose()?;
        let addresses = match url.is_unix() {
            true => Vec::new(),
            false => in_order((url.host.as_str(), url.port).to_socket_addrs().map_err(failed)?),
        };
        let run = || {
            let runtime = Builder::new_current_thread().enable_all().build().map_err(failed)?;
            runtime.block_on(self.send_in_time(url, &addresses, tls))
        };
        if Handle::try_current().is_err() {
            return run();
        }
        // Tokio cannot run one runtime inside another.
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("http".into()).spawn_scoped(scope, run).map_err(failed)?;
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    async fn send_in_time(&self, url: &Url, addresses: &[SocketAddr], tls: Option<&Tls>) -> Result<Response, Failure> {
        let until = Instant::now() + self.timeout;
        let socket = Socket::connect(url, addresses, self.timeout).await.map_err(failed)?;
        match tokio::time::timeout_at(until, self.exchange(url, socket, tls)).await {
            Ok(response) => response.map_err(failed),
            Err(_) => Err(Failure { is_stalled: true, ..failed(io::ErrorKind::TimedOut.into()) }),
        }
    }

    async fn exchange(&self, url: &Url, socket: Socket, tls: Option<&Tls>) -> io::Result<Response> {
        let stream = match tls {
            Some(tls) => Either::Right(Box::new(tls.connect(url.tls_host(), socket).await?.into())),
            None => Either::Left(socket),
        };
        let mut head = http::Request::builder()
            .method(self.method)
            .uri(self.path)
            .header(HOST, url.authority())
            .header(CONNECTION, "close")
            // Go servers expect a length on an empty POST. It is harmless on a GET.
            .header(CONTENT_LENGTH, self.body.len());
        if let Some(token) = self.token.filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic())) {
            head = head.header(AUTHORIZATION, token);
        }
        let mut connection = Connection::new(stream).await?;
        let response = connection.send(head, Bytes::copy_from_slice(self.body.as_bytes())).await?;
        Ok(Response { body: connection.read_to_end(self.response_bytes_max).await?, ..response })
    }
}

/// A request that received no usable response.
#[derive(Debug)]
pub struct Failure {
    pub text: String,
    /// Whether the server accepted the connection, but did not respond in time.
    pub is_stalled: bool,
}

impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Failure { text, is_stalled: false }
    }
}

#[derive(Debug, Eq, PartialEq)]
pub struct Response {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }
}

fn failed(error: io::Error) -> Failure {
    error.to_string().into()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use tokio::io::AsyncWriteExt as _;
    use tokio::net::UnixStream;

    use super::*;

    const GET: Request<'static> = Request {
        method: "GET",
        path: "/a",
        token: None,
        body: "",
        timeout: Duration::from_secs(60),
        response_bytes_max: 5,
    };

    fn listen() -> (TcpListener, Url) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        (listener, url)
    }

    /// Sends `request` to a server that writes `response` and closes. Returns the result and the request's text.
    fn exchange(request: &Request<'_>, response: &str) -> (Result<Response, String>, String) {
        let (listener, url) = listen();
        std::thread::scope(|scope| {
            let server = scope.spawn(|| {
                let (mut stream, _) = listener.accept().unwrap();
                // The client may close the connection before it has read everything.
                let _ = stream.write_all(response.as_bytes());
                let _ = stream.shutdown(std::net::Shutdown::Write);
                let mut text = Vec::new();
                let _ = stream.read_to_end(&mut text);
                String::from_utf8(text).unwrap()
            });
            (request.send(&url, None), server.join().unwrap())
        })
    }

    #[test]
    fn responses_are_read_in_every_framing() {
        for text in [
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX-A: b\r\n\r\nhello",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\nx-a: b\r\n\r\n2\r\nhe\r\n3;ext\r\nllo\r\n0\r\n\r\n",
            "HTTP/1.0 200 OK\r\nX-A:b\r\n\r\nhello",
        ] {
            let response = exchange(&GET, text).0.expect(text);
            let found = (response.status, response.header("X-a"), &response.body[..]);
            assert_eq!(found, (200, Some("b"), &b"hello"[..]), "{text}");
        }
    }

    #[test]
    fn truncated_malformed_and_oversized_responses_fail() {
        for (text, why) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nhello", "unexpected EOF"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n", "unexpected EOF"),
            ("HTTP/1.1 200 OK\r\nContent-Le", "unexpected EOF"),
            ("", "unexpected EOF"),
            ("SSH-2.0-x\r\n\r\n\r\n", "malformed HTTP response"),
            ("HTTP/1.1 200 OK\r\n\r\nhello!", "response is too long"),
            (&format!("HTTP/1.1 200 OK\r\nA: {}\r\n\r\n", "a".repeat(16 << 10)), "too large"),
            (&format!("HTTP/1.1 200 OK\r\n{}\r\n", "A: a\r\n".repeat(HEADERS_MAX + 1)), "too large"),
        ] {
            let error = exchange(&GET, text).0.expect_err(text);
            assert!(error.contains(why), "{text}: {error}");
        }
    }

    /// Also checks that a request works inside a runtime.
    #[tokio::test]
    async fn a_request_has_a_length_and_only_a_printable_token() {
        for (token, is_sent) in [("a.1", true), ("a\r\nb: c", false)] {
            let request = Request { method: "POST", token: Some(token), ..GET };
            let (response, text) = exchange(&request, "HTTP/1.1 204 No Content\r\n\r\n");
            assert_eq!(response.unwrap().status, 204);
            assert!(text.starts_with("POST /a HTTP/1.1\r\n") && text.contains("\r\ncontent-length: 0\r\n"), "{text}");
            assert_eq!(text.contains("authorization: a"), is_sent, "{text}");
        }
    }

    #[test]
    fn only_a_server_that_accepts_and_stays_silent_is_stalled() {
        let (listener, url) = listen();
        let failure = Request { timeout: Duration::from_millis(200), ..GET }.attempt(&url, None).unwrap_err();
        assert_eq!((failure.text.as_str(), failure.is_stalled), ("timed out", true));
        let closer = std::thread::spawn(move || listener.incoming().take(2).for_each(drop));
        assert!(!GET.attempt(&url, None).unwrap_err().is_stalled);
        closer.join().unwrap();
    }

    #[tokio::test]
    async fn a_response_may_precede_the_request() {
        let (client, mut server) = UnixStream::pair().unwrap();
        server.write_all(b"HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        client.readable().await.unwrap();
        let mut connection = Connection::new(Either::Left(Either::Right(client))).await.unwrap();
        assert_eq!(connection.send(http::Request::get("/"), Bytes::new()).await.unwrap().status, 503);
    }
}
