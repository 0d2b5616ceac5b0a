//! Tests compressed connections, from the queue to the splitter.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::task::Waker;

use cetera_proto::ceterapb::{BulkPing, PeerMessage, peer_message::Body};
use cetera_proto::raftpb;
use cetera_rng::Rng;

use super::*;
use crate::frame::{Encoder, FrameError, Parcel, Splitter};
use crate::metrics::PEERS;
use crate::queue::Queue;

/// Returns an append with text that repeats only in appends of the same `family`.
fn append(family: u64, len: u64) -> PeerMessage {
    let mut rng = Rng::new(family);
    let entry = raftpb::Entry { data: (0..len).map(|_| b'0' + rng.below(64) as u8).collect(), ..Default::default() };
    let raft = raftpb::Message { entries: vec![entry], ..Default::default() };
    PeerMessage { from: 1, to: 2, body: Some(Body::Raft(raft)), ..Default::default() }
}

fn parcel(message: &PeerMessage) -> Parcel {
    let mut encoder = Encoder::default();
    assert!(encoder.push(message.clone()));
    encoder.take()
}

fn queue(socket: Option<TcpStream>) -> Queue {
    let queue = Queue::new(PEERS.of(u64::MAX));
    queue.connect(socket, Compression::active());
    queue
}

/// Returns the pieces that a writer would send.
fn drain(queue: &Queue) -> Vec<Bytes> {
    let mut pieces = VecDeque::new();
    let mut run = queue.take(&mut pieces, Waker::noop());
    while !run.is_empty() {
        pieces.push_back(queue.compress(&mut run).unwrap());
    }
    queue.written(pieces.iter().map(Bytes::len).sum());
    assert_eq!(queue.bytes(), 0);
    pieces.into()
}

fn receive(bytes: &[u8]) -> Result<Vec<PeerMessage>, FrameError> {
    let (mut splitter, mut messages) = (Splitter::default(), Vec::new());
    for part in bytes.chunks(777) {
        splitter.space().extend_from_slice(part);
        while let Some(message) = splitter.next()? {
            messages.push(message);
        }
    }
    Ok(messages)
}

#[test]
fn random_runs_arrive_intact_and_in_order() {
    let (mut rng, queue) = (Rng::new(1), queue(None));
    let (mut sent, mut wire, mut bytes) = (Vec::new(), Vec::new(), 0);
    for _ in 0..100 {
        for _ in 0..rng.below(4) {
            let longest = [100, 600, 9_000, 600_000][rng.below(4) as usize];
            let message = append(rng.below(2), rng.below(longest));
            queue.push(parcel(&message));
            sent.push(message);
        }
        bytes += queue.bytes();
        wire.extend(drain(&queue).concat());
    }
    assert!(receive(&wire).unwrap() == sent);
    assert!(wire.len() < bytes / 2, "{} of {bytes}", wire.len());
}

#[test]
fn a_partial_direct_write_continues_only_on_its_own_connection() {
    for reconnects in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        socket.set_nonblocking(true).unwrap();
        let (queue, mut sent) = (queue(socket.try_clone().ok()), Vec::new());
        while queue.is_open() {
            sent.push(append(sent.len() as u64, 90_000));
            queue.write(parcel(sent.last().unwrap()));
        }
        let repeated = sent.last().unwrap().clone();
        queue.write(parcel(&repeated));
        if reconnects {
            queue.connect(None, Compression::active());
            assert!(receive(&drain(&queue).concat()).unwrap() == [repeated]);
            continue;
        }
        let writer = std::thread::spawn(move || {
            socket.set_nonblocking(false).and_then(|()| socket.write_all(&drain(&queue).concat())).unwrap();
        });
        let mut wire = Vec::new();
        listener.accept().unwrap().0.read_to_end(&mut wire).unwrap();
        writer.join().unwrap();
        sent.push(repeated);
        assert!(receive(&wire).unwrap() == sent);
    }
}

#[test]
fn a_padded_ping_keeps_its_size() {
    let (queue, ping) = (queue(None), Body::BulkPing(BulkPing { padding: vec![0; 9_000].into() }));
    queue.push(parcel(&PeerMessage { body: Some(ping), ..Default::default() }));
    queue.push(parcel(&append(0, 1_000)));
    assert!(drain(&queue).concat().len() > 9_000);
}

#[test]
fn the_receiver_decodes_only_as_far_as_it_reads() {
    let (queue, message, mut splitter) = (queue(None), append(0, 10_000), Splitter::default());
    (0..100).for_each(|_| queue.push(parcel(&message)));
    let mut frames = drain(&queue);
    frames.remove(1);
    splitter.space().extend_from_slice(&frames.concat());
    for count in 1..=BLOCK_BYTES_MAX / parcel(&message).bytes {
        assert!(splitter.next() == Ok(Some(message.clone())));
        assert_eq!(splitter.taken_bytes() as usize, count * parcel(&message).bytes);
    }
    assert_eq!(splitter.next(), Err(FrameError::Checksum));
    // An ordinary frame must not interrupt a compressed one.
    assert_eq!(receive(&[&frames[0][..], &frame::ALIVE].concat()), Err(FrameError::Malformed));
}

#[test]
fn an_oversized_block_is_rejected() {
    let mut frame = vec![0; HEAD_BYTES];
    Compressor::default().compress([&vec![0; BLOCK_BYTES_MAX + 1][..]], &mut frame).unwrap();
    frame::seal_compressed(&mut frame);
    assert_eq!(receive(&frame), Err(FrameError::Malformed));
}
