//! Runs the commands against real etcd and, where it applies, against Cetera.

mod transfer;

use cetera_testbed::etcd::{etcd_cluster, etcd_launch, etcdutl};
use cetera_testbed::process::{self, Place};
use cetera_testbed::shell::succeed;
use cetera_testing::Options;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use std::path::Path;
use std::process::Command;

/// At the default cost, a login on a busy machine can outlast the 2 s dial timeout.
const BCRYPT_COST: &str = "4";

/// Runs a command and returns its exit code, stdout and stderr.
fn run(endpoint: &str, args: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
    let output = command.arg(format!("--endpoints={endpoint}")).args(args).output().expect("it runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.code().expect("a code"), text(output.stdout), text(output.stderr))
}

/// Runs a command that must succeed and returns its stdout.
fn ok(endpoint: &str, args: &[&str]) -> String {
    let (code, out, err) = run(endpoint, args);
    assert_eq!(code, 0, "{args:?}: {err}");
    out
}

/// Exercises users and roles. Leaves auth enabled, with the users `root:secret` and `ann:hers`.
fn users_and_roles(at: &str) {
    assert_eq!(ok(at, &["user", "add", "root:secret"]), "User root created\n");
    assert_eq!(ok(at, &["user", "add", "ann:hers"]), "User ann created\n");
    ok(at, &["role", "add", "reader"]);
    ok(at, &["role", "grant-permission", "reader", "read", "a/", "--prefix"]);
    assert_eq!(ok(at, &["user", "grant-role", "ann", "reader"]), "Role reader is granted to user ann\n");
    assert_eq!(ok(at, &["auth", "enable"]), "Authentication Enabled\n");

    assert_eq!(run(at, &["--user=ann:wrong", "get", "a/1"]).0, 2);
    assert_eq!(run(at, &["--user=ann:hers", "put", "a/1", "x"]).0, 1);
    assert_eq!(ok(at, &["--user=ann:hers", "get", "a/1"]), "");
    let detail = ok(at, &["--user=root:secret", "user", "get", "ann", "--detail"]);
    assert_eq!(detail, "User: ann\n\nRole reader\nKV Read:\n\t[a/, a0) (prefix a/)\nKV Write:\n");
    let (code, _, err) = run(at, &["--user=root:secret", "-w", "fields", "user", "get", "ann"]);
    assert_eq!((code, err.as_str()), (4, "Error: fields not supported as output format\n"));
}

#[test]
fn users_and_roles_of_this_server() {
    let server = Options::new().flag("bcrypt-cost", BCRYPT_COST).start().expect("a server");
    users_and_roles(server.endpoint());
    assert_eq!(ok(server.endpoint(), &["--user=root:secret", "auth", "disable"]), "Authentication Disabled\n");
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn users_roles_and_a_snapshot() {
    let etcd = etcd_cluster(1, &[&format!("--bcrypt-cost={BCRYPT_COST}")]);
    let at = etcd[0].address();
    users_and_roles(at);
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("backup.db");
    let name = file.to_str().expect("text");
    assert_eq!(run(at, &["--user=ann:hers", "snapshot", "save", name]).0, 5);
    assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 0, "nothing is left of it");
    let saved = ok(at, &["--user=root:secret", "snapshot", "save", name]);
    assert!(saved.starts_with(&format!("Snapshot saved at {name}\n")), "{saved}");
    succeed(etcdutl().args(["snapshot", "status", name]));
}

/// Writes a CA certificate, and a certificate and key for 127.0.0.1.
fn certificates(folder: &Path) -> [String; 3] {
    let mut params = CertificateParams::new(Vec::new()).expect("no hosts");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("an authority");
    let params = CertificateParams::new(vec!["127.0.0.1".to_string()]).expect("an address");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &ca).expect("a certificate");
    [("ca.crt", ca.pem()), ("me.crt", certificate.pem()), ("me.key", key.serialize_pem())].map(|(name, text)| {
        let path = folder.join(name);
        std::fs::write(&path, text).expect("written");
        path.to_str().expect("text").to_string()
    })
}

/// Starts an etcd that requires client certificates. Returns it with its endpoint.
fn secure_etcd(folder: &Path, [ca, cert, key]: &[String; 3]) -> (process::Server, String) {
    let flags = ["--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key];
    let mut launch = etcd_launch(folder, Place::alone().expect("free ports")).with_flags(flags);
    launch.is_secure = true;
    (launch.start().expect("etcd starts"), launch.address())
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn tls_on_both_sides() {
    let folder = tempfile::tempdir().expect("a folder");
    let files = certificates(folder.path());
    let (_etcd, at) = secure_etcd(folder.path(), &files);
    let [ca, cert, key] = &files;
    let given = [format!("--cacert={ca}"), format!("--cert={cert}"), format!("--key={key}")];
    let [ca, cert, key] = given.each_ref().map(String::as_str);
    // The first request waits until etcd is ready.
    assert_eq!(ok(&at, &["--command-timeout=30s", ca, cert, key, "put", "a", "1"]), "OK\n");
    assert_eq!(ok(&at, &["--insecure-skip-tls-verify", cert, key, "get", "a"]), "a\n1\n");
    assert_eq!(run(&at, &["--command-timeout=1s", ca, "get", "a"]).0, 1, "etcd wants a certificate");
    let (code, _, err) = run(&at, &[ca, cert, "get", "a"]);
    assert_eq!(code, 128, "{err}");
    assert!(err.contains("KeyFile and CertFile must both be present"), "{err}");
}

/// T-28.
#[test]
fn du_reports_storage_by_prefix() {
    let server = Options::new().flag("bcrypt-cost", BCRYPT_COST).start().expect("a server");
    let at = server.endpoint();
    for key in ["/a/b/1", "/a/b/2", "/a/b/2", "/a/c", "/d/1"] {
        ok(at, &["put", key, "value"]);
    }
    ok(at, &["del", "/d/1"]);
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let lines = |args: &[&str]| ok(at, args).lines().map(words).collect::<Vec<_>>();
    // Extracts the key count, history revisions and prefix of each row.
    let summary = |args: &[&str]| -> Vec<String> {
        let rows = lines(args).into_iter().skip(1);
        rows.map(|row| format!("{} {} {}", row[1], row[3], row.last().expect("a folder"))).collect()
    };
    assert_eq!(lines(&["du"])[0], ["SIZE", "KEYS", "LIVE", "REVISIONS", "HISTORY", "PREFIX"]);
    assert_eq!(summary(&["du"]), ["3 3 /", "3 1 /a/", "0 2 /d/"]);
    assert_eq!(summary(&["du", "--depth=2", "--sort-by=prefix"]), ["3 3 /", "3 1 /a/", "2 1 /a/b/", "0 2 /d/"]);
    assert_eq!(summary(&["du", "--sort-by=REVISIONS"]), ["3 3 /", "0 2 /d/", "3 1 /a/"]);
    assert_eq!(summary(&["du", "/a/"]), ["3 1 /a/", "2 1 /a/b/"]);
    let json = ok(at, &["du", "/d", "-w", "json"]);
    assert!(json.contains(r#""total":{"name":"L2Qv","keys":0,"bytes":0,"history_revisions":2,"#), "{json}");
    assert!(ok(at, &["du", "-w", "table"]).contains("│ PREFIX │"));
    assert!(ok(at, &["du", "-w", "fields"]).contains("\"Prefix\" : \"/a/\"\n\"Depth\" : 1\n\"Keys\" : 3\n"));
    let completed = Command::new(env!("CARGO_BIN_EXE_etcdctl")).args(["__complete", "du", "--so"]).output();
    let completed = String::from_utf8(completed.expect("it runs").stdout).expect("text");
    assert!(completed.contains("--sort-by"), "{completed}");
    users_and_roles(at);
    assert_eq!(run(at, &["--user=ann:hers", "du", "a/"]).0, 0);
    let (code, _, err) = run(at, &["--user=ann:hers", "du"]);
    assert_eq!((code, err.contains("permission denied")), (1, true), "{err}");
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn du_reports_that_etcd_does_not_support_it() {
    let etcd = etcd_cluster(1, &[]);
    let (code, out, err) = run(etcd[0].address(), &["du"]);
    assert_eq!((code, out.as_str()), (1, ""), "{err}");
    assert!(err.contains("Error: this server does not support du"), "{err}");
}
