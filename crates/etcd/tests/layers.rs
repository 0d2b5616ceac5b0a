//! Clients whose operations pass through a layer: never older reads, and reads from memory.

use crate::common::{Gate, until};
use cetera_etcd::{Client, Compare, Get, Put, Txn};
use cetera_testbed::wait::TIMEOUT;
use cetera_testing::Server;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::timeout;

const TTL: Duration = Duration::from_secs(5);
/// A TTL that no test can wait for.
const HOUR: Duration = Duration::from_secs(3_600);

fn client(server: &Server) -> Client {
    Client::new(server.endpoint()).expect("an address")
}

#[tokio::test]
async fn ordered_reads_skip_a_lagging_member() {
    // Two that know nothing of each other are as far behind each other as can be.
    let (ahead, behind) = (Server::start().expect("a server"), Server::start().expect("a server"));
    for i in 0..10 {
        client(&ahead).put("a", i.to_string()).await.expect("written");
    }
    let both = Client::new([ahead.endpoint(), behind.endpoint()]).expect("addresses");
    let revision = || async { both.get("a").serializable().await.expect("read").revision() };
    let goes_back = || async { ![revision().await, revision().await, revision().await].is_sorted() };
    until("a read without the layer goes back", goes_back).await;

    let ordered = both.ordered();
    until("the one ahead answers", || async { ordered.get("a").serializable().await.expect("read").count == 1 }).await;
    for _ in 0..20 {
        assert_eq!(ordered.get("a").serializable().await.expect("read").kvs[0].value, "9");
        let answer = ordered.txn().then(Get::new("a").serializable()).await.expect("read");
        assert_eq!(answer.kvs().next().expect("found").value, "9");
    }
}

#[tokio::test]
async fn ordered_reads_include_revisions_seen_by_a_watch() {
    let (ahead, behind) = (Server::start().expect("a server"), Server::start().expect("a server"));
    let written = client(&ahead).put("a", "1").await.expect("written").revision();
    let ordered = client(&ahead).ordered();
    let mut events = ordered.watch("a").from_revision(written).await.expect("a watch");
    events.try_next().await.expect("no error");
    ordered.set_endpoints([behind.endpoint(), ahead.endpoint()]).expect("addresses");
    for _ in 0..10 {
        assert_eq!(ordered.get("a").serializable().await.expect("read").count, 1);
    }
}

#[tokio::test]
async fn leased_keys_are_read_from_the_cache() {
    let server = Server::start().expect("a server");
    client(&server).put("app/a", "1").await.expect("written");
    let gate = Gate::to(server.endpoint()).await;
    let far = Client::new(&gate.endpoint).expect("an address").namespace("app/");
    let holder = far.leasing("leasing/", TTL).await.expect("a session");
    assert_eq!(holder.get("a").await.expect("read").kvs[0].value, "1");
    assert_eq!(holder.get("none").await.expect("read").count, 0);

    gate.close();
    let found = holder.get("a").await.expect("from memory");
    assert_eq!((&found.kvs[0].key[..], &found.kvs[0].value[..], found.count), (&b"a"[..], &b"1"[..], 1));
    assert_eq!(holder.get("a").keys_only().await.expect("from memory").kvs[0].value, "");
    assert_eq!(holder.get("a").count_only().await.expect("from memory").count, 1);
    assert_eq!(holder.get("none").await.expect("from memory").count, 0);
    let impatient = holder.with_timeout(Duration::from_millis(100));
    impatient.get("b").await.expect_err("not held");
    impatient.get("a").prefix().await.expect_err("ranges are not held");
    impatient.get("a").revision(1).await.expect_err("nor is the past");
    // No longer than the others could have to wait.
    until("its time is over", || async { impatient.get("a").await.is_err() }).await;
}

#[tokio::test]
async fn writers_wait_for_a_lease_holder_at_most_its_ttl() {
    let server = Server::start().expect("a server");
    let writer = client(&server).leasing("leasing/", HOUR).await.expect("a session");
    let reachable = client(&server).leasing("leasing/", HOUR).await.expect("a session");
    reachable.get("a").await.expect("read");
    assert!(held(&server, "a").await);
    let put = timeout(TIMEOUT, writer.put("a", "1").into_future()).await;
    put.expect("a reachable holder releases the key").expect("written");

    let gate = Gate::to(server.endpoint()).await;
    let holder = Client::new(&gate.endpoint).expect("an address").leasing("leasing/", TTL).await.expect("a session");
    holder.get("c").await.expect("read");
    assert!(held(&server, "c").await);
    gate.close();
    timeout(TIMEOUT, writer.put("c", "2").into_future()).await.expect("the holder's lease expires").expect("written");
    assert!(!held(&server, "c").await);

    // One that ends lets go at once.
    writer.get("b").await.expect("read");
    assert!(held(&server, "b").await);
    drop(writer);
    until("it lets go", || async { !held(&server, "b").await }).await;
}

async fn held(server: &Server, key: &str) -> bool {
    client(server).get(format!("leasing/{key}")).await.expect("read").count == 1
}

/// Whoever reads after a write has returned reads it, wherever it was written.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "slow: run ./scripts/test --long"]
async fn cached_reads_are_never_stale() {
    // Tasks that hold what each other write, and clients that want what the others hold.
    for (clients, tasks, keys) in [(1, 8, 2), (3, 3, 300)] {
        let server = Server::start().expect("a server");
        let written: Arc<Vec<AtomicI64>> = Arc::new((0..keys).map(|_| AtomicI64::new(0)).collect());
        for n in 0..keys {
            client(&server).put(name(n), "v").await.expect("written");
        }
        let mut running = tokio::task::JoinSet::new();
        for of in 0..clients {
            let client = client(&server).leasing("leasing/", 6 * TTL).await.expect("a session");
            for task in 0..tasks {
                running.spawn(read_and_write(client.clone(), Arc::clone(&written), (of * tasks + task) as u64 + 1));
            }
        }
        while let Some(done) = running.join_next().await {
            done.expect("every read was up to date");
        }
    }
}

/// Keys with an odd number are deleted now and then.
fn name(n: usize) -> String {
    format!("{}{n}", if n.is_multiple_of(2) { "stays/" } else { "goes/" })
}

/// `written` has the revision at which each key was written last, as far as somebody has the answer.
async fn read_and_write(client: Client, written: Arc<Vec<AtomicI64>>, seed: u64) {
    let mut random = seed;
    for _ in 0..1500 {
        random = random.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        let (n, what) = ((random >> 33) as usize % written.len(), (random >> 50) % 20);
        let key = name(n);
        let put = || client.execute(Put::new(&key, "v"));
        let revision = match what {
            0 => put().await.expect("written").revision(),
            1 if n % 2 == 1 => client.delete(&key).await.expect("deleted").revision(),
            2 => {
                let txn = Txn::new().when(Compare::exists(&key)).then(Put::new(&key, "t")).or_else(Put::new(&key, "e"));
                client.execute(txn).await.expect("written").revision()
            }
            3 if written.len() == 2 => {
                let revision = client.delete("goes/").prefix().await.expect("deleted").revision();
                written[1].fetch_max(revision, Ordering::SeqCst);
                continue;
            }
            4 => {
                // Given up, it may still take effect, or not.
                let _ = timeout(Duration::from_micros((random >> 20) % 1000), put()).await;
                continue;
            }
            _ => {
                let before = written[n].load(Ordering::SeqCst);
                let found = client.get(&key).await.expect("read");
                assert!(found.revision() >= before, "{key} as of {}, written {before}", found.revision());
                match found.first() {
                    Some(kv) => assert!(kv.mod_revision >= before, "{kv:?}, written {before}"),
                    None => assert!(n % 2 == 1, "{key} is always there"),
                }
                continue;
            }
        };
        written[n].fetch_max(revision, Ordering::SeqCst);
    }
}
