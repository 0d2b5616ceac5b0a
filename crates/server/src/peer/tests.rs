//! Tests the peer transport over real sockets, with in-process clusters and misbehaving fake peers.

mod fake;
mod group;
mod releases;

use std::io::{Read as _, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cetera_net::tls;
use cetera_proto::ceterapb::{
    PeerMessage, SnapshotChunk, SnapshotFile, SnapshotHeader, SnapshotPosition, peer_message::Body,
};
use cetera_proto::raftpb::{self, MessageType};
use cetera_tls::{Generated, Port, Settings};

use self::fake::Fake;
use self::group::{Group, LONG_DELETIONS, Timing};
use super::Kind;
use super::frame::{FRAME_BYTES_MAX, whole};

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Polls `f` until it returns a value.
fn wait_for<T>(what: &str, mut f: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        if let Some(found) = f() {
            return found;
        }
        assert!(Instant::now() < deadline, "no {what}");
        std::thread::yield_now();
    }
}

fn message(from: u64, to: u64, kind: MessageType, term: u64) -> raftpb::Message {
    let mut message = raftpb::Message { from, to, term, ..Default::default() };
    message.set_type(kind);
    message
}

#[test]
fn a_cluster_elects_a_leader_writes_and_survives_a_stopped_member() {
    let mut group = Group::start(3, Timing::Quick);
    let leader = group.leader();
    for at in 0..3 {
        group.put(at, &format!("through {at}"));
    }
    group.stop(leader);
    let next = group.leader();
    assert_ne!(next, leader);
    let other = (0..3).find(|at| *at != leader && *at != next).expect("three less two");
    group.put(next, "by the new leader");
    group.put(other, "by a follower");
    let applied = group.published(next).applied_index;
    group.restart(leader);
    wait_for("member that catches up", || (group.published(leader).applied_index >= applied).then_some(()));
    group.put(leader, "by the one that came back");
    wait_for("connections both ways", || {
        let id = |at: usize| at as u64 + 1;
        let connected = |at: usize, to: usize| group.peers(at).connected_since_ms(id(to)).is_some();
        (0..3).all(|at| (0..3).all(|to| to == at || connected(at, to))).then_some(())
    });
    group.stop_all();
}

/// A slow step begins on the thread that delivers its event and finishes on the node thread.
#[test]
fn many_keys_are_deleted_through_every_member() {
    let mut group = Group::start(3, Timing::Quick);
    group.leader();
    for round in 0..10 {
        for at in 0..3 {
            let keys: Vec<String> = (0..LONG_DELETIONS).map(|key| format!("{at}/{key}")).collect();
            keys.iter().for_each(|key| group.put((at + round) % 3, key));
            group.delete(at, &format!("{at}/"), &format!("{at}0"));
            let view = &group.published(at).view;
            assert!(keys.iter().all(|key| view.get(key.as_bytes(), 0).expect("the present").is_none()), "by {at}");
        }
    }
    // Member 2 handled the last request and has applied it; the others may lag.
    let applied = group.published(2).applied_index;
    wait_for("end that all have applied", || {
        (0..3).all(|at| group.published(at).applied_index >= applied).then_some(())
    });
    assert_eq!([0, 1, 2].map(|at| group.published(at).view.totals(b"0", b"9").keys), [0; 3]);
    group.stop_all();
}

/// The files for the `--peer-*` TLS flags, in a temporary directory.
struct Files {
    dir: tempfile::TempDir,
}

impl Files {
    /// Creates a certificate for 127.0.0.1 and `member`, either self-signed or signed by a separate CA.
    fn new(own_authority: bool) -> Files {
        let files = Files { dir: tempfile::tempdir().expect("a directory") };
        let params = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            rcgen::CertificateParams::new(names).expect("good names")
        };
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut member = params(&["127.0.0.1", "member"]);
        let (ca, cert) = if own_authority {
            member.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            let cert = member.self_signed(&key).expect("signed").pem();
            (cert.clone(), cert)
        } else {
            let mut authority = params(&[]);
            authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            let of_authority = rcgen::KeyPair::generate().expect("a key");
            let issuer = rcgen::CertifiedIssuer::self_signed(authority, of_authority).expect("signed");
            (issuer.pem(), member.signed_by(&key, &issuer).expect("signed").pem())
        };
        for (name, text) in [("ca", ca), ("cert", cert), ("key", key.serialize_pem())] {
            std::fs::write(files.path(name), text).expect("written");
        }
        files
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_string_lossy().into_owned()
    }

    fn settings(&self) -> Settings {
        Settings {
            port: Port::Peer,
            cert: self.path("cert"),
            key: self.path("key"),
            ca: self.path("ca"),
            check_address: true,
            ..Settings::default()
        }
    }

    fn allowing(&self, host: &str) -> Settings {
        Settings { allowed_hostnames: vec![host.to_owned()], ..self.settings() }
    }
}

#[test]
fn a_group_over_tls() {
    let (signed, own) = (Files::new(false), Files::new(true));
    let made = Generated { dir: signed.dir.path().join("made"), hosts: vec!["127.0.0.1".to_owned()], years: 1 };
    let automatic = Settings { port: Port::Peer, generated: Some(made), ..Settings::default() };
    for settings in [signed.allowing("member"), own.settings(), automatic] {
        let tls = tls::load(settings).expect("good files");
        let mut group = Group::start_with(3, Timing::Quick, Some(tls));
        let leader = group.leader();
        group.put((leader + 1) % 3, "by a follower");
        group.stop_all();
    }
}

#[test]
fn a_disallowed_peer_gets_no_response_over_tls() {
    let files = Files::new(false);
    let group = Group::start_with(2, Timing::Slow, Some(tls::load(files.allowing("stranger")).expect("good files")));
    let mut stream = std::net::TcpStream::connect(group.address(0)).expect("listening");
    stream.write_all(group.hello(2).as_bytes()).expect("written");
    // A plaintext request gets only a TLS alert.
    assert!(!fake::head(&mut stream).contains("HTTP/1.1"));
    // The certificate is valid, but its name is not allowed.
    let stranger = tls::load(files.settings()).expect("good files");
    let stream = std::net::TcpStream::connect(group.address(0)).expect("listening");
    let mut response = Vec::new();
    if let Ok(mut stream) = stranger.connect_blocking("127.0.0.1", stream) {
        let _ = stream.write_all(group.hello(2).as_bytes());
        let _ = stream.read_to_end(&mut response);
    }
    assert_eq!((response.len(), group.peers(0).connected_since_ms(2)), (0, None));
    group.stop_all();
}

#[test]
fn a_foreign_peer_is_rejected_as_in_etcd() {
    let group = Group::alone(2, Timing::Slow);
    let hello = group.hello(2);
    let good = || hello.clone();
    let response = |text: String| {
        let mut stream = std::net::TcpStream::connect(group.address(0)).expect("listening");
        stream.write_all(text.as_bytes()).expect("written");
        fake::head(&mut stream)
    };
    let with = |name: &str, value: &str| {
        let lines = good();
        let lines = lines.split("\r\n").map(|line| match line.split_once(": ") {
            Some((known, _)) if known.eq_ignore_ascii_case(name) => format!("{known}: {value}"),
            _ => line.to_owned(),
        });
        lines.collect::<Vec<_>>().join("\r\n")
    };
    let head = response(good());
    assert!(head.starts_with("HTTP/1.1 101 "), "{head}");
    assert!(head.contains("x-etcd-cluster-id: 4d"), "{head}");
    for (text, status, body) in [
        (with("x-etcd-cluster-id", "4e"), "412", "cluster ID mismatch\n"),
        (with("x-server-version", "2.3.0"), "412", "incompatible version\n"),
        (with("x-min-cluster-version", "99.0.0"), "412", "incompatible version\n"),
        (with("x-raft-to", "7"), "412", "to field mismatch\n"),
        (with("x-server-from", "nobody"), "404", "invalid from\n"),
        (with("x-server-from", "9"), "404", "error sender not found\n"),
        (with("x-cetera-stream", "gossip"), "404", "invalid path\n"),
        (good().replace("GET ", "POST "), "405", "Method Not Allowed\n"),
    ] {
        let response = response(text);
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")) && response.ends_with(body), "{response}");
    }
    // The sender advertised its URLs and may have joined recently.
    assert!(response(with("x-server-from", "9")).starts_with("HTTP/1.1 101 "));
    let mut published = (*group.published(0)).clone();
    published.removed_members = Arc::new([2].into());
    published.members = Arc::new(published.members.iter().filter(|member| member.id != 2).cloned().collect());
    group.peers(0).post(&mut Vec::new(), Vec::new(), Some(&published));
    wait_for("refusal of a removed member", || response(good()).starts_with("HTTP/1.1 410 ").then_some(()));
    group.stop_all();
}

#[test]
fn a_sole_member_does_not_accept_unknown_peers() {
    let group = Group::alone(1, Timing::Quick);
    group.leader();
    for _ in 0..2 {
        let mut stream = std::net::TcpStream::connect(group.address(0)).expect("listening");
        stream.write_all(group.hello(9).as_bytes()).expect("written");
        let response = fake::head(&mut stream);
        // The caller retries soon after this status, so it also stops a restarted member in time.
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert!(group.peers(0).refused().is_some_and(|why| why.contains("already been bootstrapped")));
    }
    group.stop_all();
}

#[test]
fn the_peer_port_serves_http() {
    let group = Group::alone(1, Timing::Quick);
    group.leader();
    let get = |path: &str| {
        let mut stream = std::net::TcpStream::connect(group.address(0)).expect("listening");
        stream
            .write_all(format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes())
            .expect("sent");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("answered");
        text
    };
    assert!(get("/raft/probing").contains("{\"OK\":true,\"Now\":\"20"));
    let members = get("/members");
    assert!(members.contains("x-etcd-cluster-id: 4d") && members.contains("[{\"id\":1,\"peerURLs\":[\""), "{members}");
    assert!(get("/version").contains("\"etcdserver\":\"3.7."));
    assert!(get("/nothing").starts_with("HTTP/1.1 404 "));
    group.stop_all();
}

/// The election timeout is an hour, so only a broken connection can trigger an election.
#[test]
fn a_leader_that_does_not_reconnect_is_lost() {
    let group = Group::alone(2, Timing::Slow);
    let fake = Fake::listen(group.listener(1));
    for kind in Kind::LINKS {
        // Either of the two connections triggers it.
        let mut stream = fake.dial(&group.hello_of(2, kind), group.address(0));
        let term = group.published(0).term + 1;
        fake::write(&mut stream, &[message(2, 1, MessageType::MsgHeartbeat, term).into()]);
        wait_for("leader", || (group.published(0).leader == 2).then_some(()));
        // A dial that succeeded after the reset would show that the peer is alive.
        wait_for("connections", || group.peers(0).connected_since_ms(2));
        drop(stream);
        fake.wait_for(MessageType::MsgPreVote);
    }
    group.stop_all();
}

/// The peer does not respond at its address in the log.
#[test]
fn a_moved_peer_is_dialed_at_its_advertised_address() {
    let group = Group::alone(2, Timing::Slow);
    let place = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let hello = group.hello(2).replace("127.0.0.1:1", &place.local_addr().expect("bound").to_string());
    let fake = Fake::listen(place);
    let _stream = fake.dial(&hello, group.address(0));
    fake.wait_for_connections(Kind::LINKS.len());
    group.stop_all();
}

/// The peer's IP address has changed, but neither the log nor its advertised URLs show that.
#[cfg(target_os = "linux")]
#[test]
fn a_moved_peer_is_dialed_at_its_source_address() {
    let mut group = Group::alone(2, Timing::Slow);
    let port = group.address(1).port();
    group.abandon(1);
    let fake = Fake::listen(std::net::TcpListener::bind(("127.0.0.2", port)).expect("a free port"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
    let called = runtime.block_on(async {
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind("127.0.0.2:0".parse().expect("an address")).expect("a free port");
        socket.connect(group.address(0)).await.expect("listening").into_std()
    });
    let mut called = called.expect("a descriptor");
    called.set_nonblocking(false).expect("blocking");
    called.write_all(group.hello(2).as_bytes()).expect("written");
    fake.wait_for_connections(Kind::LINKS.len());
    group.stop_all();
}

#[test]
fn malformed_input_closes_only_its_connection() {
    let group = Group::alone(2, Timing::Slow);
    let fake = Fake::listen(group.listener(1));
    let mut long = (FRAME_BYTES_MAX as u32 + 1).to_le_bytes().to_vec();
    long.extend_from_slice(&[0; 60]);
    let foreign = fake::frames(&[message(3, 1, MessageType::MsgHeartbeat, 5).into()]);
    let misled = fake::frames(&[message(2, 3, MessageType::MsgHeartbeat, 5).into()]);
    let mut torn = fake::frames(&[message(2, 1, MessageType::MsgHeartbeat, 5).into()]);
    torn[4] ^= 1;
    for bytes in [long, foreign, misled, torn] {
        let mut stream = fake.dial(&group.hello(2), group.address(0));
        stream.write_all(&bytes).expect("written");
        let mut rest = Vec::new();
        // Unread bytes turn the close into a reset, so accept either.
        let _ = stream.read_to_end(&mut rest);
        assert!(rest.is_empty());
    }
    let published = group.published(0);
    assert_eq!((published.leader, published.term), (0, 1));
    let mut stream = fake.dial(&group.hello(2), group.address(0));
    fake::write(&mut stream, &[message(2, 1, MessageType::MsgHeartbeat, 5).into()]);
    wait_for("leader", || (group.published(0).leader == 2).then_some(()));
    group.stop_all();
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_behind_the_retained_log_is_sent_a_snapshot() {
    let mut group = Group::forgetful(3);
    let laggard = (group.leader() + 1) % 3;
    group.put(laggard, "before");
    group.stop(laggard);
    let leader = group.leader();
    for n in 0..1_000 {
        group.put(leader, &format!("meanwhile {}", n % 50));
    }
    let (names, applied) = (group.names(laggard), group.published(leader).applied_index);
    group.restart(laggard);
    wait_for("member that catches up", || (group.published(laggard).applied_index >= applied).then_some(()));
    // An installed snapshot has its own revision log directory.
    assert_ne!(group.names(laggard), names);
    group.put(laggard, "after");
    group.stop_all();
}

/// The connection closes without an acknowledgment, so that the sender restarts immediately.
#[test]
fn a_corrupt_snapshot_closes_its_connection_and_restarts_from_the_beginning() {
    let group = Group::alone(2, Timing::Slow);
    let fake = Fake::listen(group.listener(1));
    let mut offer = message(2, 1, MessageType::MsgSnap, 5);
    let metadata = raftpb::SnapshotMetadata { index: 100, term: 5, ..Default::default() };
    offer.snapshot = Some(raftpb::Snapshot { metadata: Some(metadata), ..Default::default() });
    let header = SnapshotHeader {
        id: 9,
        message: Some(offer),
        files: vec![SnapshotFile { segment: None, bytes: 64 }],
        ..Default::default()
    };
    let start = SnapshotPosition::default();
    for _ in 0..2 {
        let mut stream = fake.dial(&group.hello_of(2, Kind::Snapshot), group.address(0));
        stream.write_all(&whole(&header)).expect("written");
        let mut wanted = vec![0; whole(&start).len()];
        stream.read_exact(&mut wanted).expect("answered");
        assert_eq!(wanted, whole(&start));
        let chunk = SnapshotChunk { at: Some(start), data: vec![7; 64].into() };
        stream.write_all(&whole(&chunk)).expect("written");
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).expect("closed");
        assert!(rest.is_empty(), "it was said to have arrived");
    }
    assert!(group.published(0).applied_index < 100);
    group.stop_all();
}

#[test]
fn a_peer_that_does_not_read_fills_only_its_own_queue() {
    const COUNT: usize = 256;
    let group = Group::alone(3, Timing::Slow);
    let (stuck, fast) = (Fake::listen_only(group.listener(1)), Fake::listen(group.listener(2)));
    fast.wait_for_connections(Kind::LINKS.len());
    let data: bytes::Bytes = vec![7; 1 << 20].into();
    for index in 1..=COUNT as u64 {
        let append = |to| {
            let entry = raftpb::Entry { term: 1, index, data: data.clone(), ..Default::default() };
            PeerMessage::from(raftpb::Message { entries: vec![entry], ..message(1, to, MessageType::MsgApp, 1) })
        };
        group.peers(0).post(&mut vec![append(2), append(3)], Vec::new(), None);
        // Send one at a time, so that the fast peer never falls behind.
        fast.wait_for_messages(index as usize);
    }
    group.peers(0).post(&mut vec![message(1, 2, MessageType::MsgHeartbeat, 1).into()], Vec::new(), None);
    let received = stuck.read_what_there_is(MessageType::MsgHeartbeat);
    let bytes: usize = received
        .iter()
        .filter_map(|message| match &message.body {
            Some(Body::Raft(raft)) => Some(raft.entries.iter().map(|entry| entry.data.len()).sum::<usize>()),
            _ => None,
        })
        .sum();
    const SOCKET_BUFFERS: usize = 32 << 20;
    assert!(
        bytes < Kind::Append.queue_bytes_max(usize::MAX) + SOCKET_BUFFERS,
        "{bytes} bytes were kept for a peer that was stuck"
    );
    group.stop_all();
}
