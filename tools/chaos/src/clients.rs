//! Tests the guarantees of the `cetera-etcd` client under faults.
//!
//! Each of three members has one proxy for clients and one for peers. Clients hold watches, leases and fenced locks
//! while members are killed, paused and partitioned, connections are reset and held, and history is compacted. The run
//! checks that:
//!
//! - no watch loses or repeats an event, and a watch that falls behind a compaction reports it;
//! - no lease is lost while its client can reach a majority;
//! - no lock holder writes after its successor;
//! - although workers are killed, every queued item is processed, and none is delivered after its acknowledgment.
//!
//! Everything listens on loopback. If the server supports auth, clients log in with short-lived tokens. Optionally,
//! they connect through a `grpc-proxy`, which is also killed and restarted.

mod faults;
mod fixture;
mod grpc_proxy;
mod history;
mod jobs;
mod leases;
mod locks;
mod probes;
mod reachability;
mod tokens;
mod watches;
mod writers;

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cetera_rng::Rng;
use tokio::task::{JoinSet, LocalSet, spawn_local};
use tokio::time::{sleep, timeout};
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::member::{Member, SERVE_TIMEOUT};
use fixture::Fixture;
pub use tokens::Tokens;

/// Timeout for clients to recover after the last fault.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long to inject faults.
    pub duration: Duration,
    /// Seeds the test's choices. Timing still differs between runs.
    pub seed: u64,
    /// Whether clients connect through a `grpc-proxy`.
    pub has_proxy: bool,
    /// The kind of auth token.
    pub tokens: Tokens,
    /// A server that accepts etcd's flags.
    pub server: PathBuf,
    /// Where to create data directories.
    pub dir: PathBuf,
}

/// Runs the test. Returns a summary, or else the violations or a setup error.
pub fn run(options: &Options) -> Result<String, String> {
    let started = Instant::now();
    let dir = options.dir.join(format!("clients-{}", std::process::id()));
    set_up_logging(&dir)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    let ended = LocalSet::new().block_on(&runtime, run_clients(options, &dir));
    runtime.shutdown_timeout(Duration::from_secs(2));
    let summary = ended.map_err(|message| format!("{message}\ndata is kept in {}", dir.display()))?;
    // Leftover data is not a violation.
    let _ = std::fs::remove_dir_all(&dir);
    Ok(format!("clients: {:.0} s, seed {}: no violation\n{summary}", started.elapsed().as_secs_f64(), options.seed))
}

/// Logs client connections and faults to a file next to the members' logs.
fn set_up_logging(dir: &Path) -> Result<(), String> {
    let path = dir.join("clients.log");
    let file = std::fs::create_dir_all(dir).and_then(|()| File::create(&path));
    let file = file.map_err(|error| format!("{}: {error}", path.display()))?;
    let ours = Targets::new().with_targets(["cetera_etcd", "cetera_chaos"].map(|name| (name, Level::DEBUG)));
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(Mutex::new(file));
    // Fails if another run in this process has installed a subscriber.
    let _ = tracing_subscriber::registry().with(lines.with_filter(ours)).try_init();
    Ok(())
}

async fn run_clients(options: &Options, dir: &Path) -> Result<String, String> {
    let mut rng = Rng::new(options.seed);
    let fixture = Rc::new(Fixture::set_up(options, dir, &mut rng).await?);
    let mut background = JoinSet::new();
    background.spawn_local(Rc::clone(&fixture.harness).supervise());
    for (n, member) in fixture.harness.members.iter().enumerate() {
        background.spawn_local(Rc::clone(&fixture.harness.monitor).poll(n, member.launch.address()));
    }
    probes::start(&fixture, &mut background);
    writers::start(&fixture, &mut background, &mut rng);
    let clients_done = Rc::<Cell<bool>>::default();
    let history = spawn_local(history::record(Rc::clone(&fixture), rng.next_u64(), Rc::clone(&clients_done)));
    let watches = watches::start(&fixture, &mut rng).await?;
    let leases = leases::start(&fixture);
    let locks = locks::start(&fixture, &mut rng);
    let jobs = spawn_local(jobs::run(Rc::clone(&fixture), dir.join("nowhere"), Rng::new(rng.next_u64())));
    let expiries = tokens::start(&fixture);

    let mut faults = faults::start(&fixture, &mut rng);
    sleep(options.duration).await;
    faults.shutdown().await;
    fixture.harness.heal()?;
    for member in &fixture.harness.members {
        await_health(member).await?;
    }
    if let Some(proxy) = &fixture.grpc_proxy {
        proxy.ensure_running()?;
        proxy.await_health().await?;
    }
    fixture.end();

    let failed = |message: &str| format!("{message} did not finish within {TIMEOUT:?} after the last fault");
    let held = timeout(TIMEOUT, locks.join_all()).await.map_err(|_| failed("lock holders"))?;
    let jobs = timeout(TIMEOUT, jobs).await.map_err(|_| failed("queue workers"))?.map_err(|error| error.to_string())?;
    let kept = timeout(TIMEOUT, leases.join_all()).await.map_err(|_| failed("lease holders"))?;
    let seen = timeout(TIMEOUT, watches.join_all()).await.map_err(|_| failed("watchers"))?;
    let expired = timeout(TIMEOUT, expiries.join_all()).await.map_err(|_| "no token was seen to expire")?;
    // The writers are still running, so only now is the history sure to cover every event that watchers received.
    clients_done.set(true);
    let history = timeout(TIMEOUT, history).await.map_err(|_| failed("the history reader"))?;
    let history = history.map_err(|error| error.to_string())?;

    let summary = [
        faults::summary(&fixture),
        watches::verify(&fixture, &history, &seen),
        leases::summary(&kept),
        locks::verify(&fixture, &history, &held),
        jobs::verify(&fixture, &history, &jobs),
        tokens::verify(&fixture, &expired),
    ];
    let findings = fixture.harness.findings.take();
    let summary = summary.join("\n");
    if findings.is_empty() {
        Ok(summary)
    } else {
        Err(format!("VIOLATION {}\n{summary}", findings.join("\nVIOLATION ")))
    }
}

/// Waits until `/health`, which needs no login, reports success.
async fn await_health(member: &Member) -> Result<(), String> {
    let started = Instant::now();
    while let Err(message) = member.health().await {
        if started.elapsed() > SERVE_TIMEOUT {
            return Err(format!("{} is not healthy after {SERVE_TIMEOUT:?}: {message}", member.launch.place.name));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
