//! Tests that a member and its proxy serve the headers that etcd accepts, but `h2` would reject (G-19).

use cetera_testing::Server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{PATIENCE, TURN, options, proxy};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
/// A framed `RangeRequest` for the key `k`.
const REQUEST: &[u8] = b"\0\0\0\0\x03\x0a\x01k";

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Encodes headers as gRPC's C library does: with their names spelled out, and added to the table.
fn block(headers: &[(&str, &str)]) -> Vec<u8> {
    let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    headers.iter().flat_map(|(name, value)| [vec![0x40], text(name), text(value)].concat()).collect()
}

/// Reads frames until `stream` has a message or is reset, and returns whether it was served.
async fn is_served(socket: &mut TcpStream, stream: u32) -> bool {
    loop {
        let mut header = [0; 9];
        socket.read_exact(&mut header).await.expect("the connection is open");
        let [a, b, c, kind, _, id @ ..] = header;
        socket.read_exact(&mut vec![0; u32::from_be_bytes([0, a, b, c]) as usize]).await.expect("a payload");
        if u32::from_be_bytes(id) == stream && matches!(kind, DATA | RST_STREAM) {
            return kind == DATA;
        }
    }
}

#[tokio::test]
async fn address_lists_socket_paths_and_ignored_headers_are_served() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let proxy = proxy(&[server.endpoint()], options()).await.to_string();
    for address in [server.endpoint().trim_start_matches("http://"), &proxy] {
        let mut socket = TcpStream::connect(address).await.expect("it listens");
        let preface = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &frame(SETTINGS, 0, 0, b"")[..]].concat();
        socket.write_all(&preface).await.expect("sent");
        let requests = [
            ("a:2379", ("te", "trailers")),
            ("a:2379,b:2379", ("te", "trailers")),
            ("run%2Fetcd%2Fetcd.sock", ("te", "trailers")),
            ("", ("te", "trailers, deflate")),
            ("a:2379", ("content-length", "1")),
        ];
        for ((authority, extra), stream) in requests.into_iter().zip((1..).step_by(2)) {
            let headers = block(&[
                (":path", "/etcdserverpb.KV/Range"),
                (":authority", authority),
                (":method", "POST"),
                (":scheme", "http"),
                ("content-type", "application/grpc"),
                extra,
            ]);
            let request = [frame(HEADERS, 4, stream, &headers), frame(DATA, 1, stream, REQUEST)].concat();
            socket.write_all(&request).await.expect("sent");
            let is_served = timeout(PATIENCE, is_served(&mut socket, stream)).await.expect("in time");
            assert!(is_served, "{address} reset a request with {authority:?} and {extra:?}");
        }
    }
}
