//! Measures the server's CPU time per operation in closed loops.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use crate::compare::cell::{KEYS, VALUE_BYTES};
use crate::load::batches;
use crate::load::requests::{Gets, KeyNames, Order, Puts, Ranges, Requests, Swaps};
use crate::load::unary::Load;
use crate::side_by_side::record::Figures;
use crate::suite::members::Members;

/// Keys of 56 bytes with a long shared prefix.
pub(super) const LONG_NAMES: KeyNames = KeyNames { prefix: "/registry/pods/team-payments/checkout-", len: 56 };
/// Requests in flight over all connections.
pub(super) const IN_FLIGHT: usize = 256;
/// The usual number of connections.
pub(super) const CONNECTIONS: usize = 4;
/// The warm-up lasts the measured time divided by this.
const WARM_UP_DIVISOR: u32 = 4;
/// Parts that run only once measure this many windows, so that they include periodic work such as checkpoints.
const LONG_WINDOWS: u32 = 2;

/// Returns the server's CPU time per request, in microseconds.
pub(super) async fn cost(
    members: &Members,
    connections: usize,
    window: Duration,
    requests: impl Requests + 'static,
) -> Result<f64, String> {
    let load = Load::start(&members.address(), connections, IN_FLIGHT, Rc::new(RefCell::new(requests)));
    sleep(window / WARM_UP_DIVISOR).await;
    load.measure();
    let before = members.cpu();
    sleep(window).await;
    let used = members.cpu().saturating_sub(before);
    load.pause();
    match load.finish(false).await?.count() {
        0 => Err("no request completed in the measured time".to_owned()),
        count => Ok(used.as_secs_f64() * 1e6 / count as f64),
    }
}

/// Measures random overwrites in a store of `keys` keys.
pub(super) async fn overwrite(
    members: &Members,
    keys: u64,
    window: Duration,
    figures: &mut Figures,
) -> Result<(), String> {
    figures.set("keys", keys as f64);
    batches::fill(&members.address(), LONG_NAMES, keys, 1, VALUE_BYTES).await?;
    let puts = Puts::new(Order::random(keys, 1), VALUE_BYTES).named(LONG_NAMES);
    figures.set("put_us", cost(members, CONNECTIONS, window * LONG_WINDOWS, puts).await?);
    Ok(())
}

/// Measures transactions after `writes` writes to the keys of the small store.
pub(super) async fn history(
    members: &Members,
    writes: u64,
    window: Duration,
    figures: &mut Figures,
) -> Result<(), String> {
    let keys = u64::from(KEYS);
    figures.set("versions", (writes / keys) as f64);
    batches::fill(&members.address(), KeyNames::SIXTEEN, keys, writes / keys, VALUE_BYTES).await?;
    let swaps = Swaps::new(IN_FLIGHT, keys, VALUE_BYTES);
    figures.set("txn_us", cost(members, CONNECTIONS, window * LONG_WINDOWS, swaps).await?);
    Ok(())
}

/// Measures puts, gets and ranges in the small store, in that order on one server.
pub(super) async fn small_store(members: &Members, window: Duration, figures: &mut Figures) -> Result<(), String> {
    let keys = u64::from(KEYS);
    batches::fill(&members.address(), KeyNames::SIXTEEN, keys, 1, VALUE_BYTES).await?;
    for connections in [CONNECTIONS, 64] {
        let puts = Puts::new(Order::random(keys, 1), VALUE_BYTES);
        figures.set(format!("put_{connections}_us"), cost(members, connections, window, puts).await?);
    }
    figures.set("get_us", cost(members, CONNECTIONS, window, Gets::new(Order::random(keys, 2), VALUE_BYTES)).await?);
    figures.set("range_us", cost(members, CONNECTIONS, window, Ranges { limit: 1_000, value_len: VALUE_BYTES }).await?);
    Ok(())
}
