//! Catches the signals that ask this process to stop, and records whether its command has received them too.

use super::processes::{leads_session, own_group};
use super::witness::Witness;
use cetera_args::exit::Exit;
use rustix::process::Signal;
use rustix::termios::tcgetpgrp;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::task::Poll;
use tokio::signal::unix;

static DELIVERIES: [Deliveries; 4] = [
    Deliveries::of(Signal::HUP),
    Deliveries::of(Signal::INT),
    Deliveries::of(Signal::QUIT),
    Deliveries::of(Signal::TERM),
];

/// The state that the handler of one signal updates.
struct Deliveries {
    signal: Signal,
    is_caught: AtomicBool,
    count: AtomicU32,
    /// Whether another process sent the latest one, as opposed to the terminal. Only Linux reports this.
    is_from_process: AtomicBool,
}

#[derive(Clone, Copy)]
pub(super) struct Received {
    pub(super) signal: Signal,
    /// Whether the signal was sent to this process's whole group.
    pub(super) reached_group: bool,
}

/// Receives SIGHUP, SIGINT, SIGQUIT and SIGTERM from the moment it is created. Each instance sees every signal.
pub(crate) struct Signals {
    listeners: Vec<Listener>,
    first: Option<Signal>,
    witness: Option<Witness>,
}

struct Listener {
    deliveries: &'static Deliveries,
    /// Unlike Tokio's notification, the count is current when a command that got the same signal is seen to end.
    seen: u32,
    wakeups: unix::Signal,
}

impl Signals {
    /// Installs the handlers. A signal that the parent ignores, as `nohup` does, stays ignored here and in commands,
    /// unless it is in `always`. Requires a Tokio runtime.
    pub(crate) fn catch(always: &[Signal]) -> io::Result<Signals> {
        let mut listeners = Vec::new();
        for deliveries in DELIVERIES.iter().filter(|d| always.contains(&d.signal) || !is_ignored(d.signal)) {
            let seen = deliveries.count.load(SeqCst);
            // Handlers run in the order of registration, so the count changes before Tokio wakes the task.
            deliveries.install()?;
            let wakeups = unix::signal(unix::SignalKind::from_raw(deliveries.signal.as_raw()))?;
            listeners.push(Listener { deliveries, seen, wakeups });
        }
        Ok(Signals { listeners, first: None, witness: None })
    }

    /// Returns the first signal, if there has been one.
    pub(crate) fn received(&mut self) -> Option<Signal> {
        self.first.or_else(|| Some(self.try_next()?.signal))
    }

    /// Waits until there has been a signal, and returns the first. This method is cancel safe.
    pub(crate) async fn first(&mut self) -> Signal {
        match self.first {
            Some(signal) => signal,
            None => self.next().await.signal,
        }
    }

    /// Starts a witness for [`Signals::confirm`], unless one is running.
    pub(super) fn keep_witness(&mut self) {
        if !self.witness.as_mut().is_some_and(Witness::is_running) {
            self.witness = Witness::start();
        }
    }

    /// Finds out whether another program sent the signal to the whole group, as `timeout` does.
    pub(super) fn confirm(&mut self, Received { signal, reached_group }: Received) -> Received {
        let witness = self.witness.take();
        let is_witnessed = !reached_group && witness.is_some_and(|witness| witness.dies_of(signal));
        if is_witnessed {
            // `timeout` signals this process first and then its group, which counts once.
            for listener in self.listeners.iter_mut().filter(|listener| listener.deliveries.signal == signal) {
                listener.seen = listener.deliveries.count.load(SeqCst);
            }
        }
        self.keep_witness();
        Received { signal, reached_group: reached_group || is_witnessed }
    }

    pub(super) async fn next(&mut self) -> Received {
        std::future::poll_fn(|cx| {
            for listener in &mut self.listeners {
                while listener.wakeups.poll_recv(cx) == Poll::Ready(Some(())) {}
            }
            self.try_next().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub(super) fn try_next(&mut self) -> Option<Received> {
        let Listener { deliveries, seen, .. } =
            self.listeners.iter_mut().find(|listener| listener.seen != listener.deliveries.count.load(SeqCst))?;
        *seen = deliveries.count.load(SeqCst);
        self.first.get_or_insert(deliveries.signal);
        Some(Received { signal: deliveries.signal, reached_group: deliveries.reached_group() })
    }
}

/// Ends this process with `signal`, which tells a calling shell to stop its script too. Returns the equivalent exit
/// code if the process survives, as the first process of a container does.
#[allow(unsafe_code)]
pub(crate) fn exit_by(signal: Signal) -> Exit {
    // SAFETY: restoring the default action and raising a signal access no memory of this process.
    unsafe {
        libc::signal(signal.as_raw(), libc::SIG_DFL);
        libc::raise(signal.as_raw());
    }
    Exit::silent(128 + signal.as_raw())
}

impl Deliveries {
    const fn of(signal: Signal) -> Deliveries {
        let (is_caught, is_from_process) = (AtomicBool::new(false), AtomicBool::new(false));
        Deliveries { signal, is_caught, count: AtomicU32::new(0), is_from_process }
    }

    #[allow(unsafe_code)]
    fn install(&'static self) -> io::Result<()> {
        if self.is_caught.swap(true, SeqCst) {
            return Ok(());
        }
        let record = move |info: &libc::siginfo_t| {
            self.is_from_process.store(info.si_code <= 0, SeqCst);
            self.count.fetch_add(1, SeqCst);
        };
        // SAFETY: the handler only updates atomics, which is async-signal-safe.
        unsafe { signal_hook_registry::register_sigaction(self.signal.as_raw(), record) }.map(drop)
    }

    fn reached_group(&self) -> bool {
        if cfg!(target_os = "linux") {
            // A terminal that hangs up signals only the session leader.
            let is_hangup = self.signal == Signal::HUP && leads_session();
            return !self.is_from_process.load(SeqCst) && !is_hangup;
        }
        let is_foreground = |terminal| tcgetpgrp(terminal).is_ok_and(|group| group.as_raw_pid() == own_group());
        [Signal::INT, Signal::QUIT].contains(&self.signal) && std::fs::File::open("/dev/tty").is_ok_and(is_foreground)
    }
}

#[allow(unsafe_code)]
fn is_ignored(signal: Signal) -> bool {
    // SAFETY: all zeros is a valid `sigaction`, and without a new action the call only fills in the current one.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal.as_raw(), std::ptr::null(), &mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}
