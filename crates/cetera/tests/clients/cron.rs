//! Runs three processes of the client's cron example while workers and members are killed, paused and cut off.
//!
//! Set `CRON_SECONDS` for a longer run.

#[path = "../../../etcd/examples/cron.rs"]
#[expect(dead_code, reason = "the workers start at `work` instead of `main`")]
mod example;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, thread};

use cetera_etcd::Client;
use cetera_rng::Rng;
use cetera_testbed::cluster::try_settle;
use cetera_testbed::process::Guarded;
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Runtime;
use tokio::time::sleep;

use crate::clients::common::{Gate, until};
use crate::clients::setup::{Outcome, start};
use crate::programs::Implementation;

const JOBS: [(&str, u64); 3] = [("a", 1), ("b", 1), ("c", 2)];

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn cetera() -> Outcome {
    Runtime::new()?.block_on(every_run_is_recorded_once(Implementation::Cetera))
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn etcd() -> Outcome {
    Runtime::new()?.block_on(every_run_is_recorded_once(Implementation::Etcd))
}

struct Worker {
    process: Guarded,
    /// One for each member.
    gates: Vec<Gate>,
}

fn spawn(gates: &[Gate]) -> Outcome<Guarded> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["--include-ignored", "--exact", thread::current().name().ok_or("the test has no name")?]);
    command.env("CRON_ENDPOINTS", gates.iter().map(|gate| &*gate.endpoint).collect::<Vec<_>>().join(","));
    Ok(Guarded(command.arg("--nocapture").stdout(Stdio::null()).spawn()?))
}

async fn every_run_is_recorded_once(kind: Implementation) -> Outcome {
    let length = Duration::from_secs(env::var("CRON_SECONDS").map_or(Ok(0), |seconds| seconds.parse())?);
    if let Ok(endpoints) = env::var("CRON_ENDPOINTS") {
        // The limit ends a worker whose test was killed.
        let client = Client::new(endpoints)?;
        return Ok(tokio::time::timeout(length + Duration::from_secs(180), example::work(&client)).await?);
    }
    let (cluster, client) = start(kind, 3).await?;
    let mut workers = Vec::new();
    for _ in 0..3 {
        let mut gates = Vec::new();
        for endpoint in &cluster.endpoints() {
            gates.push(Gate::to(endpoint).await);
        }
        workers.push(Worker { process: spawn(&gates)?, gates });
    }
    for (name, period) in JOBS {
        client.put(format!("/cron/every/{name}"), period.to_string()).await?;
    }
    await_runs(&client).await?;

    let (started, mut rng, mut faults) = (Instant::now(), Rng::new(1), 0);
    while faults < 5 || started.elapsed() < length {
        let at = rng.below(3) as usize;
        let (worker, member) = (&mut workers[at], &cluster[at]);
        // The first faults are just longer than the workers' TTL.
        let outage = sleep(Duration::from_millis(if faults < 5 { 3500 } else { rng.within(500, 8000) }));
        match faults % 5 {
            0 => worker.process = spawn(&worker.gates)?,
            1 => {
                kill_process(Pid::from_child(&worker.process.0), Signal::STOP)?;
                outage.await;
                kill_process(Pid::from_child(&worker.process.0), Signal::CONT)?;
            }
            2 => {
                worker.gates.iter().for_each(Gate::close);
                outage.await;
                worker.gates.iter().for_each(Gate::open);
            }
            3 => {
                member.pause();
                outage.await;
                member.resume();
            }
            _ => _ = try_settle(cluster.start_all()).await?,
        }
        faults += 1;
    }
    await_runs(&client).await?;

    for (name, period) in JOBS {
        let key = format!("/cron/last/{name}");
        let last = client.get(&key).await?.into_iter().next().ok_or("the job never ran")?;
        let (mut history, mut runs) = (client.watch(key).from_revision(1).await?, Vec::<u64>::new());
        while runs.len() < last.version as usize {
            runs.push(history.try_next().await?.ok_or("the watch has ended")?.kv().value_str().parse()?);
        }
        assert!(runs.windows(2).all(|pair| pair[1] == pair[0] + period), "{name}: {runs:?}");
        println!("{name}: {} runs, each recorded once, under {faults} faults", runs.len());
    }
    Ok(())
}

/// Waits until every job has recorded a run that is not yet due.
async fn await_runs(client: &Client) -> Outcome {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let is_current = async || {
        let found = client.get("/cron/last/").prefix().await.unwrap_or_default();
        found.iter().filter(|kv| kv.value_str().parse().is_ok_and(|last: u64| last > now)).count() == JOBS.len()
    };
    until("the jobs are up to date", is_current).await;
    Ok(())
}
