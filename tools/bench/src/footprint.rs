//! Measures the resources that a server uses when it is idle, has many connections, or receives few writes.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_testbed::cli::{Arg, ArgMatches, value};
use tokio::time::sleep;

use crate::load::requests::{Gets, Order, Puts};
use crate::load::unary::Load;
use crate::operations::{KEYS, TIMEOUT, VALUE_BYTES, fill};
use crate::rpc;
use crate::suite::members::{Member, Members, Transport, megabytes};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting};

/// Lets the background work of startup or loading finish before a measurement.
const SETTLE: Duration = Duration::from_secs(2);
const IDLE_WINDOW: Duration = Duration::from_secs(5);
/// How long the connections send requests, and how long they then stay open without any.
const CONNECTIONS_ACTIVE: Duration = Duration::from_secs(3);
const CONNECTIONS_IDLE: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// The write load of a small Kubernetes cluster.
const TRICKLE_PUTS_PER_SECOND: f64 = 20.0;
const TRICKLE_KEYS: u64 = 2_000;
const TRICKLE_VALUE_BYTES: usize = 600;
const TRICKLE_WINDOW: Duration = Duration::from_secs(20);

/// The benchmark's settings.
#[derive(Debug)]
pub struct Footprint {
    connections: usize,
    /// Shortens every period in a smoke run.
    time_divisor: u32,
}

impl Benchmark for Footprint {
    const NAME: &str = "footprint";
    const ABOUT: &str = "Measure idle memory and CPU time, memory with many connections, and disk writes at a low rate";
    const PARTS: &[&str] = &["idle", "idle-cluster", "connections", "trickle"];

    fn args() -> Vec<Arg> {
        vec![setting::<usize>("connections", "Clients in `connections`", "5000", "100")]
    }

    fn read(args: &ArgMatches) -> Result<Footprint, String> {
        let time_divisor = if args.get_flag("smoke") { 20 } else { 1 };
        Ok(Footprint { connections: value(args, "connections"), time_divisor })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        raise_open_file_limit().map_err(|error| format!("cannot raise the limit on open files: {error}"))?;
        let members =
            Members::start(job, if job.part == "idle-cluster" { 3 } else { 1 }, Transport::Plain, &[]).await?;
        let work = async {
            match job.part {
                "idle" => self.idle(members.first(), "", figures).await,
                "idle-cluster" => {
                    let leader = members.leader().await?;
                    let follower = members.voters.iter().find(|member| member.address() != leader.address());
                    self.idle(leader, "leader_", figures).await?;
                    self.idle(follower.expect("a cluster has followers"), "follower_", figures).await
                }
                "connections" => self.connections(members.first(), figures).await,
                _ => self.trickle(members.first(), figures).await,
            }
        };
        members.guard(TIMEOUT, work).await
    }
}

impl Footprint {
    async fn idle(&self, member: &Member, prefix: &str, figures: &mut Figures) -> Result<(), String> {
        sleep(SETTLE / self.time_divisor).await;
        self.observe(member, IDLE_WINDOW, prefix, figures).await
    }

    /// Measures a member while each connection has one get in flight, and then while the connections are idle.
    async fn connections(&self, member: &Member, figures: &mut Figures) -> Result<(), String> {
        figures.set("connections", self.connections as f64);
        fill(&member.address(), Puts::new(Order::Ascending(0..KEYS), VALUE_BYTES)).await?;
        let gets = Rc::new(RefCell::new(Gets::new(Order::random(KEYS, 2), VALUE_BYTES)));
        let mut load = Load::start(&member.address(), self.connections, self.connections, gets);
        let are_served = rpc::wait_until(CONNECT_TIMEOUT, || load.served_connections() == self.connections).await;
        load.check()?;
        if !are_served {
            return Err(format!("only {} of {} connections were served", load.served_connections(), self.connections));
        }
        load.measure();
        self.observe(member, CONNECTIONS_ACTIVE, "active_", figures).await?;
        figures.set("active_ops_s", load.meter().rate());
        load.go_idle();
        sleep((CONNECTIONS_IDLE - IDLE_WINDOW) / self.time_divisor).await;
        self.observe(member, IDLE_WINDOW, "idle_", figures).await?;
        load.check()
    }

    async fn trickle(&self, member: &Member, figures: &mut Figures) -> Result<(), String> {
        let puts = |keys| Puts::new(Order::Ascending(0..keys), TRICKLE_VALUE_BYTES);
        fill(&member.address(), puts(TRICKLE_KEYS)).await?;
        sleep(SETTLE / self.time_divisor).await;
        let count = TRICKLE_PUTS_PER_SECOND * (TRICKLE_WINDOW / self.time_divisor).as_secs_f64();
        let (before, requests) = (member.usage()?, Rc::new(RefCell::new(puts(count as u64))));
        Load::paced(&[member.address()], TRICKLE_PUTS_PER_SECOND, 1, requests)?.complete().await?;
        figures.set("disk_bytes_op", (member.usage()?.written_bytes - before.written_bytes) as f64 / count);
        Ok(())
    }

    /// Records a member's CPU usage during `window`, and its memory at the end.
    async fn observe(
        &self,
        member: &Member,
        window: Duration,
        prefix: &str,
        figures: &mut Figures,
    ) -> Result<(), String> {
        let (before, started) = (member.usage()?, Instant::now());
        sleep(window / self.time_divisor).await;
        let after = member.usage()?;
        figures.set(format!("{prefix}cpu_ms_s"), after.cpu_ms_per_second(&before, started.elapsed()));
        figures.set(format!("{prefix}anonymous_mb"), megabytes(after.anonymous_bytes));
        figures.set(format!("{prefix}resident_mb"), megabytes(after.resident_bytes));
        Ok(())
    }
}

/// Raises the soft limit to the hard limit, for this process and the servers that it starts later.
fn raise_open_file_limit() -> io::Result<()> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both pointers are valid for the duration of the calls.
    let succeeded = unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) == 0
            && libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: limit.rlim_max, ..limit }) == 0
    };
    if succeeded { Ok(()) } else { Err(io::Error::last_os_error()) }
}
