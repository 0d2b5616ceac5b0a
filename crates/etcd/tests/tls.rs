//! TLS: whom the client trusts, whom it says it is, and files that change while it runs.

use crate::mock::{Answers, Reply, framed, serve_tls};
use cetera_etcd::raw::proto::etcdserverpb::RangeResponse;
use cetera_etcd::{Client, Error, Tls};
use cetera_testing::Options;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(Vec::new()).expect("no hosts");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate")
}

/// A certificate for 127.0.0.1 with its key, as PEM.
fn signed(by: &Authority, change: impl FnOnce(&mut CertificateParams)) -> (String, String) {
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_string()]).expect("an address");
    change(&mut params);
    let key = KeyPair::generate().expect("a key");
    (params.signed_by(&key, by).expect("a certificate").pem(), key.serialize_pem())
}

/// What a server shows; with `callers` it wants a certificate of theirs.
fn server((certificate, key): &(String, String), callers: Option<&Authority>) -> Arc<ServerConfig> {
    let provider = Arc::new(cetera_pki::provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.expect("versions");
    let builder = match callers {
        None => builder.with_no_client_auth(),
        Some(authority) => {
            let mut roots = RootCertStore::empty();
            roots.add(authority.der().clone()).expect("a root");
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
            builder.with_client_cert_verifier(verifier.expect("a verifier"))
        }
    };
    let chain = tokio_rustls::rustls::pki_types::CertificateDer::pem_slice_iter(certificate.as_bytes());
    let chain = chain.collect::<Result<_, _>>().expect("PEM");
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("PEM");
    let mut config = builder.with_single_cert(chain, key).expect("a pair");
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

fn answers() -> Answers {
    Arc::new(|_, _| Reply::Message(framed(&RangeResponse::default())))
}

/// The outcome of one read from a server that shows `config`.
async fn read(config: Arc<ServerConfig>, tls: Tls) -> Result<(), Error> {
    let (address, serving) = serve_tls(answers(), move || Some(Arc::clone(&config))).await;
    let client =
        Client::builder(format!("https://{address}")).tls(tls).dial_timeout(Duration::from_secs(10)).build()?;
    let read = client.get("a").await.map(drop);
    serving.abort();
    read
}

fn cause(read: Result<(), Error>) -> String {
    match read {
        Err(Error::Unreachable { cause }) => cause,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn servers_with_a_trusted_ca_are_accepted_and_others_are_reported() {
    let (ours, theirs) = (authority("one"), authority("two"));
    let tls = || Tls::new().ca_pem(ours.pem());
    assert_eq!(read(server(&signed(&ours, |_| ()), None), tls()).await, Ok(()));
    assert!(cause(read(server(&signed(&theirs, |_| ()), None), tls()).await).contains("unknown authority"));
    let expired = signed(&ours, |params| params.not_after = date_time_ymd(2020, 1, 1));
    assert!(cause(read(server(&expired, None), tls()).await).contains("expired"));
    let elsewhere = |params: &mut CertificateParams| {
        params.subject_alt_names = vec![rcgen::SanType::DnsName("etcd-7".try_into().expect("a name"))];
    };
    let elsewhere = signed(&ours, elsewhere);
    assert!(cause(read(server(&elsewhere, None), tls()).await).contains("valid for etcd-7, not 127.0.0.1"));
    assert_eq!(read(server(&elsewhere, None), tls().server_name("etcd-7")).await, Ok(()));
    assert_eq!(read(server(&elsewhere, None), Tls::new().danger_accept_any_certificate()).await, Ok(()));
}

#[tokio::test]
async fn a_program_supplies_its_own_rustls_configuration() {
    let (ours, theirs) = (authority("one"), authority("two"));
    let (mut roots, (certificate, key)) = (RootCertStore::empty(), signed(&ours, |_| ()));
    roots.add(ours.der().clone()).expect("a root");
    let chain = vec![PemObject::from_pem_slice(certificate.as_bytes()).expect("PEM")];
    let config = cetera_etcd::rustls::ClientConfig::builder_with_provider(Arc::new(cetera_pki::provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("PEM"));
    let tls = Tls::from_rustls(config.expect("a pair"));
    let trusted = || server(&signed(&ours, |_| ()), Some(&ours));
    assert_eq!(read(trusted(), tls.clone()).await, Ok(()));
    assert!(cause(read(server(&signed(&theirs, |_| ()), None), tls.clone()).await).contains("UnknownIssuer"));
    assert!(cause(read(trusted(), tls.clone().server_name("etcd-7")).await).contains("etcd-7"));
    for invalid in [tls.clone().ca_pem(ours.pem()), tls.clone().danger_accept_any_certificate(), tls.server_name("")] {
        assert!(matches!(read(trusted(), invalid).await, Err(Error::Invalid(_))));
    }
}

#[tokio::test]
async fn a_self_signed_certificate_can_be_its_own_ca() {
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_string()]).expect("an address");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let pair = (params.self_signed(&key).expect("a certificate").pem(), key.serialize_pem());
    assert_eq!(read(server(&pair, None), Tls::new().ca_pem(&pair.0)).await, Ok(()));
    let other = authority("one");
    assert!(cause(read(server(&pair, None), Tls::new().ca_pem(other.pem())).await).contains("TLS"));
}

/// etcd 3.7 accepts such a certificate, although Go 1.27 does not.
#[tokio::test]
async fn an_ipv4_mapped_alternative_name_matches_its_ipv4_address() {
    let ours = authority("one");
    let mapped = rcgen::SanType::IpAddress("::ffff:127.0.0.1".parse().expect("an address"));
    let pair = signed(&ours, |params| params.subject_alt_names = vec![mapped]);
    assert_eq!(read(server(&pair, None), Tls::new().ca_pem(ours.pem())).await, Ok(()));
}

#[tokio::test]
async fn the_client_certificate_is_sent_on_request() {
    let ours = authority("one");
    let (config, mine) = (server(&signed(&ours, |_| ()), Some(&ours)), signed(&ours, |_| ()));
    let tls = || Tls::new().ca_pem(ours.pem());
    assert_eq!(read(Arc::clone(&config), tls().identity_pem(&mine.0, &mine.1)).await, Ok(()));
    assert!(read(config, tls()).await.is_err());
}

#[tokio::test]
async fn changed_files_apply_to_the_next_connection() {
    let folder = tempfile::tempdir().expect("a folder");
    let ca = folder.path().join("ca.crt");
    let (old, new) = (authority("one"), authority("two"));
    let shown = Arc::new(Mutex::new(server(&signed(&old, |_| ()), None)));
    let config = Arc::clone(&shown);
    let (address, _) = serve_tls(
        Arc::new(|path, _| match path {
            "/etcdserverpb.KV/Put" => Reply::Closed,
            _ => Reply::Message(framed(&RangeResponse::default())),
        }),
        move || Some(Arc::clone(&config.lock().expect("whole"))),
    )
    .await;
    // As an editor on Windows saves it.
    let saved = |authority: &Authority| format!("\u{feff}our authority\r\n{}", authority.pem().replace('\n', "\r\n"));
    std::fs::write(&ca, saved(&old)).expect("written");
    let client = Client::builder(format!("https://{address}")).tls(Tls::new().ca_file(&ca)).build().expect("a client");
    client.get("a").await.expect("trusted");
    std::fs::write(&ca, saved(&new)).expect("written");
    *shown.lock().expect("whole") = server(&signed(&new, |_| ()), None);
    client.put("a", "b").await.expect_err("the server closes the connection");
    client.get("a").await.expect("trusted again");
}

#[tokio::test]
async fn a_half_rotated_identity_leaves_the_previous_one_in_use() {
    let folder = tempfile::tempdir().expect("a folder");
    let (certificate, key) = (folder.path().join("client.crt"), folder.path().join("client.key"));
    let (old, new) = (authority("one"), authority("two"));
    let accepting = |callers| server(&signed(&old, |_| ()), Some(callers));
    let (before, after) = (signed(&old, |_| ()), signed(&new, |_| ()));
    std::fs::write(&certificate, before.0).expect("written");
    std::fs::write(&key, before.1).expect("written");
    let tls = Tls::new().ca_pem(old.pem()).identity_files(&certificate, &key);
    assert_eq!(read(accepting(&old), tls.clone()).await, Ok(()));
    std::fs::write(&certificate, after.0).expect("written");
    assert_eq!(read(accepting(&old), tls.clone()).await, Ok(()));
    std::fs::write(&key, after.1).expect("written");
    assert_eq!(read(accepting(&new), tls).await, Ok(()));
}

#[tokio::test]
async fn a_root_must_be_a_valid_ca() {
    for (is_ca, year, why) in [
        (IsCa::Ca(BasicConstraints::Unconstrained), 2020, "expired"),
        (IsCa::ExplicitNoCa, 3000, "not allowed to sign"),
    ] {
        let mut params = CertificateParams::new(Vec::new()).expect("no hosts");
        (params.is_ca, params.not_after) = (is_ca, date_time_ymd(year, 1, 1));
        let root = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate");
        let cause = cause(read(server(&signed(&root, |_| ()), None), Tls::new().ca_pem(root.pem())).await);
        assert!(cause.contains(why), "{cause}");
    }
}

#[test]
fn invalid_files_are_named_when_the_client_is_built() {
    let folder = tempfile::tempdir().expect("a folder");
    let build = |tls: Tls| match Client::builder("https://a").tls(tls).build() {
        Err(Error::Invalid(reason)) => reason,
        other => panic!("{other:?}"),
    };
    let (missing, empty) = (folder.path().join("missing.crt"), folder.path().join("empty.crt"));
    std::fs::write(&empty, "").expect("written");
    assert!(build(Tls::new().ca_file(missing)).contains("missing.crt: No such file"));
    assert!(build(Tls::new().ca_file(&empty)).contains("empty.crt: no certificate found"));
    let ours = authority("one");
    let (mine, other) = (signed(&ours, |_| ()), signed(&ours, |_| ()));
    let tls = Tls::new().ca_pem(ours.pem());
    assert!(build(tls.clone().identity_pem(&mine.0, "no key")).contains("no private key found"));
    assert!(build(tls.identity_pem(&mine.0, &other.1)).contains("match"));
}

#[tokio::test]
async fn password_authentication_works_over_tls() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let ours = authority("one");
    let (certificate, key) = signed(&ours, |_| ());
    std::fs::write(path("server.crt"), certificate).expect("written");
    std::fs::write(path("server.key"), key).expect("written");
    let options = Options::new().flag("cert-file", path("server.crt")).flag("key-file", path("server.key"));
    let server = options.start().expect("a server");
    let connect = |password: &str| {
        let client = Client::builder(server.endpoint()).tls(Tls::new().ca_pem(ours.pem())).user("root", password);
        client.build().expect("a client")
    };
    let auth = connect("secret").auth();
    auth.add_user("root", "secret").await.expect("added");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");
    connect("secret").put("a", "b").await.expect("the password is right");
    assert_eq!(connect("wrong").put("a", "b").await, Err(Error::AuthFailed));
    let plain = Client::builder(format!("http://{}", server.endpoint())).dial_timeout(Duration::from_millis(200));
    assert!(matches!(plain.build().expect("a client").get("a").await, Err(Error::Unreachable { .. })));
}

#[tokio::test]
async fn a_plaintext_server_is_reported_as_not_using_tls() {
    let server = Options::new().start().expect("a server");
    let endpoint = format!("https://{}", server.endpoint());
    let client = Client::builder(endpoint).tls(Tls::new().danger_accept_any_certificate()).build().expect("a client");
    assert!(cause(client.get("a").await.map(drop)).contains("does not use TLS"));
}
