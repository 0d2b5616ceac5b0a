//! Leases that renew themselves, and whether one was lost without need.

use std::rc::Rc;
use std::time::Duration;

use cetera_etcd::{Client, Lease};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cast::Cast;

const HOLDERS: usize = 8;
const TTL: Duration = Duration::from_secs(9);
/// Who can reach a majority for so long, within the time of a lease, does not lose it.
const LONG_ENOUGH: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);
/// A call that takes longer is tried again.
const PATIENCE: Duration = Duration::from_secs(3);

/// How one holder fared.
#[derive(Debug, Default)]
pub(super) struct Kept {
    renewals: u64,
    /// Lost while nobody could have kept it.
    excused: u64,
}

/// Takes leases, each with a client of its own.
pub(super) fn start(cast: &Rc<Cast>) -> JoinSet<Kept> {
    let mut holders = JoinSet::new();
    for n in 0..HOLDERS {
        holders.spawn_local(hold(Rc::clone(cast), format!("leased/{n}")));
    }
    holders
}

async fn hold(cast: Rc<Cast>, key: String) -> Kept {
    let (mut kept, client) = (Kept::default(), cast.client().with_timeout(PATIENCE));
    while !cast.has_ended() {
        let Some(lease) = take(&client, &key).await else {
            sleep(PAUSE).await;
            continue;
        };
        let mut renewals = lease.renewals();
        loop {
            let renewal = tokio::select! {
                renewal = renewals.next() => renewal,
                () = cast.ended() => break,
            };
            if renewal.is_some() {
                kept.renewals += 1;
                continue;
            }
            let (why, now) = (lease.lost().await, Instant::now());
            let reached = now.checked_sub(TTL).map_or(Duration::ZERO, |from| cast.reach.longest(from, now));
            match reached < LONG_ENOUGH {
                true => kept.excused += 1,
                false => cast.stage.find(format!("{key}: {why}, but a majority could be reached for {reached:?}")),
            }
            break;
        }
        if lease.is_alive() {
            is_there(&cast, &client, &key, &lease).await;
        }
    }
    kept
}

async fn take(client: &Client, key: &str) -> Option<Lease> {
    let lease = client.lease(TTL).await.ok()?;
    client.put(key, "").lease(&lease).await.ok()?;
    Some(lease)
}

/// What lives for its client lives at the server.
async fn is_there(cast: &Cast, client: &Client, key: &str, lease: &Lease) {
    loop {
        match client.get(key).await {
            Ok(found) if found.first().is_some_and(|kv| kv.lease == Some(lease.id())) => return,
            Ok(_) if lease.is_alive() => {
                return cast.stage.find(format!("{key} is gone, but its lease is said to live"));
            }
            Err(error) if error.is_transient() => sleep(PAUSE).await,
            _ => return,
        }
    }
}

pub(super) fn summary(holders: &[Kept]) -> String {
    let (renewals, excused) = holders.iter().fold((0, 0), |(a, b), kept| (a + kept.renewals, b + kept.excused));
    format!("leases: {} kept by {renewals} renewals; {excused} lost while no majority could be reached", holders.len())
}
