//! What a test gets: servers that are there at once, stop and start again, each with its own data.

use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use cetera_etcd::Client;
use cetera_testing::{Options, Server};

/// Nothing here takes as long unless it hangs.
const PATIENCE: Duration = Duration::from_secs(20);

fn client(server: &Server) -> Client {
    Client::builder(server.endpoint()).wait_for_connection().timeout(PATIENCE).build().expect("an address")
}

async fn put(client: &Client, key: &str, value: &str) {
    client.put(key, value).await.expect("written");
}

async fn get(client: &Client, key: &str) -> Option<String> {
    let answer = client.get(key).await.expect("read");
    answer.kvs.first().map(|kv| String::from_utf8(kv.value.to_vec()).expect("text"))
}

/// A busy machine delays some starts, but a start that waits for a timer is slow every time.
#[test]
fn a_server_starts_in_less_than_50_ms() {
    let directory = tempfile::tempdir().expect("a directory");
    for options in [Options::new(), Options::new().directory(&directory)] {
        let first = Instant::now();
        loop {
            let begun = Instant::now();
            let _server = options.clone().start().expect("a server");
            let took = begun.elapsed();
            if took < Duration::from_millis(50) {
                break;
            }
            assert!(first.elapsed() < 3 * PATIENCE, "every start was slow; the last took {took:?}");
        }
    }
}

#[tokio::test]
async fn concurrent_servers_are_isolated() {
    let servers: Vec<Server> = (0..8).map(|_| Server::start().expect("a server")).collect();
    for server in &servers {
        put(&client(server), "endpoint", server.endpoint()).await;
    }
    for server in &servers {
        assert_eq!(get(&client(server), "endpoint").await.as_deref(), Some(server.endpoint()));
    }
}

/// It is there as long as the process, and does not keep that from ending.
static SHARED: LazyLock<Server> = LazyLock::new(|| Server::start().expect("a server"));

#[tokio::test(flavor = "multi_thread")]
async fn all_tests_of_a_process_can_share_a_server() {
    put(&client(&SHARED), "shared", "yes").await;
    let found = tokio::spawn(async { get(&client(&SHARED), "shared").await });
    assert_eq!(found.await.expect("no panic").as_deref(), Some("yes"));
}

#[tokio::test]
async fn a_server_restarts_with_its_port_and_data() {
    let server = Server::start().expect("a server");
    put(&client(&server), "a", "1").await;
    let mut connection = TcpStream::connect(server.endpoint()).expect("it listens");
    server.stop();
    connection.set_read_timeout(Some(PATIENCE)).expect("a socket");
    let read = std::io::Read::read(&mut connection, &mut [0]);
    assert!(matches!(&read, Ok(0)) || read.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionReset));
    let refused = TcpStream::connect(server.endpoint()).expect_err("nobody listens");
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    server.restart().expect("the same port");
    put(&client(&server), "b", "2").await;
    // Without a stop before.
    server.restart().expect("the same port");
    let client = client(&server);
    assert_eq!((get(&client, "a").await, get(&client, "b").await), (Some("1".into()), Some("2".into())));
}

/// Killed in the middle of writes, again and again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn acknowledged_writes_survive_a_restart_at_any_time() {
    const RESTARTS: usize = 30;
    let server = Arc::new(Server::start().expect("a server"));
    let (own, over) = (Arc::clone(&server), Arc::new(AtomicBool::new(false)));
    let (written, is_over) = (Arc::new(AtomicU64::new(0)), Arc::clone(&over));
    let acknowledged = Arc::clone(&written);
    let writing = tokio::spawn(async move {
        for number in 1.. {
            if is_over.load(Ordering::Acquire) {
                return;
            }
            if client(&own).put("number", number.to_string()).await.is_ok() {
                acknowledged.store(number, Ordering::Release);
            }
        }
    });
    for _ in 0..RESTARTS {
        let before = written.load(Ordering::Acquire);
        while written.load(Ordering::Acquire) < before + 3 {
            tokio::task::yield_now().await;
        }
        server.stop();
        let least = written.load(Ordering::Acquire);
        server.restart().expect("the same port");
        let found: u64 = get(&client(&server), "number").await.and_then(|text| text.parse().ok()).expect("a number");
        assert!(found >= least, "{least} was acknowledged, {found} is there");
    }
    over.store(true, Ordering::Release);
    writing.await.expect("no panic");
}

#[tokio::test]
async fn a_directory_keeps_the_data_for_the_next_server() {
    let temporary = tempfile::tempdir().expect("a directory");
    let directory = temporary.path().join("not/there/yet");
    let first = Server::on(&directory).expect("a new directory");
    // Longer than a segment of the write-ahead log.
    let long = "x".repeat(1_400_000);
    put(&client(&first), "long", &long).await;
    let error = Server::on(&directory).expect_err("it is in use").to_string();
    assert!(error.ends_with(": in use by another server"), "{error}");
    first.restart().expect("its own directory");
    assert!(get(&client(&first), "long").await.as_ref() == Some(&long));
    drop(first);
    let second = Server::on(&directory).expect("nobody runs on it");
    assert!(get(&client(&second), "long").await.as_ref() == Some(&long));
}

#[test]
fn invalid_options_are_rejected_with_a_reason() {
    let server = Server::start().expect("a server");
    let port = server.endpoint().rsplit_once(':').expect("an address").1.parse().expect("a port");
    let foreign = tempfile::tempdir().expect("a directory");
    std::fs::create_dir_all(foreign.path().join("member/snap/db")).expect("created");
    for (options, why) in [
        (Options::new().port(port), "Address already in use"),
        (Options::new().directory(&foreign), "cannot convert the etcd data directory"),
        (Options::new().flag("data-dir", "/x"), "--data-dir cannot be set"),
        (Options::new().flag("max-txn-ops", "many"), "invalid value \"many\" for flag -max-txn-ops"),
        (Options::new().flag("nonsense", "1"), "flag provided but not defined: -nonsense"),
    ] {
        let error = options.start().expect_err(why).to_string();
        assert!(error.contains(why), "{error}");
    }
    drop(server);
    Options::new().port(port).start().expect("the port is free again");
}

#[tokio::test]
async fn etcd_flags_are_accepted() {
    let server = Options::new().flag("max-request-bytes", "1000").start().expect("a server");
    let error = client(&server).put("a", vec![0; 2_000]).await.expect_err("too large");
    assert!(error.to_string().contains("etcdserver: request is too large"), "{error}");
}

/// The server lets go of old history by itself, and of nothing that it is to keep.
#[tokio::test]
async fn history_is_kept_for_the_configured_retention() {
    let start = |retention: &str, mode: &str| {
        let options = Options::new().flag("auto-compaction-retention", retention).flag("auto-compaction-mode", mode);
        options.start().expect("a server")
    };
    let (short, long) = (start("300ms", "periodic"), start("1000000", "revision"));
    let (client_of_short, client_of_long) = (client(&short), client(&long));
    let begun = Instant::now();
    loop {
        put(&client_of_short, "a", "b").await;
        put(&client_of_long, "a", "b").await;
        match client_of_short.get("a").revision(2).await {
            Ok(_) => assert!(begun.elapsed() < PATIENCE, "nothing is compacted"),
            Err(error) => {
                assert!(error.to_string().contains("required revision has been compacted"), "{error}");
                break;
            }
        }
    }
    assert!(begun.elapsed() >= Duration::from_millis(300));
    assert_eq!(client_of_long.get("a").revision(2).await.expect("kept").kvs.len(), 1);
    assert_eq!(get(&client_of_short, "a").await.as_deref(), Some("b"));
}
