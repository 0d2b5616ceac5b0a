//! Tests that a write which may have been proposed never ends in a way that makes its client resend it.

use super::memory::connect_with_window;
use super::*;

const TXN: &str = "/etcdserverpb.KV/Txn";
const DELETE: &str = "/etcdserverpb.KV/DeleteRange";

#[test]
fn a_write_outlives_its_timeout_and_ends_with_an_unknown_outcome() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        for (path, status, at_least_ms) in [
            (TXN, ("14", "etcdserver: request timed out"), 270),
            ("/v3lockpb.Lock/Lock", ("4", "context deadline exceeded"), 270),
            (STATUS, ("4", "context deadline exceeded"), 20),
        ] {
            let start = Instant::now();
            assert_eq!(unary(&mut sender, path, &[("grpc-timeout", "20m")], framed(b"x")).await.status(), status);
            assert!(start.elapsed() >= Duration::from_millis(at_least_ms), "{path} ended early");
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn a_response_that_is_cut_short_says_that_its_write_was_applied() {
    let server = start(1);
    client(async {
        // The window is too small for the first part, so the message never completes.
        let (mut sender, _connection) = connect_with_window(server.address, 1).await;
        let (response, mut stream) = call(&mut sender, DELETE, &[("grpc-timeout", "500m")]);
        stream.send_data(framed(b""), true).expect("open");
        let mut body = response.await.expect("a response").into_body();
        cancelled(&mut connect(server.address).await, 1).await;
        read(&mut body, usize::MAX).await;
        let trailers = body.trailers().await.expect("no reset").expect("trailers");
        assert_eq!(trailers["grpc-status"], "15");
        assert!(trailers["grpc-message"].as_bytes().starts_with(b"etcdserver: the request was applied"));
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn a_pending_write_is_canceled_with_its_stream_or_connection() {
    let server = start(1);
    client(async {
        let (mut sender, connection) = connect_with_window(server.address, 1 << 16).await;
        let mut writes = [(); 50].map(|()| call(&mut sender, TXN, &[]));
        writes.iter_mut().for_each(|(_, stream)| stream.send_data(framed(b"x"), true).expect("open"));
        unary(&mut sender, PUT, &[], framed(b"x")).await;
        writes[7].1.send_reset(Reason::CANCEL);
        // The reset precedes this call, so no timer is involved.
        let count = unary(&mut sender, "/etcdserverpb.KV/Compact", &[], framed(b"?")).await;
        assert_eq!(count.data[PREFIX_BYTES..], 1u32.to_be_bytes());
        connection.abort();
        cancelled(&mut connect(server.address).await, 50).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn a_removed_member_refuses_a_call_and_closes_its_port() {
    let server = start(2);
    client(async {
        let (mut sender, mut other) = (connect(server.address).await, connect(server.address).await);
        let (watching, mut requests) = call(&mut other, WATCH, &[]);
        requests.send_data(framed(b"a"), false).expect("open");
        let (_, mut events) = watching.await.expect("a response").into_parts();

        let (response, mut stream) = call(&mut sender, "/etcdserverpb.Cluster/MemberUpdate", &[]);
        stream.send_data(framed(b"x"), true).expect("open");
        assert_eq!(response.await.expect_err("a reset").reason(), Some(Reason::REFUSED_STREAM));
        read(&mut events, usize::MAX).await;
        assert_eq!(events.trailers().await.expect("no reset").expect("trailers")["grpc-status"], "14");
        while tokio::net::TcpStream::connect(server.address).await.is_ok() {}
    });
    server.frontends.stop(Duration::from_secs(5));
}
