//! Runs a work queue whose workers are killed at random, and checks its delivery guarantees.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_etcd::{Client, Error, Event};
use cetera_rng::Rng;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fixture::Fixture;
use super::history::History;

const QUEUE: &str = "jobs";
const ITEMS: &str = "jobs/.items/";
const CLAIMS: &str = "jobs/.claims/";
const WORKERS: usize = 3;
/// How long a dead worker keeps its item.
const TTL: Duration = Duration::from_secs(3);
/// Timeout for the producer's requests.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between the producer's requests.
const PAUSE: Duration = Duration::from_millis(80);
/// Longest time to process an item, in ms.
const WORK_MAX: u64 = 200;
/// Longest life of a worker, in ms.
const LIFE_MAX: u64 = 5000;

/// What the producer and the workers did. Items are identified by their values.
#[derive(Default)]
pub(super) struct Log {
    enqueued: Vec<Bytes>,
    /// Each delivery, with the time at which its dequeue started.
    delivered: Vec<(Bytes, Instant)>,
    processed: HashSet<Bytes>,
    acknowledged: HashMap<Bytes, Instant>,
    kills: u64,
}

/// Produces items until the faults end, and then waits until the queue is empty. `nowhere` must not exist.
pub(super) async fn run(fixture: Rc<Fixture>, nowhere: PathBuf, mut rng: Rng) -> Log {
    let (log, mut workers) = (Rc::<RefCell<Log>>::default(), JoinSet::new());
    for _ in 0..WORKERS {
        workers.spawn_local(supervise(Rc::clone(&fixture), Rc::clone(&log), nowhere.clone(), Rng::new(rng.next_u64())));
    }
    let queue = fixture.client().with_timeout(TIMEOUT).work_queue(QUEUE);
    for n in 0_u64.. {
        let is_last = fixture.has_ended();
        if queue.enqueue(n.to_string()).await.is_ok() {
            log.borrow_mut().enqueued.push(n.to_string().into());
            if is_last {
                break;
            }
        }
        sleep(PAUSE).await;
    }
    while queue.backlog().await != Ok(0) {
        sleep(PAUSE).await;
    }
    log.take()
}

/// Starts a worker, kills it after a random time, and starts the next one.
async fn supervise(fixture: Rc<Fixture>, log: Rc<RefCell<Log>>, nowhere: PathBuf, mut rng: Rng) {
    loop {
        let (client, proxies) = match fixture.severable_client().await {
            Ok(started) => started,
            Err(error) => return fixture.harness.report(format!("cannot start a worker's proxies: {error}")),
        };
        let life = Duration::from_millis(rng.within(0, LIFE_MAX));
        tokio::select! {
            Err(error) = work(&client, &log, &mut rng) => return fixture.harness.report(format!("a worker failed: {error}")),
            () = sleep(life) => log.borrow_mut().kills += 1,
        }
        // As in a crash, no cleanup reaches the cluster: the destructors' tasks have not run yet.
        client.set_endpoints([format!("unix:{}", nowhere.display())]).expect("the endpoint is valid");
        // An open stream outlives its endpoint, and would renew the lease of an unfinished claim forever.
        drop(proxies);
    }
}

async fn work(client: &Client, log: &RefCell<Log>, rng: &mut Rng) -> Result<(), Error> {
    let queue = client.work_queue(QUEUE).with_ttl(TTL);
    loop {
        let started = Instant::now();
        let job = queue.dequeue().await?;
        let item = job.item().value.clone();
        log.borrow_mut().delivered.push((item.clone(), started));
        sleep(Duration::from_millis(rng.within(0, WORK_MAX))).await;
        if rng.chance(10) {
            continue;
        }
        log.borrow_mut().processed.insert(item.clone());
        match job.ack().await {
            Ok(()) => drop(log.borrow_mut().acknowledged.entry(item).or_insert_with(Instant::now)),
            Err(Error::LeaseLost) => {}
            Err(error) => return Err(error),
        }
    }
}

pub(super) fn verify(fixture: &Fixture, history: &History, log: &Log) -> String {
    if let Err(message) = check_log(log).and_then(|()| check_claims(history)) {
        fixture.harness.report(format!("work queue: {message}"));
    }
    let (items, deliveries) = (log.processed.len(), log.delivered.len());
    format!("work queue: {items} items processed in {deliveries} deliveries; {} workers killed", log.kills)
}

fn check_log(log: &Log) -> Result<(), String> {
    if let Some(item) = log.enqueued.iter().find(|item| !log.processed.contains(*item)) {
        return Err(format!("item {item:?} was never processed"));
    }
    match log.delivered.iter().find(|(item, started)| log.acknowledged.get(item).is_some_and(|at| at <= started)) {
        Some((item, _)) => Err(format!("item {item:?} was delivered after its acknowledgment")),
        None => Ok(()),
    }
}

/// Checks that every claim was for an item that was neither acknowledged nor claimed.
fn check_claims(history: &History) -> Result<(), String> {
    let mut keys = HashSet::new();
    for event in history.of(QUEUE) {
        let key = event.kv().key_str().into_owned();
        if let Event::Delete(_) = event {
            keys.remove(&key);
            continue;
        }
        if key.starts_with(CLAIMS) && (keys.contains(&key) || !keys.contains(&key.replace(CLAIMS, ITEMS))) {
            return Err(format!("{key} claimed an unavailable item at revision {}", event.revision()));
        }
        keys.insert(key);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::history::tests::event;
    use super::*;

    #[test]
    fn lost_and_redelivered_items_are_detected() {
        let mut log = Log { enqueued: vec!["a".into()], ..Log::default() };
        assert!(check_log(&log).is_err());
        log.processed.insert("a".into());
        log.acknowledged.insert("a".into(), Instant::now());
        assert_eq!(check_log(&log), Ok(()));
        log.delivered.push(("a".into(), Instant::now()));
        assert!(check_log(&log).is_err());
    }

    #[test]
    fn a_claim_of_an_acknowledged_item_is_detected() {
        let events = vec![event("jobs/.items/a", "x", 2), event("jobs/.claims/a", "x", 4)];
        let mut history = History { events, ..History::default() };
        assert_eq!(check_claims(&history), Ok(()));
        history.events.insert(1, event("jobs/.items/a", "", 3));
        assert!(check_claims(&history).is_err());
    }
}
