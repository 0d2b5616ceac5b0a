//! Starts the servers of one part, samples their memory, and stops them before they exhaust the machine.

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, Instant};

use cetera_testbed::process::{Launch, Place, Server};
use tokio::time::{sleep, timeout};

use crate::cluster::group::READ_PATIENCE;
use crate::load::wire;
use crate::serving;

/// A part is aborted when one server's anonymous memory reaches this.
const STOP_BYTES: u64 = 5_000_000_000;
/// The interval between memory samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Leaves room for the largest store and its history.
const QUOTA_BYTES: u64 = 16 << 30;

/// A single member or a cluster. Dropping it kills the servers.
#[derive(Debug)]
pub struct Members {
    launches: Vec<Launch>,
    servers: Vec<Server>,
    peak: Cell<u64>,
}

impl Members {
    /// Starts a single member without TLS.
    ///
    /// # Errors
    /// If it does not start.
    pub async fn single(program: &Path, dir: &Path, flags: &[String]) -> Result<Members, String> {
        let mut launch = Launch::new(program, dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        launch.flags = flags.to_vec();
        Members::start(vec![launch]).await
    }

    /// Starts `count` members that use TLS for clients and peers.
    ///
    /// # Errors
    /// If one of them does not start.
    pub async fn secure(program: &Path, dir: &Path, count: usize, flags: &[String]) -> Result<Members, String> {
        let describe = |error: std::io::Error| format!("{}: {error}", dir.display());
        let mut launches = Vec::new();
        for mut place in Place::group(count, 0).map_err(describe)? {
            place.cluster = place.cluster.replace("http://", "https://");
            let peer = format!("https://{}", place.peer);
            let mut launch = Launch::at(program, &dir.join(&place.name), place).map_err(describe)?;
            launch.is_secure = true;
            launch.flags = ["--auto-tls", "--peer-auto-tls"].map(str::to_owned).into();
            // The last occurrence of a flag wins.
            launch.flags.extend(["listen", "initial-advertise"].map(|flag| format!("--{flag}-peer-urls={peer}")));
            launch.flags.extend_from_slice(flags);
            launches.push(launch);
        }
        Members::start(launches).await
    }

    async fn start(mut launches: Vec<Launch>) -> Result<Members, String> {
        for launch in &mut launches {
            launch.flags.push(format!("--quota-backend-bytes={QUOTA_BYTES}"));
        }
        let mut members = Members { launches, servers: Vec::new(), peak: Cell::new(0) };
        members.restart().await?;
        Ok(members)
    }

    /// Kills any running servers, starts them again, and waits until each answers a linearizable read.
    ///
    /// # Errors
    /// If one of them does not start.
    pub async fn restart(&mut self) -> Result<(), String> {
        self.servers.clear();
        let started: Result<_, _> = self.launches.iter().map(Launch::start).collect();
        self.servers = started.map_err(|error| format!("cannot start the server: {error}"))?;
        for (launch, server) in self.launches.iter().zip(&mut self.servers) {
            serving::serves(launch, server, READ_PATIENCE).await?;
        }
        Ok(())
    }

    /// Returns the client address of the first member.
    pub fn address(&self) -> String {
        self.launches[0].address()
    }

    /// Returns the client addresses of all members.
    pub fn addresses(&self) -> Vec<String> {
        self.launches.iter().map(Launch::address).collect()
    }

    /// Returns the client address of the leader, or of the first member during an election.
    pub async fn leader(&self) -> String {
        for address in self.addresses() {
            if let Ok(Ok(Some(status))) = timeout(READ_PATIENCE, serving::call(&address, wire::STATUS, &[])).await
                && wire::message(&status, 1).is_some_and(|header| wire::integer(header, 2) == wire::integer(&status, 4))
            {
                return address;
            }
        }
        self.address()
    }

    /// Returns the CPU time of all members together.
    pub fn cpu(&self) -> Duration {
        self.servers.iter().map(Server::cpu).sum()
    }

    /// Returns the anonymous memory of the largest member, in bytes.
    pub fn memory(&self) -> u64 {
        self.servers.iter().map(Server::anonymous_bytes).max().unwrap_or(0)
    }

    /// Returns the highest [`Members::memory`] that [`Members::guard`] has sampled since the last call.
    pub fn take_peak(&self) -> u64 {
        self.peak.take().max(self.memory())
    }

    /// Runs `work` while sampling memory.
    ///
    /// # Errors
    /// If `work` fails or exceeds `limit`, or a server exits or reaches 5 GB.
    pub async fn guard<T>(&self, limit: Duration, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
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
        for (launch, server) in self.launches.iter().zip(&self.servers) {
            let bytes = server.anonymous_bytes();
            self.peak.set(self.peak.get().max(bytes));
            match bytes {
                0 => return Err(format!("the server exited\n{}", launch.last_lines())),
                STOP_BYTES.. => {
                    return Err(format!("stopped at {} GB of anonymous memory", STOP_BYTES / 1_000_000_000));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Converts bytes to megabytes.
pub fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
