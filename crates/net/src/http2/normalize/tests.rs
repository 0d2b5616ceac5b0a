//! Passes requests through the normalizer to `h2`.

use std::task::Waker;

use cetera_rng::Rng;
use tokio::io::AsyncWriteExt as _;

use super::super::hpack::put_integer;
use super::*;

const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
/// `:method: POST`, `:scheme: http` and `:path: /a`.
const START: &[u8] = b"\x83\x86\x04\x02/a";
/// The Huffman-encoded name `:authority`.
const HUFFMAN_NAME: &[u8] = b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f";
/// The Huffman-encoded value `#initially=[http://127.0.0.1:42001]`, as clientv3 3.5.0 sent it.
const HUFFMAN_VALUE: &[u8] =
    b"\x9c\xff\xa3Td\x98tQ\xea\x0f\xfd\xce\x94\xd7q\x86\x02'W\x02\xe0\\7\x1a\x10\x00\x1f\xfe\x7f";

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn text(value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    put_integer(0, 7, value.as_ref().len(), &mut out);
    [&out, value.as_ref()].concat()
}

/// Returns a connection's bytes with one request per block, split into frames of `size` bytes.
fn connection(blocks: &[Vec<u8>], size: usize) -> Vec<u8> {
    let mut bytes = [PREFACE, SETTINGS].concat();
    for (block, stream) in blocks.iter().zip((1..).step_by(2)) {
        let last = block.len().div_ceil(size) - 1;
        for (at, part) in block.chunks(size).enumerate() {
            let (kind, flags) = if at == 0 { (HEADERS, END_STREAM) } else { (CONTINUATION, 0) };
            bytes.extend(frame(kind, flags | if at == last { END_HEADERS } else { 0 }, stream, part));
        }
    }
    bytes
}

/// Returns the output for `input`, which is read `size` bytes at a time.
fn normalize(mut input: &[u8], size: usize) -> Vec<u8> {
    let (mut normalizer, mut output, mut buf) = (Normalizer::default(), Vec::new(), vec![0; size]);
    loop {
        let mut buf = ReadBuf::new(&mut buf);
        assert!(normalizer.poll_read(&mut input, &mut Context::from_waker(Waker::noop()), &mut buf).is_ready());
        if buf.filled().is_empty() {
            return output;
        }
        output.extend_from_slice(buf.filled());
    }
}

/// Returns the authority and the headers of each request that `h2` accepts, and whether it closed the connection.
async fn served(input: &[u8]) -> (Vec<String>, bool) {
    let output = normalize(input, input.len());
    for size in [1, 10, 100] {
        assert!(normalize(input, size) == output, "the output differs for reads of {size} bytes");
    }
    let (mut client, io) = tokio::io::duplex(output.len() + (1 << 20));
    client.write_all(&output).await.expect("open");
    let mut connection = h2::server::handshake(io).await.expect("HTTP/2");
    let mut requests = Vec::new();
    loop {
        // All input is available, so `Pending` means that it has been read.
        let next = std::future::poll_fn(|cx| Poll::Ready(connection.poll_accept(cx)));
        match tokio::task::unconstrained(next).await {
            Poll::Ready(Some(Ok((request, _)))) => {
                let headers = request.headers().iter().map(|(name, value)| format!(" {name}={value:?}"));
                let authority = request.uri().authority().map(ToString::to_string).unwrap_or_default();
                requests.push(authority + &headers.collect::<String>());
            }
            ended => return (requests, ended.is_ready()),
        }
    }
}

#[tokio::test]
async fn any_authority_is_accepted_in_every_form() {
    let plain = ["a:1,b:2", "[::1]:1,[::1]:2", "run%2Fetcd.sock", "http://a:1", "a:1/", "", "a b", "é"].map(text);
    let values = plain.into_iter().chain([text(b"\xff"), text("a,".repeat(1_000)), HUFFMAN_VALUE.to_vec()]);
    for value in values {
        let mut names = vec![vec![0x41], vec![0x01], vec![0x11], vec![0x7e]];
        for kind in [0x40, 0x00, 0x10] {
            names.extend([[&[kind], &text(":authority")[..]].concat(), [&[kind], HUFFMAN_NAME].concat()]);
        }
        for name in names {
            let valid = [START, b"\x41", &text("a:1")].concat();
            // The last request refers to the newest table entry.
            let blocks = [valid, [START, &name, &value].concat(), [START, b"\xbe"].concat()];
            let last = if name[0] & 0x40 == 0 { "a:1" } else { "invalid" };
            for size in [FRAME_BYTES_MAX, 3] {
                let (requests, is_closed) = served(&connection(&blocks, size)).await;
                assert!(requests == ["a:1", "invalid", last] && !is_closed, "{name:?} {value:?}: {requests:?}");
            }
        }
    }
}

#[tokio::test]
async fn headers_that_grpc_go_ignores_are_corrected() {
    let literal = |name: &str, value: &str| [&[0x40], &text(name)[..], &text(value)].concat();
    let token = literal("token", "t");
    let mut blocks = vec![
        [START, b"\x81", &token].concat(),
        // No scheme, after a new table size.
        [b"\x3f\xe1\x1f\x83\x04\x02/a\x81", &token[..]].concat(),
        [b"\x83\x06\x03a b\x04\x02/a\x81", &token[..]].concat(),
        // A new table size in the middle, and an index padded to seven bytes.
        [START, b"\x3f\xe1\x1f\x81", &token].concat(),
        [START, b"\x01\x01/\x00\x05token\x01t\x0f\x8d\x80\x80\x80\x80\x00\x017"].concat(),
    ];
    for name in [":protocol", "content-length", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"]
    {
        blocks.push([START, b"\x81", &literal(name, "7"), &token].concat());
    }
    for block in blocks {
        // With a valid authority, the other flaw is the first one.
        for block in [block.clone(), block.iter().flat_map(|byte| authority_for(*byte)).collect()] {
            let (requests, is_closed) = served(&connection(&[block.clone(), block.clone()], FRAME_BYTES_MAX)).await;
            let is_served = |request: &String| request.split_once(' ').is_some_and(|(_, rest)| rest == "token=\"t\"");
            assert!(requests.len() == 2 && requests.iter().all(is_served) && !is_closed, "{block:?}: {requests:?}");
        }
    }
    // grpc-go rejects this header too.
    let blocks = [[START, b"\x81", &literal("connection", "close")].concat(), [START, b"\x81"].concat()];
    assert_eq!(served(&connection(&blocks, FRAME_BYTES_MAX)).await, (vec!["invalid".to_owned()], false));
}

/// Replaces the indexed, empty authority with a valid one.
fn authority_for(byte: u8) -> Vec<u8> {
    if byte == 0x81 { b"\x01\x01a".to_vec() } else { vec![byte] }
}

#[tokio::test]
async fn padding_and_priority_are_skipped() {
    let payload = [b"\x02\0\0\0\0\0", START, b"\x41\x02a/\0\0"].concat();
    let input = [PREFACE, SETTINGS, &frame(HEADERS, PADDED | PRIORITY | END_HEADERS, 1, &payload)].concat();
    assert_eq!(served(&input).await, (vec!["invalid".to_owned()], false));
}

#[tokio::test]
async fn empty_data_frames_are_dropped_unless_they_end_a_stream() {
    let start = [PREFACE, SETTINGS, &frame(HEADERS, END_HEADERS, 1, &[START, b"\x01\x01a"].concat())].concat();
    let end = frame(DATA, END_STREAM, 1, b"");
    let input = [&start[..], &frame(DATA, 0, 1, b"").repeat(500), &end].concat();
    assert_eq!(normalize(&input, 100), [start, end].concat());
    assert_eq!(served(&input).await, (vec!["a".to_owned()], false));
}

/// The client inserts and refers to random entries, so that the table is full when the first correction is made.
#[tokio::test]
async fn references_to_the_table_survive_a_correction() {
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let (mut table, mut blocks, mut expected) = (Vec::<(String, String)>::new(), Vec::new(), Vec::new());
        let flawed = rng.below(200);
        for number in 0..200 {
            let (sent, seen) = if number == flawed { ("a/", "invalid") } else { ("a", "a") };
            let mut block = [START, b"\x01", &text(sent)].concat();
            let at = if rng.below(2) == 0 { table.len().saturating_sub(1) } else { rng.below(200) as usize };
            let len = [0, 3, 40, 600][rng.below(1 + seed % 4) as usize];
            let value = "v".repeat(len);
            let field = match (table.get(at).cloned(), rng.below(4)) {
                (Some(field), 0) => {
                    put_integer(0x80, 7, 62 + at, &mut block);
                    field
                }
                (known, _) => {
                    put_integer(0x40, 6, if known.is_some() { 62 + at } else { 0 }, &mut block);
                    let name = known.clone().map_or_else(|| format!("n{number}"), |(name, _)| name);
                    block.extend([if known.is_some() { Vec::new() } else { text(&name) }, text(&value)].concat());
                    table.insert(0, (name.clone(), value.clone()));
                    while table.iter().map(|(name, value)| 32 + name.len() + value.len()).sum::<usize>() > 4_096 {
                        table.pop();
                    }
                    (name, value)
                }
            };
            blocks.push(block);
            expected.push(format!("{seen} {}={:?}", field.0, field.1));
        }
        assert_eq!(served(&connection(&blocks, FRAME_BYTES_MAX)).await, (expected, false), "seed {seed}");
    }
}

#[tokio::test]
async fn a_block_larger_than_a_frame_is_split_again() {
    let value = "v".repeat(40_000);
    let block = [START, b"\x81\x00\x01n", &text(&value)].concat();
    assert_eq!(served(&connection(&[block], 10)).await, (vec![format!("invalid n={value:?}")], false));
}

#[test]
fn valid_requests_and_http1_are_unchanged() {
    let block = |authority| [START, b"\x41", &text(authority), b"\x40\x02te\x08trailers"].concat();
    let mut http2 = connection(&["127.0.0.1:2379", "[::1]:2379", "etcd-0.etcd.svc"].map(block), FRAME_BYTES_MAX);
    http2.extend(frame(DATA, 0, 1, &frame(HEADERS, END_HEADERS, 3, b"\x81")));
    let http1 = [b"POST / HTTP/1.1\r\nhost: a\r\n\r\n", &frame(HEADERS, END_HEADERS, 1, b"\x81")[..]].concat();
    for input in [http2, http1] {
        for size in [1, 7, 1_000] {
            assert_eq!(normalize(&input, size), input);
        }
        assert_eq!(Normalizer::default().push(&input, true), input.len(), "nothing is copied");
    }
}

#[tokio::test]
async fn malformed_or_excessive_blocks_close_the_connection() {
    let large = [START, b"\x81\x40\x01n", &text("v".repeat(4_000)), &[0xbe; 100]].concat();
    for block in [[START, b"\xbe"].concat(), [START, b"\x80"].concat(), [START, b"\x41\x05a"].concat(), large] {
        assert_eq!(served(&connection(&[block], FRAME_BYTES_MAX)).await, (Vec::new(), true));
    }
    let interrupted = [PREFACE, SETTINGS, &frame(HEADERS, 0, 1, START), SETTINGS].concat();
    assert_eq!(served(&interrupted).await, (Vec::new(), true));

    let mut normalizer = Normalizer::default();
    normalizer.push(&[PREFACE, &frame(HEADERS, 0, 1, START)].concat(), true);
    let more = frame(CONTINUATION, 0, 1, &[0x82; FRAME_BYTES_MAX]);
    (0..HEADER_LIST_BYTES_MAX as usize / FRAME_BYTES_MAX).for_each(|_| _ = normalizer.push(&more, true));
    assert!(normalizer.open.is_none() && normalizer.output == STRAY_CONTINUATION[..]);
}

#[test]
fn random_blocks_yield_the_same_output_in_any_chunking() {
    let mut rng = Rng::new(1);
    let mut byte = || [0x41, 0x01, 0x81, 0xbe, 0x7e, 0x00, 0x20, rng.next_u64() as u8][rng.below(8) as usize];
    for _ in 0..20_000 {
        let blocks = [(); 3].map(|()| (0..6).map(|_| byte()).collect());
        let input = connection(&blocks, 4);
        assert_eq!(normalize(&input, 5), normalize(&input, input.len()));
    }
}
