//! Measures a client's CPU per put and get, memory for idle watches, and CPU for lease renewals. `clients ENDPOINT`
//! runs each measurement in its own process and prints a table. It fails if our client costs more than etcd-client, or
//! exceeds the limits below.

use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The number of requests in flight.
const IN_FLIGHT: usize = 256;
/// The duration of each request measurement, after a warm-up.
const MEASURED: Duration = Duration::from_secs(4);
const WARM_UP: Duration = Duration::from_secs(1);
/// Alternating runs of each measurement, of which the median is reported.
const ROUNDS: usize = 5;
const WATCHES: usize = 10_000;
const WATCHES_MAX_MB: f64 = 20.0;
const LEASES: usize = 10_000;
const LEASES_MAX_CORE: f64 = 0.02;
/// The lease TTL and the duration of the measurement, which covers several renewals.
const LEASE_TTL: Duration = Duration::from_secs(60);
const LEASES_MEASURED: Duration = Duration::from_secs(60);

const VALUE: [u8; 256] = [b'v'; 256];

/// Sends one kind of request forever.
trait Caller: Clone + Send + Sync + 'static {
    fn call(&self, put: bool, key: &str) -> impl Future<Output = Result<()>> + Send;
}

impl Caller for cetera_etcd::Client {
    async fn call(&self, put: bool, key: &str) -> Result<()> {
        if put {
            self.put(key, &VALUE).await?;
        } else {
            self.get(key).await?;
        }
        Ok(())
    }
}

impl Caller for etcd_client::Client {
    async fn call(&self, put: bool, key: &str) -> Result<()> {
        let mut kv = self.kv_client();
        if put {
            kv.put(key, VALUE, None).await?;
        } else {
            kv.get(key, None).await?;
        }
        Ok(())
    }
}

/// User and system time of this process.
fn cpu() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}

/// CPU per call in microseconds, and calls per second.
async fn calls(client: impl Caller, put: bool) -> Result<(f64, f64)> {
    let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let workers: Vec<_> = (0..IN_FLIGHT)
        .map(|i| {
            let (client, stop, done, key) = (client.clone(), stop.clone(), done.clone(), format!("bench/{i}"));
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    client.call(put, &key).await?;
                    done.fetch_add(1, Ordering::Relaxed);
                }
                Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
            })
        })
        .collect();
    tokio::time::sleep(WARM_UP).await;
    let (cpu_before, done_before, began) = (cpu(), done.load(Ordering::Relaxed), Instant::now());
    tokio::time::sleep(MEASURED).await;
    let count = (done.load(Ordering::Relaxed) - done_before) as f64;
    let (used, took) = (cpu() - cpu_before, began.elapsed());
    stop.store(true, Ordering::Relaxed);
    for worker in workers {
        worker.await??;
    }
    Ok((used.as_secs_f64() * 1e6 / count, count / took.as_secs_f64()))
}

/// Anonymous resident memory of this process, in megabytes.
fn anonymous_mb() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kb = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB"));
    Ok(kb.ok_or("no RssAnon")?.trim().parse::<f64>()? / 1000.0)
}

async fn watches(endpoint: &str) -> Result<f64> {
    let client = cetera_etcd::Client::new(endpoint)?;
    client.get("warm").await?;
    let before = anonymous_mb()?;
    let mut held = Vec::with_capacity(WATCHES);
    for i in 0..WATCHES {
        held.push(client.watch(format!("watched/{i}")).await?);
    }
    Ok(anonymous_mb()? - before)
}

async fn leases(endpoint: &str) -> Result<f64> {
    let client = cetera_etcd::Client::new(endpoint)?;
    let mut held = Vec::with_capacity(LEASES);
    for _ in 0..LEASES {
        held.push(client.lease(LEASE_TTL).await?);
    }
    let (before, began) = (cpu(), Instant::now());
    tokio::time::sleep(LEASES_MEASURED).await;
    let core = (cpu() - before).as_secs_f64() / began.elapsed().as_secs_f64();
    let lost = held.iter().filter(|lease| !lease.is_alive()).count();
    if lost > 0 {
        return Err(format!("{lost} leases were lost").into());
    }
    Ok(core)
}

/// Runs one measurement in this process.
async fn measure(what: &str, endpoint: &str) -> Result<String> {
    let ours = || cetera_etcd::Client::new(endpoint);
    let theirs = || etcd_client::Client::connect([endpoint], None);
    let (cpu_us, rate) = match what {
        "put-ours" => calls(ours()?, true).await?,
        "put-theirs" => calls(theirs().await?, true).await?,
        "get-ours" => calls(ours()?, false).await?,
        "get-theirs" => calls(theirs().await?, false).await?,
        "watches" => (watches(endpoint).await?, 0.0),
        "leases" => (leases(endpoint).await?, 0.0),
        _ => return Err(format!("no measurement is called {what}").into()),
    };
    Ok(format!("{cpu_us} {rate}"))
}

/// Runs one measurement in a child process.
fn apart(what: &str, endpoint: &str) -> Result<(f64, f64)> {
    let output = Command::new(std::env::current_exe()?).args([endpoint, what]).output()?;
    if !output.status.success() {
        return Err(format!("{what}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    let text = String::from_utf8(output.stdout)?;
    let (value, rate) = text.trim().split_once(' ').ok_or("two numbers")?;
    Ok((value.parse()?, rate.parse()?))
}

fn median(mut values: Vec<(f64, f64)>) -> (f64, f64) {
    values.sort_by(|a, b| a.0.total_cmp(&b.0));
    values[values.len() / 2]
}

fn all(endpoint: &str) -> Result<bool> {
    let mut good = true;
    println!("| | cetera-etcd | etcd-client 0.21.1 | ratio |\n| --- | --- | --- | --- |");
    for kind in ["put", "get"] {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            ours.push(apart(&format!("{kind}-ours"), endpoint)?);
            theirs.push(apart(&format!("{kind}-theirs"), endpoint)?);
        }
        let ((ours, our_rate), (theirs, their_rate)) = (median(ours), median(theirs));
        println!("| CPU per {kind}, {IN_FLIGHT} in flight | {ours:.1} us | {theirs:.1} us | {:.2} |", ours / theirs);
        println!("| {kind}s per second | {our_rate:.0} | {their_rate:.0} | {:.2} |", our_rate / their_rate);
        good &= ours <= theirs;
    }
    let (memory, _) = apart("watches", endpoint)?;
    println!("| memory of {WATCHES} watches | {memory:.1} MB | | limit {WATCHES_MAX_MB} MB |");
    let (core, _) = apart("leases", endpoint)?;
    println!("| CPU of {LEASES} leases of {LEASE_TTL:?} | {:.2} % of a core | | limit 2 % |", core * 100.0);
    Ok(good && memory <= WATCHES_MAX_MB && core <= LEASES_MAX_CORE)
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match &arguments[..] {
        [endpoint] => all(endpoint),
        [endpoint, what] => tokio::runtime::Runtime::new()
            .map_err(Into::into)
            .and_then(|runtime| runtime.block_on(measure(what, endpoint)))
            .map(|line| {
                println!("{line}");
                true
            }),
        _ => Err("usage: clients ENDPOINT".into()),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("it costs more than it may");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
