//! Starts, observes and stops server processes. Tests, benchmarks and the chaos tools all launch servers this way.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::mem::MaybeUninit;
use std::net::UdpSocket;
use std::ops::{Deref, DerefMut};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::ExitStatusExt as _;
#[cfg(target_os = "linux")]
use std::os::{fd::AsRawFd as _, unix::process::CommandExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_rng::Rng;
pub use libc::{SIGCONT, SIGSTOP, SIGTERM, SIGUSR1};
use tokio::net::TcpSocket;

use crate::wait::{TIMEOUT, eventually};

/// A member's name and network addresses.
#[derive(Clone, Debug)]
pub struct Place {
    pub name: String,
    /// The client address, as `host:port`.
    pub client: String,
    /// The address on which it listens for peers.
    pub peer: String,
    /// The address that peers connect to. It differs from `peer` if a proxy is in between.
    pub advertised: String,
    /// The value of `--initial-cluster`. If it is empty, the flag is omitted.
    pub cluster: String,
    /// The network namespace to run in, if not this process's.
    pub network: Option<Arc<File>>,
}

impl Place {
    /// Allocates loopback ports for a single member.
    pub fn alone() -> io::Result<Place> {
        Place::named("m")
    }

    pub(crate) fn named(name: &str) -> io::Result<Place> {
        let client = format!("127.0.0.1:{}", free_port()?);
        let peer = format!("127.0.0.1:{}", free_port()?);
        let cluster = format!("{name}=http://{peer}");
        let advertised = peer.clone();
        Ok(Place { name: name.to_owned(), client, peer, advertised, cluster, network: None })
    }

    /// Allocates ports for `members` initial members (`m1`, `m2` and so on), and for `more` that can join in order.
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

/// The settings for starting and restarting a server on one data directory.
#[derive(Clone, Debug)]
pub struct Launch {
    pub program: PathBuf,
    pub data_dir: PathBuf,
    /// The file that its output is appended to.
    pub log: PathBuf,
    /// Additional flags. They override those derived from the other fields.
    pub flags: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Whether the server also gets this process's environment.
    pub inherits_env: bool,
    pub place: Place,
    pub log_level: &'static str,
    /// Whether clients use TLS. `flags` must then name a certificate.
    pub is_secure: bool,
    /// Whether peers use TLS, which changes the scheme of every peer URL.
    pub has_peer_tls: bool,
}

impl Launch {
    /// Prepares a single member on free ports, with its data and log in `dir`.
    pub fn new(program: &Path, dir: &Path) -> io::Result<Launch> {
        Launch::at(program, dir, Place::alone()?)
    }

    /// Prepares a member at `place`, with its data and log in `dir`. Creates `dir`.
    pub fn at(program: &Path, dir: &Path, place: Place) -> io::Result<Launch> {
        std::fs::create_dir_all(dir)?;
        Ok(Launch {
            program: program.to_owned(),
            data_dir: dir.join("data"),
            log: dir.join("server.log"),
            flags: Vec::new(),
            env: Vec::new(),
            inherits_env: true,
            place,
            log_level: "warn",
            is_secure: false,
            has_peer_tls: false,
        })
    }

    /// Appends `flags`.
    pub fn with_flags(mut self, flags: impl IntoIterator<Item: ToString>) -> Launch {
        self.flags.extend(flags.into_iter().map(|flag| flag.to_string()));
        self
    }

    /// Sets an environment variable.
    pub fn set_env(&mut self, name: &str, value: impl ToString) {
        self.env.push((name.to_owned(), value.to_string()));
    }

    /// Returns the advertised peer URL.
    pub fn peer_url(&self) -> String {
        format!("{}{}", self.peer_scheme(), self.place.advertised)
    }

    fn peer_scheme(&self) -> &'static str {
        if self.has_peer_tls { "https://" } else { "http://" }
    }

    /// Returns the client endpoint: `host:port`, or an `https://` URL if clients use TLS.
    pub fn address(&self) -> String {
        if self.is_secure { format!("https://{}", self.place.client) } else { self.place.client.clone() }
    }

    /// Starts the server without waiting for it to serve.
    pub fn start(&self) -> io::Result<Server> {
        let client = format!("{}://{}", if self.is_secure { "https" } else { "http" }, self.place.client);
        let (peer, advertised) = (format!("{}{}", self.peer_scheme(), self.place.peer), self.peer_url());
        let cluster = self.place.cluster.replace("http://", self.peer_scheme());
        let mut command = Command::new(&self.program);
        if !self.inherits_env {
            command.env_clear();
        }
        command
            .args(["--name", &self.place.name, "--log-level", self.log_level, "--data-dir"])
            .arg(&self.data_dir)
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &advertised])
            .args(["--initial-cluster", &cluster].iter().filter(|_| !cluster.is_empty()))
            .args(&self.flags)
            .envs(self.env.iter().map(|(name, value)| (name, value)));
        #[cfg(target_os = "linux")]
        if let Some(network) = self.place.network.clone() {
            // SAFETY: setns changes only the new process and is async-signal-safe.
            unsafe { command.pre_exec(move || check(libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET))) };
        }
        Server::spawn(&mut command, &self.log)
    }

    /// Returns the last lines of the log.
    pub fn last_lines(&self) -> String {
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Runs a program to completion. Returns its status and its peak resident memory in bytes, including mapped files.
pub fn run_measured(command: &mut Command) -> io::Result<(ExitStatus, u64)> {
    let child = command.spawn()?;
    let (mut status, mut usage) = (0, MaybeUninit::<libc::rusage>::zeroed());
    loop {
        // SAFETY: both pointers are valid, and no other code waits for this child.
        let waited = unsafe { libc::wait4(child.id() as libc::pid_t, &mut status, 0, usage.as_mut_ptr()) };
        if waited >= 0 {
            // SAFETY: all zeros is a valid `rusage`, and wait4 has filled it in.
            let kib = unsafe { usage.assume_init() }.ru_maxrss as u64;
            return Ok((ExitStatus::from_raw(status), kib * 1024));
        }
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// A running server. It is killed when it is dropped and, on Linux, when the thread that started it ends.
#[derive(Debug)]
pub struct Server {
    child: Guarded,
    pub started: Instant,
    log: PathBuf,
    /// The length of the log before this process started.
    pub(crate) log_start: u64,
}

impl Server {
    /// Starts any command, such as a proxy, and appends its output to `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> io::Result<Server> {
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        let log_start = file.metadata()?.len();
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // A server must not outlive a test that panicked or was killed.
        // SAFETY: prctl with these arguments changes only the new process and is async-signal-safe.
        #[cfg(target_os = "linux")]
        unsafe {
            command.pre_exec(|| check(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL)))
        };
        let started = Instant::now();
        Ok(Server { child: Guarded(command.spawn()?), started, log: log.to_owned(), log_start })
    }

    /// Returns the output since this process started.
    pub fn log(&self) -> String {
        read_log(&self.log, self.log_start)
    }

    /// Waits for a complete log line that contains `text`, and returns it. Panics if the process exits first.
    #[track_caller]
    pub fn await_log(&self, text: &str) -> String {
        eventually(&format!("the log line {text:?}"), || {
            let (has_exited, log) = (self.has_exited(), self.log());
            let line = log.split_inclusive('\n').find(|line| line.contains(text) && line.ends_with('\n'));
            let line = line.map(|line| line.trim_end().to_owned());
            assert!(line.is_some() || !has_exited, "the server exited without logging {text:?}:\n{log}");
            line.ok_or(Verbatim(log))
        })
    }

    /// Waits until the member logs that it serves clients. The log level must be `info` or `debug`.
    #[track_caller]
    pub fn await_serving(&self) {
        self.await_log("ready to serve client requests");
    }

    /// Waits for the process to exit. Returns its status and its output.
    #[track_caller]
    pub fn await_exit(mut self) -> (ExitStatus, String) {
        let status = eventually("the server to exit", || self.ended().ok_or_else(|| Verbatim(self.log())));
        (status, self.log())
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the exit status if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Sends SIGKILL and waits for the process to exit. Fails with the exit status if it had already exited.
    pub fn kill(mut self) -> Result<(), ExitStatus> {
        match self.ended() {
            Some(status) => Err(status),
            None => {
                self.child.end();
                Ok(())
            }
        }
    }

    /// Requests a clean shutdown without waiting for it.
    pub fn terminate(&mut self) {
        self.signal(SIGTERM);
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&self, signal: libc::c_int) {
        if !self.has_exited() {
            // SAFETY: kill only sends a signal. The child has not been reaped, so the ID is still its own.
            unsafe { libc::kill(self.pid() as libc::pid_t, signal) };
        }
    }

    /// Checks for an exit without reaping the process.
    fn has_exited(&self) -> bool {
        let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
        // SAFETY: all zeros is a valid `siginfo_t`, and waitid writes only to it. It fails if the child was reaped.
        unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            libc::waitid(libc::P_PID, self.pid(), &mut info, flags) != 0 || info.si_pid() != 0
        }
    }

    /// Returns the user and system CPU time used so far.
    pub fn cpu(&self) -> Duration {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid())).unwrap_or_default();
        let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
        let ticks: u64 = fields.split_whitespace().skip(11).take(2).filter_map(|f| f.parse::<u64>().ok()).sum();
        // SAFETY: sysconf only looks up a number.
        let per_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) }.max(1) as u64;
        Duration::from_millis(ticks * 1000 / per_second)
    }

    /// Returns the anonymous resident memory in bytes (`RssAnon`).
    pub fn anonymous_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = line.and_then(|rest| rest.split_whitespace().next()).and_then(|n| n.parse::<u64>().ok());
        kib.unwrap_or(0) * 1024
    }
}

/// Reads a log from the offset `start`.
pub(crate) fn read_log(path: &Path, start: u64) -> String {
    let mut bytes = Vec::new();
    // A test may have removed the log along with the member's directory.
    if let Ok(mut file) = File::open(path) {
        file.seek(SeekFrom::Start(start)).and_then(|_| file.read_to_end(&mut bytes)).expect("read the log");
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Prints a log with its line breaks in a failure message.
struct Verbatim(String);

impl std::fmt::Debug for Verbatim {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "\n{}", self.0)
    }
}

/// A child process that is killed when it is dropped.
#[derive(Debug)]
pub struct Guarded(pub Child);

impl Guarded {
    fn end(&mut self) {
        // These calls fail only if the process is already gone.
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

/// The ports that this process has allocated. Their servers may not be listening yet, or may be down for a while.
static ALLOCATED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// UDP sockets on the latest of those ports, which keep other test processes from choosing them.
static RESERVED: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());

/// Covers the servers that a process runs at once, and stays below the limit on open files, which is 256 on macOS.
const RESERVED_MAX: usize = if cfg!(target_os = "linux") { 256 } else { 64 };

/// Returns a loopback `host:port` that nothing listens on.
pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port().expect("allocate a port"))
}

/// Returns a free port below the ephemeral range, so that no outgoing connection can take it while its server is down.
/// A client of that server could otherwise connect to itself.
///
/// The Go and browser tests reserve ports of the same range in the same way. `cetera dev` searches above it.
pub(crate) fn free_port() -> io::Result<u16> {
    const FIRST: u64 = 11_000;
    const PAST: u64 = 20_000;
    const TRIES: usize = 200;
    let mut allocated = ALLOCATED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut rng = Rng::new(u64::from(std::process::id()) ^ now_ns() ^ ((allocated.len() as u64) << 40));
    let tries = std::iter::repeat_with(|| rng.within(FIRST, PAST) as u16).take(TRIES);
    let free = |port: &u16| !allocated.contains(port) && try_bind(*port).is_ok();
    let reserve = |port| Some((port, UdpSocket::bind(("127.0.0.1", port)).ok()?));
    let found = tries.filter_map(reserve).find(|(port, _)| free(port));
    let (port, reservation) = found.ok_or_else(|| io::Error::new(io::ErrorKind::AddrInUse, "no free port"))?;
    allocated.insert(port);
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    reserved.push_front(reservation);
    reserved.truncate(RESERVED_MAX);
    Ok(port)
}

/// Binds without listening. A process that another thread is starting briefly inherits the socket, and a listening one
/// would keep the server from binding the port.
fn try_bind(port: u16) -> io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(([127, 0, 0, 1], port).into())
}

fn now_ns() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_nanos() as u64)
}

/// Returns the CPU time that the calling thread has used. Unlike elapsed time, it does not depend on the machine's load.
pub fn thread_cpu() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid, and clock_gettime writes only to it.
    check(unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) }).expect("read the CPU clock");
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Binds a socket for a server's `NOTIFY_SOCKET`, replacing any earlier one at `path`.
pub fn notify_socket(path: &Path) -> UnixDatagram {
    let _ = std::fs::remove_file(path);
    let socket = UnixDatagram::bind(path).expect("bind the notification socket");
    socket.set_read_timeout(Some(TIMEOUT)).expect("set a read timeout");
    socket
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

    #[test]
    fn a_server_reads_only_its_own_part_of_the_log() {
        let log = tempfile::NamedTempFile::new().expect("a file");
        let spawn = |script| Server::spawn(Command::new("sh").args(["-c", script]), log.path()).expect("a shell");
        assert_eq!(spawn("echo first line").await_exit().1, "first line\n");
        let server = spawn("echo second line; exec sleep 60");
        assert_eq!(server.await_log("line"), "second line");
        server.signal(SIGTERM);
        assert_eq!(server.await_exit().0.signal(), Some(SIGTERM));
    }
}
