//! Checks the targets for memory under large responses, for bulk deletes, and for CPU time as the store grows.

mod cpu;
mod growth;
mod report;
mod stalled;

use std::path::PathBuf;
use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use crate::side_by_side::record::{Figures, Side};
use crate::suite::members::Members;
use crate::suite::results::Results;
use crate::suite::run::{Benchmark, Job, Options};

/// The time allowed for each step of a part.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The large store has this many times the keys of the medium one.
const GROWTH: u64 = 10;
/// The fewest keys that give every transaction and range of the CPU workloads distinct keys.
const MIN_KEYS: u64 = 10_000;

/// The benchmark's settings.
#[derive(Debug)]
pub struct Scale {
    keys: u64,
    list_megabytes: u64,
    window: Duration,
    runs: usize,
}

impl Scale {
    /// Declares the options that [`Scale::read`] reads, and `--previous`.
    pub fn args() -> [Arg; 5] {
        [
            option::<u64>("keys", "Keys in the medium store; the large one has ten times more")
                .default_value("1000000"),
            option::<u64>("list-mb", "Size of the range that slow clients list").default_value("200"),
            option::<f64>("seconds", "Measured time per workload").default_value("3"),
            option::<usize>("runs", "Runs of the part `cpu`").default_value("3"),
            option::<PathBuf>("previous", "Older build to compare delete stalls with [default: fixed figures]"),
        ]
    }

    /// Reads the settings.
    ///
    /// # Errors
    /// If a setting is out of range.
    pub fn read(args: &ArgMatches) -> Result<Scale, String> {
        let keys = value(args, "keys");
        if keys < MIN_KEYS {
            return Err(format!("--keys must be at least {MIN_KEYS}"));
        }
        let window =
            Duration::try_from_secs_f64(value(args, "seconds")).map_err(|error| format!("--seconds: {error}"))?;
        Ok(Scale { keys, list_megabytes: value(args, "list-mb"), window, runs: value(args, "runs") })
    }
}

impl Benchmark for Scale {
    const NAME: &str = "scale";
    const PARTS: &[&str] =
        &["list-1", "list-32", "list-json", "txn-read", "txn-write", "medium", "large", "overwrite", "history", "cpu"];

    fn runs(&self, part: &str, side: Side) -> usize {
        match (part, side) {
            ("cpu", Side::Ours | Side::Peer) => self.runs,
            (_, Side::Ours) | ("overwrite" | "history", Side::Peer) | ("medium" | "large", Side::Previous) => 1,
            _ => 0,
        }
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        figures.set("seconds", self.window.as_secs_f64());
        let members = Members::single(job.program, job.dir, &[]).await?;
        match job.part {
            "medium" => growth::run(members, self.keys, self.window, figures).await,
            "large" => growth::run(members, self.keys * GROWTH, self.window, figures).await,
            "overwrite" => members.guard(TIMEOUT, cpu::overwrite(&members, self.keys, self.window, figures)).await,
            "history" => members.guard(TIMEOUT, cpu::history(&members, self.keys, self.window, figures)).await,
            "cpu" => members.guard(TIMEOUT, cpu::small_store(&members, self.window, figures)).await,
            part => stalled::run(&members, part, self.list_megabytes, self.window, figures).await,
        }
    }

    fn report(&self, results: &Results, _options: &Options) -> Result<String, String> {
        Ok(report::tables(results))
    }
}
