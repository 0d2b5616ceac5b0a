//! Provides the loads and measuring steps that several benchmarks share.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};
use tokio::time::sleep;

use crate::load::meter::Meter;
use crate::load::requests::{Order, Puts, Requests};
use crate::load::unary::Load;
use crate::suite::members::Members;
use crate::suite::results::Figures;
use crate::suite::{setting, window};

/// The keys in a small store.
pub(crate) const KEYS: u64 = 10_000;
pub(crate) const VALUE_BYTES: usize = 256;
/// The usual number of connections, and of requests in flight over all of them.
pub(crate) const CONNECTIONS: usize = 4;
pub(crate) const IN_FLIGHT: usize = 256;
/// The size of a large value, and the connections and requests in flight for such values.
pub(crate) const LARGE_VALUE_BYTES: usize = 30_000;
pub(crate) const LARGE_CONNECTIONS: usize = 16;
pub(crate) const LARGE_IN_FLIGHT: usize = 32;
/// The puts in flight while another operation is measured.
pub(crate) const BACKGROUND_PUTS: usize = 16;
/// The time allowed for a part, or for one of its steps.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(900);
/// The warm-up lasts the measured time divided by this.
const WARM_UP_DIVISOR: u32 = 4;

/// The settings that `--single` and `--cluster` share.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) long_runs: usize,
    pub(crate) window: Duration,
    pub(crate) long_window: Duration,
    pub(crate) logins: usize,
}

impl Settings {
    pub(crate) fn args() -> Vec<Arg> {
        vec![
            option::<usize>("long-runs", "Runs of the parts with large stores [default: --runs, at most 3]"),
            setting::<f64>("seconds", "Measured time of the other parts", "3", "0.3"),
            setting::<usize>("logins", "Clients that log in at once", "1000", "20"),
        ]
    }

    pub(crate) fn read(args: &ArgMatches) -> Result<Settings, String> {
        let runs: usize = value(args, "runs");
        Ok(Settings {
            long_runs: args.get_one("long-runs").copied().unwrap_or(runs.min(3)),
            window: window(args)?,
            long_window: Duration::from_secs(if args.get_flag("smoke") { 1 } else { 10 }),
            logins: value(args, "logins"),
        })
    }
}

/// Returns endless puts to random keys below `keys`.
pub(crate) fn random_puts(keys: u64) -> Puts {
    Puts::new(Order::random(keys, 1), VALUE_BYTES)
}

/// Starts a light load of `puts` on one connection.
pub(crate) fn background(address: &str, puts: Puts) -> Load {
    Load::start(address, 1, BACKGROUND_PUTS, Rc::new(RefCell::new(puts)))
}

/// Sends a finite series of requests as fast as possible.
pub(crate) async fn fill(address: &str, requests: impl Requests + 'static) -> Result<Meter, String> {
    let load = Load::start(address, CONNECTIONS, IN_FLIGHT, Rc::new(RefCell::new(requests)));
    load.measure();
    load.complete().await
}

/// Writes all keys in order and then again in random order, so that neighboring keys are not adjacent on disk.
pub(crate) async fn fill_twice(address: &str, keys: u64) -> Result<(), String> {
    fill(address, Puts::new(Order::Ascending(0..keys), VALUE_BYTES)).await?;
    fill(address, Puts::new(Order::shuffled(keys as u32, 3), VALUE_BYTES)).await.map(drop)
}

/// Waits for a running load to warm up, calls `start`, and returns the servers' CPU time over the next `window`.
pub(crate) async fn cpu_time(members: &Members, window: Duration, start: impl FnOnce()) -> Duration {
    sleep(window / WARM_UP_DIVISOR).await;
    start();
    let before = members.cpu();
    sleep(window).await;
    members.cpu().saturating_sub(before)
}

/// Measures an endless load for `window` and stops it. Returns its meter and the servers' CPU time.
pub(crate) async fn sample(members: &Members, window: Duration, load: Load) -> Result<(Meter, Duration), String> {
    let cpu = cpu_time(members, window, || load.measure()).await;
    load.pause();
    let meter = load.stop().await?;
    if meter.count() == 0 { Err("no request completed in the measured time".to_owned()) } else { Ok((meter, cpu)) }
}

/// Measures an endless load for `window`, and again while `operation` runs. Returns the operation's result.
pub(crate) async fn before_and_during<T>(
    load: Load,
    window: Duration,
    figures: &mut Figures,
    operation: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    sleep(window / WARM_UP_DIVISOR).await;
    load.measure();
    sleep(window).await;
    let before = load.take_meter();
    let result = operation.await?;
    load.pause();
    figures.set_meter_by_second("before", &before);
    figures.set_meter_by_second("during", &load.stop().await?);
    Ok(result)
}
