//! Counts the instructions, allocations, system calls, wake-ups and peer messages of each operation.
//!
//! The counts depend on how requests are batched and on how often timers fire. The client therefore sends fixed batches
//! on a fixed schedule, and the servers' threads run one at a time, each until it blocks.

mod baseline;
mod callgrind;
mod rows;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cetera_testbed::cli::{Arg, ArgMatches, option};
use cetera_testbed::process::Launch;
use tokio::time::sleep;

use self::callgrind::Totals;
use self::rows::{ROWS, Row};
use crate::load::wire;
use crate::rpc;
use crate::suite::members::{Member, Members, Transport};
use crate::suite::results::{Figures, Side};
use crate::suite::{self, Benchmark, Job, setting};

/// Keeps Valgrind's slowness from causing elections and warnings, and a checkpoint from falling into one row.
const FLAGS: [&str; 4] = [
    "--snapshot-count=1000000",
    "--election-timeout=5000",
    "--warning-apply-duration=1m",
    "--warning-unary-request-duration=1m",
];
/// A heartbeat during a write repeats its append. At the default interval, the phase of a row's schedule would decide
/// how many writes that affects.
const RARE_HEARTBEATS: &str = "--heartbeat-interval=1000";
/// Holds the data, because waiting for a disk would change the order in which threads run.
const TMPFS: &str = "/dev/shm";
/// Lets the servers finish their work after startup, such as preallocating the WAL.
const SETTLE: Duration = Duration::from_secs(5);
/// Lets Valgrind translate a row's code, and the servers' buffers grow.
const WARM_UP: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(900);

/// The benchmark's settings.
#[derive(Debug)]
pub struct Counts {
    window: Duration,
    rows: Vec<Row>,
    flags: Vec<String>,
    profiles: Option<PathBuf>,
    /// The contents of the `--baseline` file.
    baseline: Option<String>,
}

impl Benchmark for Counts {
    const NAME: &str = "counts";
    const ABOUT: &str = "Instructions, allocations, system calls, wake-ups and peer messages per operation";
    const PARTS: &[&str] = &["one", "three"];
    const ATTEMPTS: usize = 2;

    fn args() -> Vec<Arg> {
        vec![
            setting::<f64>("seconds", "Length of each row's schedule", "10", "1"),
            option::<String>("rows", "").help(format!("Run only these rows [default: {}]", row_names())),
            option::<String>("server-flags", "Additional server flags, separated by spaces"),
            option::<PathBuf>("profiles", "Directory in which to keep the Callgrind profiles"),
            option::<PathBuf>("baseline", "Fail if a stable count is more than 5% above these raw results"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<Counts, String> {
        let find = |name| {
            let row = ROWS.into_iter().find(|row| row.name == name);
            row.ok_or_else(|| format!("unknown row {name:?}; the rows are {}", row_names()))
        };
        let read = |path: &PathBuf| fs::read_to_string(path).map_err(at(path));
        let flags = args.get_one::<String>("server-flags").into_iter().flat_map(|flags| flags.split_whitespace());
        Ok(Counts {
            window: suite::window(args)?,
            rows: args.get_one::<String>("rows").map_or(Ok(ROWS.to_vec()), |it| it.split(',').map(find).collect())?,
            flags: FLAGS.into_iter().chain(flags).map(str::to_owned).collect(),
            profiles: args.get_one("profiles").cloned(),
            baseline: args.get_one("baseline").map(read).transpose()?,
        })
    }

    fn supports_etcd(_part: &str) -> bool {
        false
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        callgrind::prepare()?;
        let data = Path::new(TMPFS).join(job.dir.file_name().unwrap_or_default());
        let outcome = self.run(job, &data, figures).await;
        // The directory is missing if no server started.
        let _ = fs::remove_dir_all(data);
        outcome?;
        match &self.baseline {
            Some(saved) if job.side == Side::Current => baseline::check(saved, job.part, &self.rows, figures),
            _ => Ok(()),
        }
    }
}

impl Counts {
    async fn run(&self, job: &Job<'_>, data: &Path, figures: &mut Figures) -> Result<(), String> {
        let adjust = |launches: &mut [Launch]| {
            // Otherwise, a busy leader hands over to a member that seems faster. Older servers ignore the variable.
            launches[0].set_env("ETCD_LEADER_PRIORITY", 1);
            launches.iter_mut().try_for_each(|launch| {
                launch.data_dir = data.join(&launch.place.name);
                callgrind::wrap(launch)
            })
        };
        let size = if job.part == "one" { 1 } else { 3 };
        let mut flags = self.flags.clone();
        if size > 1 {
            flags.insert(0, RARE_HEARTBEATS.to_owned());
        }
        let members = Members::start_adjusted(job, size, Transport::Plain, &flags, adjust, Launch::start).await?;
        members.guard(TIMEOUT, self.count_rows(job, &members, figures)).await
    }

    async fn count_rows(&self, job: &Job<'_>, members: &Members, figures: &mut Figures) -> Result<(), String> {
        let leader = elect_first(members).await?;
        let term = async || wire::integer(&leader.status().await, 6);
        rows::fill(&leader.address()).await?;
        let first_term = term().await;
        sleep(SETTLE).await;
        let wait = async {
            sleep(self.window).await;
            Ok(0)
        };
        let idle = self.count(job, members, "idle", wait).await?;
        let idle_per_second = |name| idle.totals.get(name).map_or(0.0, |total| total / idle.seconds);
        for name in idle.totals.keys() {
            figures.set(format!("idle_{name}_s"), idle_per_second(*name));
        }
        for row in &self.rows {
            let mut client = row.connect(&leader.address()).await?;
            client.run(WARM_UP).await?;
            let busy = self.count(job, members, row.name, client.run(self.window)).await?;
            for (name, total) in busy.totals {
                let added = total - idle_per_second(name) * busy.seconds;
                figures.set(format!("{}_{name}", row.name), added / busy.operations as f64);
            }
        }
        if term().await == first_term { Ok(()) } else { Err("an election disturbed the counts".to_owned()) }
    }

    /// Counts the work of all members during `load`, which returns its number of operations.
    async fn count(
        &self,
        job: &Job<'_>,
        members: &Members,
        name: &str,
        load: impl Future<Output = Result<u64, String>>,
    ) -> Result<Sample, String> {
        let wakeups = || members.voters.iter().map(|member| callgrind::wakeups(member)).sum::<Result<f64, String>>();
        let dump = || members.voters.iter().map(|member| callgrind::dump(member)).collect::<Result<Vec<_>, _>>();
        dump()?;
        let (before, started) = (wakeups()?, Instant::now());
        let operations = load.await?;
        let (mut totals, seconds) = (Totals::from([("wakeups", wakeups()? - before)]), started.elapsed().as_secs_f64());
        for (member, profile) in members.voters.iter().zip(dump()?) {
            callgrind::add(&profile, &mut totals);
            if let Some(dir) = &self.profiles {
                let file = dir.join(format!("{}-{}-{name}-{}.out", job.side.name(), job.part, member.name()));
                fs::create_dir_all(dir).and_then(|()| fs::write(&file, profile)).map_err(at(&file))?;
            }
        }
        Ok(Sample { totals, operations, seconds })
    }
}

/// The counts of one period.
struct Sample {
    totals: Totals,
    operations: u64,
    seconds: f64,
}

/// Transfers leadership to the first member, and returns it.
async fn elect_first(members: &Members) -> Result<&Member, String> {
    let (leader, status) = (members.leader().await?, members.first().status().await);
    let header = wire::message(&status, 1).ok_or("the first member did not report its status")?;
    let mut request = Vec::new();
    wire::number(&mut request, 1, wire::integer(header, 2));
    rpc::call(&leader.address(), "/etcdserverpb.Maintenance/MoveLeader", &request).await?;
    Ok(members.first())
}

fn row_names() -> String {
    ROWS.map(|row| row.name).join(",")
}

fn at(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
