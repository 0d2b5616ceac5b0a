//! Runs asynchronous requests on a thread of their own. The caller measures each timeout, so it expires even if a
//! system call blocks that thread.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use futures_util::future::{AbortHandle, abortable, pending};
use tokio::runtime::{Builder, Handle};
use tokio::task::JoinHandle;

use super::failure::Failure;

/// Bounds the threads, and the data that they hold, when a file system hangs.
const BLOCKING_THREADS: usize = 4;

pub(super) struct Runtime {
    handle: Handle,
    stop: AbortHandle,
}

/// A request in flight. Dropping it cancels the request.
pub(super) struct Task<T> {
    result: mpsc::Receiver<Result<T, Failure>>,
    task: JoinHandle<()>,
}

impl Runtime {
    pub(super) fn start() -> io::Result<Self> {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_all().max_blocking_threads(BLOCKING_THREADS).thread_name("backup-file").build()?;
        let (handle, (running, stop)) = (runtime.handle().clone(), abortable(pending::<()>()));
        std::thread::Builder::new().name("backup-io".to_owned()).spawn(move || {
            block_sigpipe();
            runtime.block_on(running)
        })?;
        Ok(Self { handle, stop })
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> Task<T> {
        let (sender, result) = mpsc::sync_channel(1);
        Task { result, task: self.handle.spawn(async move { drop(sender.send(request.await)) }) }
    }

    pub(super) fn run<T: Send + 'static>(
        &self,
        timeout: Duration,
        request: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> Result<T, Failure> {
        self.spawn(request).wait(timeout)
    }

    pub(super) fn run_blocking<T: Send + 'static>(
        &self,
        timeout: Duration,
        step: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let (sender, result) = mpsc::sync_channel(1);
        Task { result, task: self.handle.spawn_blocking(move || drop(sender.send(step()))) }.wait(timeout)
    }
}

/// Blocks SIGPIPE on this thread only. `reqwest` writes to its sockets with `writev`, and a program that embeds the
/// member may not ignore the signal.
#[allow(unsafe_code)]
fn block_sigpipe() {
    // SAFETY: the calls access only `set`, which is initialized before it is read.
    unsafe {
        let mut set = std::mem::zeroed();
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGPIPE);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut());
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.stop.abort();
    }
}

impl<T> Task<T> {
    pub(super) fn wait(self, timeout: Duration) -> Result<T, Failure> {
        self.result.recv_timeout(timeout).map_err(|error| match error {
            RecvTimeoutError::Timeout => Failure::unavailable(format!("timed out after {timeout:?}")),
            RecvTimeoutError::Disconnected => Failure::unavailable("the request ended unexpectedly"),
        })?
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn sigpipe_is_blocked_only_where_requests_run() {
        let is_blocked = || {
            let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
            let mask = status.lines().find_map(|line| line.strip_prefix("SigBlk:")).unwrap();
            u64::from_str_radix(mask.trim(), 16).unwrap() & (1 << (libc::SIGPIPE - 1)) != 0
        };
        let before = is_blocked();
        assert!(Runtime::start().unwrap().run(crate::store::TIMEOUT, async move { Ok(is_blocked()) }).unwrap());
        assert_eq!(is_blocked(), before);
    }
}
