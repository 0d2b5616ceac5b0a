//! Runs the user's command for `lock` and `watch`, and passes signals on to it and to the processes that it starts.
//!
//! The command stays in this process's group, as under etcdctl. It can therefore prompt on the terminal, and Ctrl-C,
//! Ctrl-Z and a supervisor that kills the group reach it directly.

mod processes;
pub(crate) mod signals;
mod witness;

use cetera_args::{Flag, warn_always};
use processes::{Process, Tree};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use signals::{Received, Signals};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{sleep, timeout};

pub(crate) const STDIN: Flag =
    Flag::bool("stdin", "pass standard input to the command, whose input is otherwise empty (Cetera only)");

/// How often to check for the end of processes that are not children of this one.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A running command and its descendants.
pub(crate) struct Job {
    child: Child,
    tree: Tree,
    /// The distinct signals that the job has received.
    signaled: Vec<Signal>,
}

impl Job {
    /// Starts `command`, which must not be empty. Errors are worded as in Go's `os/exec`.
    pub(crate) fn start(
        command: &[Vec<u8>],
        variables: impl IntoIterator<Item = (&'static str, OsString)>,
        inherits_stdin: bool,
    ) -> Result<Job, String> {
        let (program, tree) = (OsStr::from_bytes(&command[0]), Tree::new());
        let child = Command::new(program)
            .args(command[1..].iter().map(|word| OsStr::from_bytes(word)))
            .envs(variables)
            .env(processes::VARIABLE, tree.id())
            .stdin(if inherits_stdin { Stdio::inherit() } else { Stdio::null() })
            .spawn()
            .map_err(|error| cannot_run(program, &error))?;
        Ok(Job { child, tree, signaled: Vec::new() })
    }

    /// Passes on signals until the command ends. After a signal, also waits for its descendants, because a shell exits
    /// before its children have cleaned up. This method is cancel safe.
    pub(crate) async fn wait(&mut self, signals: &mut Signals) -> io::Result<ExitStatus> {
        let mut exits = unix::signal(SignalKind::child())?;
        loop {
            let status = self.child.try_wait()?;
            while let Some(received) = signals.try_next() {
                self.send(signals.confirm(received));
            }
            if let Some(status) = status
                && !self.is_winding_down()
            {
                return Ok(status);
            }
            signals.keep_witness();
            tokio::select! {
                // Replace a witness that was killed alone. The delay lets a signal to the whole group arrive first.
                () = async { exits.recv().await; sleep(POLL_INTERVAL).await } => {}
                received = signals.next() => self.send(signals.confirm(received)),
                status = self.child.wait(), if status.is_none() => drop(status?),
                () = sleep(POLL_INTERVAL), if status.is_some() => {}
            }
        }
    }

    /// Sends SIGTERM to the job.
    pub(crate) fn terminate(&mut self) {
        self.send(Received { signal: Signal::TERM, reached_group: false });
    }

    /// Waits up to `grace` for the job to end, and then kills it.
    pub(crate) async fn kill_after(&mut self, grace: Duration, signals: &mut Signals) -> io::Result<ExitStatus> {
        let mut limit = grace;
        loop {
            if let Ok(status) = timeout(limit, self.wait(signals)).await {
                return status;
            }
            // The signal is repeated, because a process can fork between the listing and its death.
            self.send(Received { signal: Signal::KILL, reached_group: false });
            limit = POLL_INTERVAL;
        }
    }

    fn send(&mut self, Received { signal, reached_group }: Received) {
        let is_first = !self.signaled.contains(&signal);
        if is_first {
            self.signaled.push(signal);
        }
        for process in self.processes() {
            if reached_group && process.group == processes::own_group() {
                continue;
            }
            let Some(pid) = Pid::from_raw(process.pid) else { continue };
            if kill_process(pid, signal) == Err(Errno::PERM) && signal == Signal::KILL && is_first {
                warn_always(format_args!("no permission to kill process {}; waiting for it to end", process.pid));
            }
            if process.is_stopped {
                // A stopped process handles the signal only once it continues. It may have exited by now.
                let _ = kill_process(pid, Signal::CONT);
            }
        }
    }

    /// Returns whether a signaled process is still running. Background processes that ignore the terminal's signals,
    /// such as those under `nohup`, are meant to outlive the command.
    fn is_winding_down(&mut self) -> bool {
        !self.signaled.is_empty()
            && self
                .processes()
                .iter()
                .any(|process| self.signaled.iter().any(|&signal| signal == Signal::TERM || !process.ignores(signal)))
    }

    fn processes(&mut self) -> Vec<Process> {
        self.tree.list(self.child.id().map(u32::cast_signed))
    }
}

fn cannot_run(program: &OsStr, error: &io::Error) -> String {
    let program = program.to_string_lossy();
    match error.kind() {
        io::ErrorKind::NotFound if !program.contains('/') => {
            format!("exec: {}: executable file not found in $PATH", cetera_formats::quote(program.as_bytes()))
        }
        io::ErrorKind::NotFound => format!("fork/exec {program}: no such file or directory"),
        io::ErrorKind::PermissionDenied => format!("fork/exec {program}: permission denied"),
        _ => format!("fork/exec {program}: {error}"),
    }
}

/// Formats an exit status as Go does.
pub(crate) fn exit_text(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(libc::SIGHUP)) => "signal: hangup".to_string(),
        (None, Some(libc::SIGINT)) => "signal: interrupt".to_string(),
        (None, Some(libc::SIGQUIT)) => "signal: quit".to_string(),
        (None, Some(libc::SIGKILL)) => "signal: killed".to_string(),
        (None, Some(libc::SIGTERM)) => "signal: terminated".to_string(),
        (None, signal) => format!("signal: {}", signal.unwrap_or_default()),
    }
}
