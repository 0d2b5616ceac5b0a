//! Runs the event loop that handles input lines and signals.
//!
//! The next line is read only after the previous command completes, so a piped script never runs ahead.

use std::io::{BufRead as _, IsTerminal as _};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::cluster::{Cluster, Flow};
use super::member::{Member, STOP_TIMEOUT};
use super::options::Options;
use super::{complain, say};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The capacity of the event queue, which holds at most one line plus pending signals.
const EVENT_QUEUE: usize = 8;
/// The number of log lines shown when a member exits unexpectedly.
const LAST_LINES: usize = 5;

enum Event {
    Line(String),
    Eof,
    Signal(i32),
}

struct Console {
    events: Receiver<Event>,
    /// Requests the next line from the reader thread.
    request_line: SyncSender<()>,
    /// A line was requested and has not arrived yet.
    line_pending: bool,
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
    if flow == Flow::Continue {
        say(&banner(&cluster, options));
        console.deadline = options.lifetime.map(|lifetime| Instant::now() + lifetime);
        while flow != Flow::Quit {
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
        let (request_line, requests) = sync_channel(1);
        let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP, SIGCHLD])
            .map_err(|error| format!("cannot install signal handlers: {error}"))?;
        let lines = send.clone();
        std::thread::spawn(move || signals.forever().try_for_each(|signal| send.send(Event::Signal(signal))));
        std::thread::spawn(move || read_lines(&requests, &lines));
        let interactive = std::io::stdin().is_terminal();
        Ok(Console { events, request_line, line_pending: false, interactive, deadline: None, failed: false })
    }

    /// Handles one input line or signal, or the `--for` deadline.
    fn step(&mut self, cluster: &mut Cluster) -> Flow {
        if !self.line_pending {
            self.line_pending = true;
            // The send fails after EOF. Only signals arrive from then on.
            let _ = self.request_line.send(());
            self.prompt();
        }
        match self.next(None) {
            Ok(Event::Line(line)) => {
                self.line_pending = false;
                // Report earlier exits before running the command.
                self.report_exits(cluster);
                let done = cluster.execute(&line).and_then(|flow| match flow {
                    Flow::WaitUntilReady => self.wait_until_ready(cluster, false),
                    flow => Ok(flow),
                });
                done.unwrap_or_else(|error| {
                    complain(&error);
                    self.failed = true;
                    Flow::Continue
                })
            }
            Ok(Event::Eof) if self.interactive => {
                say("\n");
                Flow::Quit
            }
            Ok(Event::Eof) => Flow::Continue,
            Ok(Event::Signal(SIGCHLD)) => {
                if self.report_exits(cluster) {
                    self.prompt();
                }
                Flow::Continue
            }
            // An error means that the deadline has passed or both threads have exited.
            Ok(Event::Signal(_)) | Err(_) => Flow::Quit,
        }
    }

    /// Waits for the next event, until the deadline or for at most `timeout`.
    fn next(&self, timeout: Option<Duration>) -> Result<Event, RecvTimeoutError> {
        let left = self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        match timeout.into_iter().chain(left).min() {
            Some(wait) => self.events.recv_timeout(wait),
            None => self.events.recv().map_err(|_| RecvTimeoutError::Disconnected),
        }
    }

    fn prompt(&self) {
        if self.interactive {
            say("> ");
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
    let lines = member.last_lines(LAST_LINES);
    format!("{} unexpectedly {}; last lines of {}:\n{lines}", member.name(), member.state(), member.log.display())
}

/// Reads one line of standard input per request.
fn read_lines(requests: &Receiver<()>, lines: &SyncSender<Event>) {
    let mut input = std::io::stdin().lock();
    while requests.recv().is_ok() {
        let mut line = String::new();
        let event = match input.read_line(&mut line) {
            Ok(0) | Err(_) => Event::Eof,
            Ok(_) => Event::Line(line.trim().to_owned()),
        };
        let is_eof = matches!(event, Event::Eof);
        if lines.send(event).is_err() || is_eof {
            return;
        }
    }
}
