//! Tests that a client that hoards memory is limited, and that other clients are not affected.

use cetera_services::budget::Category;

use super::*;

const LEASES: &str = "/etcdserverpb.Lease/LeaseLeases";
const EXHAUSTED: (&str, &str) =
    ("14", "etcdserver: not enough memory for this request (--memory-limit is 64MiB); retry later");
/// One connection's share in a process that exceeds its limit, with some margin.
const SHARE_BYTES_MAX: usize = 7 << 20;

fn start_over_limit() -> Server {
    let server = start_with(1, 0);
    server.budget.set_limit(Some(64 << 20));
    server.budget.measured(100 << 20);
    server
}

/// Connects with empty stream windows, so that the server can send only headers. Aborting the task disconnects.
async fn connect_stalled(address: SocketAddr) -> (SendRequest<Bytes>, tokio::task::AbortHandle) {
    connect_with_window(address, 0).await
}

pub(super) async fn connect_with_window(
    address: SocketAddr,
    bytes: u32,
) -> (SendRequest<Bytes>, tokio::task::AbortHandle) {
    let stream = tokio::net::TcpStream::connect(address).await.expect("connects");
    let handshake =
        h2::client::Builder::new().initial_window_size(bytes).initial_connection_window_size(1 << 30).handshake(stream);
    let (sender, connection) = handshake.await.expect("speaks HTTP/2");
    (sender, tokio::task::spawn_local(connection).abort_handle())
}

async fn assert_others_are_served(server: &Server) {
    let mut other = connect(server.address).await;
    assert_eq!(unary(&mut other, PUT, &[], framed(&[7; 500_000])).await.status(), ("0", ""));
    assert_eq!(unary(&mut other, LEASES, &[], framed(b"")).await.status(), ("0", ""));
}

async fn until_released(server: &Server) {
    while Category::ALL.iter().any(|category| server.budget.used(*category) > 0) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn unread_responses_are_bounded() {
    let server = start_over_limit();
    client(async {
        let (mut hoarder, connection) = connect_stalled(server.address).await;
        let mut request = |_| {
            let (response, mut stream) = call(&mut hoarder, LEASES, &[]);
            stream.send_data(framed(b""), true).expect("open");
            response
        };
        let mut responses: Vec<_> = (0..200).map(&mut request).collect();
        assert_eq!(finish(responses.pop().expect("the last")).await.status(), EXHAUSTED);
        assert_others_are_served(&server).await;
        assert!((5 << 20..SHARE_BYTES_MAX).contains(&server.budget.used(Category::Responses)));
        connection.abort();
        until_released(&server).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn unread_responses_to_writes_block_further_calls() {
    let server = start_over_limit();
    client(async {
        let (mut hoarder, _connection) = connect_stalled(server.address).await;
        // The response to a write cannot be rejected, but the calls after it can.
        let mut unread = Vec::new();
        let status = loop {
            let (response, mut stream) = call(&mut hoarder, PUT, &[]);
            stream.send_data(framed(&[7; 15_000]), true).expect("open");
            let response = response.await.expect("headers");
            match response.headers().get("grpc-status") {
                Some(status) => break status.clone(),
                None => unread.push(response),
            }
        };
        assert!(status == "14" && unread.len() * 15_000 < SHARE_BYTES_MAX, "{status:?} after {}", unread.len());
        assert_others_are_served(&server).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn unfinished_requests_are_bounded() {
    let server = start_over_limit();
    client(async {
        let (mut hoarder, connection) = connect_stalled(server.address).await;
        let mut announce = |_| {
            let (response, mut stream) = call(&mut hoarder, PUT, &[]);
            stream.send_data(Bytes::copy_from_slice(&prefix(1_500_000)), false).expect("open");
            (response, stream)
        };
        let mut calls: Vec<_> = (0..100).map(&mut announce).collect();
        let (last, _stream) = calls.pop().expect("the last");
        assert_eq!(finish(last).await.status(), EXHAUSTED);
        assert_others_are_served(&server).await;
        assert!((4 << 20..SHARE_BYTES_MAX).contains(&server.budget.used(Category::Requests)));
        connection.abort();
        until_released(&server).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn unread_last_parts_block_further_calls() {
    const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
    let server = start_over_limit();
    client(async {
        let (mut hoarder, connection) = connect_with_window(server.address, 1 << 10).await;
        let mut unread = Vec::new();
        let status = loop {
            let (response, mut stream) = call(&mut hoarder, DELETE, &[]);
            stream.send_data(framed(b""), true).expect("open");
            let response = response.await.expect("headers");
            match response.headers().get("grpc-status") {
                Some(status) => break status.clone(),
                None => unread.push(response),
            }
            assert!(unread.len() * (100 << 10) < SHARE_BYTES_MAX);
        };
        assert_eq!(status, "14");
        let mut reader = connect(server.address).await;
        for _ in 0..unread.len() {
            assert_eq!(unary(&mut reader, DELETE, &[], framed(b"")).await.status(), ("0", ""));
        }
        connection.abort();
        until_released(&server).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn a_deadline_in_the_middle_of_a_read_resets_the_stream() {
    let server = start(1);
    client(async {
        // The window is too small for the first part, so the message never completes.
        let (mut sender, connection) = connect_with_window(server.address, 1).await;
        let (response, mut stream) = call(&mut sender, "/etcdserverpb.Maintenance/Hash", &[("grpc-timeout", "500m")]);
        stream.send_data(framed(b""), true).expect("open");
        let reset = std::future::poll_fn(|cx| stream.poll_reset(cx)).await;
        assert_eq!(reset.expect("a reset"), Reason::CANCEL);
        drop(response);
        connection.abort();
    });
    server.frontends.stop(Duration::from_secs(5));
}
