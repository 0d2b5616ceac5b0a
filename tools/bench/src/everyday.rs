//! Measures the cost of Kubernetes-like updates at fixed rates far below saturation, where few requests share a sync.

mod floor;
mod updates;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches};
use tokio::time::sleep;

use self::updates::{OBJECTS, Updates};
use crate::load::unary::Load;
use crate::rpc;
use crate::suite::members::{Members, Transport};
use crate::suite::results::{Figures, Side};
use crate::suite::{Benchmark, Job, setting, window};

/// Ends the name of a part that turns compression on.
const COMPRESSED: &str = "-compressed";
/// The share of the offered updates that must complete in the measured time.
const MIN_COMPLETED_SHARE: f64 = 0.95;
/// The time allowed for everything but the measurement.
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);

/// The benchmark's settings.
#[derive(Debug)]
pub struct Everyday {
    window: Duration,
}

impl Benchmark for Everyday {
    const NAME: &str = "everyday";
    const ABOUT: &str = "Measure CPU time and disk bytes per update at fixed rates, beside a minimal program";
    const PARTS: &[&str] = &["one-200", "one-1000", "three-200", "three-1000", "three-1000-compressed"];
    const EVERY_SERVER_MUST_PASS: bool = true;

    fn args() -> Vec<Arg> {
        vec![setting::<f64>("seconds", "Measured time per run", "25", "2")]
    }

    fn read(args: &ArgMatches) -> Result<Everyday, String> {
        Ok(Everyday { window: window(args)? })
    }

    fn supports_etcd(part: &str) -> bool {
        !part.ends_with(COMPRESSED)
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let (size, rate) =
            job.part.trim_end_matches(COMPRESSED).split_once('-').expect("a part names a size and a rate");
        let (count, rate) = (if size == "one" { 1 } else { 3 }, rate.parse().expect("the rate is a number"));
        let compression = job.part.ends_with(COMPRESSED).then(|| "--compression=on".to_owned());
        let members = Members::start(job, count, Transport::Plain, compression.as_slice()).await?;
        members.guard(self.window + SETUP_TIMEOUT, self.update(&members, rate, figures)).await?;
        drop(members);
        if job.side == Side::Current && compression.is_none() {
            let cpu = floor::cpu_per_update(job.dir, count, rate, self.window).await;
            figures
                .set("floor_cpu_us_op", cpu.map_err(|error| format!("the floor failed: {error}"))?.as_secs_f64() * 1e6);
        }
        Ok(())
    }
}

impl Everyday {
    /// Creates the objects, and then updates them through the leader, with one compaction halfway.
    async fn update(&self, members: &Members, rate: f64, figures: &mut Figures) -> Result<(), String> {
        let (leader, updates) = ([members.leader().await?.address()], Rc::new(RefCell::new(Updates::new(OBJECTS))));
        Load::over(&leader, 1, 16, updates.clone()).complete().await?;
        updates.borrow_mut().limit = usize::MAX;
        let (cpu, written) = (members.cpu(), members.written_bytes()?);
        let load = Load::paced(&leader, rate, 1, updates)?;
        load.measure();
        sleep(self.window / 2).await;
        rpc::compact(&leader[0], rpc::read(&leader[0]).await?, false).await?;
        sleep(self.window / 2).await;
        load.pause();
        let (cpu, written) = (members.cpu() - cpu, members.written_bytes()? - written);
        let meter = load.stop().await?;
        figures.set_load(&meter, cpu);
        figures.set("disk_bytes_op", written / meter.count() as f64);
        match meter.rate() {
            achieved if achieved < rate * MIN_COMPLETED_SHARE => {
                Err(format!("the server completed {achieved:.0} of {rate} updates per second"))
            }
            _ => Ok(()),
        }
    }
}
