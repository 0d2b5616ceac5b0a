use super::{client, give_up_after, keys, soon, until_there_are};
use cetera_etcd::concurrency::{Mutex, RwLock, Session};
use cetera_etcd::{Error, Put};
use std::time::Duration;

#[tokio::test]
async fn lock_keys_match_the_go_client() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let lock = soon(Mutex::new(&session, "/key").lock()).await?;
    let key = format!("/key/{}", session.lease().id());
    assert_eq!(lock.key(), key.as_bytes());
    let found = client().get(&key).await?;
    assert_eq!(found.first().map(|kv| kv.create_revision), Some(lock.fencing_token()));
    assert_eq!(found.first().and_then(|kv| kv.lease), Some(session.lease().id()));
    lock.unlock().await?;
    assert!(client().get("/key/").prefix().await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn try_lock_on_a_held_lock_fails_and_leaves_no_key() -> Result<(), Error> {
    let lock = client().mutex("/try").lock().await?;
    let other = client().mutex("/try");
    assert_eq!(other.try_lock().await.err(), Some(Error::Locked));
    assert_eq!(keys(&client(), "/try/").await?.len(), 1);
    // Tasks of one session exclude each other too.
    assert_eq!(Mutex::new(lock.session(), "/try").try_lock().await.err(), Some(Error::Locked));
    lock.unlock().await?;
    other.try_lock().await?.unlock().await
}

/// Each holder adds one to a number that it has read, and proves that it still holds the lock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contenders_never_hold_the_lock_together() -> Result<(), Error> {
    let mut tasks = Vec::new();
    for _ in 0..4 {
        let session = Session::new(&client()).await?;
        // Three tasks share each session.
        for _ in 0..3 {
            let mutex = Mutex::new(&session, "/contended");
            tasks.push(tokio::spawn(async move {
                for _ in 0..5 {
                    let lock = mutex.lock().await?;
                    let client = lock.session().client();
                    let found = client.get("/number").await?;
                    let (number, token) = found.first().map_or((0, 0), |kv| {
                        let text = kv.value_str().into_owned();
                        let (number, token) = text.split_once(' ').unwrap();
                        (number.parse::<i64>().unwrap(), token.parse::<i64>().unwrap())
                    });
                    assert!(token < lock.fencing_token());
                    let next = Put::new("/number", format!("{} {}", number + 1, lock.fencing_token()));
                    assert!(client.txn().when(lock.is_owner()).then(next).await?.succeeded);
                    lock.unlock().await?;
                }
                Ok::<_, Error>(())
            }));
        }
    }
    for task in tasks {
        soon(task).await.unwrap()?;
    }
    let number = client().get("/number").await?;
    assert!(number.first().unwrap().value_str().starts_with("60 "));
    Ok(())
}

#[tokio::test]
async fn a_waiter_canceled_at_any_point_never_acquires_the_lock() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let waiter = Mutex::new(&session, "/given-up");
    // Beginning with one that has not been asked for, up to one that waits for its turn.
    for polls in 0..12 {
        let lock = client().mutex("/given-up").lock().await?;
        assert!(give_up_after(polls, waiter.lock()).await.is_none());
        lock.unlock().await?;
        // The session lives on: nothing but giving up has removed it from the line.
        soon(client().mutex("/given-up").lock()).await?.unlock().await?;
        soon(session.settled()).await;
    }
    soon(waiter.lock()).await?.unlock().await
}

#[tokio::test]
async fn dropping_the_guard_releases_the_lock() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let lock = Mutex::new(&session, "/dropped").lock().await?;
    // It is bound to nothing, and works on in another task.
    tokio::spawn(async move { drop(lock) }).await.unwrap();
    soon(session.settled()).await;
    assert!(keys(&client(), "/dropped/").await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_waiter_fails_when_its_session_is_lost() -> Result<(), Error> {
    let holder = client().mutex("/lost").lock().await?;
    let session = Session::with_ttl(&client(), Duration::from_secs(5)).await?;
    let waiting = tokio::spawn({
        let mutex = Mutex::new(&session, "/lost");
        async move { mutex.lock().await }
    });
    until_there_are(2, "/lost/").await?;
    client().revoke_lease(&session).await?;
    assert_eq!(soon(waiting).await.unwrap().err(), Some(Error::LeaseLost));
    assert_eq!(Mutex::new(&session, "/lost").lock().await.err(), Some(Error::LeaseLost));
    holder.unlock().await
}

#[tokio::test]
async fn a_holder_whose_session_ends_is_replaced_and_notified() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let lock = Mutex::new(&session, "/replaced").lock().await?;
    let next = tokio::spawn(async { client().mutex("/replaced").lock().await });
    session.close().await?;
    soon(lock.lost()).await;
    let next = soon(next).await.unwrap()?;
    let late = client().txn().when(lock.is_owner()).then(Put::new("/late", "")).await?;
    assert!(!late.succeeded);
    assert!(next.fencing_token() > lock.fencing_token());
    assert_eq!(lock.unlock().await, Err(Error::LeaseLost));
    next.unlock().await
}

#[tokio::test]
async fn a_mutex_replaces_its_own_session_when_it_is_lost() -> Result<(), Error> {
    let mutex = client().mutex("/own");
    let lock = mutex.lock().await?;
    let first = lock.session().lease().id();
    lock.session().clone().close().await?;
    let lock = soon(mutex.lock()).await?;
    assert_ne!(lock.session().lease().id(), first);
    // Nobody else needs the lease: it goes with the lock.
    let lease = lock.session().lease().id();
    drop((mutex, lock));
    soon(async { while client().time_to_live(lease).await.is_ok() {} }).await;
    Ok(())
}

#[tokio::test]
async fn an_orphan_keeps_its_keys_and_can_be_adopted() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let lock = Mutex::new(&session, "/orphan").lock().await?;
    let token = lock.fencing_token();
    std::mem::forget(lock);
    let lease = session.orphan();
    let session = Session::from(client().keep_lease(lease).await?);
    let lock = soon(Mutex::new(&session, "/orphan").lock()).await?;
    assert_eq!(lock.fencing_token(), token);
    lock.unlock().await
}

#[tokio::test]
async fn readers_share_the_lock_and_writers_are_exclusive() -> Result<(), Error> {
    let lock = RwLock::new(&client(), "/rw");
    let (first, second) = (soon(lock.read()).await?, soon(lock.read()).await?);
    assert!(first.key().starts_with(b"/rw/read/"));
    assert_eq!(lock.try_write().await.err(), Some(Error::Locked));
    let writing = tokio::spawn({
        let lock = lock.clone();
        async move { lock.write().await }
    });
    until_there_are(1, "/rw/write/").await?;
    // Who comes after a writer waits for it.
    assert_eq!(lock.try_read().await.err(), Some(Error::Locked));
    let reading = tokio::spawn({
        let lock = lock.clone();
        async move { lock.read().await }
    });
    until_there_are(3, "/rw/read/").await?;
    first.unlock().await?;
    assert!(!writing.is_finished());
    second.unlock().await?;
    let writing = soon(writing).await.unwrap()?;
    assert!(writing.key().starts_with(b"/rw/write/"));
    assert!(!reading.is_finished());
    writing.unlock().await?;
    soon(reading).await.unwrap()?.unlock().await?;
    soon(lock.try_write()).await?.unlock().await
}
