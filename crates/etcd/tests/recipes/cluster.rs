//! Locks while endpoints come and go, and leaders change.

use super::soon;
use crate::common::Gate;
use cetera_etcd::concurrency::{Guard, Mutex, Session};
use cetera_etcd::{Client, Compare, Error, Put};
use cetera_testbed::etcd::etcd_cluster;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

const WORKERS: i64 = 4;
const ROUNDS: i64 = 8;

/// Adds one to a number, once for each lock, whatever becomes of the answers.
async fn add_one(client: &Client, lock: &Guard) -> Result<(), Error> {
    loop {
        let found = client.get("/number").await?;
        let text = found.first().map_or("0 0".into(), |kv| kv.value_str().into_owned());
        let (number, token) = text.split_once(' ').expect("a number and a token");
        let (number, token): (i64, i64) = (number.parse().expect("a number"), token.parse().expect("a token"));
        if token == lock.fencing_token() {
            return Ok(());
        }
        assert!(token < lock.fencing_token(), "a later holder was here already");
        let unchanged = Compare::mod_revision("/number").eq(found.first().map_or(0, |kv| kv.mod_revision));
        let next = Put::new("/number", format!("{} {}", number + 1, lock.fencing_token()));
        match client.txn().when(lock.is_owner()).when(unchanged).then(next).await {
            Err(error) if !error.is_transient() => return Err(error),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_lock_has_one_holder_during_cluster_faults() -> Result<(), Error> {
    let etcd = etcd_cluster(3, &[]);
    let mut gates = Vec::new();
    for endpoint in &etcd.endpoints() {
        gates.push(Gate::to(endpoint).await);
    }
    let endpoints: Vec<&str> = gates.iter().map(|gate| gate.endpoint.as_str()).collect();
    let is_held = Arc::new(AtomicBool::new(false));
    let mut workers = JoinSet::new();
    for _ in 0..WORKERS {
        let client = Client::builder(&endpoints).wait_for_connection().build()?;
        let is_held = Arc::clone(&is_held);
        workers.spawn(async move {
            let session = Session::with_ttl(&client, Duration::from_secs(20)).await?;
            let mutex = Mutex::new(&session, "/trouble");
            for _ in 0..ROUNDS {
                let lock = mutex.lock().await?;
                assert!(!is_held.swap(true, Ordering::SeqCst));
                add_one(&client, &lock).await?;
                assert!(is_held.swap(false, Ordering::SeqCst));
                lock.unlock().await?;
            }
            Ok::<_, Error>(())
        });
    }
    let trouble = async {
        // Each fault can cost a request its timeout, so on a slow machine the workers finish only after the last one.
        let started = Instant::now();
        for turn in (0..).take_while(|_| started.elapsed() < Duration::from_secs(20)) {
            let (gate, next) = (&gates[turn % 3], etcd[(turn + 1) % 3].address());
            gate.close();
            let member = etcd.full_client().member_at(next)?.status().await?.header.member_id;
            // It may lead already.
            let _ = etcd.full_client().move_leader(member).await;
            sleep(Duration::from_millis(50)).await;
            gate.open();
            sleep(Duration::from_millis(50)).await;
        }
        Ok::<_, Error>(())
    };
    let working = async {
        while let Some(done) = workers.join_next().await {
            done.expect("no assertion failed")?;
        }
        Ok::<_, Error>(())
    };
    tokio::pin!(working);
    tokio::select! {
        done = &mut working => done?,
        ended = trouble => {
            ended?;
            soon(working).await?;
        }
    }
    let number = etcd.full_client().get("/number").await?;
    let number = number.first().map(|kv| kv.value_str().into_owned()).unwrap_or_default();
    assert!(number.starts_with(&format!("{} ", WORKERS * ROUNDS)), "{number}");
    Ok(())
}
