//! Who gets in, who does not and why, and files that change.

use std::path::Path;
use std::time::{Duration, Instant};

use cetera_tls::{Generated, Notice, Port, Settings, Tls};

use crate::common::{certificate, listening, load, shake_hands, silent};

fn usual() -> Settings {
    Settings { cert: certificate("usual"), key: certificate("usual"), ca: certificate("ca"), ..Settings::default() }
}

fn shows(name: &str) -> Settings {
    Settings { cert: certificate(name), key: certificate(name), ..usual() }
}

/// What the server says of a caller with this certificate.
async fn refusal(server: Settings, caller: Settings) -> String {
    let (by_server, by_client) = shake_hands(&load(server), &load(caller), "127.0.0.1").await;
    by_client.expect_err("refused");
    by_server.err().expect("refused")
}

#[tokio::test]
async fn the_caller_is_identified_by_its_certificate() {
    let (accepted, _) = shake_hands(&load(usual()), &load(shows("version-1")), "localhost").await;
    let caller = accepted.expect("good").caller.expect("asked for");
    assert_eq!((caller.common_name.as_str(), caller.dns_names.len()), ("version-1", 0));
    let open = Settings { ca: String::new(), ..usual() };
    let (accepted, _) = shake_hands(&load(open), &load(usual()), "localhost").await;
    assert_eq!(accepted.expect("good").caller, None);
}

#[tokio::test]
async fn handshake_errors_state_the_cause() {
    let nobody = Settings { ca: certificate("ca"), ..Settings::default() };
    for (server, caller, why) in [
        (usual(), nobody, "tls: client didn't provide a certificate"),
        (usual(), shows("ended"), "\"CN=ended\" expired at "),
        (usual(), shows("foreign"), "certificate signed by unknown authority: \"CN=foreign\" by \"CN=stranger\""),
        (usual(), shows("forged"), "the signature does not match the key of CN=ca"),
        (usual(), shows("for-servers"), "reissue it with extendedKeyUsage=clientAuth"),
        (
            Settings { allowed_common_names: vec!["a".into(), "b".into()], ..usual() },
            usual(),
            "the common name \"usual\" is not in the allowed list (a, b)",
        ),
        (
            Settings { allowed_hostnames: vec!["a".into()], ..usual() },
            usual(),
            "it is valid for localhost, 127.0.0.1, not for an allowed host (a)",
        ),
    ] {
        let found = refusal(server, caller).await;
        assert!(found.contains(why), "{found}");
    }
    let (by_server, by_client) = shake_hands(&load(usual()), &load(usual()), "10.0.0.1").await;
    assert_eq!(by_server.err().as_deref(), Some("remote error: tls: bad certificate"));
    let why = "tls: failed to verify certificate: x509: certificate is valid for localhost, 127.0.0.1, not 10.0.0.1";
    assert_eq!(by_client, Err(why.to_owned()));
    let localhost = load(Settings { ca: String::new(), ..shows("localhost") });
    let (_, by_client) = shake_hands(&localhost, &load(usual()), "localhost").await;
    assert!(by_client.expect_err("no SAN").contains("with a subjectAltName"));
}

/// Whoever was told of hosts by DNS alone does not believe their names.
#[tokio::test]
async fn the_expected_server_name_can_be_overridden() {
    let why = "tls: failed to verify certificate: x509: certificate is valid for localhost, 127.0.0.1, not example.com";
    for (name, answer) in [("localhost", Ok(())), ("example.com", Err(why.to_owned()))] {
        let client = load(usual());
        client.expect_server_name(name);
        let (_, by_client) = shake_hands(&load(usual()), &client, "10.0.0.1").await;
        assert_eq!(by_client, answer);
    }
}

#[tokio::test]
async fn revoked_certificates_are_rejected_in_every_crl_format() {
    for list in ["revoked.crl", "revoked.der.crl"] {
        let crl = certificate("ca").replace("ca.pem", list);
        let server = Settings { crl: crl.clone(), ..usual() };
        let found = refusal(server.clone(), shows("revoked")).await;
        assert!(found.contains("revoked: \"CN=revoked\""), "{found}");
        let (accepted, _) = shake_hands(&load(server), &load(usual()), "localhost").await;
        accepted.expect("not on the list");
    }
}

#[tokio::test]
async fn versions_and_suites_follow_the_flags() {
    let suite = |name: &str| Settings { cipher_suites: vec![name.into()], max_version: "TLS1.2".into(), ..usual() };
    let (one, other) = ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305");
    for (server, client, fits) in [
        (suite(one), suite(one), true),
        (suite(one), suite(other), false),
        (suite(one), usual(), true),
        (Settings { min_version: "TLS1.3".into(), ..usual() }, suite(one), false),
        (Settings { min_version: "TLS1.3".into(), ..usual() }, usual(), true),
    ] {
        let (accepted, _) = shake_hands(&load(server.clone()), &load(client.clone()), "localhost").await;
        assert_eq!(accepted.is_ok(), fits, "{server:?} {client:?}");
    }
}

#[tokio::test]
async fn every_key_type_signs_a_tls12_handshake() {
    for name in ["usual", "p384", "p521", "rsa", "ed25519"] {
        let tls = load(Settings { max_version: "TLS1.2".into(), ..shows(name) });
        let (by_server, by_client) = shake_hands(&tls, &tls, "127.0.0.1").await;
        assert_eq!((by_server.err(), by_client), (None, Ok(())), "{name}");
    }
}

/// An authority and one certificate of it, in files.
struct Authority(rcgen::CertifiedIssuer<'static, rcgen::KeyPair>);

impl Authority {
    fn new(name: &str) -> Authority {
        let mut params = rcgen::CertificateParams::new(Vec::new()).expect("no names");
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = rcgen::KeyPair::generate().expect("a key");
        Authority(rcgen::CertifiedIssuer::self_signed(params, key).expect("signed"))
    }

    /// Certificate and key.
    fn sign(&self) -> (String, String) {
        let key = rcgen::KeyPair::generate().expect("a key");
        let params = rcgen::CertificateParams::new(vec!["localhost".into()]).expect("a name");
        (params.signed_by(&key, &self.0).expect("signed").pem(), key.serialize_pem())
    }
}

/// Shakes hands until both agree or do not.
async fn wait_for(server: &Tls, client: &Tls, good: bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let (by_server, by_client) = shake_hands(server, client, "localhost").await;
        if (by_server.is_ok() && by_client.is_ok()) == good {
            return;
        }
        assert!(Instant::now() < deadline, "{:?} {by_client:?}", by_server.err());
    }
}

#[tokio::test]
async fn replaced_files_apply_to_new_connections() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let write = |name: &str, text: &str| std::fs::write(path(name), text).expect("written");
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let of_old = old.sign();
    for (name, text) in [("ca", &old.0.pem()), ("cert", &of_old.0), ("key", &of_old.1)] {
        write(name, text);
    }
    let files = Settings { cert: path("cert"), key: path("key"), ca: path("ca"), ..Settings::default() };
    let (say, heard) = listening();
    let server = Tls::load(files, say).expect("good files");
    let caller = |authority: &Authority, name: &str| {
        let (cert, key) = authority.sign();
        write(name, &format!("{cert}{key}"));
        write(&format!("{name}-ca"), &format!("{}{}", old.0.pem(), new.0.pem()));
        load(Settings { cert: path(name), key: path(name), ca: path(&format!("{name}-ca")), ..Settings::default() })
    };
    let (with_old, with_new) = (caller(&old, "one"), caller(&new, "two"));
    wait_for(&server, &with_old, true).await;
    wait_for(&server, &with_new, false).await;
    // A new authority beside the old one.
    write("ca", &format!("{}{}", new.0.pem(), old.0.pem()));
    wait_for(&server, &with_new, true).await;
    // Half of a new pair changes nothing, and is told once.
    let of_new = new.sign();
    write("cert", &of_new.0);
    let kept = |notice: &Notice| matches!(notice, Notice::KeptOld(why) if why.contains("does not match"));
    let deadline = Instant::now() + Duration::from_secs(60);
    while !heard.lock().expect("whole").iter().any(kept) {
        assert!(Instant::now() < deadline, "nobody is told");
        wait_for(&server, &with_old, true).await;
    }
    write("key", &of_new.1);
    // The old authority goes: its certificates are refused, and the server shows the new one.
    write("ca", &new.0.pem());
    wait_for(&server, &with_old, false).await;
    write("two-ca", &new.0.pem());
    wait_for(&server, &with_new, true).await;
    assert_eq!(heard.lock().expect("whole").iter().filter(|notice| kept(notice)).count(), 1);
}

#[tokio::test]
async fn a_certificate_is_generated_once_and_reused() {
    let dir = tempfile::tempdir().expect("a directory");
    let fixtures = dir.path().join("fixtures/client");
    let generated = |years| Generated { dir: fixtures.clone(), hosts: vec!["127.0.0.1".into()], years };
    let settings = || Settings { generated: Some(generated(1)), ..Settings::default() };
    let first = load(settings());
    assert!(!fixtures.exists(), "the data directory is not there yet");
    first.keep_generated().expect("written");
    let read = || std::fs::read(fixtures.join("cert.pem")).expect("kept");
    let kept = read();
    let key = rcgen::KeyPair::from_pem(&std::fs::read_to_string(fixtures.join("key.pem")).expect("a file"));
    assert_eq!(key.expect("a key").algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    let again = load(settings());
    again.keep_generated().expect("nothing to do");
    assert_eq!(read(), kept);
    // Clients name it as their authority.
    let client = load(Settings { ca: fixtures.join("cert.pem").to_string_lossy().into_owned(), ..Settings::default() });
    for server in [first, again] {
        let (by_server, by_client) = shake_hands(&server, &client, "127.0.0.1").await;
        assert_eq!((by_server.err(), by_client), (None, Ok(())));
    }
    // Members take each other's unseen.
    let member = |name: &str| {
        let made = Generated { dir: dir.path().join(name), ..generated(1) };
        load(Settings { port: Port::Peer, generated: Some(made), ..Settings::default() })
    };
    let (by_server, by_client) = shake_hands(&member("a"), &member("b"), "10.0.0.7").await;
    assert_eq!((by_server.err(), by_client), (None, Ok(())));
    let never = Settings { generated: Some(Generated { dir: dir.path().join("c"), ..generated(0) }), ..settings() };
    Tls::load(never, silent()).expect_err("ends at once");
}

#[tokio::test]
async fn a_generated_certificate_is_served_until_it_expires_and_its_successor_is_known() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, key) = (|name: &str| dir.path().join(name), rcgen::KeyPair::generate().expect("a key"));
    let read = |name: &str| std::fs::read_to_string(path(name)).expect("a file");
    std::fs::write(path("key.pem"), key.serialize_pem()).expect("written");
    let start = |seconds_left| {
        let mut params = rcgen::CertificateParams::new(vec!["127.0.0.1".into()]).expect("a host");
        params.not_after = (std::time::SystemTime::now() + Duration::from_secs(seconds_left)).into();
        let pem = params.self_signed(&key).expect("a certificate").pem();
        std::fs::write(path("cert.pem"), &pem).expect("written");
        let generated = Generated { dir: dir.path().to_owned(), hosts: vec!["127.0.0.1".into()], years: 1 };
        (load(Settings { generated: Some(generated), ..Settings::default() }), pem)
    };
    let (server, current) = start(25 * 24 * 3600);
    assert!(server.expiries()[0].is_soon);
    assert_eq!(read("cert.pem"), current);

    let next = read("next.pem");
    let ((server, _), started) = (start(2), Instant::now());
    while server.expiries()[0].is_soon {
        assert!(started.elapsed() < Duration::from_secs(60), "the certificate is not replaced");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(read("cert.pem"), next);
    let client = load(Settings { ca: path("next.pem").display().to_string(), ..Settings::default() });
    assert_eq!(shake_hands(&server, &client, "127.0.0.1").await.1, Ok(()));
}

#[test]
fn unusable_files_are_reported_with_a_fix() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let file = |name: &str, text: &str| {
        std::fs::write(path(name), text).expect("written");
        path(name)
    };
    let text = std::fs::read_to_string(certificate("usual")).expect("there");
    let (cert, key) = text.split_at(text.find("-----BEGIN PRIVATE").expect("a key"));
    let locked = key.replace("PRIVATE", "ENCRYPTED PRIVATE");
    let with = |cert: String, key: String| Settings { cert, key, ..Settings::default() };
    let (cert, key) = (file("cert", cert), file("key", key));
    for (settings, why) in [
        (with(path("none"), key.clone()), format!("--cert-file: {}: No such file or directory", path("none"))),
        (Settings { port: Port::Peer, ..with(cert.clone(), path("none")) }, "--peer-key-file: ".to_owned()),
        (Settings { ca: path("none"), ..usual() }, "; check the path and its permissions".to_owned()),
        (with(key.clone(), key.clone()), format!("{key}: no certificate found")),
        (with(cert.clone(), cert.clone()), "are the certificate and key files swapped?".to_owned()),
        (with(cert.clone(), certificate("rsa")), "private key does not match the certificate in".to_owned()),
        (with(cert.clone(), file("locked", &locked)), "the private key is encrypted".to_owned()),
        (with(cert.clone(), String::new()), format!("[key: , cert: {cert}]: add --key-file")),
        (
            with(file("cut", &text[..200]), key.clone()),
            "line 1: the certificate has no end marker; is the file truncated?".into(),
        ),
        (Settings { crl: cert.clone(), ..usual() }, "no certificate revocation list found".to_owned()),
        (Settings { client_cert: cert.clone(), ..usual() }, "add --client-key-file".to_owned()),
        (
            Settings { allowed_hostnames: vec!["a".into()], allowed_common_names: vec!["b".into()], ..usual() },
            "AllowedCNs and AllowedHostnames are mutually exclusive (cns=[\"b\"], hostnames=[\"a\"])".to_owned(),
        ),
    ] {
        let found = Tls::load(settings, silent()).expect_err(&why);
        assert!(found.contains(&why), "{found}");
    }
    assert!(Path::new(&cert).exists());
}

#[test]
fn an_expired_certificate_is_reported() {
    let (say, heard) = listening();
    Tls::load(shows("ended"), say).expect("it may be replaced while we run");
    let heard = heard.lock().expect("whole");
    assert!(matches!(&heard[..], [Notice::Ends { past: true, .. }]), "{heard:?}");
}
