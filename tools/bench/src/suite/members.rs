//! Starts the servers of one run, samples their CPU time and memory, and stops them before they exhaust the machine.

use std::cell::Cell;
use std::io;
use std::ops::Deref;
use std::path::Path;
use std::time::{Duration, Instant};

use cetera_etcd::Client;
use cetera_testbed::cluster::try_leader;
use cetera_testbed::process::{Launch, Place, Server};
use tokio::time::{sleep, timeout};

use super::Job;
use crate::load::identity::{CA_FILE, CERTIFICATE_FILE, IDENTITY, KEY_FILE};
use crate::load::wire;
use crate::rpc;
use crate::usage::Usage;

/// The interval between memory samples, and between status requests.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Leaves room for ten million keys and their history.
const LARGE_QUOTA_BYTES: u64 = 16 << 30;
/// The time allowed for a server to start.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// A status request is abandoned after this time.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A member and its memory samples.
#[derive(Debug)]
pub(crate) struct Member {
    process: cetera_testbed::Member,
    peak: Cell<u64>,
}

impl Deref for Member {
    type Target = cetera_testbed::Member;

    fn deref(&self) -> &Self::Target {
        &self.process
    }
}

impl Member {
    pub(crate) fn new(launch: Launch) -> Member {
        Member { process: cetera_testbed::Member::new(launch), peak: Cell::new(0) }
    }

    /// Returns the client address.
    pub(crate) fn address(&self) -> String {
        self.launch.address()
    }

    /// Returns a full client, for requests that the load generator cannot send.
    pub(crate) fn client(&self) -> Result<Client, String> {
        let builder = Client::builder(self.address()).wait_for_connection().timeout(Duration::from_secs(60));
        builder.build().map_err(|error| error.to_string())
    }

    /// Starts the process without waiting for it.
    pub(crate) fn spawn(&self) -> Result<(), String> {
        self.try_start(&self.launch)
    }

    /// Starts a stopped member, and returns the time until it serves a linearizable read.
    pub(crate) async fn start(&self) -> Result<Duration, String> {
        let started = Instant::now();
        self.spawn()?;
        self.try_ready(START_TIMEOUT).await?;
        Ok(started.elapsed())
    }

    /// Hands the process to the caller, so that its exit is not an error.
    pub(crate) fn detach(&self) -> Result<Server, String> {
        self.process.detach().ok_or_else(|| format!("{} is not running", self.launch.place.name))
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(&self) -> Result<(), String> {
        self.detach()?.kill().map_err(|status| format!("the server had already exited: {status}"))
    }

    /// Returns the encoded `StatusResponse`, or an empty message if the member does not respond.
    pub(crate) async fn status(&self) -> Vec<u8> {
        let response = timeout(PROBE_TIMEOUT, rpc::call(&self.address(), wire::STATUS, &[])).await;
        response.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns the process's current resource usage.
    pub(crate) fn usage(&self) -> Result<Usage, String> {
        self.with_server(|server| Usage::of(server)).ok_or_else(|| format!("{} is not running", self.name()))?
    }

    fn cpu(&self) -> Duration {
        self.with_server(|server| server.cpu()).unwrap_or_default()
    }

    fn memory(&self) -> u64 {
        self.with_server(|server| server.anonymous_bytes()).unwrap_or_default()
    }

    /// Returns the highest anonymous memory that [`Members::guard`] has sampled since the last call, in bytes.
    pub(crate) fn take_peak(&self) -> u64 {
        self.peak.take().max(self.memory())
    }
}

/// The protocol for clients and peers.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Transport {
    Plain,
    Tls,
    MutualTls,
}

impl Transport {
    /// Writes any certificates to `dir`, and returns the flags that configure them.
    fn certificate_flags(self, dir: &Path) -> io::Result<Vec<String>> {
        let flags = match self {
            Transport::Plain => Vec::new(),
            Transport::Tls => vec!["auto-tls".to_owned()],
            Transport::MutualTls => {
                IDENTITY.write(dir)?;
                let files = [("cert", CERTIFICATE_FILE), ("key", KEY_FILE), ("trusted-ca", CA_FILE)];
                let files = files.map(|(flag, file)| format!("{flag}-file={}", dir.join(file).display()));
                files.into_iter().chain(["client-cert-auth".to_owned()]).collect()
            }
        };
        Ok(flags.iter().flat_map(|flag| [format!("--{flag}"), format!("--peer-{flag}")]).collect())
    }
}

/// A single member or a cluster. Dropping it kills the servers.
#[derive(Debug)]
pub(crate) struct Members {
    pub(crate) voters: Vec<Member>,
    /// A member that is configured to join the cluster, but has not been started.
    pub(crate) spare: Member,
    /// [`Members::guard`] fails when one server's anonymous memory reaches this many bytes.
    pub(crate) memory_cap: u64,
}

impl Members {
    /// Starts `count` members, and waits until each serves a linearizable read. Apart from their names, addresses,
    /// directories and certificates, `flags` are their only settings that differ from the defaults.
    pub(crate) async fn start(
        job: &Job<'_>,
        count: usize,
        transport: Transport,
        flags: &[String],
    ) -> Result<Members, String> {
        Members::start_with(job, count, transport, flags, Launch::start).await
    }

    /// Like [`Members::start`], but calls `spawn` to start each voter's process, in order.
    pub(crate) async fn start_with(
        job: &Job<'_>,
        count: usize,
        transport: Transport,
        flags: &[String],
        spawn: impl FnMut(&Launch) -> io::Result<Server>,
    ) -> Result<Members, String> {
        Members::start_adjusted(job, count, transport, flags, |_| Ok(()), spawn).await
    }

    /// Like [`Members::start_with`], but first lets `adjust` change the voters' settings.
    pub(crate) async fn start_adjusted(
        job: &Job<'_>,
        count: usize,
        transport: Transport,
        flags: &[String],
        adjust: impl FnOnce(&mut [Launch]) -> io::Result<()>,
        mut spawn: impl FnMut(&Launch) -> io::Result<Server>,
    ) -> Result<Members, String> {
        let describe = |error: io::Error| format!("{}: {error}", job.dir.display());
        let mut launches = Vec::new();
        for place in Place::group(count, 1).map_err(describe)? {
            let mut launch = Launch::at(job.program, &job.dir.join(&place.name), place).map_err(describe)?;
            // This is the servers' default.
            launch.log_level = "info";
            if transport != Transport::Plain {
                (launch.is_secure, launch.has_peer_tls) = (true, true);
                launch.flags.extend(transport.certificate_flags(job.dir).map_err(describe)?);
            }
            launch.flags.extend_from_slice(flags);
            launches.push(launch);
        }
        adjust(&mut launches[..count]).map_err(describe)?;
        let mut voters: Vec<_> = launches.into_iter().map(Member::new).collect();
        let mut spare = voters.remove(count);
        spare.process.launch.flags.push("--initial-cluster-state=existing".to_owned());
        for member in &voters {
            member.attach(spawn(&member.launch).map_err(|error| format!("cannot start the server: {error}"))?);
        }
        for member in &voters {
            member.try_ready(START_TIMEOUT).await?;
        }
        Ok(Members { voters, spare, memory_cap: 5_000_000_000 })
    }

    /// Returns the first member, which is the only one in most benchmarks.
    pub(crate) fn first(&self) -> &Member {
        &self.voters[0]
    }

    /// Returns the client address of the first member.
    pub(crate) fn address(&self) -> String {
        self.first().address()
    }

    /// Returns the client addresses of all voters.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.voters.iter().map(Member::address).collect()
    }

    /// Returns the leader, once all voters agree on it.
    pub(crate) async fn leader(&self) -> Result<&Member, String> {
        Ok(&self.voters[try_leader(self.voters.iter().map(|voter| &voter.process).collect()).await?])
    }

    /// Returns the client addresses of all voters except `leader`.
    pub(crate) fn followers(&self, leader: &Member) -> Vec<String> {
        self.addresses().into_iter().filter(|address| *address != leader.address()).collect()
    }

    /// Returns the CPU time of all voters together.
    pub(crate) fn cpu(&self) -> Duration {
        self.voters.iter().map(Member::cpu).sum()
    }

    /// Returns the mean of the bytes that each voter has written to storage.
    pub(crate) fn written_bytes(&self) -> Result<f64, String> {
        let total = self.voters.iter().map(|voter| Ok(voter.usage()?.written_bytes)).sum::<Result<u64, String>>()?;
        Ok(total as f64 / self.voters.len() as f64)
    }

    /// Returns the anonymous memory of the largest voter, in bytes.
    pub(crate) fn memory(&self) -> u64 {
        self.voters.iter().map(Member::memory).max().unwrap_or(0)
    }

    /// Returns the highest [`Member::take_peak`] of all voters.
    pub(crate) fn take_peak(&self) -> u64 {
        self.voters.iter().map(Member::take_peak).max().unwrap_or(0)
    }

    /// Runs `work` while sampling memory. Fails if it exceeds `limit`, or a server exits or reaches the memory cap.
    pub(crate) async fn guard<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let deadline = Instant::now() + limit;
        let watchdog = async {
            while Instant::now() < deadline {
                self.sample()?;
                sleep(SAMPLE_INTERVAL).await;
            }
            Err(format!("timed out after {} s", limit.as_secs()))
        };
        let outcome = tokio::select! {
            outcome = work => outcome,
            failure = watchdog => return failure,
        };
        // If a server exited, that explains a failure better than the broken connection does.
        self.sample().and(outcome)
    }

    fn sample(&self) -> Result<(), String> {
        for member in self.voters.iter().chain([&self.spare]) {
            member.check_running()?;
            let bytes = member.memory();
            member.peak.set(member.peak.get().max(bytes));
            if bytes >= self.memory_cap {
                return Err(format!("stopped at {:.0} MB of anonymous memory", megabytes(bytes)));
            }
        }
        Ok(())
    }
}

/// Returns the flag for a benchmark whose data could exceed the default quota of 2 GiB.
pub(crate) fn large_quota() -> String {
    format!("--quota-backend-bytes={LARGE_QUOTA_BYTES}")
}

pub(crate) fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

pub(crate) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
