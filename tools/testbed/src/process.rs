//! A server as a process: started, looked at, killed.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{File, OpenOptions};
use std::io;
use std::mem::MaybeUninit;
use std::net::{TcpListener, UdpSocket};
use std::ops::{Deref, DerefMut};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_rng::Rng;

/// Who a member is in its cluster, and where on the network.
#[derive(Clone, Debug)]
pub struct Place {
    /// Its name.
    pub name: String,
    /// Where clients connect, `host:port`.
    pub client: String,
    /// Where it listens for peers, `host:port`.
    pub peer: String,
    /// Where peers are told to connect, `host:port`; not the same if something stands between.
    pub advertised: String,
    /// All members, as `--initial-cluster` takes them.
    pub cluster: String,
    /// The network namespace to run in; none: that of this process.
    pub network: Option<Arc<File>>,
}

impl Place {
    /// A single member on ports of the loopback address that are free now.
    ///
    /// # Errors
    /// No port is free.
    pub fn alone() -> io::Result<Place> {
        let client = format!("127.0.0.1:{}", free_port()?);
        let peer = format!("127.0.0.1:{}", free_port()?);
        let cluster = format!("m=http://{peer}");
        let advertised = peer.clone();
        Ok(Place { name: "m".to_owned(), client, peer, advertised, cluster, network: None })
    }

    /// A cluster of so many members, m1 and so on, and then as many more that know of all before them: each could be
    /// added to it.
    ///
    /// # Errors
    /// No port is free.
    pub fn group(members: usize, more: usize) -> io::Result<Vec<Place>> {
        let ports = (0..2 * (members + more)).map(|_| free_port()).collect::<io::Result<Vec<u16>>>()?;
        let name = |n: usize| format!("m{}", n + 1);
        let known: Vec<String> =
            ports.chunks(2).enumerate().map(|(n, pair)| format!("{}=http://127.0.0.1:{}", name(n), pair[1])).collect();
        let place = |(n, pair): (usize, &[u16])| Place {
            name: name(n),
            client: format!("127.0.0.1:{}", pair[0]),
            peer: format!("127.0.0.1:{}", pair[1]),
            advertised: format!("127.0.0.1:{}", pair[1]),
            cluster: known[..members.max(n + 1)].join(","),
            network: None,
        };
        Ok(ports.chunks(2).enumerate().map(place).collect())
    }
}

/// How to start a server on one data directory, again and again.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The program.
    pub program: PathBuf,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Where what it prints is appended.
    pub log: PathBuf,
    /// Flags besides those of a single member.
    pub flags: Vec<String>,
    /// Environment variables.
    pub env: Vec<(String, String)>,
    /// Who and where it is.
    pub place: Place,
    /// From which level on it logs.
    pub log_level: &'static str,
    /// Clients speak TLS with it; `flags` say with which certificate.
    pub is_secure: bool,
}

impl Launch {
    /// A single member with its data in `dir`/data, on ports that are free now.
    ///
    /// # Errors
    /// `dir` cannot be made, or no port is free.
    pub fn new(program: &Path, dir: &Path) -> io::Result<Launch> {
        Launch::at(program, dir, Place::alone()?)
    }

    /// A member with its data in `dir`/data.
    ///
    /// # Errors
    /// `dir` cannot be made.
    pub fn at(program: &Path, dir: &Path, place: Place) -> io::Result<Launch> {
        std::fs::create_dir_all(dir)?;
        Ok(Launch {
            program: program.to_owned(),
            data_dir: dir.join("data"),
            log: dir.join("server.log"),
            flags: Vec::new(),
            env: Vec::new(),
            place,
            log_level: "warn",
            is_secure: false,
        })
    }

    /// Where clients connect, `host:port`; with `https://` before it where they must speak TLS.
    pub fn address(&self) -> String {
        if self.is_secure { format!("https://{}", self.place.client) } else { self.place.client.clone() }
    }

    /// Starts it. It may not serve yet.
    ///
    /// # Errors
    /// The program cannot be started.
    pub fn start(&self) -> io::Result<Server> {
        let client = format!("{}://{}", if self.is_secure { "https" } else { "http" }, self.place.client);
        let peer = format!("http://{}", self.place.peer);
        let advertised = format!("http://{}", self.place.advertised);
        let log: File = OpenOptions::new().create(true).append(true).open(&self.log)?;
        let mut command = Command::new(&self.program);
        command
            .args(["--name", &self.place.name, "--log-level", self.log_level, "--data-dir"])
            .arg(&self.data_dir)
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &advertised])
            .args(["--initial-cluster", &self.place.cluster])
            .args(&self.flags)
            .envs(self.env.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let network = self.place.network.clone();
        // SAFETY: prctl and setns with these arguments change the new process only and are async-signal-safe.
        unsafe {
            command.pre_exec(move || {
                // A server must not outlive a run that panicked or was killed.
                done(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))?;
                match &network {
                    Some(network) => done(libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET)),
                    None => Ok(()),
                }
            });
        }
        let started = Instant::now();
        Ok(Server { child: Guarded(command.spawn()?), started })
    }

    /// The last lines it printed.
    pub fn last_lines(&self) -> String {
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Runs a program to its end. How it ended, and the most memory that it held, in bytes, with pages of files.
///
/// # Errors
/// The program cannot be started.
pub fn run_measured(command: &mut Command) -> io::Result<(ExitStatus, u64)> {
    let child = command.spawn()?;
    let (mut status, mut usage) = (0, MaybeUninit::<libc::rusage>::zeroed());
    loop {
        // SAFETY: both places are ours; the process is too, and nobody else waits for it.
        let waited = unsafe { libc::wait4(child.id() as libc::pid_t, &mut status, 0, usage.as_mut_ptr()) };
        if waited >= 0 {
            // SAFETY: zeros are a value of it, and wait4 has filled it.
            let kib = unsafe { usage.assume_init() }.ru_maxrss as u64;
            return Ok((ExitStatus::from_raw(status), kib * 1024));
        }
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

pub(crate) fn done(answer: libc::c_int) -> io::Result<()> {
    if answer == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub struct Server {
    child: Guarded,
    /// When it was started.
    pub started: Instant,
}

impl Server {
    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// How it ended, if it did.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// SIGKILL; returns once it is gone.
    ///
    /// # Errors
    /// It had ended by itself, with this status.
    pub fn kill(mut self) -> Result<(), ExitStatus> {
        match self.ended() {
            Some(status) => Err(status),
            None => {
                self.child.end();
                Ok(())
            }
        }
    }

    /// SIGSTOP: it stands still until [`Server::resume`], or dies standing.
    pub fn pause(&mut self) {
        self.signal(libc::SIGSTOP);
    }

    /// SIGCONT.
    pub fn resume(&mut self) {
        self.signal(libc::SIGCONT);
    }

    /// SIGTERM: it is asked to end, and does when it likes.
    pub fn terminate(&mut self) {
        self.signal(libc::SIGTERM);
    }

    fn signal(&mut self, signal: libc::c_int) {
        if self.ended().is_some() {
            return;
        }
        // SAFETY: kill only sends a signal; the process is ours and was not waited for, so the id is still its own.
        // It fails only if the process has ended, which its next look tells.
        let _ = unsafe { libc::kill(self.child.id() as libc::pid_t, signal) };
    }

    /// Processor time used so far, user and system.
    pub fn cpu(&self) -> Duration {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid())).unwrap_or_default();
        let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
        let ticks: u64 = fields.split_whitespace().skip(11).take(2).filter_map(|f| f.parse::<u64>().ok()).sum();
        // SAFETY: sysconf only looks up a number.
        let per_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) }.max(1) as u64;
        Duration::from_millis(ticks * 1000 / per_second)
    }

    /// Anonymous resident memory in bytes (`RssAnon`).
    pub fn anonymous_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = line.and_then(|rest| rest.split_whitespace().next()).and_then(|n| n.parse::<u64>().ok());
        kib.unwrap_or(0) * 1024
    }
}

/// A process of any program. Outlives no test.
#[derive(Debug)]
pub struct Guarded(pub Child);

impl Guarded {
    /// Ends it, if it has not ended.
    fn end(&mut self) {
        // An error says that there is nothing left to end.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.end();
    }
}

impl Deref for Guarded {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Guarded {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

/// Ports that this process has dealt out: their servers may not listen yet, or be down for a while.
static DEALT: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// UDP sockets on the latest of those ports, which keep other test processes from choosing them.
static RESERVED: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());

/// Covers the servers that a process runs at once, and stays far below the limit on open files.
const RESERVED_MAX: usize = 128;

/// A free port below those the system deals out: while a server is down, no outgoing connection can take its port (one
/// to the port itself would connect to itself).
pub(crate) fn free_port() -> io::Result<u16> {
    const FIRST: u64 = 20_000;
    const PAST: u64 = 32_000;
    const TRIES: usize = 200;
    let mut dealt = DEALT.lock().unwrap_or_else(PoisonError::into_inner);
    let mut rng = Rng::new(u64::from(std::process::id()) ^ since_boot() ^ ((dealt.len() as u64) << 40));
    let tries = std::iter::repeat_with(|| rng.within(FIRST, PAST) as u16).take(TRIES);
    let free = |port: &u16| !dealt.contains(port) && TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let reserve = |port| Some((port, UdpSocket::bind(("127.0.0.1", port)).ok()?));
    let found = tries.filter_map(reserve).find(|(port, _)| free(port));
    let (port, reservation) = found.ok_or_else(|| io::Error::new(io::ErrorKind::AddrInUse, "no free port"))?;
    dealt.insert(port);
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    reserved.push_front(reservation);
    reserved.truncate(RESERVED_MAX);
    Ok(port)
}

fn since_boot() -> u64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split_whitespace().next().and_then(|s| s.replace('.', "").parse().ok()).unwrap_or(0)
}

/// Waits for `READY=1` on a server's `NOTIFY_SOCKET`, for about as long as the socket's read timeout.
pub fn await_ready(socket: &UnixDatagram) -> io::Result<()> {
    let (started, timeout, mut message) = (Instant::now(), socket.read_timeout()?, [0; 256]);
    // A server that is still starting keeps sending other messages.
    while timeout.is_none_or(|timeout| started.elapsed() < timeout) {
        let len = socket.recv(&mut message)?;
        if &message[..len] == b"READY=1\n" {
            return Ok(());
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_servers_of_a_process_get_the_same_port() {
        let places: Vec<Place> = (0..100).map(|_| Place::alone().expect("free ports")).collect();
        let ports: BTreeSet<&str> = places.iter().flat_map(|place| [&*place.client, &*place.peer]).collect();
        assert_eq!(ports.len(), 200);
        assert_eq!(Place::group(3, 2).expect("free ports").len(), 5);
    }
}
