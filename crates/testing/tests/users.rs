//! Programs that log in, when servers and clients come back.

use std::time::{Duration, Instant};

use cetera_etcd::{Client, Error, Event, Permission, Put};
use cetera_testing::{Options, Server};

/// Nothing here takes as long unless it hangs.
const PATIENCE: Duration = Duration::from_secs(20);

fn user(server: &Server, name: &str, password: &str) -> Client {
    Client::builder([server.endpoint()]).user(name, password).timeout(PATIENCE).build().expect("an address")
}

/// A server with the users `root`, and `u0` to `u9`, who have the keys that begin with their name.
async fn guarded(bcrypt_cost: &str) -> (Server, Client) {
    let server = Options::new().flag("bcrypt-cost", bcrypt_cost).start().expect("a server");
    let open = Client::new([server.endpoint()]).expect("an address");
    let auth = open.auth();
    for n in 0..10 {
        let name = format!("u{n}");
        auth.add_role(&name).await.expect("a role");
        auth.grant_permission(&name, Permission::read_write(format!("{name}/")).prefix()).await.expect("granted");
        auth.add_user(&name, "secret").await.expect("a user");
        auth.grant_role(&name, &name).await.expect("granted");
    }
    auth.add_user("root", "root's").await.expect("a user");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");
    assert_eq!(open.get("u1/a").await, Err(Error::UserEmpty));
    let root = user(&server, "root", "root's");
    (server, root)
}

#[tokio::test]
async fn a_lease_expires_and_clients_log_in_again_after_a_restart() {
    let (server, root) = guarded("4").await;
    let one = user(&server, "u1", "secret");
    let lease = one.grant_lease(Duration::from_secs(4)).await.expect("granted");
    let written = one.execute(Put::new("u1/short", "").lease(lease)).await.expect("its own").revision();
    server.restart().expect("the same port");
    let mut changes = root.watch("u1/short").from_revision(written + 1).await.expect("it logs in again");
    let change = tokio::time::timeout(PATIENCE, changes.next()).await.expect("the lease ends");
    assert!(matches!(change, Some(Ok(Event::Delete(_)))), "{change:?}");
    one.get("u1/short").await.expect("it logs in again");
}

/// After an outage all clients come back at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_thousand_clients_of_ten_users_log_in_at_once() {
    let (server, root) = guarded("10").await;
    root.put("other", "").await.expect("written");
    let begun = Instant::now();
    let clients: Vec<_> = (0..1_000)
        .map(|n| {
            let (client, key) = (user(&server, &format!("u{}", n % 10), "secret"), format!("u{}/{n}", n % 10));
            tokio::spawn(async move { client.put(key, "").await })
        })
        .collect();
    let mut slowest = Duration::ZERO;
    for client in clients {
        let put = Instant::now();
        root.put("other", "").await.expect("written");
        slowest = slowest.max(put.elapsed());
        client.await.expect("no panic").expect("logged in");
    }
    println!("{:?}; the slowest put of another client {slowest:?}", begun.elapsed());
    assert_eq!(root.get("u").prefix().await.expect("read").count, 1_000);
}
