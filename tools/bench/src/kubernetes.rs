//! Runs a workload shaped like that of Kubernetes API servers on a large store, at a fixed rate and over TLS.

mod clients;
mod objects;
pub(crate) mod workload;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use crate::load::batches;
use crate::suite::chart::{Comparison, Panel};
use crate::suite::members::{Members, Transport, large_quota};
use crate::suite::results::{Figures, Results};
use crate::suite::{Benchmark, Job, setting};

const DEFAULTS: Defaults = Defaults { keys: "1000000", seconds: "120", updates: "500", gets: "250", lists: "2" };
const COMPACTIONS: u32 = 4;

/// The default values of the workload's options.
#[derive(Debug)]
pub(crate) struct Defaults {
    pub(crate) keys: &'static str,
    pub(crate) seconds: &'static str,
    pub(crate) updates: &'static str,
    pub(crate) gets: &'static str,
    pub(crate) lists: &'static str,
}

impl Defaults {
    /// Declares the options that [`Kubernetes::read`] reads.
    pub(crate) fn args(&self) -> Vec<Arg> {
        vec![
            setting::<usize>("keys", "Keys in the store, a multiple of 20,000", self.keys, "20000"),
            setting::<u64>("seconds", "Measured time per part and server", self.seconds, "4"),
            option::<f64>("updates", "Updates per second").default_value(self.updates),
            option::<f64>("gets", "Gets per second").default_value(self.gets),
            option::<f64>("lists", "Paged lists per second").default_value(self.lists),
        ]
    }
}

/// The benchmark's settings.
#[derive(Debug)]
pub struct Kubernetes {
    pub(crate) keys: usize,
    pub(crate) seconds: u64,
    pub(crate) updates_per_second: f64,
    pub(crate) gets_per_second: f64,
    pub(crate) lists_per_second: f64,
    /// Compactions during the measured time.
    pub(crate) compactions: u32,
    /// Limits the transactions that load the store.
    pub(crate) max_puts_per_txn: usize,
}

impl Benchmark for Kubernetes {
    const NAME: &str = "kubernetes";
    const ABOUT: &str = "Run a heavy Kubernetes-shaped load on a large store";
    const PARTS: &[&str] = &["one", "three"];

    fn args() -> Vec<Arg> {
        DEFAULTS.args()
    }

    fn read(args: &ArgMatches) -> Result<Kubernetes, String> {
        let (keys, unit): (usize, _) = (value(args, "keys"), objects::PER_LIST * objects::RESOURCES.len());
        if keys == 0 || !keys.is_multiple_of(unit) {
            return Err(format!("--keys must be a positive multiple of {unit}"));
        }
        Ok(Kubernetes {
            keys,
            seconds: value::<u64>(args, "seconds").max(1),
            updates_per_second: value(args, "updates"),
            gets_per_second: value(args, "gets"),
            lists_per_second: value(args, "lists"),
            compactions: COMPACTIONS,
            max_puts_per_txn: batches::MAX_PUTS,
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members =
            Members::start(job, if job.part == "one" { 1 } else { 3 }, Transport::Tls, &[large_quota()]).await?;
        let revisions = workload::fill(self, &members, figures).await?;
        workload::sustain(self, &members, revisions, figures).await
    }

    fn chart(results: &Results, part: &str) -> Option<String> {
        let compared = Comparison::new(results, part);
        let panel = |title, is_logarithmic, name| Panel { title, is_logarithmic, lines: compared.lines(name) };
        let panels = [
            panel("Update latency: p99 of each second, ms (log scale)", true, "update_p99_ms_by_second"),
            panel("Get latency: p99 of each second, ms (log scale)", true, "get_p99_ms_by_second"),
            panel("Anonymous memory of the largest member, MB", false, "memory_mb_by_second"),
        ];
        Some(compared.draw(&panels, "Compaction", "compactions_at_s"))
    }
}
