//! Runs a sustained workload shaped like that of Kubernetes API servers, at a fixed rate and over TLS.

mod clients;
mod objects;
mod report;
pub(crate) mod workload;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use crate::side_by_side::record::Figures;
use crate::suite::members::Members;
use crate::suite::results::Results;
use crate::suite::run::{Benchmark, Job, Options};

/// The benchmark's settings.
#[derive(Debug)]
pub struct Kubernetes {
    keys: usize,
    seconds: u64,
    updates_per_second: f64,
    gets_per_second: f64,
    lists_per_second: f64,
}

impl Kubernetes {
    /// Declares the options that [`Kubernetes::read`] reads.
    pub fn args() -> [Arg; 5] {
        [
            option::<usize>("keys", "Keys in the store, a multiple of 20,000").default_value("1000000"),
            option::<u64>("seconds", "Measured time per server and cluster size").default_value("120"),
            option::<f64>("updates", "Updates per second").default_value("500"),
            option::<f64>("gets", "Gets per second").default_value("250"),
            option::<f64>("lists", "Paged lists per second").default_value("2"),
        ]
    }

    /// Reads the settings.
    ///
    /// # Errors
    /// If the keys do not fill whole namespaces.
    pub fn read(args: &ArgMatches) -> Result<Kubernetes, String> {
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
}

impl Benchmark for Kubernetes {
    const NAME: &str = "kubernetes";
    const PARTS: &[&str] = &["one", "three"];

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members = Members::secure(job.program, job.dir, if job.part == "one" { 1 } else { 3 }, &[]).await?;
        let revisions = workload::fill(self, &members, figures).await?;
        workload::sustain(self, &members, revisions, figures).await
    }

    fn report(&self, results: &Results, options: &Options) -> Result<String, String> {
        Ok(report::section(results, options, "one", "One member")?
            + &report::section(results, options, "three", "Three members")?)
    }
}
