//! Starts and stops one member, which keeps its ports and data directory across restarts.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tempfile::TempDir;

use super::Cluster;
use crate::process::{Launch, SIGCONT, SIGSTOP, SIGTERM, Server, read_log};
use crate::shell::succeed;

/// A member, running or not. Dropping it kills the process, and prints the end of its log if the test has panicked.
#[derive(Debug)]
pub struct Member {
    /// The program, flags, environment and data directory for the next start.
    pub launch: Launch,
    /// The name and password that clients use while authentication is enabled.
    pub user: Option<(String, String)>,
    /// Whether the member counts as ready while it refuses linearizable reads as a learner.
    pub is_learner: bool,
    process: Mutex<Process>,
    /// The directory of a member that belongs to no [`Cluster`].
    own_dir: Option<TempDir>,
}

#[derive(Debug, Default)]
struct Process {
    server: Option<Server>,
    log_start: u64,
    is_paused: bool,
}

impl Member {
    pub fn new(launch: Launch) -> Member {
        Member { launch, user: None, is_learner: false, process: Mutex::default(), own_dir: None }
    }

    /// Prepares the only member of a cluster, in a temporary directory.
    pub fn alone(program: impl Into<PathBuf>, name: &str, flags: &[&str]) -> Member {
        let Cluster { mut members, dir, .. } = Cluster::named(program, [name], flags);
        let mut member = members.remove(0);
        member.own_dir = Some(dir);
        member
    }

    pub fn name(&self) -> &str {
        &self.launch.place.name
    }

    /// Returns the client address, as `host:port`.
    pub fn address(&self) -> &str {
        &self.launch.place.client
    }

    pub fn peer_url(&self) -> String {
        self.launch.peer_url()
    }

    pub fn data_dir(&self) -> &Path {
        &self.launch.data_dir
    }

    /// Creates the member's data directory with `command`, which is a `snapshot restore` of either implementation.
    pub fn restore(&self, command: &mut Command) {
        command.args(["--name", self.name(), "--initial-advertise-peer-urls", &self.peer_url()]);
        succeed(command.args(["--initial-cluster", &self.launch.place.cluster, "--data-dir"]).arg(self.data_dir()));
    }

    /// Starts the process without waiting for it, after killing any earlier one.
    pub fn start(&self) -> &Member {
        self.start_with(&[])
    }

    /// Works like [`Member::start`], with more flags for this start only.
    pub fn start_with(&self, flags: &[&str]) -> &Member {
        self.try_start(&self.launch.clone().with_flags(flags)).expect("start a member");
        self
    }

    /// Switches to `program`, and starts it on the same directory.
    pub fn start_as(&mut self, program: impl Into<PathBuf>) -> &Member {
        self.launch.program = program.into();
        self.start()
    }

    /// Stops the member cleanly, starts `program` on the same directory and waits until it is ready.
    #[track_caller]
    pub fn restart_as(&mut self, program: impl Into<PathBuf>) {
        self.stop();
        self.start_as(program).await_ready();
    }

    /// Works like [`Member::start`], with `launch` for this start only.
    pub fn try_start(&self, launch: &Launch) -> Result<(), String> {
        self.kill();
        self.attach(launch.start().map_err(|error| format!("cannot start {}: {error}", launch.program.display()))?);
        Ok(())
    }

    /// Takes over a process that the caller has started.
    pub fn attach(&self, server: Server) {
        *self.process() = Process { log_start: server.log_start, server: Some(server), is_paused: false };
    }

    /// Hands the process to the caller, so that its exit is not a failure.
    pub fn detach(&self) -> Option<Server> {
        self.process().server.take()
    }

    /// Calls `inspect` with the process, if there is one.
    pub fn with_server<T>(&self, inspect: impl FnOnce(&mut Server) -> T) -> Option<T> {
        self.process().server.as_mut().map(inspect)
    }

    /// Returns whether the member was started and not stopped. It may have exited by itself.
    pub fn is_running(&self) -> bool {
        self.process().server.is_some()
    }

    /// Fails with the end of the log if the process has exited by itself.
    pub fn check_running(&self) -> Result<(), String> {
        let Some(status) = self.with_server(Server::ended).flatten() else { return Ok(()) };
        Err(format!("{} exited: {status}\n{}", self.name(), self.launch.last_lines()))
    }

    pub fn pid(&self) -> u32 {
        self.with_server(|server| server.pid()).expect("the member was started")
    }

    /// Sends a signal, if the member is running.
    pub fn signal(&self, signal: libc::c_int) {
        self.with_server(|server| server.signal(signal));
    }

    /// Suspends the process. Its cluster settles without it until [`Member::resume`].
    pub fn pause(&self) {
        self.signal(SIGSTOP);
        self.process().is_paused = true;
    }

    pub fn resume(&self) {
        self.signal(SIGCONT);
        self.process().is_paused = false;
    }

    /// Sends SIGTERM, if the member is running, and waits for it to exit.
    #[track_caller]
    pub fn stop(&self) {
        if self.is_running() {
            self.signal(SIGTERM);
            self.await_exit();
        }
    }

    /// Sends SIGKILL, if the member is running, and waits for it to exit.
    pub fn kill(&self) {
        drop(self.detach());
    }

    /// Kills the member and deletes its data directory.
    #[track_caller]
    pub fn wipe(&self) {
        self.kill();
        std::fs::remove_dir_all(self.data_dir()).expect("remove the data directory");
    }

    /// Waits for the process to exit by itself. Returns its status and its log.
    #[track_caller]
    pub fn await_exit(&self) -> (ExitStatus, String) {
        self.detach().expect("the member was started").await_exit()
    }

    /// Returns the log since the latest start.
    pub fn log(&self) -> String {
        read_log(&self.launch.log, self.process().log_start)
    }

    /// Waits for a line of that log that contains `text`, and returns it. Panics if the process ends without one.
    #[track_caller]
    pub fn await_log(&self, text: &str) -> String {
        if let Some(server) = &self.process().server {
            return server.await_log(text);
        }
        self.log().lines().find(|line| line.contains(text)).expect(text).to_owned()
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_running() && !self.process().is_paused
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- {} ({})\n{}", self.name(), self.launch.program.display(), self.launch.last_lines());
        }
    }
}
