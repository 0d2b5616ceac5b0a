//! Runs the crate's own Tokio runtimes, each on one thread that starts on first use.

use std::sync::{Mutex, PoisonError};
use std::{future, mem, process, thread};

use tokio::runtime::{Builder, Handle};
use tracing::Dispatch;
use tracing::instrument::WithSubscriber;
use tracing::subscriber::NoSubscriber;

/// Renews and releases leases. The application's tasks never run here, so they cannot delay that work.
pub(crate) static LEASES: Runtime = Runtime::new("etcd-leases");

/// A runtime that the whole process shares.
pub(crate) struct Runtime {
    thread_name: &'static str,
    /// The runtime, and the ID of the process that started it.
    started: Mutex<Option<(Handle, u32)>>,
}

impl Runtime {
    pub(crate) const fn new(thread_name: &'static str) -> Runtime {
        Runtime { thread_name, started: Mutex::new(None) }
    }

    /// Returns the runtime's handle, starting its thread if this process does not have it.
    pub(crate) fn handle(&self) -> Handle {
        let mut started = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        // A forked child inherits the handle but not the thread, and must leave the parent's resources alone.
        mem::forget(started.take_if(|(_, process_id)| *process_id != process::id()));
        started.get_or_insert_with(|| (self.start(), process::id())).0.clone()
    }

    fn start(&self) -> Handle {
        let runtime = Builder::new_current_thread().enable_all().build().expect("failed to create a runtime");
        let handle = runtime.handle().clone();
        let run = move || runtime.block_on(future::pending::<()>());
        thread::Builder::new().name(self.thread_name.into()).spawn(run).expect("failed to spawn a thread");
        handle
    }
}

/// Spawns a task on the lease thread. It logs to the caller's subscriber, and may only use a client with its own
/// connections.
pub(crate) fn spawn_independent(task: impl Future<Output = ()> + Send + 'static) {
    // Without a subscriber, the task must remain free to use a global one that is installed later.
    if tracing::dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
        LEASES.handle().spawn(task);
    } else {
        LEASES.handle().spawn(task.with_current_subscriber());
    }
}
