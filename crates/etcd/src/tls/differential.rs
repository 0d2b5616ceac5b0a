//! Checks that the server and the client give the verdict of Go's `crypto/x509` on generated certificate chains.
//!
//! `conformance/go/chains` generates the chains. Each one is presented, unchanged, in a real handshake with each side.
//! Set `CHAINS_SEED` and `CHAINS_COUNT` to try other chains.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use cetera_pki::verify::Check;
use cetera_tls::{Acceptor, Settings};
use serde_json::Value;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::Tls;

const BUFFER_BYTES: usize = 256 << 10;

#[test]
#[ignore = "needs Go"]
fn generated_chains_get_the_same_verdict_as_in_go() {
    let setting = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let count: usize = setting("CHAINS_COUNT", "5000").parse().expect("a number");
    let mut generator = Command::new("go")
        .args(["run", "./chains", "-seed", &setting("CHAINS_SEED", "1"), "-count", &count.to_string()])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../conformance/go"))
        .stdout(Stdio::piped())
        .spawn()
        .expect("Go is installed");
    let lines = Mutex::new(BufReader::new(generator.stdout.take().expect("a pipe")).lines());
    let next = || lines.lock().expect("not poisoned").next().map(|line| line.expect("a line"));
    let tallies = Mutex::new([Tally::default(); 2]);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
            let work = compare(std::iter::from_fn(next), &tallies);
            scope.spawn(move || runtime.block_on(work));
        }
    });
    assert!(generator.wait().expect("a child").success());
    let [server, client] = tallies.into_inner().expect("not poisoned");
    println!("server: {server:?}\nclient: {client:?}");
    for Tally { accepted, rejected, mismatches } in [server, client] {
        assert_eq!((mismatches, accepted + rejected), (0, count));
        assert!(accepted.min(rejected) > count / 4, "the verdicts are not mixed");
    }
}

#[derive(Copy, Clone, Debug, Default)]
struct Tally {
    accepted: usize,
    rejected: usize,
    mismatches: usize,
}

/// Runs each case against the server and the client, and prints those whose verdict differs from Go's.
async fn compare(cases: impl Iterator<Item = String>, tallies: &Mutex<[Tally; 2]>) {
    let dir = tempfile::tempdir().expect("a directory");
    let own = rcgen::generate_simple_self_signed([]).expect("a certificate");
    std::fs::write(dir.path().join("own"), own.cert.pem() + &own.signing_key.serialize_pem()).expect("written");
    for line in cases {
        let case: Value = serde_json::from_str(&line).expect("JSON");
        let field = |name: &str| case[name].as_str().expect(name);
        let presented = presented(field("Chain"), field("Key"));
        let verdicts = [
            ("AsClient", server_verdict(dir.path(), field("Roots"), Arc::clone(&presented)).await),
            ("AsServer", client_verdict(field("Roots"), field("Host"), presented).await),
        ];
        for (tally, (role, ours)) in tallies.lock().expect("not poisoned").iter_mut().zip(verdicts) {
            match (field(role).is_empty(), &ours) {
                (true, Ok(())) => tally.accepted += 1,
                (false, Err(_)) => tally.rejected += 1,
                _ => {
                    tally.mismatches += 1;
                    println!("{role}: Go says {:?}, but Cetera says {ours:?} for {line}", field(role));
                }
            }
        }
    }
}

/// Builds an identity without the loader, which would reorder the chain.
fn presented(chain: &str, key: &str) -> Arc<SingleCertAndKey> {
    let chain = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>().expect("PEM");
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("PEM");
    let key = cetera_pki::provider().key_provider.load_private_key(key).expect("a key");
    Arc::new(CertifiedKey::new(chain, key).into())
}

/// Presents a chain to a server whose `--trusted-ca-file` holds `roots`.
async fn server_verdict(dir: &Path, roots: &str, presented: Arc<SingleCertAndKey>) -> Result<(), String> {
    let path = |name: &str| dir.join(name).display().to_string();
    std::fs::write(path("roots"), roots).expect("written");
    let settings = Settings { cert: path("own"), key: path("own"), ca: path("roots"), ..Settings::default() };
    let server = Acceptor::new(cetera_tls::Tls::load(settings, Arc::new(|_| {})).expect("valid files"));
    let builder = ClientConfig::builder_with_provider(cetera_pki::provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("supported versions");
    let (name, mut config) = Check::of_server(None, "server").client_config(builder, None);
    config.client_auth_cert_resolver = presented;
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let client = TlsConnector::from(Arc::new(config));
    tokio::join!(server.accept(far, None), client.connect(name, near)).0.map(drop)
}

/// Presents a chain to a client that trusts `roots` and has dialed `host`.
async fn client_verdict(roots: &str, host: &str, presented: Arc<SingleCertAndKey>) -> Result<(), String> {
    let builder = ServerConfig::builder_with_provider(cetera_pki::provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("supported versions");
    let server = TlsAcceptor::from(Arc::new(builder.with_no_client_auth().with_cert_resolver(presented)));
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let client = Tls::new().ca_pem(roots);
    tokio::join!(client.negotiate(host, near, b"h2"), server.accept(far))
        .0
        .map(drop)
        .map_err(|error| format!("{error:?}"))
}
