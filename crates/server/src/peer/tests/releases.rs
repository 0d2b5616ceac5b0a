//! Tests which releases a member accepts as its peers.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use cetera_proto::raftpb::MessageType;

use super::fake::{self, Fake, HISTORY, LEVEL};
use super::group::{Group, Timing};
use super::{message, wait_for};
use crate::peer::Kind;

/// Starts a member whose only peer has these handshake headers, and responds to queries with `level`, or not at all.
fn beside(handshake: &'static str, level: Option<u64>) -> (Group, Fake) {
    let group = Group::alone(2, Timing::Slow);
    let fake = Fake::listen_as(group.listener(1), handshake, level);
    (group, fake)
}

/// Returns the upgrade request of the releases from 0.1.0c to 0.3.0.
fn hello(group: &Group, kind: Kind) -> String {
    group.hello_of(2, kind).replace(LEVEL, "")
}

fn send_heartbeat(group: &Group, fake: &Fake, term: u64) -> TcpStream {
    let mut stream = fake.dial(&hello(group, Kind::Other), group.address(0));
    fake::write(&mut stream, &[message(2, 1, MessageType::MsgHeartbeat, term).into()]);
    stream
}

fn request(group: &Group, hello: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(group.address(0)).expect("listening");
    stream.write_all(hello.as_bytes()).expect("written");
    let response = fake::head(&mut stream);
    (stream, response)
}

#[track_caller]
fn assert_refused(group: &Group, hello: &str) {
    let (_, response) = request(group, hello);
    assert!(response.starts_with("HTTP/1.1 412 ") && response.contains("cluster to 0.3.0 first"), "{response}");
}

fn await_close(mut stream: TcpStream) {
    // Unread bytes turn the close into a reset.
    let end = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{end:?}");
}

#[test]
fn a_release_without_auth_is_refused_even_if_it_responds_to_no_query() {
    let (group, fake) = beside("", None);
    for kind in [Kind::Append, Kind::Other, Kind::Snapshot] {
        assert_refused(&group, &hello(&group, kind).replace(HISTORY, ""));
    }
    assert_eq!(fake.bytes_of_closed(Kind::LINKS.len()), 0);
    group.stop_all();
}

#[test]
fn a_lower_feature_level_is_refused_until_the_peer_runs_0_3_0() {
    let (group, fake) = beside(HISTORY, Some(5));
    assert_eq!(fake.bytes_of_closed(1), 0);
    for kind in [Kind::Append, Kind::Other, Kind::Snapshot] {
        assert_refused(&group, &hello(&group, kind));
    }
    fake.set_level(6);
    let _stream = send_heartbeat(&group, &fake, 5);
    fake.wait_for(MessageType::MsgHeartbeatResp);
    group.stop_all();
}

/// The member's own dials fail, so it first hears of the peer's release when the peer connects.
#[test]
fn nothing_is_read_before_the_peer_has_responded_to_the_query() {
    let (group, fake) = beside("x-etcd-cluster-id: 1\r\n", Some(5));
    await_close(send_heartbeat(&group, &fake, 9));
    fake.set_level(6);
    let _stream = send_heartbeat(&group, &fake, 5);
    wait_for("leader", || (group.published(0).leader == 2).then_some(()));
    assert_eq!(group.published(0).term, 5);
    group.stop_all();
}

#[test]
fn a_silent_peer_is_accepted_until_it_reports_a_lower_level() {
    let (group, fake) = beside(HISTORY, None);
    let stream = send_heartbeat(&group, &fake, 5);
    fake.wait_for(MessageType::MsgHeartbeatResp);
    fake.set_level(5);
    await_close(stream);
    assert!(fake.bytes_of_closed(Kind::LINKS.len()) > 0);
    assert_refused(&group, &hello(&group, Kind::Other));
    group.stop_all();
}

#[test]
fn a_level_in_the_handshake_replaces_the_query() {
    let (group, _fake) = beside("x-etcd-cluster-id: 1\r\n", Some(5));
    let (mut stream, response) = request(&group, &group.hello(2));
    assert!(response.starts_with("HTTP/1.1 101 ") && response.contains("x-cetera-feature-level: "), "{response}");
    fake::write(&mut stream, &[message(2, 1, MessageType::MsgHeartbeat, 5).into()]);
    wait_for("leader", || (group.published(0).leader == 2).then_some(()));
    assert_refused(&group, &group.hello(2).replace(LEVEL, "x-cetera-feature-level: 5\r\n"));
    group.stop_all();
}
