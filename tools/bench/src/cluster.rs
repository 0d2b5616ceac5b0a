//! Measures operations, failover and learner catch-up on three members. CPU time is the sum over all members.

mod failover;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_testbed::cli::{Arg, ArgMatches, value};
use tokio::time::sleep;

use crate::load::requests::{Gets, Order, Puts};
use crate::load::unary::Load;
use crate::load::wire;
use crate::operations::{self, CONNECTIONS, IN_FLIGHT, KEYS, Settings, TIMEOUT, VALUE_BYTES, random_puts};
use crate::suite::members::{Member, Members, SAMPLE_INTERVAL, Transport, large_quota, megabytes};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting};
use crate::{fairness, logins};

/// The size of the values that a learner receives.
const SNAPSHOT_VALUE_BYTES: usize = 4 << 10;

/// The benchmark's settings.
#[derive(Debug)]
pub struct Cluster {
    settings: Settings,
    failovers: usize,
    snapshot_bytes: u64,
}

impl Benchmark for Cluster {
    const NAME: &str = "cluster";
    const ABOUT: &str = "Measure operations, failover and learner catch-up on three members";
    const PARTS: &[&str] = &[
        "put-1",
        "put-1-follower",
        "put",
        "put-followers",
        "put-mtls",
        "get-1-follower",
        "get",
        "logins",
        "fairness",
        "failover",
        "snapshot",
    ];
    const ATTEMPTS: usize = 2;

    fn args() -> Vec<Arg> {
        let mut args = Settings::args();
        args.push(setting::<usize>("failovers", "Failovers per signal and run", "5", "1"));
        args.push(setting::<u64>("snapshot-mib", "Data that the learner receives", "1024", "16"));
        args
    }

    fn read(args: &ArgMatches) -> Result<Cluster, String> {
        let snapshot_bytes = value::<u64>(args, "snapshot-mib").max(1) << 20;
        Ok(Cluster { settings: Settings::read(args)?, failovers: value(args, "failovers"), snapshot_bytes })
    }

    fn runs(&self, part: &str, requested: usize) -> usize {
        if matches!(part, "failover" | "snapshot") { self.settings.long_runs } else { requested }
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let transport = if job.part == "put-mtls" { Transport::MutualTls } else { Transport::Plain };
        let quota = matches!(job.part, "snapshot" | "fairness").then(large_quota);
        let members = Members::start(job, 3, transport, quota.as_slice()).await?;
        let work = async {
            match job.part {
                "logins" => logins::run(&members, &self.settings, figures).await,
                "fairness" => fairness::run(&members, self.settings.window, figures).await,
                "failover" => failover::run(&members, self.failovers, figures).await,
                "snapshot" => self.add_learner(&members, figures).await,
                part => closed_loop(&members, part, self.settings.window, figures).await,
            }
        };
        members.guard(TIMEOUT, work).await
    }
}

impl Cluster {
    /// Measures puts and the leader's peak memory before and while a learner catches up.
    async fn add_learner(&self, members: &Members, figures: &mut Figures) -> Result<(), String> {
        let (keys, window) = (self.snapshot_bytes / SNAPSHOT_VALUE_BYTES as u64, self.settings.long_window);
        let puts = Puts::new(Order::Ascending(0..keys), SNAPSHOT_VALUE_BYTES);
        operations::fill(&members.leader().await?.address(), puts).await?;
        // Let background work finish and memory settle.
        sleep(window / 2).await;
        let leader = members.leader().await?;
        leader.take_peak();
        let join = async {
            let before = leader.take_peak();
            let took = catch_up(leader, &members.spare).await?;
            sleep(window.saturating_sub(took)).await;
            Ok((took, megabytes(before), megabytes(leader.take_peak())))
        };
        let puts = operations::background(&leader.address(), random_puts(keys));
        let (took, before, during) = operations::before_and_during(puts, window, figures, join).await?;
        figures.set("caught_up_s", took.as_secs_f64());
        figures.set("rss_before_mb", before);
        figures.set("rss_during_mb", during);
        figures.set("rss_growth_mb", during - before);
        Ok(())
    }
}

/// Adds and starts a learner. Returns its ID, and the time at which the successful request was sent.
pub(crate) async fn start_learner(leader: &Member, learner: &Member) -> Result<(u64, Instant), String> {
    let (client, url) = (leader.client()?, format!("http://{}", learner.launch.place.peer));
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let sent = Instant::now();
        match client.add_learner(url.as_str()).await {
            Ok(added) => {
                learner.spawn()?;
                return Ok((added.id, sent));
            }
            // A cluster rejects new members until its peers have been connected for a few seconds.
            Err(cetera_etcd::Error::Unhealthy) if Instant::now() < deadline => sleep(SAMPLE_INTERVAL * 10).await,
            Err(error) => return Err(format!("cannot add the learner: {error}")),
        }
    }
}

/// Adds and starts a learner. Returns the time until it has applied all that the leader had applied just before.
async fn catch_up(leader: &Member, learner: &Member) -> Result<Duration, String> {
    let (_, started) = start_learner(leader, learner).await?;
    loop {
        sleep(SAMPLE_INTERVAL).await;
        // Field 7 is `raftAppliedIndex`, and field 10 is `isLearner`.
        let (applied, status) = (wire::integer(&leader.status().await, 7), learner.status().await);
        if applied > 0 && wire::integer(&status, 7) >= applied && wire::integer(&status, 10) != 0 {
            return Ok(started.elapsed());
        }
    }
}

/// Measures puts or linearizable gets on a small store.
async fn closed_loop(members: &Members, part: &str, window: Duration, figures: &mut Figures) -> Result<(), String> {
    operations::fill_twice(&members.leader().await?.address(), KEYS).await?;
    let leader = members.leader().await?;
    let (addresses, connections, in_flight) = match part {
        "put-1" => (vec![leader.address()], 1, 1),
        "put" | "put-mtls" => (vec![leader.address()], CONNECTIONS, IN_FLIGHT),
        "put-followers" => (members.followers(leader), CONNECTIONS, IN_FLIGHT),
        "get" => (members.addresses(), 6, IN_FLIGHT),
        _ => (members.followers(leader), 1, 1),
    };
    let load = if part.starts_with("put") {
        Load::over(&addresses, connections, in_flight, Rc::new(RefCell::new(random_puts(KEYS))))
    } else {
        let gets = Gets::new(Order::random(KEYS, 2), VALUE_BYTES);
        Load::over(&addresses, connections, in_flight, Rc::new(RefCell::new(gets)))
    };
    let (meter, cpu) = operations::sample(members, window, load).await?;
    if members.leader().await?.address() != leader.address() {
        return Err("the leader changed under load".to_owned());
    }
    figures.set_load(&meter, cpu);
    Ok(())
}
