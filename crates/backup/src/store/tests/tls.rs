//! Tests which certificates of a store are trusted.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use StoreErrorKind::Unavailable;
use cetera_pki::{KeyPair, Source};
use cetera_testbed::s3::S3Double;
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, ServerConnection, StreamOwned, SupportedProtocolVersion};

use super::mock::response;
use super::*;

fn fixture(name: &str) -> String {
    format!("{}/../tls/tests/certificates/{name}.pem", env!("CARGO_MANIFEST_DIR"))
}

/// Sends a request to `host`, which presents `certificate`.
fn request(
    certificate: &str,
    bundle: &str,
    host: &str,
    tls: &'static SupportedProtocolVersion,
) -> Result<(), StoreError> {
    let source = Source::file(fixture(certificate));
    let config = ServerConfig::builder_with_provider(cetera_pki::provider().into()).with_protocol_versions(&[tls]);
    let resolver = KeyPair::load(&source, &source).unwrap().resolver();
    let config = Arc::new(config.unwrap().with_no_client_auth().with_cert_resolver(resolver));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("s3://bucket?endpoint=https://{host}:{}", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                stream.write_all(response(204, "").as_bytes()).unwrap();
            }
        }
    });
    let ([id, secret], bundle) = (S3Double::CREDENTIALS, fixture(bundle));
    client(&url, Access::Write, &[id, secret, ("AWS_CA_BUNDLE", &bundle)], TIMEOUT).unwrap().delete("a")
}

#[test]
fn the_bundle_may_hold_a_ca_or_a_self_signed_certificate() {
    for version in [&TLS12, &TLS13] {
        request("usual", "ca", "127.0.0.1", version).unwrap();
        request("own", "own.ca", "127.0.0.1", version).unwrap();
    }
}

#[test]
fn an_untrusted_certificate_is_refused_with_the_reason() {
    for (certificate, bundle, host, cause) in [
        ("own", "ca", "127.0.0.1", "set AWS_CA_BUNDLE"),
        ("forged", "ca", "127.0.0.1", "TLS failed"),
        ("ended", "ca", "127.0.0.1", "expired"),
        ("own", "own.ca", "other.localhost", "not other.localhost"),
    ] {
        assert_fails(request(certificate, bundle, host, &TLS13), Unavailable, cause);
    }
}
