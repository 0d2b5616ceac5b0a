//! Locks whose holders write with a proof that they hold them, and whether one wrote after the next.

use std::rc::Rc;
use std::time::Duration;

use cetera_etcd::concurrency::{Guard, Mutex, Session};
use cetera_etcd::{Client, Error, Put, Txn};
use cetera_rng::Rng;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cast::Cast;
use super::history::History;

const LOCKS: usize = 2;
const HOLDERS_PER_LOCK: usize = 4;
/// What holders write.
const PREFIX: &str = "fenced/";
/// So long a holder that died keeps a lock.
const TTL: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);
/// A write that takes longer is given up.
const PATIENCE: Duration = Duration::from_secs(2);
/// Longest that one waits for a lock before it leaves the line, in ms.
const WAIT_MAX: u64 = 10_000;

/// How often one had the lock.
pub(super) struct Held(u64);

/// Begins to lock.
pub(super) fn start(cast: &Rc<Cast>, rng: &mut Rng) -> JoinSet<Held> {
    let mut holders = JoinSet::new();
    for n in 0..LOCKS * HOLDERS_PER_LOCK {
        holders.spawn_local(work(Rc::clone(cast), n % LOCKS, n, Rng::new(rng.next_u64())));
    }
    holders
}

async fn work(cast: Rc<Cast>, lock: usize, holder: usize, mut rng: Rng) -> Held {
    let (mut held, client) = (Held(0), cast.client());
    let mut session: Option<Session> = None;
    loop {
        // After the faults everybody gets the lock once more.
        let is_last = cast.has_ended();
        let current = match session.take().filter(Session::is_alive) {
            Some(session) => Ok(session),
            None => Session::with_ttl(&client, TTL).await,
        };
        let Ok(current) = current else {
            sleep(PAUSE).await;
            continue;
        };
        let mutex = Mutex::new(&current, format!("locks/{lock}"));
        let patience = Duration::from_millis(if is_last { u64::MAX } else { rng.within(0, WAIT_MAX) });
        match timeout(patience, mutex.lock()).await {
            Ok(Ok(guard)) => {
                held.0 += 1;
                write(&client, &guard, lock, holder, &mut rng).await;
                // Half of them only drop it.
                if is_last || rng.chance(50) {
                    let _ = guard.unlock().await;
                }
                if is_last {
                    return held;
                }
            }
            Ok(Err(error)) if error != Error::LeaseLost && !error.is_transient() => {
                cast.stage.find(format!("a lock: {error}"));
            }
            _ => {}
        }
        session = Some(current);
    }
}

/// Writes some times, with pauses, as long as it has the lock.
async fn write(client: &Client, guard: &Guard, lock: usize, holder: usize, rng: &mut Rng) {
    let client = client.with_timeout(PATIENCE);
    for _ in 0..rng.within(1, 10) {
        let value = format!("{} {holder}", guard.fencing_token());
        let txn = Txn::new().when(guard.is_owner()).then(Put::new(format!("{PREFIX}{lock}"), value));
        if client.execute(txn).await.is_ok_and(|answer| !answer.succeeded) {
            return;
        }
        sleep(Duration::from_millis(rng.within(0, 100))).await;
    }
}

/// Compares what holders wrote with the order in which they had the locks.
pub(super) fn judge(cast: &Cast, history: &History, holders: &[Held]) -> String {
    let (mut writes, mut changes) = (0, 0);
    for lock in 0..LOCKS {
        let key = format!("{PREFIX}{lock}");
        let written: Vec<String> = history.of(&key).map(|event| event.kv().value_str().into_owned()).collect();
        writes += written.len();
        match in_order(&written) {
            Ok(holders) => changes += holders,
            Err(what) => cast.stage.find(format!("lock {lock}: {what}")),
        }
    }
    let held: u64 = holders.iter().map(|held| held.0).sum();
    format!("locks: held {held} times by {} clients; {writes} fenced writes by {changes} holders", holders.len())
}

/// How many holders wrote, one after the other, each with a greater token than the one before.
fn in_order(written: &[String]) -> Result<u64, String> {
    let (mut holders, mut last) = (0, (0, ""));
    for value in written {
        let (token, holder) = value.split_once(' ').unwrap_or_default();
        let now = (token.parse::<i64>().unwrap_or_default(), holder);
        if now == last {
            continue;
        }
        if now.0 <= last.0 {
            return Err(format!("holder {now:?} wrote after {last:?}"));
        }
        (last, holders) = (now, holders + 1);
    }
    Ok(holders)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_writes_after_the_next_holder_is_found() {
        let order = |written: [&str; 3]| in_order(&written.map(str::to_owned));
        assert_eq!(order(["7 a", "7 a", "9 b"]), Ok(2));
        assert!(order(["7 a", "9 b", "7 a"]).is_err());
        assert!(order(["7 a", "7 b", "9 b"]).is_err());
    }
}
