//! Delays the syncs of an unmodified server, without privileges, through seccomp user notifications (Linux 5.5).
//!
//! A thread installs a filter on itself and starts the server, which inherits the filter. The kernel then suspends each
//! matching system call until that thread lets it continue. Other system calls are not intercepted.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};

use cetera_testbed::process::{Launch, Server};

use crate::seccomp;

const SYNCS: [libc::c_long; 2] = [libc::SYS_fsync, libc::SYS_fdatasync];
/// How often an idle thread checks whether its [`Disk`] was dropped.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

/// Controls the delay of one server's syncs. Dropping it ends the thread that started the server, which kills it.
#[derive(Debug)]
pub(super) struct Disk(Arc<State>);

#[derive(Debug, Default)]
struct State {
    delay_us: AtomicU64,
    syncs: AtomicU64,
}

impl Disk {
    /// Starts a server whose syncs wait for `delay`. With `has_synced_writes`, so do its `O_DSYNC` writes.
    pub(super) fn spawn(launch: &Launch, delay: Duration, has_synced_writes: bool) -> io::Result<(Server, Disk)> {
        let disk = Disk(Arc::default());
        disk.set_delay(delay);
        let calls: Vec<_> = SYNCS.into_iter().chain(has_synced_writes.then_some(libc::SYS_pwrite64)).collect();
        let (launch, state) = (launch.clone(), Arc::downgrade(&disk.0));
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || match intercept(&calls) {
            Ok(listener) => {
                // The caller waits for this message.
                let _ = sender.send(launch.start());
                supervise(&listener, &state);
            }
            Err(error) => {
                let _ = sender.send(Err(io::Error::other(format!("cannot install a seccomp filter: {error}"))));
            }
        });
        Ok((receiver.recv().map_err(io::Error::other)??, disk))
    }

    /// Sets the delay of the syncs that start from now on.
    pub(super) fn set_delay(&self, delay: Duration) {
        self.0.delay_us.store(delay.as_micros() as u64, Ordering::Relaxed);
    }

    /// Returns the number of syncs that have started.
    pub(super) fn syncs(&self) -> u64 {
        self.0.syncs.load(Ordering::Relaxed)
    }
}

/// Intercepts `calls` in this thread and its future children. Returns the descriptor that reports them.
fn intercept(calls: &[libc::c_long]) -> io::Result<OwnedFd> {
    let mut filter = vec![seccomp::load(0)];
    for call in calls {
        filter.extend([seccomp::skip_unless(*call as u32, 1), seccomp::finish(libc::SECCOMP_RET_USER_NOTIF)]);
    }
    filter.push(seccomp::finish(libc::SECCOMP_RET_ALLOW));
    let fd = seccomp::install(&mut filter, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER)?;
    // SAFETY: the descriptor was just created and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Lets each intercepted call continue once it is due, until the [`Disk`] is dropped. Syncs wait in parallel.
fn supervise(listener: &OwnedFd, state: &Weak<State>) {
    let mut waiting: BTreeSet<(Instant, u64)> = BTreeSet::new();
    while let Some(state) = state.upgrade() {
        let wait = waiting.first().map_or(IDLE_INTERVAL, |(due, _)| due.saturating_duration_since(Instant::now()));
        match receive(listener, wait) {
            Some(call) if is_sync(&call) => {
                state.syncs.fetch_add(1, Ordering::Relaxed);
                let delay = Duration::from_micros(state.delay_us.load(Ordering::Relaxed));
                waiting.insert((Instant::now() + delay, call.id));
            }
            Some(call) => resume(listener, call.id),
            None => {}
        }
        while let Some(&(due, id)) = waiting.first()
            && due <= Instant::now()
        {
            waiting.pop_first();
            resume(listener, id);
        }
    }
}

/// Returns the next intercepted call, or `None` if `wait` passes or a signal interrupts the call first.
fn receive(listener: &OwnedFd, wait: Duration) -> Option<libc::seccomp_notif> {
    let mut poll = libc::pollfd { fd: listener.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let timeout = libc::timespec { tv_sec: wait.as_secs() as _, tv_nsec: wait.subsec_nanos().into() };
    // SAFETY: the pointers outlive the calls, the signal mask may be null, and all zeros is a valid `seccomp_notif`.
    unsafe {
        let mut call: libc::seccomp_notif = std::mem::zeroed();
        let is_received = libc::ppoll(&raw mut poll, 1, &raw const timeout, std::ptr::null()) > 0
            && libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) == 0;
        is_received.then_some(call)
    }
}

fn resume(listener: &OwnedFd, id: u64) {
    let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
    let mut response = libc::seccomp_notif_resp { id, val: 0, error: 0, flags };
    // SAFETY: the response outlives the call. It fails if a signal has interrupted the server, which then retries.
    unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
}

/// Returns whether a call is a sync, or a write to a descriptor that was opened with `O_DSYNC`.
fn is_sync(call: &libc::seccomp_notif) -> bool {
    if SYNCS.contains(&libc::c_long::from(call.data.nr)) {
        return true;
    }
    let info = std::fs::read_to_string(format!("/proc/{}/fdinfo/{}", call.pid, call.data.args[0])).unwrap_or_default();
    let flags = info.lines().find_map(|line| libc::c_int::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
    flags.is_some_and(|flags| flags & libc::O_DSYNC != 0)
}
