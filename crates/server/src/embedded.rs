//! Runs a member on a dedicated thread inside another program. `cetera-embed` and `cetera-testing` are built on this.
//!
//! The process belongs to that program. Nothing here exits it, handles a signal, changes a limit or reads a flag from
//! its environment, and no member code runs on the caller's thread, which may belong to an async runtime.

mod outage;

use std::cell::Cell;
use std::ffi::OsString;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cetera_config::flags::Stop;
use cetera_config::{Config, MemoryLimit};
use cetera_log as log;

use self::outage::Outage;
use crate::bootstrap::Machine;
use crate::member::{Attempts, Host, LocalSocket, Member, MemberEvent, Restart, prepare_directory};
use crate::program::threads;

/// The numbers in [`MemberEvent::Stop`].
const STOP_NOW: i32 = 0;
const STOP_GRACEFULLY: i32 = 1;

/// Parses server flags. Unlike the program, an embedded member has only the listeners that the flags name, and no
/// memory limit unless one is given in bytes.
///
/// # Errors
/// Returns a description of the invalid flag.
pub fn read_config(flags: &[OsString]) -> Result<Config, String> {
    let mut notes = Vec::new();
    let mut config = Config::read(flags, std::iter::empty(), &mut notes).map_err(|stop| match stop {
        Stop::Usage(reason) | Stop::Failure(reason) => reason,
        Stop::Help | Stop::HelpAll | Stop::Version => {
            "--help and --version cannot be used with an in-process server".to_owned()
        }
    })?;
    if !config.flags.is_set("listen-peer-urls") {
        config.listen_peer.clear();
    }
    if !config.flags.is_set("listen-client-urls") {
        config.listen_client.clear();
    }
    if !config.flags.is_set("advertise-client-urls") {
        config.advertise_client.clear();
    }
    // Most of the process's memory may belong to the program.
    if matches!(config.memory_limit, MemoryLimit::Auto) {
        config.memory_limit = MemoryLimit::Off;
    }
    config.log_notes(&notes);
    Ok(config)
}

pub struct Setup {
    /// From [`read_config`], with an absolute data directory.
    pub config: Config,
    /// `None` for the real machine.
    pub machine: Option<Machine>,
    /// Whether the member also listens on a private Unix socket. It must, unless it advertises a client URL.
    pub has_local_socket: bool,
}

/// A change in the state of an [`Embedded`] member.
#[derive(Debug)]
pub enum Report {
    /// The member is serving, at this URL if it has a local socket. Repeated if it restarts or the URL changes.
    Ready(Option<String>),
    /// The member accepts no more writes. It may serve reads until [`Report::Stopped`].
    Failed(Failure),
    /// The member has released its ports and its data directory. This is the last report.
    Stopped,
    /// The member was told to stop. It keeps serving until the receiver of this report returns.
    Stopping { is_graceful: bool },
}

#[derive(Debug)]
pub enum Failure {
    Removed,
    Other(String),
}

impl From<String> for Failure {
    fn from(reason: String) -> Failure {
        Failure::Other(reason)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Failure::Removed => "the member was removed from its cluster",
            Failure::Other(reason) => reason,
        })
    }
}

/// A member on its own thread. Dropping it stops the member without a grace period, and waits for the thread.
pub struct Embedded {
    events: mpsc::Sender<MemberEvent>,
    is_stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Embedded {
    /// Starts the member in the background. Its thread calls `report`.
    ///
    /// # Errors
    /// Fails if the thread cannot be created. Other errors go to `report`.
    pub fn spawn(setup: Setup, report: impl Fn(Report) + Send + 'static) -> Result<Embedded, String> {
        let (sender, events) = mpsc::channel();
        let is_stopping = Arc::<AtomicBool>::default();
        let runner = Runner { setup, sender: sender.clone(), events, is_stopping: Arc::clone(&is_stopping) };
        let run = move || {
            let result = catch_unwind(AssertUnwindSafe(|| runner.run(&report)));
            if let Err(failure) = result.unwrap_or_else(|_| Err("the member panicked".to_owned().into())) {
                report(Report::Failed(failure));
            }
            report(Report::Stopped);
        };
        let thread = thread::Builder::new().name("cetera-member".into()).spawn(run);
        let thread = thread.map_err(|error| format!("cannot start the member's thread: {error}"))?;
        Ok(Embedded { events: sender, is_stopping, thread: Some(thread) })
    }

    /// Tells the member to transfer its leadership, finish the requests in flight and stop. Does not wait.
    pub fn shut_down(&self) {
        self.stop(STOP_GRACEFULLY);
    }

    fn stop(&self, how: i32) {
        if !self.is_stopping.swap(true, Ordering::AcqRel) {
            // The member may already have stopped.
            let _ = self.events.send(MemberEvent::Stop(how));
        }
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.stop(STOP_NOW);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Runner {
    setup: Setup,
    sender: mpsc::Sender<MemberEvent>,
    events: mpsc::Receiver<MemberEvent>,
    is_stopping: Arc<AtomicBool>,
}

impl Runner {
    /// Runs the member until it stops, restarting it whenever the program would.
    fn run(&self, report: &dyn Fn(Report)) -> Result<(), Failure> {
        let config = &self.setup.config;
        let socket = self.setup.has_local_socket.then(LocalSocket::default);
        let host = Host::Embedding { is_stopping: &self.is_stopping, socket: socket.as_ref() };
        let (mut restart, mut attempts) = (None, Attempts::default());
        // The flag is set before its event is sent, so this check covers an event that the loop discards.
        while !self.is_stopping.load(Ordering::Acquire) {
            let machine = self.machine()?;
            attempts.begin(config, machine.vfs.as_ref())?;
            restart = match Member::start_in(host, config.clone(), &machine, self.sender.clone(), restart) {
                Ok(member) => {
                    attempts = Attempts::default();
                    self.serve(member, socket.as_ref(), report)?
                }
                Err(_) if self.is_stopping.load(Ordering::Acquire) => None,
                // The data directory was replaced during startup.
                Err(_) if config.is_auto() && machine.vfs.loss().is_some() => Some(Restart::Reopen),
                // The caller waits for the first start, and can repeat it.
                Err(error) if restart.is_none() => return Err(error.into()),
                Err(error) => {
                    let pause = attempts.fail(error, config, restart)?;
                    // Only a request to stop arrives now.
                    _ = self.events.recv_timeout(pause);
                    restart
                }
            };
            match restart {
                None => break,
                // The program would idle, so that its supervisor does not restart it into the cluster.
                Some(Restart::Removed { is_deliberate: true, .. }) => {
                    prepare_directory(&mut config.clone(), self.machine()?.vfs.as_ref(), restart)?;
                    return Err(Failure::Removed);
                }
                Some(_) => self.events.try_iter().for_each(drop),
            }
        }
        Ok(())
    }

    fn machine(&self) -> Result<Machine, String> {
        if let Some(machine) = &self.setup.machine {
            return Ok(machine.clone());
        }
        let machine = Machine::pinning(&self.setup.config.data_dir)?;
        Ok(Machine { cores: threads::choose(&self.setup.config, machine.cores), ..machine })
    }

    /// Serves until the member stops, and returns the reason to start it again, if there is one.
    fn serve(
        &self,
        mut member: Member,
        socket: Option<&LocalSocket>,
        report: &dyn Fn(Report),
    ) -> Result<Option<Restart>, Failure> {
        let config = &self.setup.config;
        let mut outage = Outage::new(config);
        let ready = || report(Report::Ready(socket.and_then(LocalSocket::url)));
        let (has_opened, mut is_ready) = (Cell::new(false), false);
        let served = member.serve_observed(
            &self.events,
            || has_opened.set(true),
            |member, published| {
                // A learner rejects most requests until it is promoted.
                if has_opened.get() && !published.is_restricted() && !std::mem::replace(&mut is_ready, true) {
                    ready();
                }
                let Some(cause) = outage.check(published, Instant::now()) else { return };
                // The program needs a socket to save the last copy of the data.
                match socket.filter(|_| published.directory_loss.is_some()).map(|it| it.replace(&config.data_dir)) {
                    Some(Ok(Some(listener))) => {
                        member.add_listener(listener);
                        ready();
                    }
                    Some(Err(error)) => log::error!("cannot replace the member's Unix socket", "error" = error),
                    Some(Ok(None)) | None => {}
                }
                report(Report::Failed(cause.into()));
            },
        );
        if let Ok(Some(how)) = served {
            report(Report::Stopping { is_graceful: how == STOP_GRACEFULLY });
        }
        let mut grace = Duration::ZERO;
        if served == Ok(Some(STOP_GRACEFULLY)) {
            member.hand_over();
            grace = Duration::from_millis(config.request_timeout_ms());
        }
        // The node's own error is the more specific one.
        member.stop(grace)?;
        match (served?, member.restart()) {
            (Some(_), _) => Ok(None),
            (None, Some(restart)) => Ok(Some(restart)),
            (None, None) if member.is_removed() => Err(Failure::Removed),
            (None, None) => Err("the member stopped unexpectedly".to_owned().into()),
        }
    }
}
