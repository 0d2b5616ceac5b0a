//! Tracks one member's faults and replacements, and checks its health.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use cetera_check::generate::rights::ROOT;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_testbed::process::{Launch, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::conn::{Conn, Reply};
use crate::disk::{Disk, Hooks};
use crate::tls;

pub(crate) const AUTO: &str = "--initial-cluster-state=auto";
pub(crate) const REPLICA: &str = "--read-replica";
pub(crate) const COMPRESSION: &str = "--compression=on";
/// One start in this many turns compression off.
const STARTS_PER_UNCOMPRESSED: u64 = 4;
/// Timeout for a member without faults to start serving.
pub const SERVE_TIMEOUT: Duration = Duration::from_secs(30);
/// The polling interval.
const PAUSE: Duration = Duration::from_millis(5);
/// Timeout for one health or status request.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1000);

/// A cluster member, across restarts and replacements.
#[derive(Debug)]
pub struct Member {
    /// Its `launch` is the configuration of the first start.
    process: cetera_testbed::Member,
    /// The etcd binary, while this is an etcd member of a mixed cluster. It runs instead of the program in `launch`.
    pub etcd: RefCell<Option<PathBuf>>,
    /// How often it was replaced by a member with an empty directory.
    replaced: Cell<u64>,
    /// It is being replaced, so only the replacement task may start it.
    pub is_removed: Cell<bool>,
    /// It is joining or being removed, so it may exit on its own.
    pub in_transition: Cell<bool>,
    /// A fault holds the [`ProcessLock`].
    busy: Cell<bool>,
    /// The number of starts so far, which identifies the current process.
    pub starts: Cell<u64>,
    pub hooks: Hooks,
    /// A small disk for its data, if it has one.
    pub disk: Option<Disk>,
    /// The number of active disk faults.
    disk_faults: Cell<u64>,
    /// Whether an active disk fault is fatal, so that the member serves again only after a restart.
    has_fatal_fault: Cell<bool>,
    /// The last start that had a disk fault.
    faulty_start: Cell<u64>,
    /// The last start that had a fatal disk fault. That process may exit on its own.
    failed_start: Cell<u64>,
    /// The last start that was sent SIGTERM.
    terminated_start: Cell<u64>,
    /// Whether clients must log in.
    pub has_users: Cell<bool>,
}

/// The exit of a process that was not killed.
#[derive(Clone, Debug)]
pub struct Exit {
    pub status: ExitStatus,
    /// Whether it was an orderly exit after SIGTERM, a disk fault or a membership change.
    pub is_expected: bool,
}

/// The exclusive right to start, kill or stop a member's process.
#[derive(Debug)]
pub struct ProcessLock<'a>(&'a Member);

impl Drop for ProcessLock<'_> {
    fn drop(&mut self) {
        self.0.busy.set(false);
    }
}

impl Deref for Member {
    type Target = cetera_testbed::Member;

    fn deref(&self) -> &Self::Target {
        &self.process
    }
}

impl Member {
    pub fn new(launch: Launch, hooks: Hooks, disk: Option<Disk>) -> Member {
        let mut process = cetera_testbed::Member::new(launch);
        process.user = Some((ROOT.to_owned(), ROOT.to_owned()));
        Member {
            process,
            etcd: RefCell::new(None),
            replaced: Cell::new(0),
            is_removed: Cell::new(false),
            in_transition: Cell::new(false),
            busy: Cell::new(false),
            starts: Cell::new(0),
            hooks,
            disk,
            disk_faults: Cell::new(0),
            has_fatal_fault: Cell::new(false),
            faulty_start: Cell::new(0),
            failed_start: Cell::new(0),
            terminated_start: Cell::new(0),
            has_users: Cell::new(false),
        }
    }

    /// Records the start of a disk fault. After a fatal one, the process is not expected to serve again.
    pub fn begin_disk_fault(&self, is_fatal: bool) {
        self.disk_faults.set(self.disk_faults.get() + 1);
        self.has_fatal_fault.set(self.has_fatal_fault.get() || is_fatal);
        self.note_disk_faults();
    }

    /// Records the end of a disk fault.
    pub fn end_disk_fault(&self) {
        self.disk_faults.set(self.disk_faults.get().saturating_sub(1));
        self.has_fatal_fault.set(self.has_fatal_fault.get() && self.has_disk_fault());
    }

    /// Attributes the active disk faults to the current process.
    fn note_disk_faults(&self) {
        if self.has_disk_fault() {
            self.faulty_start.set(self.starts.get());
        }
        if self.has_fatal_fault.get() {
            self.failed_start.set(self.starts.get());
        }
    }

    /// Returns whether a disk fault is active, in which case the member should not be started.
    pub fn has_disk_fault(&self) -> bool {
        self.disk_faults.get() > 0
    }

    /// Clears all disk faults.
    pub fn heal_disk(&self) -> Result<(), String> {
        self.hooks.heal()?;
        self.disk.as_ref().map_or(Ok(()), Disk::free)?;
        self.disk_faults.set(0);
        self.has_fatal_fault.set(false);
        Ok(())
    }

    /// Returns whether the current process had a fatal disk fault.
    pub fn needs_restart(&self) -> bool {
        self.failed_start.get() == self.starts.get()
    }

    /// Locks the process, unless another fault holds the lock.
    pub fn try_lock(&self) -> Option<ProcessLock<'_>> {
        (!self.busy.replace(true)).then(|| ProcessLock(self))
    }

    pub fn data_dir(&self) -> PathBuf {
        match self.replaced.get() {
            0 => self.launch.data_dir.clone(),
            count => self.launch.data_dir.with_file_name(format!("data{count}")),
        }
    }

    /// Deletes its data, so that it next starts as a new member of the existing cluster.
    pub fn replace(&self) -> Result<(), String> {
        let old = self.data_dir();
        std::fs::remove_dir_all(&old).map_err(|error| format!("{}: {error}", old.display()))?;
        self.replaced.set(self.replaced.get() + 1);
        Ok(())
    }

    pub fn has_flag(&self, flag: &str) -> bool {
        self.launch.flags.iter().any(|it| it == flag)
    }

    /// Returns whether it replaced another member.
    pub fn is_replacement(&self) -> bool {
        self.replaced.get() > 0
    }

    /// Returns whether this is an etcd member of a mixed cluster.
    pub fn is_etcd(&self) -> bool {
        self.etcd.borrow().is_some()
    }

    /// Returns the log that it writes as an etcd member, which is separate from the one in `launch`.
    pub fn etcd_log(&self) -> PathBuf {
        self.launch.log.with_file_name("etcd.log")
    }

    /// Returns `launch` with the current program, log and data directory.
    pub fn current_launch(&self) -> Launch {
        let launch = Launch { data_dir: self.data_dir(), ..self.launch.clone() };
        match self.etcd.borrow().clone() {
            Some(program) => Launch { program, log: self.etcd_log(), ..launch },
            None => launch,
        }
    }

    /// Starts the process without waiting for it to serve.
    pub fn start(&self) -> Result<(), String> {
        let mut launch = self.current_launch();
        if (self.starts.get() + 1).is_multiple_of(STARTS_PER_UNCOMPRESSED) {
            launch.flags.retain(|flag| flag != COMPRESSION);
        }
        if self.is_replacement() && !self.has_flag(AUTO) {
            launch.flags.extend(["--initial-cluster-state", "existing"].map(str::to_owned));
        }
        self.start_counted(&launch)
    }

    /// Runs it with its original flags on a temporarily emptied directory. Returns its status if it exits within
    /// `time_limit`.
    pub async fn start_emptied(&self, time_limit: Duration) -> Result<Option<ExitStatus>, String> {
        let (data, aside) = (self.data_dir(), self.data_dir().with_file_name("aside"));
        let moved = |error: std::io::Error| format!("{}: {error}", data.display());
        std::fs::rename(&data, &aside).map_err(moved)?;
        self.start_counted(&self.current_launch())?;
        let started = Instant::now();
        let mut ended = None;
        while ended.is_none() && started.elapsed() < time_limit {
            sleep(PAUSE).await;
            ended = self.try_wait();
        }
        self.process.kill();
        match std::fs::remove_dir_all(&data) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(moved(error)),
            _ => {}
        }
        std::fs::rename(&aside, &data).map_err(moved)?;
        Ok(ended)
    }

    fn start_counted(&self, launch: &Launch) -> Result<(), String> {
        self.try_start(launch)?;
        self.starts.set(self.starts.get() + 1);
        self.note_disk_faults();
        Ok(())
    }

    /// Sends SIGKILL. Fails if the process has already exited.
    pub fn kill(&self) -> Result<(), Exit> {
        match self.detach() {
            Some(server) => server.kill().map_err(|status| self.classify(status)),
            None => Ok(()),
        }
    }

    /// Sends SIGTERM. Returns the status if the process exits within `time_limit`.
    pub async fn terminate(&self, time_limit: Duration) -> Option<ExitStatus> {
        self.terminated_start.set(self.starts.get());
        self.with_server(Server::terminate)?;
        let started = Instant::now();
        while started.elapsed() < time_limit {
            if let Some(status) = self.try_wait() {
                return Some(status);
            }
            sleep(PAUSE).await;
        }
        None
    }

    fn classify(&self, status: ExitStatus) -> Exit {
        // A lack of space is not fatal, so it excuses no exit.
        let may_exit = self.needs_restart() || self.in_transition.get();
        let terminated = self.terminated_start.get() == self.starts.get() && is_clean_exit(status);
        Exit { status, is_expected: terminated || (may_exit && status.code().is_some()) }
    }

    /// Returns whether the current process had a disk fault.
    pub fn had_disk_fault(&self) -> bool {
        self.faulty_start.get() == self.starts.get()
    }

    /// Reaps the process if it has exited on its own.
    pub fn exited(&self) -> Option<Exit> {
        self.try_wait().map(|status| self.classify(status))
    }

    fn try_wait(&self) -> Option<ExitStatus> {
        self.with_server(Server::ended)?.inspect(|_| self.process.kill())
    }

    pub fn pid(&self) -> Option<u32> {
        self.with_server(|server| server.pid())
    }

    /// Connects with root permissions.
    pub async fn dial(&self, time_limit: Duration) -> Option<Conn> {
        let conn = Conn::open(&self.launch.address(), time_limit).await?;
        if self.has_users.get() { conn.log_in(ROOT, ROOT, time_limit).await } else { Some(conn) }
    }

    /// Returns its status, or `None` if it does not respond.
    pub async fn status(&self) -> Option<pb::StatusResponse> {
        match self.dial(REQUEST_TIMEOUT).await?.call(MethodId::Status, &pb::StatusRequest {}, REQUEST_TIMEOUT).await {
            Reply::Done(status) => Some(status),
            Reply::Refused(_) | Reply::Unknown { .. } => None,
        }
    }

    /// Waits until it is ready. The harness may restart it meanwhile, and judges its exits separately.
    pub async fn await_serving(&self, time_limit: Duration) -> Result<(), String> {
        let started = Instant::now();
        loop {
            match self.try_ready(time_limit.saturating_sub(started.elapsed())).await {
                Err(_) if started.elapsed() < time_limit => sleep(PAUSE).await,
                outcome => return outcome,
            }
        }
    }

    /// Checks that `/health` reports success.
    pub async fn health(&self) -> Result<(), String> {
        match self.get("/health").await? {
            text if text.contains(r#""health":"true""#) => Ok(()),
            text => Err(format!("/health: {}", text.lines().last().unwrap_or_default())),
        }
    }

    /// Sends an HTTP/1.1 GET and returns the response's head and body.
    pub async fn get(&self, path: &str) -> Result<String, String> {
        match timeout(REQUEST_TIMEOUT, get(&self.launch.address(), path)).await {
            Ok(reply) => reply.map_err(|error| format!("{path}: {error}")),
            Err(_) => Err(format!("{path}: no response")),
        }
    }
}

/// Returns whether `status` is a clean exit after SIGTERM. etcd exits by raising the signal again.
pub fn is_clean_exit(status: ExitStatus) -> bool {
    status.success() || status.signal() == Some(libc::SIGTERM)
}

pub(crate) async fn get(address: &str, path: &str) -> std::io::Result<String> {
    let mut stream = tls::connect(address, "http/1.1").await?;
    let (_, host) = tls::split(address);
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    Ok(text)
}
