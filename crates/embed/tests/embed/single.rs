//! Tests a member outside a cluster.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use cetera_embed::{Client, Error, Options};
use cetera_testbed::process::free_address;
use tempfile::tempdir;
use tokio::io::AsyncReadExt as _;

use crate::{get, put, soon, start};

#[tokio::test]
async fn data_and_clients_survive_a_restart() {
    let dir = tempdir().unwrap();
    let options = Options::new(dir.path().join("not/there/yet"));
    // Spawning checks that the futures are `Send`.
    let member = soon(tokio::spawn(options.clone().start())).await.unwrap().unwrap();
    let client = member.client();
    client.put("a", "1").await.unwrap();
    soon(tokio::spawn(member.shutdown())).await.unwrap().unwrap();

    let member = start(&options).await;
    assert_eq!(get(&member.client(), "a").await.as_deref(), Some("1"));
    assert_eq!(get(&client, "a").await.as_deref(), Some("1"));
}

#[tokio::test]
async fn dropping_a_member_keeps_its_data_and_frees_its_port_and_directory() {
    let (dir, address) = (tempdir().unwrap(), free_address());
    let options = Options::new(&dir).client_url(format!("http://{address}"));
    let member = start(&options).await;
    put(&Client::new(&address).unwrap(), "a", "1").await;
    drop(member);
    TcpStream::connect(&address).unwrap_err();

    let member = start(&options).await;
    assert_eq!(get(&member.client(), "a").await.as_deref(), Some("1"));
}

#[tokio::test]
async fn a_data_directory_in_use_is_reported_and_its_member_is_unaffected() {
    let dir = tempdir().unwrap();
    let first = start(&Options::new(&dir)).await;
    let error = soon(Options::new(&dir).start()).await.unwrap_err();
    assert!(matches!(&error, Error::Failed(reason) if reason.contains("is using this data directory")), "{error}");
    // A new connection shows that the socket is still there.
    put(&Client::new(first.endpoint()).unwrap(), "a", "1").await;
}

#[tokio::test]
async fn a_port_in_use_is_reported() {
    let (dir, address) = (tempdir().unwrap(), free_address());
    let url = format!("http://{address}");
    let with_client_port = Options::new(dir.path().join("a")).client_url(&url);
    let with_peer_port = Options::new(dir.path().join("b")).cluster("m", format!("m={url}"));
    for options in [with_client_port, with_peer_port] {
        let listener = TcpListener::bind(&address).unwrap();
        let error = soon(options.clone().start()).await.unwrap_err();
        assert!(matches!(&error, Error::Failed(reason) if reason.contains(&address)), "{error}");
        drop(listener);
        soon(start(&options).await.shutdown()).await.unwrap();
    }
}

#[tokio::test]
async fn invalid_options_are_rejected_before_anything_is_created() {
    let dir = tempdir().unwrap();
    let options = || Options::new(dir.path().join("data"));
    for (options, expected) in [
        (Options::new(""), "invalid data directory"),
        (options().flag("data-dir", "other"), "pass the directory to Options::new"),
        (options().flag("-data-dir", "other"), "start with a dash"),
        (options().flag("config-file", "etcd.yaml"), "--config-file cannot be set"),
        (options().flag("log-outputs", "stderr"), "tracing subscriber"),
        (options().flag("help", "true"), "--help and --version cannot be used"),
        (options().flag("nonsense", "1"), "flag provided but not defined: -nonsense"),
        (options().flag("max-txn-ops", "many"), "invalid value \"many\""),
        (options().cluster("m2", "m1=http://127.0.0.1:1"), "couldn't find local name \"m2\""),
        (options().client_url("127.0.0.1:1"), "URL scheme must be"),
    ] {
        let error = soon(options.start()).await.unwrap_err();
        assert!(matches!(&error, Error::Invalid(reason) if reason.contains(expected)), "{expected}: {error}");
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}

#[tokio::test]
async fn the_socket_is_private_and_works_with_any_data_directory() {
    for name in ["data".to_owned(), "a b".to_owned(), "a,b".to_owned(), "long".repeat(40)] {
        let dir = tempdir().unwrap();
        let member = start(&Options::new(dir.path().join(&name))).await;
        put(&member.client(), "a", "1").await;
        let endpoint = member.endpoint();
        // The checks for lost data rely on every started member having a client URL.
        assert_eq!(member.client().members().await.unwrap()[0].client_urls, [endpoint.as_str()]);
        let socket_dir = Path::new(endpoint.strip_prefix("unix://").unwrap()).parent().unwrap();
        assert_eq!(fs::metadata(socket_dir).unwrap().permissions().mode() & 0o777, 0o700, "{name}");
        soon(member.shutdown()).await.unwrap();
        assert!(!socket_dir.exists(), "{name}");
    }
}

#[tokio::test]
async fn a_lost_data_directory_is_reported_and_the_data_can_be_saved() {
    let dir = tempdir().unwrap();
    let data_dir = dir.path().join("data");
    let member = start(&Options::new(&data_dir)).await;
    put(&member.client(), "a", "1").await;
    fs::rename(&data_dir, dir.path().join("moved")).unwrap();

    let error = soon(member.failed()).await;
    assert!(matches!(&error, Error::Failed(reason) if reason.contains("save a snapshot")), "{error}");
    assert_eq!(soon(member.failed()).await, error);
    let (client, file) = (member.client(), dir.path().join("saved.db"));
    assert_eq!(soon(client.get("a").serializable()).await.unwrap().kvs[0].value, "1");
    let snapshot = soon(client.member_at(&member.endpoint()).unwrap().snapshot()).await.unwrap();
    soon(snapshot.save(&file)).await.unwrap();
    assert_ne!(fs::metadata(&file).unwrap().len(), 0);
    assert_eq!(soon(member.shutdown()).await, Err(error));

    let member = start(&Options::new(dir.path().join("moved"))).await;
    assert_eq!(get(&member.client(), "a").await.as_deref(), Some("1"));
}

#[tokio::test]
async fn the_local_socket_does_not_bypass_authentication() {
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir).flag("bcrypt-cost", "4")).await;
    let auth = member.client().auth();
    auth.add_user("root", "secret").await.unwrap();
    auth.grant_role("root", "root").await.unwrap();
    auth.enable().await.unwrap();
    soon(member.client().put("a", "1")).await.unwrap_err();
    put(&Client::builder(member.endpoint()).user("root", "secret").build().unwrap(), "a", "1").await;
}

#[tokio::test]
async fn the_client_port_does_not_reveal_the_programs_arguments() {
    let (dir, address) = (tempdir().unwrap(), free_address());
    let _member = start(&Options::new(&dir).client_url(format!("http://{address}"))).await;
    let (mut stream, mut response) = (TcpStream::connect(&address).unwrap(), String::new());
    write!(stream, "GET /debug/vars HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.contains("\"cmdline\": []"), "{response}");
}

#[tokio::test]
async fn a_member_exports_spans_until_it_stops() {
    let (dir, collector) = (tempdir().unwrap(), tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
    let options = Options::new(&dir)
        .flag("enable-distributed-tracing", "true")
        .flag("distributed-tracing-address", collector.local_addr().unwrap().to_string())
        .flag("distributed-tracing-sampling-rate", "1000000");
    let member = start(&options).await;
    put(&member.client(), "traced-key", "1").await;
    // Closing the first connection fails the initial, empty export. The spans follow on the next one.
    drop(soon(collector.accept()).await.unwrap());
    let ((mut connection, _), mut received) = (soon(collector.accept()).await.unwrap(), Vec::new());
    while !String::from_utf8_lossy(&received).contains("traced-key") {
        assert_ne!(soon(connection.read_buf(&mut received)).await.unwrap(), 0);
    }
    soon(member.shutdown()).await.unwrap();
    soon(connection.read_to_end(&mut received)).await.unwrap();
}
