//! Workers and members are killed, paused and started again under load, and each tick has one result all the same.
//!
//! The test takes half a minute, or `CRON_MINUTES` minutes. Its members are copies of the test program.

#![cfg(target_os = "linux")]

use cetera_etcd::{Client, Event};
use cetera_rng::Rng;
use cetera_testbed::Cluster;
use chrono::{DateTime, Utc};
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use std::fs::{File, Permissions, read_to_string};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;
use tokio::select;
use tokio::time::{Instant, sleep, timeout};

/// Holds the arguments, one per line, of a copy that runs as a member.
const MEMBER: &str = "CETERA_CRON_MEMBER";
/// How long faults go on unless told otherwise.
const SHORT: Duration = Duration::from_secs(10);
/// All work is done so long after the last fault, or never.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two looks.
const PAUSE: Duration = Duration::from_millis(20);
const WORKERS: usize = 3;
const MEMBERS: usize = 3;

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn each_tick_has_one_result_despite_kills() {
    if let Ok(args) = std::env::var(MEMBER) {
        std::process::exit(cetera_server::main(args.lines().map(Into::into).collect()));
    }
    let minutes = std::env::var("CRON_MINUTES");
    let length = minutes.map_or(SHORT, |n| Duration::from_secs(60 * n.parse::<u64>().expect("a number of minutes")));
    // One thread: what it starts is killed when it ends.
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(run(length));
}

async fn run(length: Duration) {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start_cluster(dir.path());
    let client = cluster.full_client();
    // Who runs it, and how often: the shell's parent is the worker.
    let runs = dir.path().join("runs");
    let slow = format!("*/3 * * * * * echo $PPID >> {}; sleep 1", runs.display());
    for (job, line) in [("quick", "*/2 * * * * * true"), ("failing", "*/5 * * * * * exit 3"), ("slow", &slow)] {
        client.put(format!("/cron/jobs/{job}"), line).await.expect("a job");
    }

    let mut workers = Workers::start(dir.path(), cluster.endpoints().join(","));
    let faults =
        async { tokio::join!(workers.disturb_those_at_work(&client, &runs, length), kill_and_start(&cluster, length)) };
    let (disturbed, kills) = select! {
        disturbed = faults => disturbed,
        () = load(&client) => unreachable!("it goes on"),
    };

    for (job, seconds, result) in [("quick", 2, "0"), ("failing", 5, "3"), ("slow", 3, "0")] {
        is_up_to_date(&client, job).await;
        let count = judge(&client, job, seconds, &format!("exit status: {result}")).await;
        println!("{job}: {count} ticks, each with one result");
    }
    let begun = pids(&runs).len();
    println!("{disturbed} workers were killed or paused at work, {kills} members killed; slow was begun {begun} times");
    is_killed_on_request(&client).await;
}

/// Every tick from the first to the last has a result, written once.
async fn judge(client: &Client, job: &str, seconds: i64, expected: &str) -> usize {
    let prefix = format!("/cron/results/{job}/");
    let results = client.get(&prefix).prefix().await.expect("results").kvs;
    let tick = |key: &str| key.trim_start_matches(&prefix).parse::<DateTime<Utc>>().expect("a time").timestamp();
    for pair in results.windows(2) {
        let (one, other) = (pair[0].key_str(), pair[1].key_str());
        assert_eq!(tick(&other) - tick(&one), seconds, "between {one} and {other}");
    }
    for result in &results {
        assert_eq!((result.version, &*result.value_str()), (1, expected), "{}", result.key_str());
    }
    assert!(!results.is_empty(), "{job} was never run");
    results.len()
}

/// Waits until all ticks that are due have their results.
async fn is_up_to_date(client: &Client, job: &str) {
    let next = async || {
        let next = client.get(format!("/cron/next/{job}")).await.ok()?;
        next.first()?.value_str().parse::<DateTime<Utc>>().ok()
    };
    await_that(&format!("{job} is up to date"), async || next().await > Some(Utc::now())).await;
}

/// A command that would never end is killed by a key.
async fn is_killed_on_request(client: &Client) {
    let mut results = client.watch("/cron/results/endless/").prefix().await.expect("a watch");
    client.put("/cron/jobs/endless", "* * * * * * sleep 1000").await.expect("a job");
    let kill = async {
        // It may not have begun yet.
        while client.put("/cron/kill/endless", "").await.is_ok() {
            sleep(PAUSE).await;
        }
    };
    select! {
        result = timeout(PATIENCE, results.try_next()) => match result {
            Ok(Ok(Some(Event::Put(result)))) => assert_eq!(result.value_str(), "killed"),
            other => panic!("no result of a killed job: {other:?}"),
        },
        () = kill => panic!("no kill key can be written"),
    }
}

/// Writes that have nothing to do with it.
async fn load(client: &Client) {
    for n in 0..=u64::MAX {
        // It may fail while members are away.
        let _ = client.put(format!("load/{}", n % 100), vec![b'x'; 1000]).await;
    }
}

async fn await_that(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
        sleep(PAUSE).await;
    }
}

/// The process ids in a file, one a line.
fn pids(file: &Path) -> Vec<u32> {
    read_to_string(file).unwrap_or_default().lines().filter_map(|line| line.parse().ok()).collect()
}

struct Workers {
    endpoints: String,
    log: File,
    running: Vec<Child>,
}

impl Workers {
    fn start(dir: &Path, endpoints: String) -> Workers {
        let log = File::create(dir.join("workers.log")).expect("a file");
        let mut workers = Workers { endpoints, log, running: Vec::new() };
        (0..WORKERS).for_each(|_| workers.start_one());
        workers
    }

    fn start_one(&mut self) {
        let mut worker = Command::new(env!("CARGO_BIN_EXE_cetera-cron"));
        worker.arg(&self.endpoints).stdout(self.log.try_clone().expect("a file"));
        // SAFETY: it is one system call, which changes the new process only.
        unsafe { worker.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?)) };
        self.running.push(worker.spawn().expect("a worker"));
    }

    /// Disturbs whoever has just begun the slow job: kills it and starts another, or lets it stand still until somebody else
    /// has taken over and it wakes up too late. How many it were.
    async fn disturb_those_at_work(&mut self, client: &Client, runs: &Path, length: Duration) -> usize {
        let (begun, mut rng, mut disturbed) = (Instant::now(), Rng::new(1), 0);
        // One of each kind at least.
        while begun.elapsed() < length || disturbed < 2 {
            // Ticks that are too late would be left out.
            is_up_to_date(client, "slow").await;
            let before = pids(runs).len();
            await_that("the slow job is begun", async || pids(runs).len() > before).await;
            let at_work = pids(runs).last().copied();
            let n = self.running.iter().position(|worker| Some(worker.id()) == at_work).expect("who is at work runs");
            sleep(Duration::from_millis(rng.within(0, 900))).await;
            disturbed += 1;
            if disturbed % 2 == 0 {
                self.kill(n);
                sleep(Duration::from_millis(rng.within(0, 4000))).await;
                self.start_one();
            } else {
                self.signal(n, Signal::STOP);
                await_that("another takes over", async || pids(runs).last().copied() != at_work).await;
                self.signal(n, Signal::CONT);
            }
        }
        disturbed
    }

    fn signal(&self, n: usize, signal: Signal) {
        kill_process(Pid::from_child(&self.running[n]), signal).expect("a worker that runs");
    }

    fn kill(&mut self, n: usize) {
        let mut worker = self.running.remove(n);
        worker.kill().and_then(|()| worker.wait()).expect("a worker that runs can be killed");
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        (0..self.running.len()).for_each(|_| self.kill(0));
    }
}

/// Starts members through a script that hides their arguments from the test harness.
fn start_cluster(dir: &Path) -> Cluster {
    let (script, program) = (dir.join("member"), std::env::current_exe().expect("this program"));
    let run = format!("exec '{}' --ignored --nocapture", program.display());
    std::fs::write(&script, format!("#!/bin/sh\nexport {MEMBER}=\"$(printf '%s\\n' \"$@\")\"\n{run}\n"))
        .expect("a file");
    std::fs::set_permissions(&script, Permissions::from_mode(0o755)).expect("an executable file");
    Cluster::start(script, MEMBERS, &[])
}

/// Repeatedly kills and restarts one member, or sometimes all. Returns the number of kills.
async fn kill_and_start(cluster: &Cluster, length: Duration) -> usize {
    let (begun, mut rng, mut kills) = (Instant::now(), Rng::new(2), 0);
    while begun.elapsed() < length {
        sleep(Duration::from_millis(rng.within(500, 4000))).await;
        let one = rng.within(0, MEMBERS as u64) as usize;
        let chosen = &cluster[if rng.chance(20) { 0..MEMBERS } else { one..one + 1 }];
        for member in chosen {
            member.check_running().expect("it ran until now");
            member.kill();
            kills += 1;
        }
        sleep(Duration::from_millis(rng.within(0, 1500))).await;
        chosen.iter().for_each(|member| _ = member.start());
    }
    kills
}
