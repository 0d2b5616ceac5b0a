//! Runs a sustained workload shaped like that of Kubernetes API servers, at a fixed rate and over TLS.

mod clients;
mod objects;
pub(crate) mod workload;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use crate::suite::chart::{Comparison, Panel};
use crate::suite::members::{Members, Transport};
use crate::suite::results::{Figures, Results};
use crate::suite::{Benchmark, Job, setting};

/// The benchmark's settings.
#[derive(Debug)]
pub struct Kubernetes {
    keys: usize,
    seconds: u64,
    updates_per_second: f64,
    gets_per_second: f64,
    lists_per_second: f64,
}

impl Benchmark for Kubernetes {
    const NAME: &str = "kubernetes";
    const ABOUT: &str = "Run a sustained Kubernetes-shaped workload";
    const PARTS: &[&str] = &["one", "three"];

    fn args() -> Vec<Arg> {
        vec![
            setting::<usize>("keys", "Keys in the store, a multiple of 20,000", "1000000", "20000"),
            setting::<u64>("seconds", "Measured time per part and server", "120", "4"),
            option::<f64>("updates", "Updates per second").default_value("500"),
            option::<f64>("gets", "Gets per second").default_value("250"),
            option::<f64>("lists", "Paged lists per second").default_value("2"),
        ]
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
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members = Members::start(job, if job.part == "one" { 1 } else { 3 }, Transport::Tls, &[]).await?;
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
