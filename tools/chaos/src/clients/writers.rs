//! Generates the writes that watchers observe.

use std::rc::Rc;
use std::time::Duration;

use cetera_etcd::{Delete, Put, Txn};
use cetera_rng::Rng;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fixture::Fixture;

/// The prefix of the written keys.
pub(super) const PREFIX: &str = "watched/";
const WRITERS: u64 = 3;
const KEYS: u64 = 20;
/// Timeout for a write.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Longest pause between a writer's requests, in ms.
const PAUSE_MAX: u64 = 20;

pub(super) fn start(fixture: &Rc<Fixture>, tasks: &mut JoinSet<()>, rng: &mut Rng) {
    for writer in 0..WRITERS {
        tasks.spawn_local(write(Rc::clone(fixture), writer, Rng::new(rng.next_u64())));
    }
}

async fn write(fixture: Rc<Fixture>, writer: u64, mut rng: Rng) {
    let client = fixture.client().with_timeout(TIMEOUT);
    for n in 0..=u64::MAX {
        let first = rng.within(0, KEYS);
        // Several keys in one revision test that a watch never resumes mid-revision.
        let count = [1, 1, 1, 5][rng.within(0, 4) as usize];
        let delete = rng.chance(20);
        let keys = (first..first + count).map(|key| format!("{PREFIX}{key:02}"));
        let txn = match delete {
            true => Txn::new().then_all(keys.map(Delete::new)),
            false => Txn::new().then_all(keys.map(|key| Put::new(key, format!("{writer}-{n}")))),
        };
        match client.execute(txn).await {
            Err(error) if !error.is_transient() => fixture.harness.report(format!("a write failed: {error}")),
            _ => {}
        }
        sleep(Duration::from_millis(rng.within(0, PAUSE_MAX))).await;
    }
}
