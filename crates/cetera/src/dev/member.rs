//! Starts, signals and tracks the process of one member.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::plan::{Place, Plan};

pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) enum Process {
    Running(Child),
    Paused(Child),
    /// Never started, or stopped by a command.
    Down(&'static str),
    Exited(ExitStatus),
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) place: Place,
    pub(super) log: PathBuf,
    pub(super) process: Process,
    program: PathBuf,
    pub(super) args: Vec<OsString>,
}

impl Member {
    /// Prepares a member without starting it.
    pub(super) fn new(plan: &Plan, place: &Place, program: &Path, flags: &[OsString]) -> Member {
        let [client, peer] = [&place.client, &place.peer].map(|address| OsString::from(format!("http://{address}")));
        let defaults: [(&str, OsString); 9] = [
            ("--name", place.name.clone().into()),
            ("--data-dir", plan.dir.join(&place.name).into()),
            ("--listen-client-urls", client.clone()),
            ("--advertise-client-urls", client),
            ("--listen-peer-urls", peer.clone()),
            ("--initial-advertise-peer-urls", peer),
            ("--initial-cluster", plan.initial_cluster().into()),
            ("--initial-cluster-state", "new".into()),
            ("--initial-cluster-token", "cetera-dev".into()),
        ];
        let args = defaults.into_iter().flat_map(|(name, value)| [name.into(), value]).chain(flags.iter().cloned());
        Member {
            place: place.clone(),
            log: plan.dir.join(format!("{}.log", place.name)),
            process: Process::Down("not started"),
            program: program.to_owned(),
            args: args.collect(),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.place.name
    }

    /// Returns the process ID if the member is running or paused.
    pub(super) fn pid(&self) -> Option<u32> {
        match &self.process {
            Process::Running(child) | Process::Paused(child) => Some(child.id()),
            Process::Down(_) | Process::Exited(_) => None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.process, Process::Running(_))
    }

    /// Returns whether a console command applies in the current state.
    pub(super) fn can(&self, verb: &str) -> bool {
        match (verb, &self.process) {
            ("start", process) => matches!(process, Process::Down(_) | Process::Exited(_)),
            ("pause", process) => matches!(process, Process::Running(_)),
            ("resume", process) => matches!(process, Process::Paused(_)),
            (_, process) => matches!(process, Process::Running(_) | Process::Paused(_)),
        }
    }

    /// Describes the state for the `status` table.
    pub(super) fn state(&self) -> String {
        match &self.process {
            Process::Running(_) => "running".to_owned(),
            Process::Paused(_) => "paused".to_owned(),
            Process::Down(how) => (*how).to_owned(),
            Process::Exited(status) => match (status.code(), status.signal()) {
                (Some(code), _) => format!("exited ({code})"),
                (None, Some(signal)) => format!("exited (signal {signal})"),
                (None, None) => "exited".to_owned(),
            },
        }
    }

    /// Starts the process. Must be called on the main thread; see [`tied`].
    pub(super) fn start(&mut self) -> Result<(), String> {
        if self.pid().is_some() {
            return Err(format!("{} is already {}", self.name(), self.state()));
        }
        let log = OpenOptions::new().create(true).append(true).open(&self.log);
        let log_error = |error: io::Error| format!("{}: {error}", self.log.display());
        let log = log.map_err(log_error)?;
        let mut command = Command::new(&self.program);
        command.args(&self.args).stdin(Stdio::null()).stdout(log.try_clone().map_err(log_error)?).stderr(log);
        // Use a separate process group so that Ctrl-C reaches only `cetera dev`, which then stops the members.
        command.process_group(0);
        // The server rejects a setting that is given both as a flag and as a variable.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("ETCD_") {
                command.env_remove(name);
            }
        }
        let child = tied(&mut command).spawn().map_err(|error| format!("{}: {error}", self.program.display()))?;
        self.process = Process::Running(child);
        Ok(())
    }

    /// Sends SIGKILL, which also works on a paused member, and waits for the exit.
    pub(super) fn kill(&mut self) -> Result<(), String> {
        self.signal(Signal::KILL)?;
        self.wait_for_exit(STOP_TIMEOUT, "killed")
    }

    /// Sends SIGTERM without waiting for the exit.
    pub(super) fn terminate(&mut self) -> Result<(), String> {
        self.signal(Signal::TERM)?;
        // A paused process cannot handle SIGTERM.
        self.signal(Signal::CONT)
    }

    /// Waits for the exit after [`Member::terminate`].
    pub(super) fn wait_stopped(&mut self) -> Result<(), String> {
        self.wait_for_exit(STOP_TIMEOUT, "stopped")
    }

    pub(super) fn pause(&mut self) -> Result<(), String> {
        self.signal(Signal::STOP)?;
        self.set_state(Process::Paused);
        Ok(())
    }

    pub(super) fn resume(&mut self) -> Result<(), String> {
        self.signal(Signal::CONT)?;
        self.set_state(Process::Running);
        Ok(())
    }

    fn set_state(&mut self, state: impl FnOnce(Child) -> Process) {
        self.process = match std::mem::replace(&mut self.process, Process::Down("")) {
            Process::Running(child) | Process::Paused(child) => state(child),
            other => other,
        };
    }

    fn signal(&mut self, signal: Signal) -> Result<(), String> {
        self.reap();
        let pid = self.pid().and_then(|pid| Pid::from_raw(pid as i32));
        let pid = pid.ok_or_else(|| format!("{} is not running: {}", self.name(), self.state()))?;
        // The child has not been reaped, so its PID cannot have been reused.
        kill_process(pid, signal).map_err(|error| format!("{}: {error}", self.name()))
    }

    /// Waits for an expected exit and records `how` as the new state.
    fn wait_for_exit(&mut self, timeout: Duration, how: &'static str) -> Result<(), String> {
        let start = Instant::now();
        while !self.reap() && self.pid().is_some() {
            if start.elapsed() > timeout {
                return Err(format!("{} did not exit within {timeout:?}", self.name()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.process = Process::Down(how);
        Ok(())
    }

    /// Returns whether the process has exited since the last call. Records the exit as unexpected; a caller that
    /// expected it overwrites the state.
    pub(super) fn reap(&mut self) -> bool {
        let (Process::Running(child) | Process::Paused(child)) = &mut self.process else { return false };
        let Ok(Some(status)) = child.try_wait() else { return false };
        self.process = Process::Exited(status);
        true
    }

    pub(super) fn last_lines(&self, count: usize) -> String {
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(count)..].iter().map(|line| format!("{line}\n")).collect()
    }
}

/// Makes the kernel kill the command's process when this process exits for any reason. Spawn the command on the main
/// thread, because the signal is sent when the spawning thread exits.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
pub(super) fn tied(command: &mut Command) -> &mut Command {
    use rustix::process::{getpid, getppid, set_parent_process_death_signal};

    let parent = getpid();
    // SAFETY: the closure runs between fork and exec and only makes two system calls, both async-signal-safe.
    unsafe {
        command.pre_exec(move || {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            // The parent may have exited before that call.
            if getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
        })
    }
}

/// Does nothing: only Linux has a parent-death signal. Members are still stopped when `cetera dev` exits normally.
#[cfg(not(target_os = "linux"))]
pub(super) fn tied(command: &mut Command) -> &mut Command {
    command
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Process::Running(child) | Process::Paused(child) = &mut self.process {
            // Fails only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
