//! Measures stores of the size of the largest Kubernetes clusters: millions of small keys, and 30 KB values that make up
//! most of the bytes. Every large value is verified at the end.

mod alone;
mod replicated;

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_storage::vfs::{RealVfs, Vfs as _};
use cetera_testbed::cli::{Arg, ArgMatches, value};
use tokio::time::sleep;

use crate::load::requests::KeyNames;
use crate::load::unary::{Load, PACED_IN_FLIGHT};
use crate::load::{batches, wire};
use crate::operations::{LARGE_CONNECTIONS, LARGE_IN_FLIGHT, LARGE_VALUE_BYTES};
use crate::rpc;
use crate::store::model::{Keys, Model, Scan, SharedModel, Writes};
use crate::suite::members::{Members, Transport};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting, window};

const SMALL_NAMES: KeyNames = KeyNames { prefix: "/registry/events/", len: 56 };
const SMALL_VALUE_BYTES: usize = 150;
const SMALL_PER_LARGE: u64 = 9;
/// The approximate size of a large key and its share of the small ones.
const GROUP_BYTES: f64 = 32_000.0;
/// One in this many large keys is updated.
const UPDATED_ONE_IN: u64 = 20;
/// A run stops if it leaves less free disk space.
const FREE_BYTES_MIN: u64 = 10_000_000_000;
const TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);

/// The benchmark's settings.
#[derive(Debug)]
pub struct Capacity {
    large_keys: u64,
    updates_per_second: f64,
    outage: Duration,
    /// Dropping the page cache affects the whole machine, so a smoke run does not.
    drops_cache: bool,
}

impl Benchmark for Capacity {
    const NAME: &str = "capacity";
    const ABOUT: &str = "Measure a very large store on one member, and through an outage and a replacement on three";
    const PARTS: &[&str] = &["one", "three"];

    fn args() -> Vec<Arg> {
        vec![
            setting::<f64>("gb", "Live data per member", "32", "0.1"),
            setting::<f64>("mb-per-second", "Updates in `three`", "100", "3"),
            setting::<f64>("seconds", "Length of the outage in `three`", "60", "1"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<Capacity, String> {
        let large_keys = (value::<f64>(args, "gb") * 1e9 / GROUP_BYTES) as u64;
        if large_keys < 3 * PACED_IN_FLIGHT as u64 {
            return Err("--gb must be at least 0.1".to_owned());
        }
        Ok(Capacity {
            large_keys,
            updates_per_second: value::<f64>(args, "mb-per-second") * 1e6 / LARGE_VALUE_BYTES as f64,
            outage: window(args)?,
            drops_cache: !args.get_flag("smoke"),
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let count = if job.part == "one" { 1 } else { 3 };
        let members =
            Members::start(job, count, Transport::Plain, &[format!("--quota-backend-bytes={}", 1u64 << 40)]).await?;
        let work = async {
            let model = self.fill(&members.leader().await?.address(), figures).await?;
            match count {
                1 => self.alone(&members, &model, figures).await,
                _ => self.replicated(&members, &model, figures).await,
            }
        };
        tokio::select! {
            outcome = members.guard(TIMEOUT, work) => outcome,
            failure = watch_disk(job.dir) => Err(failure),
        }
    }
}

impl Capacity {
    async fn fill(&self, address: &str, figures: &mut Figures) -> Result<SharedModel, String> {
        let (model, started) = (Model::with_values(self.large_keys, LARGE_VALUE_BYTES), Instant::now());
        batches::fill(address, SMALL_NAMES, self.large_keys * SMALL_PER_LARGE, 1, SMALL_VALUE_BYTES).await?;
        write(address, &model, Keys::Each((0..self.large_keys).step_by(1))).complete().await?;
        figures.set("keys", (self.large_keys * (SMALL_PER_LARGE + 1)) as f64);
        figures.set("fill_s", started.elapsed().as_secs_f64());
        Ok(model)
    }

    /// Checks every large value, and the number of small keys.
    async fn verify(&self, address: &str, model: &SharedModel) -> Result<(), String> {
        list(address, model, self.large_keys).await?;
        let mut body = Vec::new();
        wire::range(&mut body, &SMALL_NAMES.name(0), &SMALL_NAMES.end(), 1);
        // Field 4 is `count`.
        let found = wire::integer(&rpc::call(address, wire::RANGE, &body).await?, 4) as u64;
        let written = self.large_keys * SMALL_PER_LARGE;
        if found == written { Ok(()) } else { Err(format!("found {found} of {written} small keys")) }
    }
}

fn write(address: &str, model: &SharedModel, keys: Keys) -> Load {
    let writes = Rc::new(RefCell::new(Writes::new(model, keys, LARGE_IN_FLIGHT)));
    Load::start(address, LARGE_CONNECTIONS, LARGE_IN_FLIGHT, writes)
}

/// Reads and verifies the first `keys` large values, page by page.
async fn list(address: &str, model: &SharedModel, keys: u64) -> Result<(), String> {
    Load::start(address, 2, 2, Rc::new(RefCell::new(Scan::new(model, keys, 2)))).complete().await.map(drop)
}

/// Returns an explanation once the disk is nearly full.
async fn watch_disk(dir: &Path) -> String {
    loop {
        match RealVfs.free_bytes(dir) {
            Ok(FREE_BYTES_MIN..) => sleep(Duration::from_millis(500)).await,
            Ok(free) => return format!("stopped with {:.1} GB of free disk space; lower --gb", free as f64 / 1e9),
            Err(error) => return format!("{}: {error}", dir.display()),
        }
    }
}
