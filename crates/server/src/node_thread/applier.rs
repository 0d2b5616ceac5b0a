//! Runs each job of [`cetera_node::job::Lane::Apply`] on a thread of its own, so that it waits for no other job.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cetera_node::event::Event;
use cetera_node::job::{Job, JobDone, Work};
use cetera_storage::vfs::Vfs;

use super::NodeHandle;

pub(super) struct Applier {
    vfs: Arc<dyn Vfs>,
    checkpoints: PathBuf,
    threads: Vec<JoinHandle<()>>,
    /// The duration of the last long apply, until it is reported. The inbox's lock orders the accesses.
    took_us: Arc<AtomicU64>,
}

impl Applier {
    pub(super) fn new(vfs: Arc<dyn Vfs>, checkpoints: PathBuf) -> Self {
        Self { vfs, checkpoints, threads: Vec::new(), took_us: Arc::default() }
    }

    /// Starts a job. Returns it if no thread can be started.
    pub(super) fn start(&mut self, job: Job, node: NodeHandle) -> Option<Job> {
        let (vfs, checkpoints, took_us) = (self.vfs.clone(), self.checkpoints.clone(), self.took_us.clone());
        let (sender, receiver) = mpsc::sync_channel::<Job>(1);
        let run = move || {
            let (Ok(job), began) = (receiver.recv(), Instant::now()) else { return };
            let done = catch_unwind(AssertUnwindSafe(|| job.run(&vfs, &checkpoints)))
                .unwrap_or_else(|_| JobDone::Failed { what: Work::Apply, error: "the apply thread panicked".into() });
            if matches!(done, JobDone::Applied(_)) {
                took_us.store(began.elapsed().as_micros() as u64, Ordering::Relaxed);
            }
            node.send(Event::Job(done));
        };
        self.threads.retain(|thread| !thread.is_finished());
        self.threads.extend(thread::Builder::new().name("cetera-apply".into()).spawn(run).ok());
        sender.send(job).err().map(|unsent| unsent.0)
    }

    /// Returns the duration of a long apply that has ended since the last call, or zero.
    pub(super) fn take_duration(&self) -> Duration {
        Duration::from_micros(self.took_us.swap(0, Ordering::Relaxed))
    }
}

/// Waits for the jobs, because an apply may write to the data directory.
impl Drop for Applier {
    fn drop(&mut self) {
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}
