//! Checks that renewals depend neither on the application's runtime nor on other leases.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use cetera_etcd::blocking::Wait;
use cetera_etcd::concurrency::{Mutex, Session};
use cetera_etcd::{Client, Error, FailedAttempt, Lease, LeaseLost, Permission};
use tokio::runtime::Builder;

use crate::clients::common::{Gate, until};
use crate::clients::relay::Relay;
use crate::clients::setup::{Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(
    a_blocked_runtime_keeps_its_lock,
    a_session_outlives_its_runtime_but_a_dropped_guard_does_not,
    a_leasing_client_without_a_runtime_does_not_block_writers,
    a_rejected_renewal_loses_only_its_own_lease,
    renewals_follow_the_endpoints,
    #[ignore = "slow: run ./scripts/test --long"]
    renewals_need_no_new_connection,
    #[ignore = "slow: run ./scripts/test --long"]
    renewals_survive_a_stall_of_all_their_connections,
    a_failed_renewal_is_reported_to_the_callback,
);

const TTL: Duration = Duration::from_secs(3);

/// Waits for more renewals than fit into one TTL.
async fn outlive_ttl(lease: &Lease) {
    let mut renewals = lease.renewals();
    for _ in 0..5 {
        renewals.next().await.expect("the lease is renewed");
    }
}

/// Runs `work` on a runtime that shuts down afterward.
fn on_temporary_runtime<T: Send>(work: impl Future<Output = Result<T, Error>> + Send) -> Result<T, Error> {
    let run = || Builder::new_current_thread().enable_all().build().expect("create a runtime").block_on(work);
    thread::scope(|scope| scope.spawn(run).join().expect("the thread panicked"))
}

async fn a_blocked_runtime_keeps_its_lock(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let lock = client.mutex("lock").with_ttl(TTL).lock().await?;
    assert_eq!(lock.session().lease().ttl(), TTL);
    // This blocks the only thread of the test's runtime.
    thread::scope(|scope| drop(scope.spawn(|| outlive_ttl(lock.session().lease()).wait())));
    assert_eq!(client.mutex("lock").try_lock().await.err(), Some(Error::Locked));
    Ok(lock.unlock().await?)
}

async fn a_session_outlives_its_runtime_but_a_dropped_guard_does_not(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let other = Client::new(cluster.endpoints())?;
    let (kept, dropped) = on_temporary_runtime(async {
        let session = Session::with_ttl(&other, TTL).await?;
        Ok((Mutex::new(&session, "kept").lock().await?, Mutex::new(&session, "dropped").lock().await?))
    })?;
    drop(dropped);
    outlive_ttl(kept.session().lease()).await;
    until("the dropped guard is released", async || count(&client, "dropped/").await == 0).await;
    assert_eq!(client.delete(kept.key()).await?.deleted, 1);
    assert_eq!(kept.lost().await, LeaseLost::Ended);
    Ok(())
}

async fn a_leasing_client_without_a_runtime_does_not_block_writers(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let other = Client::new(cluster.endpoints())?;
    let reader = on_temporary_runtime(async {
        let reader = other.leasing("leasing/", TTL).await?;
        reader.get("key").await?;
        Ok(reader)
    })?;
    client.leasing("leasing/", TTL).await?.put("key", "new").await?;
    assert_eq!(reader.get("key").await?.kvs[0].value, "new");
    Ok(())
}

async fn a_rejected_renewal_loses_only_its_own_lease(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let auth = client.auth();
    for name in ["root", "worker"] {
        auth.add_role(name).await?;
        auth.add_user(name, "secret").await?;
        auth.grant_role(name, name).await?;
    }
    auth.grant_permission("worker", Permission::read_write("own/").prefix()).await?;
    auth.enable().await?;
    let log_in = |name| Client::builder(cluster.endpoints()).user(name, "secret").build();
    let (root, worker) = (log_in("root")?, log_in("worker")?);
    tokio::try_join!(root.get("own/"), worker.get("own/"))?;

    // The renewals of these leases are due together.
    let (before, rejected, after) = tokio::try_join!(worker.lease(TTL), worker.lease(TTL), worker.lease(TTL))?;
    root.put("forbidden", "").lease(&rejected).await?;
    assert_eq!(rejected.lost().await, LeaseLost::Refused(Error::PermissionDenied));
    tokio::join!(outlive_ttl(&before), outlive_ttl(&after));
    Ok(())
}

async fn renewals_follow_the_endpoints(kind: Implementation) -> Outcome {
    let (cluster, _) = start(kind, 1).await?;
    let gate = Gate::to(cluster[0].address()).await;
    let client = Client::new(&gate.endpoint)?;
    let lease = client.lease(TTL).await?;
    lease.renewals().next().await.ok_or("the lease was lost")?;
    client.set_endpoints(cluster.endpoints())?;
    gate.close();
    outlive_ttl(&lease).await;
    Ok(())
}

async fn a_failed_renewal_is_reported_to_the_callback(kind: Implementation) -> Outcome {
    let (cluster, _) = start(kind, 1).await?;
    let (failures, mut failed) = tokio::sync::watch::channel("");
    let report = move |attempt: &FailedAttempt<'_>| _ = failures.send_replace(attempt.method);
    let client = Client::builder(cluster.endpoints()).on_failed_attempt(Arc::new(report)).build()?;
    let _lease = client.lease(2 * TTL).await?;
    cluster.kill_all();
    failed.wait_for(|method| method.ends_with("/LeaseKeepAlive")).await?;
    Ok(())
}

async fn renewals_need_no_new_connection(kind: Implementation) -> Outcome {
    let (cluster, _) = start(kind, 1).await?;
    let relay = Relay::to(cluster[0].address()).await?;
    let client = Client::new(&relay.endpoint)?;
    client.get("key").await?;
    relay.refuse();
    let lock = client.mutex("lock").with_ttl(TTL).lock().await?;
    outlive_ttl(lock.session().lease()).await;
    // Once it can connect, the lease thread leaves a connection whose runtime is blocked.
    client.set_endpoints([&*relay.endpoint, cluster[0].address()])?;
    thread::scope(|scope| drop(scope.spawn(|| outlive_ttl(lock.session().lease()).wait())));
    Ok(lock.unlock().await?)
}

async fn renewals_survive_a_stall_of_all_their_connections(kind: Implementation) -> Outcome {
    let (cluster, _) = start(kind, 1).await?;
    let relays = [Relay::to(cluster[0].address()).await?, Relay::to(cluster[0].address()).await?];
    let lease = Client::new([&*relays[0].endpoint, &*relays[1].endpoint])?.lease(2 * TTL).await?;
    let mut renewals = lease.renewals();
    for _ in 0..3 {
        renewals.next().await.ok_or("the lease was lost")?;
        relays.iter().for_each(|relay| relay.stall_later_connections());
    }
    Ok(())
}
