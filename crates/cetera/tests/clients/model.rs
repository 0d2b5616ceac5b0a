//! Runs the recipes with random cancellation, timeouts and connection loss, and checks them against a model.
//!
//! A seed determines each task's choices, but not the timing. Set `RECIPE_SEEDS=FIRST..END` to run other seeds. No
//! lease expires, so a key that a recipe leaves behind blocks the test.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use cetera_etcd::concurrency::{Election, Guard, Leadership, Mutex, PriorityQueue, Queue, RwLock, Session};
use cetera_etcd::{Bytes, Client, Compare, Error};
use cetera_rng::Rng;
use tokio::time::{sleep, timeout};

use crate::clients::common::until;
use crate::clients::relay::Relay;
use crate::clients::setup::{HOUR, Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(
    #[ignore = "slow: run ./scripts/test --long"]
    recipes_match_the_model
);

/// The number of items in each queue, and of acquisitions by each task.
const ROUNDS: usize = 12;

async fn recipes_match_the_model(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let seeds = std::env::var("RECIPE_SEEDS").unwrap_or_else(|_| "0..2".to_owned());
    let (first, end) = seeds.split_once("..").ok_or("RECIPE_SEEDS must be FIRST..END")?;
    for seed in first.parse()?..end.parse()? {
        println!("seed {seed}");
        let (relay, prefix) = (Relay::to(cluster[0].address()).await?, format!("{seed}/"));
        let relayed = Client::builder(&relay.endpoint).wait_for_connection().build()?.namespace(&prefix);
        let run = Run { direct: client.namespace(&prefix), relayed, is_lossy: seed % 2 == 1, seed };
        let faults = async {
            // The number of faults is limited, so that a slow machine also finishes.
            let mut rng = run.rng(0);
            for _ in 0..100 {
                relay.delay(rng.below(4));
                sleep(Duration::from_millis(rng.below(60))).await;
                if run.is_lossy && rng.chance(12) {
                    relay.cut();
                }
            }
            std::future::pending().await
        };
        let recipes = async { tokio::try_join!(Box::pin(run.locks()), Box::pin(run.jobs()), Box::pin(run.queues())) };
        tokio::select! {
            done = recipes => done.map(drop)?,
            () = faults => {}
        }
    }
    Ok(())
}

/// Runs a call, but may drop it after some polls or some time. Returns `None` if it did, or after a transient error.
async fn impatient<T>(rng: &mut Rng, call: impl Future<Output = Result<T, Error>>) -> Outcome<Option<T>> {
    let (mut polls, limit_ms) = match rng.below(3) {
        0 => (rng.within(1, 12), 200),
        1 => (u64::MAX, rng.below(25)),
        _ => (u64::MAX, 2000),
    };
    let mut call = pin!(call);
    let polled = poll_fn(|cx| {
        polls -= 1;
        match call.as_mut().poll(cx) {
            Poll::Pending if polls == 0 => Poll::Ready(None),
            polled => polled.map(Some),
        }
    });
    match timeout(Duration::from_millis(limit_ms), polled).await.ok().flatten().transpose() {
        Err(error) if error.is_transient() || error == Error::Locked => Ok(None),
        result => Ok(result?),
    }
}

/// The model of a lock, an election or an item.
#[derive(Default)]
struct Resource {
    readers: usize,
    has_writer: bool,
    last_token: i64,
    last_writer_token: i64,
    /// The conditions of all earlier holders.
    fences: Vec<Compare>,
}

type Model = RefCell<BTreeMap<Bytes, Resource>>;

enum Held {
    Lock(Guard),
    Leader(Leadership),
}

struct Run {
    /// A client without faults, for the checks.
    direct: Client,
    relayed: Client,
    is_lossy: bool,
    seed: u64,
}

impl Run {
    fn rng(&self, task: u64) -> Rng {
        Rng::new(self.seed * 100 + task)
    }

    /// Holds a resource for a moment, and checks exclusion, order and fencing.
    async fn hold(&self, model: &Model, name: Bytes, is_shared: bool, token: i64, fence: Compare) -> Outcome {
        let earlier = {
            let mut model = model.borrow_mut();
            let it = model.entry(name.clone()).or_default();
            assert!(!it.has_writer && (is_shared || it.readers == 0), "{name:?} has conflicting holders");
            assert!(token > if is_shared { it.last_writer_token } else { it.last_token }, "{name:?} is out of order");
            it.last_token = it.last_token.max(token);
            if is_shared {
                it.readers += 1;
                Vec::new()
            } else {
                (it.has_writer, it.last_writer_token) = (true, token);
                it.fences.clone()
            }
        };
        let checks = earlier.into_iter().map(|fence| cetera_etcd::Txn::new().when(fence));
        let checked = self.direct.txn().when(fence.clone()).then_all(checks).await?;
        assert!(checked.succeeded, "the holder of {name:?} fails its fence");
        let mut earlier = checked.responses.iter().filter_map(|response| response.as_txn());
        assert!(!earlier.any(|txn| txn.succeeded), "an earlier holder of {name:?} passes its fence");
        let mut model = model.borrow_mut();
        let it = model.entry(name).or_default();
        (it.readers, it.has_writer) = (it.readers - usize::from(is_shared), false);
        it.fences.push(fence);
        Ok(())
    }

    async fn locks(&self) -> Outcome {
        let shared = Session::with_ttl(&self.relayed, HOUR).await?;
        let (own, model) = (Session::with_ttl(&self.relayed, HOUR).await?, Model::default());
        let contend = |task, session| Box::pin(self.contend(self.rng(task), session, &model));
        tokio::try_join!(contend(1, &shared), contend(2, &shared), contend(3, &own), contend(4, &own))?;
        until("all locks are free", async || count(&self.direct, "locks/").await == 0).await;
        Ok(())
    }

    async fn contend(&self, mut rng: Rng, session: &Session, model: &Model) -> Outcome {
        let mut acquired = 0;
        while acquired < ROUNDS {
            let way = rng.below(7) as usize;
            let name = ["locks/rw", "locks/rw", "locks/mutex", "locks/election"][way / 2];
            let acquiring = Box::pin(async {
                Ok(Held::Lock(match way {
                    0 => RwLock::new(session, name).read().await?,
                    1 => RwLock::new(session, name).try_read().await?,
                    2 => RwLock::new(session, name).write().await?,
                    3 => RwLock::new(session, name).try_write().await?,
                    4 => Mutex::new(session, name).lock().await?,
                    5 => Mutex::new(session, name).try_lock().await?,
                    _ => return Election::new(session, name).campaign("").await.map(Held::Leader),
                }))
            });
            let Some(held) = impatient(&mut rng, acquiring).await? else { continue };
            let (key, token, fence) = match &held {
                Held::Lock(it) => (it.key().clone(), it.fencing_token(), it.is_owner()),
                Held::Leader(it) => (it.key().clone(), it.revision(), it.is_leader()),
            };
            self.hold(model, name.into(), way < 2, token, fence).await?;
            acquired += 1;
            match (rng.below(4), held) {
                (0, _) => {}
                (1, Held::Lock(it)) => _ = (self.direct.delete(key).await?, it.lost().await),
                (_, Held::Lock(it)) => _ = impatient(&mut rng, it.unlock()).await?,
                (_, Held::Leader(it)) => _ = impatient(&mut rng, it.resign()).await?,
            }
        }
        Ok(())
    }

    async fn jobs(&self) -> Outcome {
        for item in 0..ROUNDS {
            self.direct.work_queue("jobs").enqueue(item.to_string()).await?;
        }
        let (model, acknowledged) = (Model::default(), RefCell::new(BTreeSet::new()));
        let work = async |task: u64, limit: Duration| -> Outcome {
            let (queue, mut rng) = (self.relayed.with_timeout(limit).work_queue("jobs").with_ttl(HOUR), self.rng(task));
            loop {
                let Some(job) = impatient(&mut rng, queue.dequeue()).await? else { continue };
                let item = job.item().value.clone();
                assert!(!acknowledged.borrow().contains(&item), "{item:?} is delivered after its acknowledgment");
                self.hold(&model, item.clone(), false, job.deliveries(), job.is_owner()).await?;
                let delay = Duration::from_millis(rng.within(1, 10));
                match rng.below(4) {
                    0 => drop(job),
                    1 => _ = impatient(&mut rng, job.retry_after(delay)).await?,
                    _ => {
                        let done = impatient(&mut rng, job.ack()).await?;
                        acknowledged.borrow_mut().extend(done.map(|()| item));
                    }
                }
            }
        };
        let failed: Outcome = tokio::select! {
            failed = Box::pin(work(5, HOUR)) => failed,
            failed = Box::pin(work(6, HOUR)) => failed,
            failed = Box::pin(work(7, Duration::from_millis(15))) => failed,
            () = until("all jobs are done", async || count(&self.direct, "jobs/.items/").await == 0) => Ok(()),
        };
        failed?;
        assert_eq!(model.borrow().len(), ROUNDS, "an item was never delivered");
        Ok(())
    }

    /// Checks the order in which a single consumer receives the items of each kind of queue.
    async fn queues(&self) -> Outcome {
        let items: Vec<_> = (0..ROUNDS).map(|item| Bytes::from(item.to_string())).collect();
        for item in &items {
            Queue::new(&self.direct, "plain").enqueue(item).await?;
            PriorityQueue::new(&self.direct, "urgent").enqueue(item, 1).await?;
            self.direct.work_queue("work").enqueue(item).await?;
        }
        let (plain, urgent) = (Queue::new(&self.relayed, "plain"), PriorityQueue::new(&self.relayed, "urgent"));
        let (work, mut rng) = (self.relayed.work_queue("work").with_ttl(HOUR), self.rng(8));
        for name in ["plain/", "urgent/", "work/"] {
            let mut received = Vec::new();
            // A lost connection can cost an item of the first two queues.
            while received.len() < ROUNDS && !(self.is_lossy && count(&self.direct, name).await == 0) {
                let waits = rng.coin();
                let dequeue = Box::pin(async {
                    Ok(match (name, waits) {
                        ("plain/", true) => (Some(plain.dequeue().await?), None),
                        ("plain/", false) => (plain.try_dequeue().await?, None),
                        ("urgent/", true) => (Some(urgent.dequeue().await?), None),
                        ("urgent/", false) => (urgent.try_dequeue().await?, None),
                        (_, true) => (None, Some(work.dequeue().await?)),
                        (_, false) => (None, work.try_dequeue().await?),
                    })
                });
                let (item, job) = impatient(&mut rng, dequeue).await?.unwrap_or_default();
                received.extend(item.map(|item| item.value));
                if let Some(job) = job {
                    received.push(job.item().value.clone());
                    job.ack().await?;
                }
            }
            assert_eq!(BTreeSet::from_iter(&received).len(), received.len(), "{name} repeats an item");
            assert!(self.is_lossy || received == items, "{name} delivers {received:?}");
        }
        Ok(())
    }
}
