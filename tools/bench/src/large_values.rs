//! Measures 30 KB puts on three members, alone and while a learner joins.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::load::batches;
use crate::load::requests::{KeyNames, Order, Puts};
use crate::load::unary::Load;
use crate::operations::{KEYS, LARGE_CONNECTIONS, LARGE_IN_FLIGHT, LARGE_VALUE_BYTES, TIMEOUT};
use crate::suite::members::{Members, Transport, large_quota, megabytes, milliseconds};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting, window};
use crate::{cluster, files};

/// The load starts this long before the learner is added, and continues this long after its promotion.
const MARGIN: Duration = Duration::from_secs(2);
const PROMOTE_INTERVAL: Duration = Duration::from_millis(100);
const PROMOTE_TIMEOUT: Duration = Duration::from_secs(120);
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The benchmark's settings.
#[derive(Debug)]
pub struct LargeValues {
    window: Duration,
    store_megabytes: u64,
    puts_per_second: f64,
    disk_gigabytes: f64,
}

impl Benchmark for LargeValues {
    const NAME: &str = "large-values";
    const ABOUT: &str = "Measure 30 KB puts on three members, alone and while a learner joins";
    const PARTS: &[&str] = &["put", "join", "join-paced"];

    fn args() -> Vec<Arg> {
        vec![
            setting::<f64>("seconds", "Measured time of `put`", "10", "0.5"),
            setting::<u64>("store-mb", "Data written before the learner joins", "1000", "15"),
            option::<f64>("rate", "Puts per second in `join-paced`").default_value("250"),
            option::<f64>("disk-gb", "Abort a run when all members together use this much disk").default_value("18"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<LargeValues, String> {
        Ok(LargeValues {
            window: window(args)?,
            store_megabytes: value(args, "store-mb"),
            puts_per_second: value(args, "rate"),
            disk_gigabytes: value(args, "disk-gb"),
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members = Members::start(job, 3, Transport::Plain, &[large_quota()]).await?;
        let work = async {
            match job.part {
                "put" => self.put(&members, job, figures).await,
                _ => self.join(&members, job, figures).await,
            }
        };
        let outcome = members.guard(TIMEOUT, work).await;
        figures.set("total_disk_mb", megabytes(files::disk_bytes(job.dir)));
        // A failed run keeps only its logs, because its data could leave no space for the next run.
        let all = members.voters.iter().chain([&members.spare]);
        let data_dirs: Vec<_> = all.map(|member| member.launch.data_dir.clone()).collect();
        drop(members);
        for dir in data_dirs {
            let _ = std::fs::remove_dir_all(dir);
        }
        outcome
    }
}

impl LargeValues {
    /// Measures saturating puts. CPU time is the sum over the members, and disk writes are their mean.
    async fn put(&self, members: &Members, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let load = self.load(&members.leader().await?.address(), job.part)?;
        let (cpu, bytes) = (members.cpu(), members.written_bytes()?);
        load.measure();
        let run = async {
            sleep(self.window).await;
            load.stop().await
        };
        let meter = self.limit_disk(job.dir, run).await?;
        figures.set_load(&meter, members.cpu().saturating_sub(cpu));
        figures.set("disk_bytes_op", (members.written_bytes()? - bytes) / meter.count() as f64);
        figures.set("longest_pause_ms", milliseconds(meter.longest_pause));
        Ok(())
    }

    /// Fills the store, and then measures puts from the addition of a learner until shortly after its promotion.
    async fn join(&self, members: &Members, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        figures.set("store_mb", self.store_megabytes as f64);
        let keys = self.store_megabytes * 1_000_000 / LARGE_VALUE_BYTES as u64;
        let address = members.leader().await?.address();
        self.limit_disk(job.dir, batches::fill(&address, KeyNames::SIXTEEN, keys, 1, LARGE_VALUE_BYTES)).await?;
        let leader = members.leader().await?;
        let (client, load) = (leader.client()?, self.load(&leader.address(), job.part)?);
        let join = async {
            sleep(MARGIN).await;
            load.measure();
            let (id, added) = cluster::start_learner(leader, &members.spare).await?;
            while let Err(error) = client.promote_member(id).await {
                if added.elapsed() > PROMOTE_TIMEOUT {
                    return Err(format!("cannot promote the learner within {PROMOTE_TIMEOUT:?}: {error}"));
                }
                sleep(PROMOTE_INTERVAL).await;
            }
            figures.set("promoted_s", added.elapsed().as_secs_f64());
            sleep(MARGIN).await;
            Ok(())
        };
        let outcome = self.limit_disk(job.dir, join).await;
        // A pause that has not ended counts in full, so wait for the puts in flight.
        let meter = load.drain().await?;
        figures.set_meter_by_second("put", &meter);
        figures.set("longest_pause_ms", milliseconds(meter.longest_pause));
        figures.set("longest_pause_worst_ms", milliseconds(meter.longest_pause));
        outcome.and(meter.check())
    }

    fn load(&self, address: &str, part: &str) -> Result<Load, String> {
        let puts = Rc::new(RefCell::new(Puts::new(Order::random(KEYS, 1), LARGE_VALUE_BYTES)));
        match part {
            "join-paced" => Load::paced(&vec![address.to_owned(); LARGE_CONNECTIONS], self.puts_per_second, 1, puts),
            _ => Ok(Load::start(address, LARGE_CONNECTIONS, LARGE_IN_FLIGHT, puts)),
        }
    }

    /// Runs `work`, but fails as soon as `dir` exceeds the disk limit.
    async fn limit_disk<T>(&self, dir: &Path, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        let watchdog = async {
            loop {
                // A busy file system must not block the load generator's thread.
                let dir = dir.to_owned();
                let bytes = spawn_blocking(move || files::disk_bytes(&dir)).await.map_err(|error| error.to_string())?;
                if bytes as f64 > self.disk_gigabytes * 1e9 {
                    return Err(format!("stopped at {} GB of disk space; raise --disk-gb", self.disk_gigabytes));
                }
                sleep(DISK_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            outcome = work => outcome,
            failure = watchdog => failure,
        }
    }
}
