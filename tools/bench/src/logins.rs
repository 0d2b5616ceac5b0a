//! A thousand clients of ten users come back at once, while others write: how long until the last one is logged in, and
//! what the writers notice of it.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio::time::sleep;

use crate::load::requests::{Order, Puts};
use crate::load::unary::Load;
use crate::side_by_side::page::{digits, met};
use crate::side_by_side::record::{Figures, Record, Side, median};
use crate::users::{LogIns, turn_on};

/// Clients that log in, each on a connection of its own.
const CLIENTS: usize = 1_000;
/// Whose passwords they have.
const USERS: usize = 10;
/// Puts in flight meanwhile.
const PUTS: usize = 16;
const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 256;
/// What is promised: all are logged in within so many seconds, and puts take at most so many times as long meanwhile.
const SECONDS_MAX: f64 = 3.0;
const TIMES_MAX: f64 = 2.0;
/// Load before anything is measured.
const WARM_UP: Duration = Duration::from_millis(500);

/// Runs it once on the members at these addresses; the writers are at the first. `window`: how long the writers are
/// measured before.
///
/// # Errors
/// A login or a put failed.
pub async fn run(addresses: &[String], window: Duration) -> Result<Figures, String> {
    let token = turn_on(&addresses[0], USERS).await?;
    let puts = Puts::new(Order::random(KEYS, 1), VALUE_BYTES).as_user(token);
    let writers = Load::start(&addresses[0], 1, PUTS, Rc::new(RefCell::new(puts)));
    sleep(WARM_UP).await;
    writers.measure();
    sleep(window).await;
    let before = writers.measured();
    let took = all_log_in(addresses.to_vec()).await?;
    let during = writers.measured();
    writers.finish(false).await?;
    let mut figures = Figures::default();
    figures.set("logins_s", took.as_secs_f64());
    figures.set("before_p99_us", before.latency.quantile_us(0.99));
    figures.set("during_p99_us", during.latency.quantile_us(0.99));
    Ok(figures)
}

/// On a thread of its own, so that the writers' clocks do not wait for a thousand connections.
async fn all_log_in(addresses: Vec<String>) -> Result<Duration, String> {
    let (done, waits) = oneshot::channel();
    std::thread::spawn(move || {
        step_aside();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let all = async {
            let begun = Instant::now();
            let logins = Rc::new(RefCell::new(LogIns::new(CLIENTS, USERS)));
            Load::over(&addresses, CLIENTS, CLIENTS, logins).finish(true).await?;
            Ok(begun.elapsed())
        };
        let took = runtime.map_err(|error| error.to_string()).and_then(|rt| LocalSet::new().block_on(&rt, all));
        // Nobody waits any more if the run was given up.
        let _ = done.send(took);
    });
    waits.await.map_err(|_| "the clients that log in are gone".to_owned())?
}

/// Elsewhere a thousand clients have processors of their own: here this thread runs only where nothing else would.
fn step_aside() {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the parameters outlive the call, which only reads them; thread 0 is the one that calls.
    // Where it is refused the writers notice more than they would elsewhere.
    let _ = unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &raw const parameters) };
}

/// What was measured, beside what was promised; empty if it was not.
pub fn table(records: &[Record]) -> String {
    let mut rows = String::new();
    for side in [Side::Ours, Side::Peer] {
        let get = |figure| median(records, "logins", side, figure);
        let (Some(took), Some(before), Some(during)) = (get("logins_s"), get("before_p99_us"), get("during_p99_us"))
        else {
            continue;
        };
        let target = match side {
            Side::Ours => {
                let is_met = took <= SECONDS_MAX && during <= TIMES_MAX * before;
                format!("<= {SECONDS_MAX} s, <= {TIMES_MAX}x | {}", met(is_met))
            }
            Side::Peer | Side::Previous => " | ".to_owned(),
        };
        let (name, before, during) = (side.label(), digits(before / 1e3), digits(during / 1e3));
        let _ = writeln!(rows, "| {name} | {} | {before} -> {during} | {target} |", digits(took));
    }
    if rows.is_empty() {
        return rows;
    }
    format!(
        "\n{CLIENTS} simultaneous logins as {USERS} users, with {PUTS} puts in flight:\n\n\
         | Server | Time for all logins, s | Put p99 ms before -> during | Target | Result |\n\
         | --- | --- | --- | --- | --- |\n{rows}"
    )
}
