//! Tests the dialer against a server that sends a scripted response.

use std::future::pending;

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::race::race;
use crate::stream::second_handle;

const UPGRADED: &str = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: cetera-peer/1\r\n\r\n";

fn hello() -> Hello {
    let timeout = Duration::from_secs(60);
    Hello {
        from: 1,
        to: 2,
        cluster_id: 3,
        peer_urls: "http://127.0.0.1:2380".to_owned(),
        kind: Kind::Append,
        dial_timeout: timeout,
        read_timeout: timeout,
        write_timeout: timeout,
        tls: None,
    }
}

async fn listen() -> (TcpListener, Url, [SocketAddr; 1]) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, Url::parse(&format!("http://{address}")).unwrap(), [address])
}

/// Responds to one request, and lets the client run after each piece.
async fn respond(listener: &TcpListener, pieces: &[&str]) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    stream.set_nodelay(true).unwrap();
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(stream.read_u8().await.unwrap());
    }
    for piece in pieces {
        stream.write_all(piece.as_bytes()).await.unwrap();
        for _ in 0..4 {
            tokio::task::yield_now().await;
        }
    }
    stream
}

/// Checks the errors of an upgrade request and of a tunnel request.
async fn assert_rejected(pieces: &[&str], closes: bool, expected: &str) {
    for is_tunnel in [false, true] {
        let ((listener, url, addresses), hello) = (listen().await, hello());
        let dialing = async {
            match is_tunnel {
                false => upgrade(&url, &addresses, &hello, History::LEGACY).await.err(),
                true => request_body(&url, &addresses, &hello, History::LEGACY, (OPEN_HEADER, 1)).await.err(),
            }
        };
        let serving = async {
            let _open = (!closes).then_some(respond(&listener, pieces).await);
            pending().await
        };
        let error = race(dialing, serving).await.unwrap();
        assert_eq!(error.to_string(), expected, "{pieces:?}, tunnel: {is_tunnel}");
    }
}

#[tokio::test]
async fn a_rejection_keeps_its_whole_reason_in_every_framing() {
    let status = "HTTP/1.1 503 Service Unavailable\r\n";
    for (pieces, closes) in [
        (&[status, "Content-Length: 9\r\n\r\nnot", " rea", "dy"][..], false),
        (&[status, "Transfer-Encoding: chunked\r\n\r\n3\r\nnot\r\n", "6\r\n rea", "dy\r\n0\r\n\r\n"], false),
        (&[status, "\r\n", "not", " ready"], true),
        (&[status, "\r\nnot", " ready\r\nsecond line"], false),
        (&[status, "Content-Length: 99\r\n\r\nnot", " ready"], true),
    ] {
        assert_rejected(pieces, closes, "HTTP status 503: not ready").await;
    }
}

#[tokio::test]
async fn a_long_reason_is_truncated() {
    let long = "a".repeat(REASON_BYTES_MAX);
    assert_rejected(&["HTTP/1.1 503 X\r\n\r\nb", &long], false, &format!("HTTP status 503: b{}", &long[1..])).await;
}

#[tokio::test]
async fn a_stalled_reason_ends_with_what_arrived() {
    let hello = Hello { dial_timeout: Duration::from_millis(8), ..hello() };
    let mut first = Some(Bytes::from_static(b"not"));
    let read = async || if first.is_some() { Ok(first.take()) } else { pending().await };
    assert_eq!(reason(&hello, read).await, "not");
}

#[tokio::test]
async fn an_upgrade_returns_the_socket_and_loses_no_bytes() {
    for early in ["", "early "] {
        let ((listener, url, addresses), hello) = (listen().await, hello());
        let pieces = [&*format!("{UPGRADED}{early}")];
        let (channel, mut peer) =
            tokio::join!(upgrade(&url, &addresses, &hello, History::LEGACY), respond(&listener, &pieces));
        let mut channel = channel.unwrap().unwrap().channel;
        assert_eq!(second_handle(&channel).is_some(), early.is_empty());
        channel.write_u8(7).await.unwrap();
        assert_eq!(peer.read_u8().await.unwrap(), 7);
        peer.write_all(b"late").await.unwrap();
        drop(peer);
        let mut received = String::new();
        channel.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, format!("{early}late"));
    }
}
