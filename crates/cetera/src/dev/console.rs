//! Runs the event loop that handles input lines and signals.
//!
//! The next line is read only after the previous command completes, so a piped script never runs ahead.

use std::io::IsTerminal as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::cluster::{Cluster, Flow};
use super::member::{Member, STOP_TIMEOUT};
use super::options::Options;
use super::prompt::{Input, Prompt};
use super::{complain, say};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// For this long after Ctrl-C ends a command, a repeated Ctrl-C does not end the cluster.
const INTERRUPT_GRACE: Duration = Duration::from_secs(1);
/// The capacity of the event queue, which holds at most one line plus pending signals.
const EVENT_QUEUE: usize = 8;
/// The number of log lines shown when a member exits unexpectedly.
const LAST_LINES: usize = 5;

enum Event {
    Input(Input),
    Signal(i32),
}

struct Console {
    events: Receiver<Event>,
    prompt: Prompt,
    /// Set by the signal handler, because the event may arrive only after the interrupted command has ended.
    got_sigint: Arc<AtomicBool>,
    /// When Ctrl-C ended the last command, if it did.
    interrupted_at: Option<Instant>,
    /// Standard input is a terminal.
    interactive: bool,
    deadline: Option<Instant>,
    /// A command failed, or a member exited unexpectedly.
    failed: bool,
}

/// Runs the cluster until shutdown and returns the process exit code.
pub(super) fn run(options: &Options) -> Result<i32, String> {
    let mut console = Console::open()?;
    let mut cluster = Cluster::start(options)?;
    let mut flow = console.wait_until_ready(&mut cluster, true)?;
    if matches!(flow, Flow::Continue) {
        say(&banner(&cluster, options));
        console.deadline = options.lifetime.map(|lifetime| Instant::now() + lifetime);
        while !matches!(flow, Flow::Quit) {
            flow = console.step(&mut cluster);
        }
    }
    console.shut_down(&mut cluster);
    Ok(i32::from(console.failed && !console.interactive))
}

fn banner(cluster: &Cluster, options: &Options) -> String {
    let (plan, count) = (&cluster.plan, cluster.members.len());
    let (are, fate) =
        (if count == 1 { "member is" } else { "members are" }, if plan.temporary { "removed" } else { "kept" });
    let mut text = format!("{count} {are} serving; data and logs are in {}, {fate} at the end\n\n", plan.dir.display());
    for member in &cluster.members {
        let (place, pid) = (&member.place, member.pid().unwrap_or_default());
        text += &format!("  {}  client {}  peer {}  pid {pid}\n", place.name, place.client, place.peer);
    }
    // Another binary, such as etcd, may not have a web console.
    if options.binary.is_none()
        && let Some(url) = cetera_server::program::console_url(&cluster.members[0].args)
    {
        text += &format!("\n  web console  {url}\n");
    }
    let endpoints = plan.endpoints();
    text + &format!(
        "\n  --endpoints {endpoints}\n  export ETCDCTL_ENDPOINTS={endpoints}\n\n`help` lists the commands; Ctrl-C ends \
         the cluster.\n"
    )
}

impl Console {
    /// Starts the threads that forward signals and input lines.
    fn open() -> Result<Console, String> {
        let (send, events) = sync_channel(EVENT_QUEUE);
        let got_sigint = Arc::new(AtomicBool::new(false));
        let mut signals = signal_hook::flag::register(SIGINT, Arc::clone(&got_sigint))
            .and_then(|_| Signals::new([SIGINT, SIGTERM, SIGHUP, SIGCHLD]))
            .map_err(|error| format!("cannot install signal handlers: {error}"))?;
        let lines = send.clone();
        std::thread::spawn(move || signals.forever().try_for_each(|signal| send.send(Event::Signal(signal))));
        let prompt = Prompt::start(move |input| drop(lines.send(Event::Input(input))));
        let interactive = std::io::stdin().is_terminal();
        Ok(Console { events, prompt, got_sigint, interrupted_at: None, interactive, deadline: None, failed: false })
    }

    /// Handles one input line or signal, or the `--for` deadline.
    fn step(&mut self, cluster: &mut Cluster) -> Flow {
        self.prompt.request();
        match self.next(None) {
            Ok(Event::Input(Input::Line(words))) => {
                self.prompt.finish();
                self.execute(cluster, words)
            }
            Ok(Event::Input(Input::Eof)) if self.interactive => {
                say("\n");
                Flow::Quit
            }
            // The request stays pending, so only signals arrive from now on.
            Ok(Event::Input(Input::Eof)) => Flow::Continue,
            Ok(Event::Signal(SIGCHLD)) => {
                if self.report_exits(cluster) {
                    Prompt::show();
                }
                Flow::Continue
            }
            Ok(event @ (Event::Signal(SIGINT) | Event::Input(Input::Interrupt)))
                if self.interrupted_at.is_some_and(|at| at.elapsed() < INTERRUPT_GRACE) =>
            {
                self.interrupted_at = Some(Instant::now());
                if matches!(event, Event::Input(_)) {
                    say("Type `quit` to end the cluster.\n");
                    self.prompt.finish();
                }
                Flow::Continue
            }
            // An error means that the deadline has passed or both threads have exited.
            Ok(Event::Signal(_) | Event::Input(Input::Interrupt)) | Err(_) => Flow::Quit,
        }
    }

    /// Runs a command to its end, and reports a failure.
    fn execute(&mut self, cluster: &mut Cluster, words: Result<Vec<String>, String>) -> Flow {
        self.report_exits(cluster);
        self.got_sigint.store(false, Ordering::SeqCst);
        let done = words.and_then(|words| match cluster.execute(&words)? {
            Flow::WaitUntilReady => self.wait_until_ready(cluster, false),
            Flow::WaitForCtl(child) => self.wait_for_ctl(child),
            flow => Ok(flow),
        });
        self.interrupted_at = (self.interactive && self.got_sigint.load(Ordering::SeqCst)).then(Instant::now);
        if self.interrupted_at.is_some() {
            say("\n");
        }
        self.report_exits(cluster);
        done.unwrap_or_else(|error| {
            complain(&error);
            self.failed = true;
            Flow::Continue
        })
    }

    /// Waits for the next event, until the deadline or for at most `timeout`.
    fn next(&self, timeout: Option<Duration>) -> Result<Event, RecvTimeoutError> {
        let left = self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        match timeout.into_iter().chain(left).min() {
            Some(wait) => self.events.recv_timeout(wait),
            None => self.events.recv().map_err(|_| RecvTimeoutError::Disconnected),
        }
    }

    /// Waits for a `ctl` command. The terminal sends Ctrl-C to it directly.
    fn wait_for_ctl(&mut self, mut child: Child) -> Result<Flow, String> {
        loop {
            match child.try_wait().map_err(|error| format!("ctl: {error}"))? {
                Some(status) if status.success() || status.signal() == Some(SIGINT) => return Ok(Flow::Continue),
                Some(status) => return Err(format!("ctl: {status}")),
                None => {}
            }
            match self.next(None) {
                Ok(Event::Signal(SIGCHLD)) => {}
                Ok(Event::Signal(SIGINT)) if self.interactive => {}
                _ => {
                    // Fails only if the command has just exited.
                    let _ = child.kill().and_then(|()| child.wait());
                    return Ok(Flow::Quit);
                }
            }
        }
    }

    /// Waits until the running members agree on a leader. If `starting`, fails as soon as any member exits.
    fn wait_until_ready(&mut self, cluster: &mut Cluster, starting: bool) -> Result<Flow, String> {
        let start = Instant::now();
        let running = cluster.members.iter().filter(|member| member.is_running()).count();
        if !starting && running * 2 <= cluster.members.len() {
            return Err(format!("no quorum: only {running} of {} members are running", cluster.members.len()));
        }
        while !cluster.is_ready() {
            let exited = cluster.reap();
            if let Some(n) = exited.first().filter(|_| starting) {
                return Err(exit_message(&cluster.members[*n]));
            }
            exited.iter().for_each(|n| self.report_exit(&cluster.members[*n]));
            if start.elapsed() > START_TIMEOUT {
                return Err(format!("the cluster is not ready after {START_TIMEOUT:?}"));
            }
            match self.next(Some(POLL_INTERVAL)) {
                Ok(Event::Signal(SIGINT)) if self.interactive && !starting => break,
                Ok(Event::Signal(signal)) if signal != SIGCHLD => return Ok(Flow::Quit),
                Err(_) if self.deadline.is_some_and(|deadline| Instant::now() >= deadline) => return Ok(Flow::Quit),
                // No line can arrive, because none was requested.
                _ => {}
            }
        }
        Ok(Flow::Continue)
    }

    fn report_exits(&mut self, cluster: &mut Cluster) -> bool {
        let exited = cluster.reap();
        exited.iter().for_each(|n| self.report_exit(&cluster.members[*n]));
        !exited.is_empty()
    }

    fn report_exit(&mut self, member: &Member) {
        complain(&exit_message(member));
        self.failed = true;
    }

    /// Stops all members with SIGTERM, and kills them after a timeout or on another signal.
    fn shut_down(&mut self, cluster: &mut Cluster) {
        self.prompt.finish();
        self.deadline = None;
        for member in &mut cluster.members {
            // Fails only if the member is already down.
            let _ = member.terminate();
        }
        let start = Instant::now();
        loop {
            cluster.reap();
            if cluster.members.iter().all(|member| member.pid().is_none()) {
                return;
            }
            let interrupted = matches!(self.next(Some(POLL_INTERVAL)), Ok(Event::Signal(signal)) if signal != SIGCHLD);
            if interrupted || start.elapsed() > STOP_TIMEOUT {
                cluster.members.iter_mut().filter(|member| member.pid().is_some()).for_each(|member| {
                    // If this fails, dropping the member tries again.
                    let _ = member.kill();
                });
                return;
            }
        }
    }
}

fn exit_message(member: &Member) -> String {
    let lines: String = member.last_lines(LAST_LINES).lines().map(|line| format!("\n  {line}")).collect();
    format!("{} unexpectedly {}; last lines of {}:{lines}", member.name(), member.state(), member.log.display())
}
