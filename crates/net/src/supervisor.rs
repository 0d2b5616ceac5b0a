//! Reports the state of the process to a service manager with systemd's `sd_notify` protocol.
//!
//! One thread owns the socket, so a manager that is missing or does not read its messages never delays the caller.
//! Without `NOTIFY_SOCKET`, there is no thread and all methods do nothing.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cetera_log as log;

/// The interval between requests for more time, and between attempts to deliver a message.
const INTERVAL: Duration = Duration::from_secs(1);
/// Each request extends the startup timeout to this long from now.
const EXTENSION: Duration = Duration::from_secs(90);

/// A connection to the service manager.
#[derive(Clone)]
pub struct Supervisor(Option<Arc<Shared>>);

struct Shared {
    address: SocketAddr,
    socket: UnixDatagram,
    watchdog: Option<Duration>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    problem: Option<&'static str>,
    /// The last status that the manager received.
    sent_status: &'static str,
    is_ready: bool,
    sent_ready: bool,
    is_stopping: bool,
}

impl Supervisor {
    /// Connects to the manager in `NOTIFY_SOCKET`, and extends its startup timeout until [`Supervisor::ready`].
    pub fn from_env() -> Supervisor {
        let Some(path) = std::env::var_os("NOTIFY_SOCKET").filter(|path| !path.is_empty()) else {
            return Supervisor(None);
        };
        let [usec, pid] = ["WATCHDOG_USEC", "WATCHDOG_PID"].map(|name| std::env::var(name).ok());
        Supervisor::start(&path, watchdog_timeout(usec.as_deref(), pid.as_deref())).unwrap_or_else(|error| {
            log_failure(&error);
            Supervisor(None)
        })
    }

    fn start(path: &OsStr, watchdog: Option<Duration>) -> io::Result<Supervisor> {
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        let state = Mutex::default();
        let shared = Arc::new(Shared { address: address(path)?, socket, watchdog, state, changed: Condvar::new() });
        let reporter = Arc::clone(&shared);
        std::thread::Builder::new().name("supervisor".into()).spawn(move || reporter.run())?;
        Ok(Supervisor(Some(shared)))
    }

    /// Returns whether the process runs under a service manager.
    pub fn is_present(&self) -> bool {
        self.0.is_some()
    }

    /// Sets or clears the problem that `systemctl status` shows. The manager receives it within a second.
    pub fn set_problem(&self, problem: Option<&'static str>) {
        if let Some(shared) = &self.0 {
            shared.state().problem = problem;
        }
    }

    /// Reports that startup is complete.
    pub fn ready(&self) {
        if let Some(shared) = &self.0 {
            log::info!("notifying init daemon");
            let mut state = shared.state();
            state.is_ready = true;
            state.problem = None;
            shared.changed.notify_one();
        }
    }

    /// Reports that the process starts again, and extends the watchdog's timeout until [`Supervisor::ready`].
    pub fn restarting(&self) {
        if let Some(shared) = &self.0 {
            let mut state = shared.state();
            (state.is_ready, state.sent_ready) = (false, false);
            // The watchdog may expire before the next round, which repeats a lost message.
            let _ = shared.report(&mut state);
        }
    }

    /// Returns how often to call [`Supervisor::alive`], or `None` if the manager has no watchdog for this process.
    pub fn watchdog_interval(&self) -> Option<Duration> {
        // Two late or lost messages in a row are harmless.
        Some(self.0.as_ref()?.watchdog? / 4)
    }

    /// Resets the manager's watchdog timer, if it has one.
    pub fn alive(&self) {
        if let Some(shared) = self.0.as_ref().filter(|shared| shared.watchdog.is_some()) {
            // The next message replaces a lost one.
            let _ = shared.send("WATCHDOG=1\n");
        }
    }

    /// Reports that shutdown has begun, and ends all other reports.
    pub fn stopping(&self) {
        if let Some(shared) = &self.0 {
            let mut state = shared.state();
            state.is_stopping = true;
            // Send it from this thread, because the process may be about to exit.
            let _ = shared.send("STOPPING=1\nSTATUS=Stopping\n");
            shared.changed.notify_one();
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Names the address in every call, so that messages reach a manager that has recreated its socket.
    fn send(&self, message: &str) -> io::Result<()> {
        self.socket.send_to_addr(message.as_bytes(), &self.address).map(drop)
    }

    /// Sends reports until shutdown. It waits first, so that `READY=1` is the first message after a quick start.
    fn run(&self) {
        let mut has_failed = false;
        let mut state = self.state();
        loop {
            let waits = |state: &mut State| !state.is_stopping && (has_failed || state.is_ready == state.sent_ready);
            state = self.changed.wait_timeout_while(state, INTERVAL, waits).unwrap_or_else(PoisonError::into_inner).0;
            if state.is_stopping {
                return;
            }
            // The next round retries. Like etcd, log only a failure to report readiness, and only once.
            if let Err(error) = self.report(&mut state)
                && state.is_ready != state.sent_ready
                && !std::mem::replace(&mut has_failed, true)
            {
                log_failure(&error);
            }
        }
    }

    /// Sends everything that the manager has not received yet.
    fn report(&self, state: &mut State) -> io::Result<()> {
        if !state.is_ready {
            self.send(&format!("EXTEND_TIMEOUT_USEC={}\n", EXTENSION.as_micros()))?;
        } else if !state.sent_ready {
            self.send("READY=1\n")?;
            state.sent_ready = true;
            log::info!("successfully notified init daemon");
        }
        let status = state.problem.unwrap_or(if state.is_ready { "Serving client requests" } else { "Starting" });
        if status != state.sent_status {
            self.send(&format!("STATUS={status}\n"))?;
            state.sent_status = status;
        }
        Ok(())
    }
}

fn log_failure(error: &io::Error) {
    log::error!("failed to notify systemd for readiness", "error" = log::Shown(error));
}

/// Parses `NOTIFY_SOCKET`. On Linux, a leading `@` selects the abstract namespace.
fn address(path: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = path.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(path)
}

/// Parses `WATCHDOG_USEC`, unless `WATCHDOG_PID` names another process.
fn watchdog_timeout(usec: Option<&str>, pid: Option<&str>) -> Option<Duration> {
    let is_ours = pid.is_none_or(|pid| pid.is_empty() || pid.parse() == Ok(std::process::id()));
    usec?.parse().ok().filter(|usec| is_ours && *usec > 0).map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen(path: &OsStr) -> UnixDatagram {
        let manager = UnixDatagram::bind_addr(&address(path).unwrap()).unwrap();
        manager.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        manager
    }

    fn receive_until(manager: &UnixDatagram, wanted: &str) {
        let mut buffer = [0; 256];
        while manager.recv(&mut buffer).map(|len| &buffer[..len] != wanted.as_bytes()).expect(wanted) {}
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn an_abstract_socket_receives_every_state() {
        let name = std::ffi::OsString::from(format!("@cetera-test-{}", std::process::id()));
        let manager = listen(&name);
        let supervisor = Supervisor::start(&name, Some(Duration::from_secs(4))).unwrap();
        supervisor.ready();
        receive_until(&manager, "READY=1\n");
        receive_until(&manager, "STATUS=Serving client requests\n");
        supervisor.alive();
        receive_until(&manager, "WATCHDOG=1\n");
        supervisor.restarting();
        (0..2).for_each(|_| receive_until(&manager, "EXTEND_TIMEOUT_USEC=90000000\n"));
        supervisor.ready();
        receive_until(&manager, "READY=1\n");
        supervisor.stopping();
        receive_until(&manager, "STOPPING=1\nSTATUS=Stopping\n");
    }

    #[test]
    fn a_missing_or_full_socket_only_delays_readiness() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let supervisor = Supervisor::start(path.as_os_str(), Some(Duration::from_secs(4))).unwrap();
        supervisor.alive();
        let manager = listen(path.as_os_str());
        while supervisor.0.as_ref().unwrap().send("WATCHDOG=1\n").is_ok() {}
        supervisor.alive();
        supervisor.ready();
        receive_until(&manager, "READY=1\n");
        supervisor.stopping();
    }

    #[test]
    fn the_watchdog_applies_only_to_the_named_process() {
        let (own, second) = (std::process::id().to_string(), Some(Duration::from_secs(1)));
        assert_eq!(watchdog_timeout(Some("1000000"), None), second);
        assert_eq!(watchdog_timeout(Some("1000000"), Some(&own)), second);
        for (usec, pid) in [(Some("1000000"), Some("0")), (Some("0"), None), (Some("soon"), None), (None, None)] {
            assert_eq!(watchdog_timeout(usec, pid), None, "{usec:?} {pid:?}");
        }
    }
}
