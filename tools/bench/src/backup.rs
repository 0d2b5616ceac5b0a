//! Measures what continuous backup adds to the Kubernetes workload, and how fast a restore replays the log.

mod archive;

use std::time::{Duration, Instant};

use cetera_testbed::cli::{Arg, ArgMatches, value};
use tokio::time::sleep;

use self::archive::Archive;
pub use self::archive::PUBLIC_TEST_IDENTITY;
use crate::kubernetes::{Kubernetes, workload};
use crate::load::requests::{Order, Puts};
use crate::operations::{self, TIMEOUT};
use crate::suite::members::{Members, Transport, large_quota, megabytes};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting};

/// A server is idle if it uses less than [`IDLE_CPU`] in this time, which exceeds the pause between two bases.
const IDLE_WINDOW: Duration = Duration::from_secs(2);
const IDLE_CPU: Duration = Duration::from_millis(100);
/// The value size of the puts that a restore replays.
const VALUE_BYTES: usize = 100;

/// The benchmark's settings.
#[derive(Debug)]
pub struct Backup {
    workload: Kubernetes,
    puts: u32,
}

impl Backup {
    async fn sustain(&self, job: &Job<'_>, archive: Option<Archive>, figures: &mut Figures) -> Result<(), String> {
        let flags: Vec<String> = archive.iter().flat_map(Archive::flags).chain([large_quota()]).collect();
        let members = Members::start(job, 1, Transport::Tls, &flags).await?;
        let archived = async || match &archive {
            Some(archive) => archive.catch_up(&members.address()).await,
            None => Ok(()),
        };
        members.guard(TIMEOUT, archived()).await?;
        let started = Instant::now();
        let revisions = workload::fill(&self.workload, &members, figures).await?;
        members.guard(TIMEOUT, archived()).await?;
        members.guard(TIMEOUT, idle(&members)).await?;
        figures.set("settled_s", (started.elapsed() - IDLE_WINDOW).as_secs_f64());
        figures.set("settled_cpu_s", members.cpu().as_secs_f64());
        figures.set("load_peak_mb", megabytes(members.take_peak()));
        workload::sustain(&self.workload, &members, revisions, figures).await?;
        members.guard(TIMEOUT, archived()).await
    }

    async fn restore(&self, job: &Job<'_>, archive: Archive, figures: &mut Figures) -> Result<(), String> {
        let members =
            Members::start(job, 1, Transport::Plain, &[archive.flags(), vec![large_quota()]].concat()).await?;
        let (address, puts) = (members.address(), Puts::new(Order::shuffled(self.puts, 1), VALUE_BYTES));
        let fill = async {
            archive.catch_up(&address).await?;
            operations::fill(&address, puts).await?;
            archive.catch_up(&address).await
        };
        members.guard(TIMEOUT, fill).await?;
        drop(members);
        archive.keep_first_base().map_err(|error| format!("cannot delete the later bases: {error}"))?;
        let started = Instant::now();
        let revision = archive.restore()?;
        figures.set("restore_s", started.elapsed().as_secs_f64());
        figures.set("entries", self.puts.into());
        if revision == i64::from(self.puts) + 1 {
            Ok(())
        } else {
            Err(format!("the restore ended at revision {revision}"))
        }
    }
}

impl Benchmark for Backup {
    const NAME: &str = "backup";
    const ABOUT: &str = "Measure the cost of continuous backup and the speed of a restore";
    const PARTS: &[&str] = &["off", "on", "restore"];

    fn args() -> Vec<Arg> {
        let mut args = Kubernetes::args();
        args.push(setting::<u32>("puts", "Puts that the part `restore` replays", "1000000", "20000"));
        args
    }

    fn read(args: &ArgMatches) -> Result<Backup, String> {
        Ok(Backup { workload: Kubernetes::read(args)?, puts: value(args, "puts") })
    }

    fn supports_etcd(_part: &str) -> bool {
        false
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let archive = || Archive::create(job).map_err(|error| format!("{}: {error}", job.dir.display()));
        match job.part {
            "off" => self.sustain(job, None, figures).await,
            "on" => self.sustain(job, Some(archive()?), figures).await,
            _ => self.restore(job, archive()?, figures).await,
        }
    }
}

/// Waits until the server has finished its background work.
async fn idle(members: &Members) -> Result<(), String> {
    loop {
        let before = members.cpu();
        sleep(IDLE_WINDOW).await;
        if members.cpu().saturating_sub(before) < IDLE_CPU {
            return Ok(());
        }
    }
}
