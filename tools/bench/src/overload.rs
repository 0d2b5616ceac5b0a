//! Measures memory, puts, watches and leases on a server with a memory limit, while many clients list all keys.

mod listers;
mod workload;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use crate::suite::members::{Members, Transport, large_quota};
use crate::suite::results::{Figures, Side};
use crate::suite::{Benchmark, Job, setting};

/// A larger list would not fit the load generator's stream window of 1 GiB.
const MAX_KEYS: u64 = 3_000_000;

/// The benchmark's settings.
#[derive(Debug)]
pub struct Overload {
    limit_mib: u64,
    keys: u64,
    listers: usize,
    lister_nice: i32,
    watchers: u64,
    seconds: u64,
}

impl Benchmark for Overload {
    const NAME: &str = "overload";
    const ABOUT: &str = "Measure a server with a memory limit under many listers";
    const PARTS: &[&str] = &["lists"];

    fn args() -> Vec<Arg> {
        vec![
            option::<String>("memory-limit", "Cetera's --memory-limit, in MiB or GiB").default_value("512MiB"),
            setting::<u64>("keys", "Keys in the store", "1000000", "20000"),
            setting::<usize>("listers", "Clients that list all keys in a loop", "64", "4"),
            option::<i32>("lister-nice", "Nice value of the thread that runs the listers").default_value("0"),
            setting::<u64>("watchers", "Watchers, a multiple of 1,000", "10000", "1000"),
            setting::<u64>("seconds", "Time under overload", "300", "3"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<Overload, String> {
        let limit: String = value(args, "memory-limit");
        let in_unit = |(unit, mib): (&str, u64)| limit.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(mib);
        let limit_mib = [("MiB", 1), ("GiB", 1024)].into_iter().find_map(in_unit);
        let (keys, watchers): (u64, u64) = (value(args, "keys"), value(args, "watchers"));
        if watchers == 0 || !watchers.is_multiple_of(1_000) {
            return Err("--watchers must be a positive multiple of 1000".to_owned());
        }
        if !(watchers..=MAX_KEYS).contains(&keys) {
            return Err(format!("--keys must be between --watchers and {MAX_KEYS}"));
        }
        Ok(Overload {
            limit_mib: limit_mib.ok_or("--memory-limit must be a size such as 512MiB or 2GiB")?,
            keys,
            listers: value(args, "listers"),
            lister_nice: value(args, "lister-nice"),
            watchers,
            seconds: value::<u64>(args, "seconds").max(1),
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        figures.set("limit_mib", self.limit_mib as f64);
        figures.set("keys", self.keys as f64);
        figures.set("listers", self.listers as f64);
        figures.set("lister_nice", self.lister_nice.into());
        figures.set("watchers", self.watchers as f64);
        figures.set("seconds", self.seconds as f64);
        // etcd has no such flag.
        let limit = (job.side != Side::Peer).then(|| format!("--memory-limit={}MiB", self.limit_mib));
        let flags: Vec<String> = limit.into_iter().chain([large_quota()]).collect();
        let members = Members::start(job, 1, Transport::Plain, &flags).await?;
        workload::run(self, &members, figures).await
    }
}
