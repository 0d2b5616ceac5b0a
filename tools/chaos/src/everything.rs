//! Tests all features together, on one cluster that starts on etcd, migrates to the last release and then upgrades.
//!
//! A Kubernetes API server and the tutorial's programs use the cluster throughout. After the upgrade, `faults` injects
//! faults, and `operator` repairs what `cetera status` reports. The clients write journals, which `history` compares
//! with a watch of all keys. The checkers of the other fault tests do not apply, because they must see every request.

mod cluster;
mod collector;
mod ending;
mod faults;
mod history;
mod journal;
mod operator;
mod tutorial;
mod upgrade;
mod wait;
mod workload;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cetera_rng::Rng;
use tokio::task::LocalSet;
use tokio::time::sleep;

use crate::sandbox::Sandbox;
use cluster::{Cluster, MEMBERS};
pub use faults::Episode;
use workload::Workload;

/// How much longer than its `duration` a run may take.
const OVERTIME: Duration = Duration::from_secs(45 * 60);

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    pub etcd: PathBuf,
    /// The server of the last release.
    pub previous: PathBuf,
    /// The server under test, which must have fault hooks.
    pub server: PathBuf,
    pub apiserver: PathBuf,
    /// The program in `conformance/go/everything`.
    pub go_clients: PathBuf,
    /// Where to create the run's directory.
    pub dir: PathBuf,
    pub seed: u64,
    /// How long faults continue after the upgrade. The first round of episodes always completes.
    pub duration: Duration,
    /// The episodes of each round. If it is empty, the seed chooses episodes that include every fault.
    pub episodes: Vec<Episode>,
}

/// Runs the test, prints its steps and returns a summary. The process must still be single-threaded.
///
/// # Errors
/// The violations, and the location of the run's logs and data.
pub fn run(options: &Options) -> std::result::Result<String, String> {
    let sandbox = Sandbox::enter(MEMBERS)?;
    if !sandbox.missing.is_empty() {
        return Err(sandbox.missing.join("\n"));
    }
    let dir = options.dir.join(format!("everything-{}", std::process::id()));
    let dir = std::path::absolute(dir).map_err(|error| error.to_string())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    let outcome = LocalSet::new().block_on(&runtime, supervise(options, sandbox, &dir));
    runtime.shutdown_background();
    let seed = options.seed;
    outcome
        .map_err(|error| format!("VIOLATION with seed {seed}: {error}\nlogs and data are kept in {}", dir.display()))?;
    // Leftover data is not a violation.
    let _ = std::fs::remove_dir_all(&dir);
    Ok(format!("everything: seed {seed}: no violation"))
}

/// Runs the scenario until it ends, a process exits or time runs out.
async fn supervise(options: &Options, sandbox: Sandbox, dir: &Path) -> Result {
    let mut rng = Rng::new(options.seed);
    let cluster = Cluster::prepare(options, sandbox, dir, &mut rng).await?;
    upgrade::start_etcd(&cluster).await?;
    let workload = Workload::start(&cluster)?;
    let exits = async {
        loop {
            cluster.check_running()?;
            workload.check_running()?;
            sleep(wait::POLL_INTERVAL).await;
        }
    };
    let outcome = tokio::select! {
        outcome = scenario(&cluster, &workload, &mut rng) => outcome,
        outcome = workload.observe(&cluster) => outcome,
        outcome = exits => outcome,
        () = sleep(options.duration + OVERTIME) => Err("the run did not end in time".into()),
    };
    workload.stop();
    let mut violations = cluster.shut_down();
    violations.extend(outcome.err().map(|error| error.to_string()));
    if violations.is_empty() {
        return Ok(());
    }
    let saved = cluster.save_volumes().and_then(|()| workload.history.borrow().save(&dir.join("history.txt")));
    violations.extend(saved.err().map(|error| format!("cannot save the data: {error}")));
    Err(violations.join("\n").into())
}

async fn scenario(cluster: &Cluster, workload: &Workload, rng: &mut Rng) -> Result {
    let Options { duration, episodes, .. } = &cluster.options;
    upgrade::run(cluster, workload, rng).await?;
    let started = Instant::now();
    'rounds: for round in 0.. {
        for episode in if episodes.is_empty() { Episode::round(rng) } else { episodes.clone() } {
            if round > 0 && started.elapsed() >= *duration {
                break 'rounds;
            }
            episode.run(cluster, workload, Rng::new(rng.next_u64())).await?;
        }
    }
    ending::verify(cluster, workload).await
}
