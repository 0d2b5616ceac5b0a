//! A server whose clients show certificates, with a list of those revoked.

#![cfg(unix)]

use std::sync::Arc;

use bytes::Bytes;
use cetera_testbed::Member;
use cetera_testbed::calls::{Metadata, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use cetera_testbed::process::free_address;
use cetera_testbed::wait::until;
use cetera_tls::{Notice, Settings, Tls};
use tokio::net::TcpStream;

use crate::programs::CETERA;

/// A file that the tests of TLS made.
fn file(name: &str) -> String {
    format!("{}/../tls/tests/certificates/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Calls with this certificate: what comes of it.
async fn put(address: &str, certificate: &str) -> Result<(), String> {
    let own = file(certificate);
    let settings =
        Settings { cert: own.clone(), key: own, ca: file("ca.pem"), protocols: &["h2"], ..Settings::default() };
    let tls = Tls::load(settings, Arc::new(|_: &Notice| {})).expect("good certificates");
    let socket = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
    let stream = tls.connect("127.0.0.1", socket).await.map_err(|error| error.to_string())?;
    let transport = GrpcTransport::over(stream, "https", address).await?;
    let key = Bytes::from_static(b"\x0a\x01k");
    let answer = transport.unary("/etcdserverpb.KV/Put", Metadata::new(), key).await;
    answer.map(drop).map_err(|status| format!("{}: {}", status.code, status.message))
}

/// Waits until the server has logged `times` revoked certificates. The client may see the rejection first.
fn await_rejections(member: &Member, times: usize) {
    until("the rejection to be logged", || member.log().matches("revoked").count() >= times);
}

/// H-15, H-18; CVE-2026-59818, GHSA-3wh4-j44w-pg92: the list counts on the port for gRPC also if HTTP has a port of its own.
#[tokio::test]
async fn revoked_certificates_are_rejected_on_both_ports() {
    let pages = free_address();
    let mut member = Member::alone(CETERA, "m", &[]);
    (member.launch.is_secure, member.launch.log_level) = (true, "warn");
    member.launch.flags = vec![
        format!("--listen-client-http-urls=https://{pages}"),
        "--client-cert-auth".to_owned(),
        format!("--cert-file={}", file("usual.pem")),
        format!("--key-file={}", file("usual.pem")),
        format!("--trusted-ca-file={}", file("ca.pem")),
        format!("--client-crl-file={}", file("revoked.crl")),
    ];
    let address = member.start().await_ready().address();
    put(address, "usual.pem").await.expect("it is valid");
    put(address, "revoked.pem").await.expect_err("it is revoked");
    await_rejections(&member, 1);
    put(&pages, "revoked.pem").await.expect_err("it is revoked");
    await_rejections(&member, 2);
    put(&pages, "usual.pem").await.expect_err("gRPC has the other port");
}
