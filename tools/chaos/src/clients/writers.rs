//! Writes that watchers are told of.

use std::rc::Rc;
use std::time::Duration;

use cetera_etcd::{Delete, Put, Txn};
use cetera_rng::Rng;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cast::Cast;

/// What they write.
pub(super) const PREFIX: &str = "watched/";
const WRITERS: u64 = 3;
const KEYS: u64 = 20;
/// A write that takes longer is given up.
const PATIENCE: Duration = Duration::from_secs(2);
/// Longest pause between two writes of one, in ms.
const PAUSE_MAX: u64 = 20;

/// Begins to write.
pub(super) fn start(cast: &Rc<Cast>, tasks: &mut JoinSet<()>, rng: &mut Rng) {
    for writer in 0..WRITERS {
        tasks.spawn_local(write(Rc::clone(cast), writer, Rng::new(rng.next_u64())));
    }
}

async fn write(cast: Rc<Cast>, writer: u64, mut rng: Rng) {
    let client = cast.client().with_timeout(PATIENCE);
    for n in 0_u64.. {
        let first = rng.within(0, KEYS);
        // Several keys at one revision: a watch must not go on in the middle of them.
        let count = [1, 1, 1, 5][rng.within(0, 4) as usize];
        let delete = rng.chance(20);
        let keys = (first..first + count).map(|key| format!("{PREFIX}{key:02}"));
        let txn = match delete {
            true => Txn::new().then_all(keys.map(Delete::new)),
            false => Txn::new().then_all(keys.map(|key| Put::new(key, format!("{writer}-{n}")))),
        };
        match client.execute(txn).await {
            Err(error) if !error.is_transient() => cast.stage.find(format!("a write: {error}")),
            _ => {}
        }
        sleep(Duration::from_millis(rng.within(0, PAUSE_MAX))).await;
    }
}
