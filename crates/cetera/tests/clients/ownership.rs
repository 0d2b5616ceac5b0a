//! Checks that locks, elections and registrations have the right owner after a restore.

use std::time::Duration;

use cetera_etcd::concurrency::{DoubleBarrier, Election, Mutex, RwLock, Session};
use cetera_etcd::{Client, Error, LeaseLost};

use crate::clients::common::until;
use crate::clients::setup::{HOUR, Outcome, count, restore_snapshot, save_snapshot, start};
use crate::programs::Implementation;

on_both_servers!(
    a_restore_releases_the_keys_whose_owners_have_moved_on,
    a_restored_key_does_not_give_a_lock_two_holders,
    a_registration_follows_its_owner_across_a_restore,
    a_sweep_keeps_the_applications_key_in_a_locks_directory,
);

const BUMP: &[&str] = &["--bump-revision=1000", "--mark-compacted"];

async fn a_restore_releases_the_keys_whose_owners_have_moved_on(kind: Implementation) -> Outcome {
    for flags in [BUMP, &[]] {
        let (cluster, client) = start(kind, 1).await?;
        let session = Session::with_ttl(&client.namespace("app/"), HOUR).await?;
        // This key of the application is named like a lock's key.
        session.client().put(format!("kept/workers/{}", session.lease().id()), "").lease(&session).await?;
        let kept = Mutex::new(&session, "kept/mutex").lock().await?;
        let released = (
            Mutex::new(&session, "released/mutex").lock().await?,
            Mutex::new(&session, "released/again").lock().await?,
            RwLock::new(&session, "released/rw").read().await?,
            Election::new(&session, "released/election").campaign("a").await?,
            DoubleBarrier::new(&session, "released/barrier", 1).enter().await?,
        );
        client.delete("app/released/barrier/ready").await?;
        save_snapshot(&cluster);
        drop(released);
        let again = Mutex::new(&session, "released/again").lock().await?;
        let later = Mutex::new(&session, "later").lock().await?;
        session.settled().await;

        let (restored, again_lost, later_lost) =
            tokio::join!(restore_snapshot(kind, &cluster, flags), again.lost(), later.lost());
        restored?;
        assert_eq!((again_lost, later_lost), (LeaseLost::Ended, LeaseLost::Ended));
        until("the restored keys are deleted", async || count(&client, "app/released/").await == 0).await;
        assert_eq!(count(&client, "app/kept/").await, 2);
        kept.unlock().await?;
    }
    Ok(())
}

async fn a_restored_key_does_not_give_a_lock_two_holders(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let (first, second) = (client.mutex("lock"), client.mutex("lock"));
    let guard = first.lock().await?;
    let waiting = tokio::spawn(async move { second.lock().await });
    until("the second waiter joins", async || count(&client, "lock/").await == 2).await;
    save_snapshot(&cluster);
    guard.unlock().await?;
    let holder = waiting.await??;

    restore_snapshot(kind, &cluster, BUMP).await?;
    assert_eq!(first.try_lock().await.err(), Some(Error::Locked));
    holder.unlock().await?;
    Ok(first.lock().await?.unlock().await?)
}

async fn a_registration_follows_its_owner_across_a_restore(kind: Implementation) -> Outcome {
    const TTL: Duration = Duration::from_secs(3);
    let (cluster, _) = start(kind, 1).await?;
    let client = Client::builder(cluster.endpoints()).wait_for_connection().build()?;
    let (left, replaced) = (client.register("w/left", "", TTL).await?, client.register("w/same", "old", TTL).await?);
    save_snapshot(&cluster);
    left.deregister().await?;
    replaced.deregister().await?;
    let _live = (client.register("w/same", "new", HOUR).await?, client.register("w/joined", "new", HOUR).await?);

    restore_snapshot(kind, &cluster, BUMP).await?;
    until("only the live registrations remain", async || {
        let found = client.get("w/").prefix().await.expect("read the keys");
        found.count == 2 && found.iter().all(|kv| kv.value == "new")
    })
    .await;
    Ok(())
}

async fn a_sweep_keeps_the_applications_key_in_a_locks_directory(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let session = Session::with_ttl(&client, HOUR).await?;
    let mutex = Mutex::new(&session, "lock");
    let guard = mutex.lock().await?;
    client.put("lock/info", "").lease(&session).await?;
    save_snapshot(&cluster);
    guard.unlock().await?;
    assert_eq!(mutex.try_lock().await.err(), Some(Error::Locked));
    session.settled().await;

    restore_snapshot(kind, &cluster, BUMP).await?;
    until("the restored key is deleted", async || count(&client, "lock/").await < 2).await;
    assert_eq!(mutex.try_lock().await.err(), Some(Error::Locked));
    assert_eq!(count(&client, "lock/info").await, 1);
    Ok(())
}
