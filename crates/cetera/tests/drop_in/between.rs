//! Runs `etcd gateway` and `etcd grpc-proxy` with etcd's flags, and uses them with `etcdctl` while members restart.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use cetera_testbed::etcd::etcd_program;
use cetera_testbed::process::{Server, await_ready, free_address, notify_socket};
use cetera_testbed::shell::run;
use cetera_testbed::{Cluster, Member};

struct Proxy {
    _process: Server,
    address: String,
}

/// Starts `etcd COMMAND start`, and waits until it serves.
fn proxy(dir: &Path, command: &str, endpoints: &str, flags: &[&str]) -> Proxy {
    let address = free_address();
    let [path, log] = ["notify", "log"].map(|extension| dir.join(format!("{address}.{extension}")));
    let (systemd, mut proxy) = (notify_socket(&path), Command::new(dir.join("etcd")));
    proxy.args([command, "start", "--listen-addr", &address, "--endpoints", endpoints]).args(flags);
    proxy.env("NOTIFY_SOCKET", &path).env("SSL_CERT_FILE", dir.join("system.pem"));
    let process = Server::spawn(&mut proxy, &log).expect("the program runs");
    await_ready(&systemd).unwrap_or_else(|error| panic!("{error}: {}", process.log()));
    Proxy { _process: process, address }
}

#[test]
fn etcdctl_works_through_both_proxies_while_members_are_killed() {
    let dir = tempfile::tempdir().expect("a directory");
    use_proxies_while_members_restart(dir.path(), &super::link(dir.path(), "etcdctl"));
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn stock_etcdctl_works_through_both_proxies_while_members_restart() {
    use_proxies_while_members_restart(tempfile::tempdir().expect("a directory").path(), &etcd_program("etcdctl"));
}

fn use_proxies_while_members_restart(dir: &Path, etcdctl: &Path) {
    let ctl = |endpoint: &str, arguments: &[&str]| {
        run(Command::new(etcdctl).args(["--command-timeout", "10s", "--endpoints", endpoint]).args(arguments))
    };
    let cluster = Cluster::start(super::link(dir, "etcd"), 3, &[]);
    let endpoints = cluster.endpoints().join(",");
    let gateway = proxy(dir, "gateway", &endpoints, &["--retry-delay=100ms"]);
    let grpc = proxy(dir, "grpc-proxy", &endpoints, &["--namespace=app/"]);
    for (at, member) in cluster.iter().enumerate() {
        member.kill();
        // A write that is forwarded to the killed leader has an unknown outcome, which no proxy may retry.
        cluster.settle();
        let value = at.to_string();
        assert_eq!(ctl(&grpc.address, &["put", "k", &value]).as_deref(), Ok("OK\n"));
        assert_eq!(ctl(&grpc.address, &["get", "k"]), Ok(format!("k\n{value}\n")));
        assert_eq!(ctl(&gateway.address, &["get", "app/k"]), Ok(format!("app/k\n{value}\n")));
        member.start();
        cluster.settle();
    }
}

/// PX-5.
#[test]
fn metrics_use_the_tls_settings_of_the_grpc_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let file = |name: &str, text: String| {
        std::fs::write(dir.join(name), text).expect("written");
        dir.join(name).display().to_string()
    };
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().expect("a key");
    let pem = params.self_signed(&key).expect("a certificate").pem();
    let (certificate, key) = (file("member.pem", pem.clone()), file("member-key.pem", key.serialize_pem()));
    let mut member = Member::alone(super::link(dir, "etcd"), "m", &[]);
    member.launch.flags = vec![format!("--cert-file={certificate}"), format!("--key-file={key}")];
    member.launch.is_secure = true;
    let launch = &member.start().await_ready().launch;

    let metrics = |endpoint: &str, flags: &[&str]| {
        let proxy = proxy(dir, "grpc-proxy", endpoint, flags);
        let mut stream = TcpStream::connect(&proxy.address).expect("it listens");
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").expect("sent");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("text");
        page.contains("\netcd_server_has_leader ")
    };
    assert!(metrics(&launch.address(), &["--cacert", &certificate]));
    assert!(metrics(&launch.place.client, &["--cacert", &certificate]));
    assert!(metrics(&launch.address(), &["--insecure-skip-tls-verify"]));
    assert!(metrics(&launch.place.client, &["--insecure-skip-tls-verify"]));
    assert!(!metrics(&launch.address(), &[]), "the member's certificate is not trusted");
    file("system.pem", pem);
    assert!(metrics(&launch.address(), &[]), "the system's CAs verify the member");
}

#[test]
fn invalid_proxy_arguments_fail_as_in_etcd() {
    let dir = tempfile::tempdir().expect("a directory");
    let etcd = super::link(dir.path(), "etcd");
    let said = |arguments: &[&str]| {
        let output = Command::new(&etcd).args(arguments).output().expect("the program runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    for (arguments, text) in [
        (&["gateway", "start", "--fly"][..], "unknown flag: --fly"),
        (&["gateway", "start", "--endpoints=a"], "error parsing endpoint \"a\""),
        (
            &["gateway", "start", "--listen-addr=127.0.0.1:1", "--endpoints=127.0.0.1:1"],
            "should not resolve to the gateway",
        ),
        (&["grpc-proxy", "start", "--resolver-prefix=x"], "invalid resolver-ttl 0"),
        (&["grpc-proxy", "start", "--resolver-ttl=5"], "invalid resolver-prefix"),
    ] {
        let (code, error) = said(arguments);
        assert!(code == Some(1) && error.contains(text), "{arguments:?}: {code:?} {error}");
    }
}
