//! Runs the Kubernetes workload on three members, at a rate that both Cetera and etcd sustain on two slow cores.
//!
//! The latency of an overloaded server is mostly queueing and says little about the server. A run therefore fails if
//! any server, including etcd, falls behind.

use cetera_testbed::cli::{Arg, ArgMatches};

use crate::kubernetes::{Defaults, Kubernetes, workload};
use crate::suite::chart::{self, Pair};
use crate::suite::members::{Members, Transport};
use crate::suite::results::{Figures, Results, Side};
use crate::suite::table::summarize;
use crate::suite::{Benchmark, Job};

/// About 100 MB of objects, which fit in the default quota.
const DEFAULTS: Defaults = Defaults { keys: "40000", seconds: "40", updates: "100", gets: "50", lists: "1" };
/// The first compaction has almost nothing to remove.
const COMPACTIONS: u32 = 2;
/// The share of the offered requests that must complete in the measured time.
const MIN_COMPLETED_SHARE: f64 = 0.98;
/// Each of three connections may schedule a request just outside either end of the measured time.
const EDGE_REQUESTS: f64 = 6.0;
/// The p99 latency that indicates a queue. The rate alone does not, because a server can catch up before the end.
const MAX_P99_MS: [(&str, f64); 4] = [("update", 250.0), ("get", 250.0), ("event", 250.0), ("list", 1_000.0)];

/// The benchmark's settings.
#[derive(Debug)]
pub struct Sustained(Kubernetes);

impl Benchmark for Sustained {
    const NAME: &str = "sustained";
    const ABOUT: &str = "Run a Kubernetes-shaped load on three members, and fail if any server falls behind";
    const PARTS: &[&str] = &["three"];
    const EVERY_SERVER_MUST_PASS: bool = true;

    fn args() -> Vec<Arg> {
        DEFAULTS.args()
    }

    fn read(args: &ArgMatches) -> Result<Sustained, String> {
        // etcd keeps its recent Raft entries in memory, so batched loading would inflate its figure for the whole run.
        Ok(Sustained(Kubernetes { compactions: COMPACTIONS, max_puts_per_txn: 1, ..Kubernetes::read(args)? }))
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members = Members::start(job, 3, Transport::Tls, &[]).await?;
        let revisions = workload::fill(&self.0, &members, figures).await?;
        workload::sustain(&self.0, &members, revisions, figures).await?;
        check_kept_up(figures).map_err(|reason| format!("the server fell behind, so do not publish this run: {reason}"))
    }

    fn chart(results: &Results, part: &str) -> Option<String> {
        let [cetera, etcd] = [Side::Current, Side::Peer].map(|side| results.runs(part, side));
        let pair = |title, name, unit| {
            Some(Pair { title, unit, values: [summarize(&cetera, name)?, summarize(&etcd, name)?] })
        };
        let pairs = [
            pair("Update latency, median", "update_p50_ms", "ms")?,
            pair("Update latency, p99", "update_p99_ms", "ms")?,
            pair("Get latency, median", "get_p50_ms", "ms")?,
            pair("Get latency, p99", "get_p99_ms", "ms")?,
            pair("CPU of all members", "cpu_cores", "cores")?,
        ];
        Some(chart::bars(["Cetera", &etcd.first()?.version], &pairs))
    }
}

/// Checks that a run completed the offered load without errors or long queues.
fn check_kept_up(figures: &Figures) -> Result<(), String> {
    let get = |name: &str| figures.get(name).ok_or_else(|| format!("{name} is missing"));
    let seconds = get("seconds")?;
    for kind in ["update", "get", "list"] {
        let (offered, achieved) = (get(&format!("{kind}_offered"))?, get(&format!("{kind}_ops_s"))?);
        if achieved < offered * MIN_COMPLETED_SHARE - EDGE_REQUESTS / seconds {
            return Err(format!("it completed {achieved:.2} of {offered} {kind}s per second"));
        }
    }
    for (kind, limit) in MAX_P99_MS {
        let (errors, p99) = (get(&format!("{kind}_errors"))?, get(&format!("{kind}_p99_ms"))?);
        if errors > 0.0 {
            return Err(format!("{errors} {kind}s failed"));
        }
        if p99 > limit {
            return Err(format!("the p99 latency of {kind}s is {p99:.0} ms, and the limit is {limit} ms"));
        }
    }
    match get("compactions")? {
        done if done < COMPACTIONS.into() => Err(format!("it completed {done} of {COMPACTIONS} compactions")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a healthy run in which one figure has been changed.
    fn check(name: &str, number: f64) -> Result<(), String> {
        let mut figures = Figures::default();
        figures.set("seconds", 40.0);
        figures.set("compactions", 2.0);
        for (kind, rate) in [("update", 100.0), ("get", 50.0), ("list", 1.0), ("event", 300.0)] {
            for (figure, number) in [("offered", rate), ("ops_s", rate), ("errors", 0.0), ("p99_ms", 40.0)] {
                figures.set(format!("{kind}_{figure}"), number);
            }
        }
        figures.set(name, number);
        check_kept_up(&figures)
    }

    #[test]
    fn the_schedule_may_leave_a_few_requests_outside_the_measured_time() {
        assert_eq!([check("list_ops_s", 0.9), check("update_ops_s", 99.8)], [Ok(()), Ok(())]);
    }

    #[test]
    fn a_run_that_fell_behind_is_rejected() {
        let cases = [
            ("update_ops_s", 97.0, "it completed 97.00 of 100 updates per second"),
            ("list_ops_s", 0.5, "it completed 0.50 of 1 lists per second"),
            ("list_errors", 2.0, "2 lists failed"),
            ("get_p99_ms", 1_426.0, "the p99 latency of gets is 1426 ms, and the limit is 250 ms"),
            ("compactions", 1.0, "it completed 1 of 2 compactions"),
        ];
        for (name, number, reason) in cases {
            assert_eq!(check(name, number), Err(reason.to_owned()));
        }
    }
}
