//! Measures put latency on three members while the leader's disk becomes slow and recovers.

mod delay;

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_testbed::cli::{Arg, ArgMatches, option, value};
use cetera_testbed::process::Launch;
use tokio::time::sleep;

use self::delay::Disk;
use crate::load::histogram::Histogram;
use crate::load::requests::{Puts, Requests};
use crate::load::unary::Load;
use crate::operations::{KEYS, random_puts};
use crate::suite::chart::{Comparison, Panel};
use crate::suite::members::{Members, Transport};
use crate::suite::results::{Figures, Results, Side};
use crate::suite::{Benchmark, Job, setting, window};

/// The delay of each sync on a healthy disk, and on the slow one.
const HEALTHY_SYNC: Duration = Duration::from_millis(1);
const SLOW_SYNC: Duration = Duration::from_millis(500);
const WARM_UP: Duration = Duration::from_secs(1);
/// The start of the slow phase, in which a server may still be adapting. It is reported separately.
const ONSET: Duration = Duration::from_secs(2);
/// The time allowed beyond the three phases, mostly for the last responses.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The benchmark's settings.
#[derive(Debug)]
pub struct SlowDisk {
    /// How long the disk is slow. The phases before and after last half as long.
    slow: Duration,
    puts_per_second: f64,
}

impl Benchmark for SlowDisk {
    const NAME: &str = "slow-disk";
    const ABOUT: &str = "Measure put latency while the leader's disk becomes slow and recovers";
    const PARTS: &[&str] = &["leader"];

    fn args() -> Vec<Arg> {
        vec![
            setting::<f64>("seconds", "Length of the slow phase; the other two last half as long", "12", "3"),
            option::<f64>("puts", "Puts per second over all members").default_value("300"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<SlowDisk, String> {
        let slow = window(args)?;
        if slow <= ONSET {
            return Err(format!("--seconds must be more than {}", ONSET.as_secs()));
        }
        Ok(SlowDisk { slow, puts_per_second: value(args, "puts") })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let mut disks = Vec::new();
        let spawn = |launch: &Launch| {
            // etcd never uses `O_DSYNC`, so intercepting its page writes would only slow it down.
            let (server, disk) = Disk::spawn(launch, HEALTHY_SYNC, job.side != Side::Peer)?;
            disks.push(disk);
            Ok(server)
        };
        let members = Members::start_with(job, 3, Transport::Plain, &[], spawn).await?;
        let failed = members.guard(self.slow * 2 + DRAIN_TIMEOUT, self.run(&members, &disks, figures)).await?;
        if failed > 0 && job.side == Side::Current { Err(format!("{failed} puts failed")) } else { Ok(()) }
    }

    fn chart(results: &Results, part: &str) -> Option<String> {
        let compared = Comparison::new(results, part);
        let panel = |title, name| Panel { title, is_logarithmic: true, lines: compared.lines(name) };
        let panels = [
            panel("Put latency: p99 of each second, ms (log scale)", "p99_ms_by_second"),
            panel("Put latency: median of each second, ms (log scale)", "p50_ms_by_second"),
        ];
        Some(compared.draw(&panels, "The leader's disk slows down, and recovers", "changes_at_s"))
    }
}

impl SlowDisk {
    /// Runs the three phases and returns the number of failed puts.
    async fn run(&self, members: &Members, disks: &[Disk], figures: &mut Figures) -> Result<u64, String> {
        let puts = TimedPuts { puts: random_puts(KEYS), started: HashMap::new(), latencies: Vec::new(), failed: 0 };
        let (puts, addresses) = (Rc::new(RefCell::new(puts)), members.addresses());
        let load = Load::paced(&addresses, self.puts_per_second, 1, Rc::<RefCell<TimedPuts>>::clone(&puts))?;
        sleep(WARM_UP).await;
        let start = Instant::now();
        sleep(self.slow / 2).await;
        let leader = members.leader().await?.address();
        let disk = &disks[addresses.iter().position(|address| *address == leader).expect("the leader is a voter")];
        let (slowed, syncs_before) = (Instant::now(), disk.syncs());
        disk.set_delay(SLOW_SYNC);
        sleep(self.slow).await;
        disk.set_delay(HEALTHY_SYNC);
        let (recovered, slow_syncs) = (Instant::now(), disk.syncs() - syncs_before);
        sleep(self.slow / 2).await;
        let end = Instant::now();
        load.stop().await?;
        if slow_syncs == 0 {
            return Err("no sync of the leader was delayed".to_owned());
        }
        figures.set("slow_syncs", slow_syncs as f64);
        figures.set("leader_changed", f64::from(u8::from(members.leader().await?.address() != leader)));
        let puts = puts.borrow();
        puts.report([start, slowed, recovered, end], figures);
        Ok(puts.failed)
    }
}

/// Sends puts and keeps the scheduled time and the latency of each. A failed put counts with its time to failure.
struct TimedPuts {
    puts: Puts,
    /// The scheduled time of each slot's put.
    started: HashMap<usize, Instant>,
    latencies: Vec<(Instant, Duration)>,
    failed: u64,
}

impl TimedPuts {
    fn complete(&mut self, slot: usize) {
        self.latencies.extend(self.started.remove(&slot).map(|at| (at, at.elapsed())));
    }

    /// Returns a latency quantile of the puts that were scheduled in a period, however late they completed.
    fn quantile_ms(&self, quantile: f64, from: Instant, to: Instant) -> f64 {
        let mut histogram = Histogram::default();
        for (_, latency) in self.latencies.iter().filter(|(at, _)| (from..to).contains(at)) {
            histogram.add(latency.as_nanos() as u64);
        }
        histogram.quantile_us(quantile) / 1e3
    }

    fn report(&self, [start, slowed, recovered, end]: [Instant; 4], figures: &mut Figures) {
        let p99 = |from, to| self.quantile_ms(0.99, from, to);
        let (healthy, slow) = (p99(start, slowed), p99(slowed + ONSET, recovered));
        figures.set("healthy_p99_ms", healthy);
        figures.set("onset_p99_ms", p99(slowed, slowed + ONSET));
        figures.set("slow_p99_ms", slow);
        figures.set("recovered_p99_ms", p99(recovered, end));
        if healthy > 0.0 {
            figures.set("slow_to_healthy_p99", slow / healthy);
        }
        figures.set("failed_puts", self.failed as f64);
        let second = |n| start + Duration::from_secs(n);
        for (name, quantile) in [("p50_ms_by_second", 0.5), ("p99_ms_by_second", 0.99)] {
            let series = (0..(end - start).as_secs()).map(|n| self.quantile_ms(quantile, second(n), second(n + 1)));
            figures.set_series(name, series.collect());
        }
        figures.set_series("changes_at_s", [slowed, recovered].map(|at| (at - start).as_secs_f64()).to_vec());
    }
}

impl Requests for TimedPuts {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        self.puts.next(slot, body)
    }

    fn on_start(&mut self, slot: usize, at: Instant) {
        self.started.insert(slot, at);
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, _message: &[u8]) -> Result<(), String> {
        self.complete(slot);
        Ok(())
    }

    /// Counts the failure, and keeps it from failing the load.
    fn retries(&mut self, slot: usize) -> bool {
        self.complete(slot);
        self.failed += 1;
        true
    }

    fn largest(&self) -> usize {
        self.puts.largest()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_belongs_to_the_phase_in_which_it_was_scheduled() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let latencies = [(0, 2), (2, 3_000), (4, 8), (6, 2)].map(|(n, ms)| (at(n), Duration::from_millis(ms))).to_vec();
        let puts = TimedPuts { puts: random_puts(1), started: HashMap::new(), latencies, failed: 0 };
        let mut figures = Figures::default();
        puts.report([0, 2, 6, 8].map(at), &mut figures);
        for (name, expected) in [("onset_p99_ms", 3_000.0), ("slow_p99_ms", 8.0), ("slow_to_healthy_p99", 4.0)] {
            assert!((figures.get(name).unwrap() / expected - 1.0).abs() < 0.02, "{name}: {figures:?}");
        }
        assert_eq!(figures.series["p99_ms_by_second"].len(), 8);
    }
}
