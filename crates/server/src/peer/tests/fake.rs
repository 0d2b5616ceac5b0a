//! Implements a fake peer from plain sockets and threads.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Instant;

use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_proto::raftpb::MessageType;

use super::TEST_TIMEOUT;
use super::group::CLUSTER_ID;
use crate::peer::frame::{Encoder, Splitter};

/// The headers with which this release identifies itself in a handshake.
pub(super) const HISTORY: &str = "x-cetera-history: 0-1-0\r\n";
pub(super) const LEVEL: &str = "x-cetera-feature-level: 6\r\n";

/// Accepts all connections and records their messages.
pub(super) struct Fake {
    received: Arc<(Mutex<Received>, Condvar)>,
}

#[derive(Default)]
struct Received {
    connections: usize,
    messages: Vec<PeerMessage>,
    /// Connections that are not being read yet.
    unread: Vec<TcpStream>,
    /// The number of bytes that each closed connection carried.
    closed: Vec<usize>,
    /// The feature level in a `/version` response, or `None` to leave the request unanswered.
    level: Option<u64>,
    unanswered: Vec<TcpStream>,
}

impl Fake {
    pub(super) fn listen(listener: TcpListener) -> Fake {
        Self::start(listener, true, format!("{HISTORY}{LEVEL}"), None)
    }

    /// Accepts connections but does not read from them.
    pub(super) fn listen_only(listener: TcpListener) -> Fake {
        Self::start(listener, false, format!("{HISTORY}{LEVEL}"), None)
    }

    /// Stands in for a release with these `handshake` headers and this feature level.
    pub(super) fn listen_as(listener: TcpListener, handshake: &str, level: Option<u64>) -> Fake {
        Self::start(listener, true, handshake.to_owned(), level)
    }

    pub(super) fn set_level(&self, level: u64) {
        self.received.0.lock().expect("no panic").level = Some(level);
    }

    fn start(listener: TcpListener, reads: bool, handshake: String, level: Option<u64>) -> Fake {
        listener.set_nonblocking(false).expect("blocking");
        let received = Arc::new((Mutex::new(Received { level, ..Received::default() }), Condvar::new()));
        let fake = Fake { received: received.clone() };
        std::thread::spawn(move || {
            while let Ok((mut stream, _)) = listener.accept() {
                let request = head(&mut stream);
                let mut all = received.0.lock().expect("no panic");
                // The member may have given up, so a write can fail.
                if !request.starts_with("GET /cetera/peer ") {
                    let headers = format!("x-etcd-cluster-id: {CLUSTER_ID:x}\r\nx-cetera-feature-level");
                    match all.level {
                        Some(level) => _ = write!(stream, "HTTP/1.1 200 OK\r\n{headers}: {level}\r\n\r\n"),
                        None => all.unanswered.push(stream),
                    }
                    continue;
                }
                let upgrade = "Connection: Upgrade\r\nUpgrade: cetera-peer/1";
                let _ = write!(stream, "HTTP/1.1 101 Switching Protocols\r\n{upgrade}\r\n{handshake}\r\n");
                all.connections += 1;
                received.1.notify_all();
                if reads {
                    let received = received.clone();
                    std::thread::spawn(move || read(stream, &received));
                } else {
                    all.unread.push(stream);
                }
            }
        });
        fake
    }

    /// Connects to `address` and completes the upgrade.
    pub(super) fn dial(&self, hello: &str, address: SocketAddr) -> TcpStream {
        let mut stream = TcpStream::connect(address).expect("listening");
        stream.write_all(hello.as_bytes()).expect("written");
        let response = head(&mut stream);
        assert!(response.starts_with("HTTP/1.1 101 "), "{response}");
        stream
    }

    fn wait<T>(&self, what: &str, mut f: impl FnMut(&mut Received) -> Option<T>) -> T {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut received = self.received.0.lock().expect("no panic");
        loop {
            if let Some(found) = f(&mut received) {
                return found;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            assert!(!left.is_zero(), "no {what}");
            received = self.received.1.wait_timeout(received, left).expect("no panic").0;
        }
    }

    pub(super) fn wait_for_connections(&self, count: usize) {
        self.wait("connections", |received| (received.connections >= count).then_some(()));
    }

    /// Waits until the member has closed `count` connections, and returns the bytes that it sent on them.
    pub(super) fn bytes_of_closed(&self, count: usize) -> usize {
        self.wait("closed connections", |received| {
            (received.closed.len() >= count).then(|| received.closed.iter().sum())
        })
    }

    pub(super) fn wait_for_messages(&self, count: usize) {
        self.wait("messages", |received| (received.messages.len() >= count).then_some(()));
    }

    /// Waits for a message of this kind, then clears all messages.
    pub(super) fn wait_for(&self, kind: MessageType) {
        self.wait("message", |received| {
            let found = received.messages.iter().any(|message| is(message, kind));
            found.then(|| received.messages.clear())
        });
    }

    /// Starts reading. Returns all messages once one of `kind` has arrived and the connections are idle.
    pub(super) fn read_what_there_is(&self, kind: MessageType) -> Vec<PeerMessage> {
        let unread = std::mem::take(&mut self.received.0.lock().expect("no panic").unread);
        for stream in unread {
            let received = self.received.clone();
            std::thread::spawn(move || read(stream, &received));
        }
        self.wait("message", |received| received.messages.iter().any(|message| is(message, kind)).then_some(()));
        // A quiet period means that the sender's queue has drained.
        let mut count = 0;
        loop {
            let received = self.received.0.lock().expect("no panic");
            let (received, timeout) =
                self.received.1.wait_timeout(received, std::time::Duration::from_millis(300)).expect("no panic");
            if timeout.timed_out() && received.messages.len() == count {
                return received.messages.clone();
            }
            count = received.messages.len();
        }
    }
}

fn is(message: &PeerMessage, kind: MessageType) -> bool {
    matches!(&message.body, Some(Body::Raft(raft)) if raft.r#type() == kind)
}

fn read(mut stream: TcpStream, received: &(Mutex<Received>, Condvar)) {
    let mut splitter = Splitter::default();
    let (mut piece, mut bytes) = (vec![0; 1 << 16], 0);
    while let Ok(count @ 1..) = stream.read(&mut piece) {
        bytes += count;
        splitter.space().extend_from_slice(&piece[..count]);
        let mut all = received.0.lock().expect("no panic");
        while let Some(message) = splitter.next().expect("good frames") {
            // A member without a history ID sends an empty greeting on every tick.
            if message.body.is_some() {
                all.messages.push(message);
                received.1.notify_all();
            }
        }
    }
    received.0.lock().expect("no panic").closed.push(bytes);
    received.1.notify_all();
}

pub(super) fn frames(messages: &[PeerMessage]) -> Vec<u8> {
    let mut encoder = Encoder::default();
    for message in messages {
        assert!(encoder.push(message.clone()));
    }
    encoder.take().pieces.concat()
}

pub(super) fn write(stream: &mut TcpStream, messages: &[PeerMessage]) {
    stream.write_all(&frames(messages)).expect("written");
}

/// Reads an HTTP message: its head and `Content-Length` bytes of body.
pub(super) fn head(stream: &mut TcpStream) -> String {
    stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("a timeout");
    let mut text = Vec::new();
    let mut byte = [0];
    let mut length = None;
    loop {
        match length {
            Some(end) if text.len() >= end => break,
            None if text.ends_with(b"\r\n\r\n") => {
                let head = String::from_utf8_lossy(&text).to_ascii_lowercase();
                let body = head.split("\r\n").find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                length = Some(text.len() + body.unwrap_or(0));
            }
            _ => match stream.read(&mut byte) {
                Ok(1) => text.push(byte[0]),
                _ => break,
            },
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}
