//! Shows how to solve common tasks with this crate.
//!
//! [Coming from Go](#coming-from-go) · [Service discovery](#service-discovery) ·
//! [Configuration](#cached-configuration) · [Leader election](#leader-election) · [Counters](#atomic-counters) ·
//! [Bulk operations](#bulk-reads-and-writes) · [JSON](#json-values) · [TLS](#tls-and-authentication) ·
//! [Errors](#error-handling) · [Testing](#testing)
//!
//! # Coming from Go
//!
//! | `clientv3` | `cetera-etcd` |
//! | --- | --- |
//! | `context.WithTimeout(ctx, d)` | [`Client::with_timeout`], or `tokio::time::timeout` around any future |
//! | `cancel()` | Drop the future, watcher or lease |
//! | `client.Close()` | Drop the last clone of the client |
//! | `client.Get(ctx, k, WithPrefix(), WithRev(r))` | `client.get(k).prefix().revision(r).await?` |
//! | `resp.Kvs[0]`, `resp.Header.Revision` | `resp.first()`, `resp.revision()` |
//! | `client.Grant` and `client.KeepAlive` | [`Client::lease`], which renews automatically |
//! | `for resp := range client.Watch(ctx, k)` | `while let Some(event) = watcher.try_next().await?` |
//! | `resp.Responses[1].GetResponseRange()` | `resp.responses[1].as_get()` |
//! | `errors.Is(err, rpctypes.ErrCompacted)` | Match on `Err(Error::Compacted { .. })` |
//! | `concurrency.NewSession`, `NewMutex` | [`Client::mutex`], which creates its own session |
//!
//! # Service discovery
//!
//! A worker registers itself by writing a key with a lease. The lease can be lost, for example while the machine is
//! suspended, so the worker registers in a loop:
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::{Client, Error, Lease};
//! use std::time::Duration;
//!
//! async fn register(client: &Client, address: &str) -> Result<Lease, Error> {
//!     let lease = client.lease(Duration::from_secs(10)).await?;
//!     client.put(format!("/workers/{address}"), "ready").lease(&lease).await?;
//!     Ok(lease)
//! }
//!
//! async fn stay_registered(client: Client, address: &str) {
//!     loop {
//!         match register(&client, address).await {
//!             Ok(lease) => println!("registration lost: {}", lease.lost().await),
//!             Err(error) => println!("failed to register: {error}"),
//!         }
//!         tokio::time::sleep(Duration::from_secs(1)).await;
//!     }
//! }
//!
//! tokio::spawn(stay_registered(client.clone(), "10.0.0.1:8080"));
//!
//! // Other processes keep a list of workers that stays correct across reconnects:
//! let mut workers = std::collections::BTreeMap::new();
//! let mut changes = client.list_watch("/workers/");
//! while let Some(change) = changes.try_next().await? {
//!     change.apply(&mut workers);
//!     println!("{} workers", workers.len());
//! #   if !workers.is_empty() { break }
//! }
//! # }
//! ```
//!
//! `Client::service` does the same in the format of Go's `naming/endpoints`, and can create a load-balanced `tonic`
//! channel.
//!
//! # Cached configuration
//!
//! A cache serves reads from memory and recovers from lost connections and compactions automatically:
//!
//! ```
//! # cetera_testing::example! { |client|
//! # client.put("/config/threads", "4").await?;
//! let config = client.cache("/config/").await?;
//! let threads = config.get("/config/threads").and_then(|kv| kv.value_str().parse().ok()).unwrap_or(1);
//! # assert_eq!(threads, 4);
//!
//! // To react to changes as they happen:
//! let mut changes = config.list_watch("/config/threads");
//! while let Some(change) = changes.try_next().await? {
//!     println!("{change:?}");
//! #   break;
//! }
//! # }
//! ```
//!
//! # Leader election
//!
//! Only the leader does the work. It resigns on shutdown, so the next candidate takes over without waiting for the
//! lease to expire:
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::{Client, Error};
//!
//! async fn run(client: &Client, shutdown: impl Future) -> Result<(), Error> {
//!     tokio::pin!(shutdown);
//!     let election = client.election("/scheduler/leader");
//!     let leadership = tokio::select! {
//!         leadership = election.campaign("host-7") => leadership?,
//!         // Dropping the future withdraws the candidate.
//!         _ = &mut shutdown => return Ok(()),
//!     };
//!     tokio::select! {
//!         reason = leadership.lost() => return Err(reason.into()),
//!         () = work() => {}
//!         _ = &mut shutdown => {}
//!     }
//!     leadership.resign().await
//! }
//! # async fn work() { std::future::pending().await }
//!
//! # run(&client, tokio::time::sleep(std::time::Duration::from_millis(50))).await?;
//! # if false {
//! run(&client, tokio::signal::ctrl_c()).await?;
//! # }
//! # }
//! ```
//!
//! # Atomic counters
//!
//! The closure runs again after a conflict, so no increment is lost:
//!
//! ```
//! # cetera_testing::example! { |client|
//! let counted = client.stm().run(async |txn| {
//!     let count: u64 = txn.get("/visits").await?.and_then(|kv| kv.value_str().parse().ok()).unwrap_or(0);
//!     txn.put("/visits", (count + 1).to_string());
//!     Ok(count + 1)
//! });
//! println!("visit {}", counted.await?.value);
//! # }
//! ```
//!
//! # Bulk reads and writes
//!
//! By default, a transaction can contain 128 operations (the server's `--max-txn-ops`):
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::Put;
//!
//! let people: Vec<(String, String)> = (0..1000).map(|i| (format!("/people/{i}"), i.to_string())).collect();
//! for batch in people.chunks(128) {
//!     client.txn().then_all(batch.iter().map(|(key, value)| Put::new(key, value))).await?;
//! }
//!
//! // Read at a single revision without loading every key into memory:
//! let mut found = client.get("/people/").prefix().stream();
//! while let Some(kv) = found.try_next().await? {
//!     println!("{} = {}", kv.key_str(), kv.value_str());
//! }
//! # }
//! ```
//!
//! # JSON values
//!
//! Values are bytes, so any serialization format works:
//!
//! ```
//! # cetera_testing::example! { |client|
//! let job = serde_json::json!({ "command": "echo hello", "every": "5m" });
//! client.put("/cron/jobs/7", serde_json::to_vec(&job)?).await?;
//! for kv in client.get("/cron/jobs/").prefix().await? {
//!     let job: serde_json::Value = serde_json::from_slice(&kv.value)?;
//!     println!("{}", job["command"]);
//! }
//! # }
//! ```
//!
//! # TLS and authentication
//!
//! ```no_run
//! use cetera_etcd::{Client, Tls};
//!
//! let tls = Tls::new().ca_file("ca.crt");
//! let client = Client::builder("https://etcd-1:2379,https://etcd-2:2379").tls(tls).user("app", "secret").build()?;
//! # Ok::<(), cetera_etcd::Error>(())
//! ```
//!
//! # Error handling
//!
//! The client retries reads automatically. A write that fails with a lost connection may have been applied, so the
//! application must decide whether a retry is safe.
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::Error;
//!
//! match client.put("/last", "17").await {
//!     Ok(put) => println!("written at revision {}", put.revision()),
//!     Err(Error::PermissionDenied) => println!("permission denied"),
//!     Err(Error::NoSpace) => println!("the storage quota is exceeded"),
//!     Err(Error::Unreachable { cause }) => println!("the request was not sent: {cause}"),
//!     Err(error) if error.is_transient() => println!("the write may have been applied: {error}"),
//!     Err(error) => return Err(error.into()),
//! }
//! # }
//! ```
//!
//! # Testing
//!
//! `cetera-testing` starts an in-process server in a few milliseconds:
//!
//! ```
//! use cetera_etcd::Client;
//!
//! // In a test, annotate this function with `#[tokio::test]`.
//! # #[tokio::main(flavor = "current_thread")]
//! async fn put_then_get() -> Result<(), Box<dyn std::error::Error>> {
//!     let server = cetera_testing::Server::start()?;
//!     let client = Client::new(server.endpoint())?;
//!     client.put("greeting", "hello").await?;
//!     assert_eq!(client.get("greeting").await?.kvs[0].value, "hello");
//!     Ok(())
//! }
//! # put_then_get().expect("the test passes");
//! ```

#[cfg(doc)]
use crate::Client;
