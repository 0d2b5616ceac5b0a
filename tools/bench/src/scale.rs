//! Measures memory under large responses, the cost of bulk deletes, and CPU time as the store grows.

mod cpu;
mod growth;
mod reclaim;
mod stalled;

use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches, value};

use crate::operations::TIMEOUT;
use crate::suite::members::{Members, Transport, large_quota};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting, window};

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
    reclaim_seconds: u64,
}

impl Benchmark for Scale {
    const NAME: &str = "scale";
    const ABOUT: &str = "Measure memory and CPU time with large responses and stores";
    const PARTS: &[&str] = &[
        "list-1",
        "list-32",
        "list-json",
        "txn-read",
        "txn-write",
        "medium",
        "large",
        "reclaim",
        "overwrite",
        "history",
        "cpu",
    ];

    fn args() -> Vec<Arg> {
        vec![
            setting::<u64>("keys", "Keys in the medium store; the large one has ten times more", "1000000", "10000"),
            setting::<u64>("list-mb", "Size of the range that slow clients list", "200", "5"),
            setting::<f64>("seconds", "Measured time per workload", "3", "0.5"),
            setting::<u64>("reclaim-seconds", "Time that `reclaim` waits after the compaction request", "60", "2"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<Scale, String> {
        let keys = value(args, "keys");
        if keys < MIN_KEYS {
            return Err(format!("--keys must be at least {MIN_KEYS}"));
        }
        Ok(Scale {
            keys,
            list_megabytes: value(args, "list-mb"),
            window: window(args)?,
            reclaim_seconds: value(args, "reclaim-seconds"),
        })
    }

    fn supports_etcd(part: &str) -> bool {
        matches!(part, "reclaim" | "overwrite" | "history" | "cpu")
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        figures.set("seconds", self.window.as_secs_f64());
        let mut members = Members::start(job, 1, Transport::Plain, &[large_quota()]).await?;
        match job.part {
            "medium" => growth::run(&members, self.keys, self.window, figures).await,
            "large" => growth::run(&members, self.keys * GROWTH, self.window, figures).await,
            "reclaim" => {
                members.memory_cap = reclaim::MEMORY_CAP;
                members.guard(TIMEOUT, reclaim::run(&members, self.keys * GROWTH, self.reclaim_seconds, figures)).await
            }
            "overwrite" => members.guard(TIMEOUT, cpu::overwrite(&members, self.keys, self.window, figures)).await,
            "history" => members.guard(TIMEOUT, cpu::history(&members, self.keys, self.window, figures)).await,
            "cpu" => members.guard(TIMEOUT, cpu::small_store(&members, self.window, figures)).await,
            part => stalled::run(&members, part, self.list_megabytes, self.window, figures).await,
        }
    }
}
