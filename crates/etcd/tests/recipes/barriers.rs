use super::relay::Relay;
use super::{client, endpoint, give_up_after, keys, soon, until_there_are};
use cetera_etcd::concurrency::{Barrier, DoubleBarrier, Session};
use cetera_etcd::{Client, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[tokio::test]
async fn a_barrier_blocks_until_it_is_released() -> Result<(), Error> {
    let barrier = Barrier::new(&client(), "/barrier");
    soon(barrier.wait()).await?;
    barrier.hold().await?;
    assert_eq!(barrier.hold().await, Err(Error::Locked));
    let waiting = tokio::spawn({
        let barrier = Barrier::new(&client(), "/barrier");
        async move { barrier.wait().await }
    });
    assert!(give_up_after(8, barrier.wait()).await.is_none());
    assert!(!waiting.is_finished());
    barrier.release().await?;
    soon(waiting).await.unwrap()
}

#[tokio::test]
async fn a_barrier_is_released_when_its_session_ends() -> Result<(), Error> {
    let (session, barrier) = (Session::new(&client()).await?, Barrier::new(&client(), "/falls"));
    barrier.hold_with(&session).await?;
    session.close().await?;
    soon(barrier.wait()).await
}

#[tokio::test]
async fn participants_enter_and_leave_together() -> Result<(), Error> {
    let (entered, left) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    for _round in 0..3 {
        let tasks = [(); 4].map(|()| {
            let (entered, left) = (Arc::clone(&entered), Arc::clone(&left));
            tokio::spawn(async move {
                entered.fetch_add(1, Ordering::SeqCst);
                let inside = DoubleBarrier::new(&client(), "/double", 4).enter().await?;
                assert_eq!(entered.load(Ordering::SeqCst) % 4, 0);
                left.fetch_add(1, Ordering::SeqCst);
                inside.leave().await?;
                assert_eq!(left.load(Ordering::SeqCst) % 4, 0);
                Ok::<_, Error>(())
            })
        });
        for task in tasks {
            soon(task).await.unwrap()?;
        }
        assert!(keys(&client(), "/double").await?.is_empty());
    }
    Ok(())
}

#[tokio::test]
async fn a_full_barrier_rejects_new_participants() -> Result<(), Error> {
    let barrier = DoubleBarrier::new(&client(), "/full", 1);
    let inside = soon(barrier.enter()).await?;
    assert_eq!(soon(barrier.enter()).await.err(), Some(Error::BarrierFull));
    soon(inside.leave()).await
}

#[tokio::test]
async fn a_participant_that_cancels_before_the_barrier_opens_is_not_counted() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    for polls in 0..12 {
        let name = format!("/waived{polls}");
        let barrier = DoubleBarrier::new(&session, &name, 2);
        assert!(give_up_after(polls, barrier.enter()).await.is_none());
        until_there_are(0, &name).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_crashed_participant_does_not_block_the_others() -> Result<(), Error> {
    let session = Session::new(&client()).await?;
    let barrier = DoubleBarrier::new(&session, "/dies", 2);
    let other = tokio::spawn(async { DoubleBarrier::new(&client(), "/dies", 2).enter().await });
    let _inside = soon(barrier.enter()).await?;
    let other = soon(other).await.unwrap()?;
    session.close().await?;
    soon(other.leave()).await
}

#[tokio::test]
async fn a_slow_waiter_passes_a_barrier_that_is_held_again() -> Result<(), Error> {
    let (barrier, relay) = (Barrier::new(&client(), "/again"), Relay::new(endpoint()).await);
    barrier.hold().await?;
    let relayed = Barrier::new(&Client::new(&relay.endpoint)?, "/again");
    let mut waiting = std::pin::pin!(relayed.wait());
    // The waiter's second request is its watch.
    tokio::select! {
        early = &mut waiting => panic!("{early:?}"),
        () = soon(relay.has_delivered("/again", 2)) => {}
    }
    barrier.release().await?;
    barrier.hold().await?;
    soon(waiting).await
}
