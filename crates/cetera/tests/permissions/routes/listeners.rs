//! Checks that a member applies the same rules over IPv4 and IPv6, plaintext and TLS, and HTTP/1.1 and HTTP/2.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Instant;

use cetera_proto::services::MethodId;
use cetera_testbed::process::{Guarded, Place};
use cetera_tls::{Notice, Settings, Tls};
use http::{Request, StatusCode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

use super::tls_flags;
use crate::permissions::CETERA;
use crate::permissions::deployment::{Deployment, POLL, TIMEOUT, free_address};
use crate::permissions::wire::{Client, Security, bytes_field, certificate, contains, int_field, read_body};

fn port(address: &str) -> &str {
    address.rsplit_once(':').expect("a port").1
}

/// H-11, H-12, H-20, H-21, H-22, J-14.
#[tokio::test]
#[ignore = "needs IPv6"]
async fn one_wildcard_port_serves_every_family_and_protocol() {
    check_wildcard_port(&["127.0.0.1", "[::1]"]).await;
}

#[tokio::test]
async fn one_wildcard_port_serves_every_protocol_over_ipv4() {
    check_wildcard_port(&["127.0.0.1"]).await;
}

async fn check_wildcard_port(hosts: &[&str]) {
    let (place, metrics) = (Place::alone().expect("free ports"), free_address());
    let [client_port, peer_port, metrics_port] = [&place.client, &place.peer, &metrics].map(|address| port(address));
    let flags = [
        format!("--listen-client-urls=http://0.0.0.0:{client_port},https://0.0.0.0:{client_port}"),
        format!("--listen-peer-urls=http://0.0.0.0:{peer_port}"),
        format!("--listen-metrics-urls=http://[::]:{metrics_port}"),
        "--host-whitelist=127.0.0.1,::1".to_owned(),
        "--cors=http://a.test:80".to_owned(),
        "--client-cert-auth".to_owned(),
    ];
    let deployment = Deployment::start(place.clone(), &[&flags[..], &tls_flags("")].concat()).await;
    for host in hosts {
        for (port, path) in [(peer_port, "/version"), (metrics_port, "/health")] {
            let response = Client::new(&format!("{host}:{port}"), Security::Plaintext).get(path).await;
            assert_eq!(response.expect(path).status(), StatusCode::OK);
        }
        for security in [Security::Plaintext, Security::Tls(Some("usual"))] {
            let mut client = Client::new(&format!("{host}:{client_port}"), security);
            client.token = Some(deployment.tokens.root.clone());
            let mut call = client.grpc(MethodId::Status.method(), &[Vec::new()]).await.expect("a connection");
            assert!(call.receive.recv().await.expect("a response").is_ok());
            client.token = None;
            for is_http2 in [false, true] {
                client.is_http2 = is_http2;
                check_http_rules(&mut client, security != Security::Plaintext).await;
            }
        }
    }
}

async fn check_http_rules(client: &mut Client, is_secure: bool) {
    let mut send = async |request| {
        let response = client.send(request, Vec::new()).await.expect("a response");
        let origin = response.headers().get("access-control-allow-origin").cloned();
        let status = response.status().as_u16();
        read_body(response).await;
        (status, origin)
    };
    let from = |origin| Request::get("/version").header("origin", origin);
    assert_eq!(send(from("http://a.test")).await, (200, "http://a.test".parse().ok()));
    assert_eq!(send(from("http://b.test")).await, (200, None));
    // The host list applies only to plaintext, and the rule about common names only to TLS.
    assert_eq!(send(Request::get("/version").header("host", "b.test")).await.0, if is_secure { 200 } else { 421 });
    let response = client.send(Request::post("/v3/kv/range"), Vec::new()).await.expect("a response");
    assert_eq!(contains(&read_body(response).await, "CommonName"), is_secure);
}

/// H-9.
#[tokio::test]
async fn websockets_check_the_origin_before_using_a_cookie() {
    let status = cetera_json_api::calls().find(|call| call.method().id == MethodId::Status).expect("a path");
    for cors in ["http://a.test:80", "*"] {
        let deployment = Deployment::start(Place::alone().expect("free ports"), &[format!("--cors={cors}")]).await;
        let own = format!("http://{}", deployment.place.client);
        for origin in [None, Some(&own[..]), Some("http://A.test"), Some("http://a.test:81"), Some("null")] {
            let mut client = Client::new(&deployment.place.client, Security::Plaintext);
            client.headers.push(("cookie", format!("token={}", deployment.tokens.root)));
            client.headers.extend(origin.map(|origin| ("origin", origin.to_owned())));
            let is_trusted = origin.is_none_or(|origin| origin == own || origin == "http://A.test" && cors != "*");
            let is_logged_in = client.websocket(status, b"{}").await.map(|message| contains(&message, "dbSize"));
            assert_eq!(is_logged_in, (is_trusted || cors == "*").then_some(is_trusted), "{origin:?} with {cors}");
        }
    }
}

/// G-1, H-22.
#[tokio::test]
async fn a_mistyped_put_from_ipv4_is_applied_and_audited() {
    let (place, dir) = (Place::alone().expect("free ports"), tempfile::tempdir().expect("a scratch directory"));
    let (port, log) = (port(&place.client), dir.path().join("audit"));
    let flags = [
        // These addresses overlap, so the member starts only if it sets `SO_REUSEPORT`.
        format!("--listen-client-urls=http://0.0.0.0:{port},http://[::]:{port}"),
        "--socket-reuse-port".to_owned(),
        format!("--audit-log={}", log.display()),
    ];
    let deployment = Deployment::start(place.clone(), &flags).await;
    let mut client = Client::new(&place.client, Security::Plaintext);
    client.token = Some(deployment.tokens.root.clone());
    let put = [bytes_field(1, b"mistyped"), int_field(2, 7), bytes_field(3, b"lease")].concat();
    let mut call = client.grpc(MethodId::Put.method(), &[put]).await.expect("a connection");
    assert!(call.receive.recv().await.expect("a response").is_ok());
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let text = std::fs::read_to_string(&log).expect("the audit log");
        if let Some(line) = text.split_inclusive('\n').find(|line| line.contains("mistyped") && line.ends_with('\n')) {
            break assert!(line.contains("\"127.0.0.1:"), "{line}");
        }
        assert!(Instant::now() < deadline, "{text}");
        tokio::time::sleep(POLL).await;
    }
}

/// H-20, H-22.
#[tokio::test]
async fn proxies_listen_like_a_member() {
    check_proxy_listeners("127.0.0.1").await;
}

#[tokio::test]
#[ignore = "needs IPv6"]
async fn proxies_on_a_wildcard_address_accept_ipv6() {
    check_proxy_listeners("[::1]").await;
}

async fn check_proxy_listeners(host: &str) {
    let (place, secure) = (Place::alone().expect("free ports"), free_address());
    let flags =
        [vec![format!("--listen-client-urls=http://{},https://{secure}", place.client)], tls_flags("")].concat();
    let mut deployment = Deployment::start(place.clone(), &flags).await;
    for name in ["gateway", "grpc-proxy"] {
        let address = free_address();
        let mut command = Command::new(CETERA);
        command.args([name, "start", "--endpoints", &place.client, &format!("--listen-addr=:{}", port(&address))]);
        let _proxy = Guarded(command.stderr(Stdio::null()).spawn().expect("the proxy starts"));
        deployment.await_listener(&format!("{host}:{}", port(&address))).await;
        deployment.await_listener(&address).await;
        let second = command.stderr(Stdio::piped()).output().expect("the proxy runs").stderr;
        assert!(contains(&second, "Hint: free the port or change --listen-addr"), "{}", second.escape_ascii());
    }
    let dir = tempfile::tempdir().expect("a scratch directory");
    let metrics = dir.path().join("metrics");
    let flags = [vec![format!("--metrics-addr=unix://{}", metrics.display())], tls_flags("")].concat();
    let proxy = deployment.proxy("grpc-proxy", &place.client, &flags).await;
    let (cert, ca, protocols) = (certificate("usual"), certificate("ca"), &["http/1.1", "h2"]);
    let settings = Settings { key: cert.clone(), cert, ca, protocols, ..Settings::default() };
    let tls = Tls::load(settings, Arc::new(|_: &Notice| {})).expect("valid certificates");
    for address in [secure, proxy] {
        let stream = TcpStream::connect(&address).await.expect("a connection");
        let stream = tls.connect("127.0.0.1", stream).await.expect("a handshake");
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]), "{address}");
    }
    let mut stream = UnixStream::connect(metrics).await.expect("the metrics socket");
    stream.write_all(b"GET /proxy/metrics HTTP/1.0\r\n\r\n").await.expect("sent");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("a response");
    assert!(response.starts_with(b"HTTP/1.0 200"), "{}", response.escape_ascii());
}
