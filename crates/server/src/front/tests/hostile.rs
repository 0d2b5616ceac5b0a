//! Tests that abnormal HTTP/2 frames use bounded memory and do not affect other clients.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00";
/// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
/// Frame flags.
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Builds a frame on stream 1.
fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_be_bytes();
    [&len[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
}

/// CVE-2026-33186: a path without its leading slash reached the method but bypassed path-based rules.
#[test]
fn a_path_without_a_leading_slash_is_rejected() {
    let server = start(1);
    client(async {
        for (path, is_call) in [(PUT, true), (&PUT[1..], false)] {
            // POST and http, then the path, authority and content type as literals.
            let path = [&[0x83, 0x86, 4, path.len() as u8], path.as_bytes()].concat();
            let block = [&path, &b"\x01\x01x\x0f\x10\x10application/grpc"[..]].concat();
            let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("connects");
            let request = [PREFACE, &frame(HEADERS, END_HEADERS, &block), &frame(DATA, END_STREAM, &framed(b"put"))];
            stream.write_all(&request.concat()).await.expect("open");
            let mut received = Vec::new();
            loop {
                let mut head = [0; 9];
                stream.read_exact(&mut head).await.expect("an answer");
                let [a, b, c, kind, flags, .., id] = head;
                let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
                stream.read_exact(&mut payload).await.expect("a whole frame");
                if kind == DATA {
                    received.extend(payload);
                }
                if id == 1 && (kind == RST_STREAM || kind <= HEADERS && flags & END_STREAM != 0) {
                    break;
                }
            }
            assert_eq!(received, if is_call { framed(b"put").to_vec() } else { Vec::new() });
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

/// CVE-2023-45288: endless request headers.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn endless_headers_close_the_connection() {
    const TAKEN_MAX: usize = 32 << 20;
    let server = start(1);
    client(async {
        // One `a: b` header per frame, or as many as fit.
        for headers in [1, 3_000] {
            let block = b"\x00\x01a\x01b".repeat(headers);
            let stream = tokio::net::TcpStream::connect(server.address).await.expect("connects");
            let (mut responses, mut requests) = stream.into_split();
            let ended = tokio::task::spawn_local(async move {
                let mut response = Vec::new();
                // If frames were still in flight, the connection ends with a reset.
                let _ = responses.read_to_end(&mut response).await;
            });
            requests.write_all(&[PREFACE, &frame(HEADERS, 0, &block)].concat()).await.expect("open");
            let more = frame(CONTINUATION, 0, &block);
            let mut taken = 0;
            while !ended.is_finished() && requests.write_all(&more).await.is_ok() {
                taken += more.len();
                assert!(taken < TAKEN_MAX, "{headers} headers a frame: {taken} bytes were taken");
                tokio::task::yield_now().await;
            }
            ended.await.expect("no panic");
        }
        let mut other = connect(server.address).await;
        assert_eq!(unary(&mut other, PUT, &[], framed(b"x")).await.status(), ("0", ""));
    });
    server.frontends.stop(Duration::from_secs(5));
}

/// CVE-2023-44487, GHSA-hrxh-6v49-42gf: streams that are reset immediately never count as open.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn rapidly_reset_calls_are_released() {
    const CALLS: u32 = 20_000;
    let server = start_with(1, 10);
    client(async {
        let mut sender = connect(server.address).await;
        for _ in 0..CALLS {
            sender = sender.ready().await.expect("open");
            let (response, mut stream) = call(&mut sender, STATUS, &[]);
            stream.send_data(framed(b"x"), true).expect("open");
            stream.send_reset(Reason::CANCEL);
            drop((response, stream));
            tokio::task::yield_now().await;
        }
        let mut other = connect(server.address).await;
        assert_eq!(unary(&mut other, PUT, &[], framed(b"x")).await.status(), ("0", ""));
        cancelled(&mut other, CALLS).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}
