//! Provides the steps that the client tests share.

use std::pin::pin;
use std::process::Command;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use cetera_etcd::Client;
use cetera_testbed::Cluster;
use cetera_testbed::cluster::try_settle;
use cetera_testbed::process::{Server, free_address};
use tokio::sync::Notify;

use crate::ctl::Ctl as _;
use crate::programs::Implementation;

/// A TTL that outlasts any test.
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Runs a test, and fails if it hangs.
pub(crate) fn run(test: impl Future<Output = Outcome>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("create a runtime");
    let limited = async { tokio::time::timeout(Duration::from_secs(120), test).await };
    runtime.block_on(limited).expect("the test timed out").expect("the test failed");
}

/// Starts a cluster, and returns it with a client.
pub(crate) async fn start(kind: Implementation, size: usize) -> Outcome<(Cluster, Client)> {
    let timers: &[&str] = if size == 1 { &["--heartbeat-interval=20", "--election-timeout=100"] } else { &[] };
    let cluster = Cluster::new(kind, size, timers);
    try_settle(cluster.start_all()).await?;
    let client = Client::new(cluster.endpoints())?;
    Ok((cluster, client))
}

pub(crate) fn save_snapshot(cluster: &Cluster) {
    cluster[0].ok(&["snapshot", "save", &cluster.dir.path().join("snapshot.db").to_string_lossy()]);
}

/// Replaces the only member's data with the saved snapshot. `flags` are for `snapshot restore`.
pub(crate) async fn restore_snapshot(kind: Implementation, cluster: &Cluster, flags: &[&str]) -> Outcome {
    cluster[0].wipe();
    cluster[0].restore(kind.restore(cluster.dir.path().join("snapshot.db")).args(flags));
    try_settle(cluster.start_all()).await?;
    Ok(())
}

/// Starts the server's own gRPC proxy, and returns it with a client.
pub(crate) fn start_proxy(cluster: &Cluster) -> Outcome<(Server, Client)> {
    let (mut command, address) = (Command::new(&cluster[0].launch.program), free_address());
    command.args(["grpc-proxy", "start", "--listen-addr", &address, "--endpoints", &cluster.endpoints().join(",")]);
    let proxy = Server::spawn(command.current_dir(&cluster.dir), &cluster.dir.path().join("proxy.log"))?;
    Ok((proxy, Client::builder(address).wait_for_connection().build()?))
}

/// Returns the number of keys that start with `prefix`.
pub(crate) async fn count(client: &Client, prefix: &str) -> i64 {
    client.get(prefix).prefix().count_only().await.expect("count the keys").count
}

/// Polls a future once and drops it, as `select!` does when another branch is ready.
pub(crate) async fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = std::future::ready(()) => None,
    }
}

/// Runs `call` until its effect is visible, and cancels it before it can return.
///
/// The effect is checked only when the call can proceed, so no request of the call completes unnoticed.
pub(crate) async fn cancel_after<T>(call: impl Future<Output = T>, mut is_visible: impl AsyncFnMut() -> bool) {
    struct Woken(Notify);
    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.notify_one();
        }
    }

    let mut call = pin!(call);
    while !is_visible().await {
        let woken = Arc::new(Woken(Notify::new()));
        let waker = Waker::from(Arc::clone(&woken));
        assert!(call.as_mut().poll(&mut Context::from_waker(&waker)).is_pending(), "the call has returned");
        woken.0.notified().await;
    }
}

/// Calls `next` until it is ready on the first poll.
pub(crate) async fn canceling<T>(mut next: impl AsyncFnMut() -> T) -> T {
    loop {
        if let Some(output) = poll_once(next()).await {
            return output;
        }
        tokio::task::yield_now().await;
    }
}
