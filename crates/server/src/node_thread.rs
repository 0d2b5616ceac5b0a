//! Runs the node on real threads.
//!
//! [`cetera_node::shell`], which the simulator also drives, decides what happens and in which order. This module
//! supplies the threads and locks; `handle.rs` describes how other threads hand events to the node.
//!
//! - `cetera-node` sleeps until an event arrives or a timer is due, then steps the node with all queued events.
//! - `cetera-log` appends all queued writes with one fsync, so batches grow with load.
//! - `cetera-jobs` runs checkpoints, rewrites and segment preallocation, and `cetera-reads` does the node's short
//!   reads and buffered writes.
//! - `cetera-apply` exists only to apply a bulk delete, or to free the index that it replaced.
//!
//! Heartbeats, renewals and reads continue while the disk hangs. [`cetera_node::shell`] lists the few steps that wait
//! for it.

mod applier;
mod handle;
mod log;
pub(crate) mod notices;
mod pacer;
mod process;
mod work;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use cetera_log::warning;
use cetera_node::event::Event;
use cetera_node::job::{Job, JobDone};
use cetera_node::shell::{Environment as _, Options, Stepper};
use cetera_node::{Fatal, Node};
use cetera_services::Logins;
use cetera_storage::vfs::Vfs;
use cetera_storage::vfs::background::{Activity, DISK};
use cetera_storage::wal::{PrepareJob, Wal};

use self::applier::Applier;
pub use self::handle::{MailBox, NodeHandle};
use self::log::Log;
use self::process::Process;
use self::work::Pools;
pub use self::work::{Work, WorkKind};
use crate::heap::{TRIM_INTERVAL, trim_thread};
use crate::peer::PeersHandle;
pub use cetera_services::transport::INTERNAL_FRONTEND;

enum ShellJob {
    Node(Job),
    Prepare(PrepareJob),
    /// Releases the write-ahead log up to this index.
    Release(u64),
    /// Checks whether a full write-ahead log can grow again.
    FindSpace,
    End,
}

impl ShellJob {
    fn activity(&self) -> Option<Activity> {
        match self {
            Self::Node(Job::SyncLog(_) | Job::Checkpoint { .. }) => Some(Activity::Checkpoint),
            Self::Node(Job::Rewrite(_)) => Some(Activity::Rewrite),
            Self::Node(Job::RemoveSegments(_) | Job::RemoveOlder { .. }) => Some(Activity::FileRemoval),
            Self::Node(Job::CatchUp(_) | Job::Quarantine(_)) => Some(Activity::Snapshot),
            Self::Prepare(_) => Some(Activity::Preallocation),
            _ => None,
        }
    }
}

pub struct NodeThreads {
    handle: NodeHandle,
    log: Arc<Log>,
    /// `None` once joined.
    node: Option<thread::JoinHandle<Result<(), Fatal>>>,
    helpers: Vec<thread::JoinHandle<()>>,
}

impl NodeThreads {
    /// Joins the node thread and returns its fatal error, if any. Helper threads keep running, so an exiting process
    /// need not wait for a checkpoint.
    pub(crate) fn join_node(&mut self) -> Result<(), Fatal> {
        match self.node.take().map(thread::JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(Fatal("the node thread panicked".into())),
        }
    }

    /// Returns whether either log failed on a full disk, which now has space.
    pub(crate) fn can_reopen_log(&self) -> bool {
        self.log.can_reopen.load(std::sync::atomic::Ordering::Relaxed)
            || self.handle.published().facts.can_reopen && self.log.probe_space()
    }

    /// Returns whether a helper or worker thread has panicked.
    pub(crate) fn has_lost_thread(&mut self) -> bool {
        any_panicked(&mut self.helpers) || self.handle.has_lost_worker()
    }

    /// Completes the write-ahead log, so that the process may exit. The node thread must have exited.
    pub(crate) fn close_log(&self) {
        self.log.close();
    }

    /// Stops and joins the helper threads. The node thread must have exited.
    pub(crate) fn join_helpers(&mut self) {
        self.handle.release_node();
        self.log.end();
        for thread in self.helpers.drain(..) {
            let _ = thread.join();
        }
    }

    /// Joins all threads and returns the node's fatal error, if any.
    pub fn join(mut self) -> Result<(), Fatal> {
        let result = self.join_node();
        self.join_helpers();
        result
    }
}

pub struct NodeShell {
    pub wal: Wal,
    /// File system for background jobs.
    pub vfs: Arc<dyn Vfs>,
    pub checkpoints: PathBuf,
    /// Milliseconds between ticks.
    pub tick_ms: u64,
    /// Sends messages to other members.
    pub peers: PeersHandle,
    /// False with `--unsafe-no-fsync`.
    pub sync: bool,
    /// See [`cetera_node::space::Budget::base`].
    pub reserve_bytes: u64,
    pub response_threads: usize,
    /// Authentication tokens and cached passwords.
    pub logins: Arc<Logins>,
}

pub fn spawn(node: Node, shell: NodeShell) -> std::io::Result<(NodeHandle, NodeThreads)> {
    let work = Pools::new(shell.response_threads);
    let handle = NodeHandle::new(node.published(), work, shell.peers.clone(), shell.logins);
    let (jobs, job_queue) = mpsc::channel();
    let log = Arc::new(Log::new(shell.wal, shell.sync, jobs.clone()));
    let mut threads = NodeThreads { handle: handle.clone(), log: Arc::clone(&log), node: None, helpers: Vec::new() };
    let (reads, read_queue) = mpsc::channel();
    let process = Process {
        handle: handle.clone(),
        log,
        jobs,
        reads,
        peers: shell.peers,
        mailboxes: Vec::new(),
        applier: Applier::new(shell.vfs.clone(), shell.checkpoints.clone()),
        stepped_at: Instant::now(),
    };
    let options = Options { tick: Duration::from_millis(shell.tick_ms), reserve_bytes: shell.reserve_bytes };
    let stepper = Stepper::new(node, options, process.now());
    match threads.start(stepper, process, (job_queue, read_queue), (shell.vfs, shell.checkpoints)) {
        Ok(()) => Ok((handle, threads)),
        Err(error) => {
            threads.join_helpers();
            Err(error)
        }
    }
}

impl NodeThreads {
    fn start(
        &mut self,
        stepper: Stepper,
        process: Process,
        (jobs, reads): (mpsc::Receiver<ShellJob>, mpsc::Receiver<Job>),
        files: (Arc<dyn Vfs>, PathBuf),
    ) -> std::io::Result<()> {
        let (vfs, checkpoints) = files.clone();
        let (handle, log) = (self.handle.clone(), Arc::clone(&self.log));
        self.spawn_helper("cetera-jobs", move || run_jobs(&jobs, &vfs, &checkpoints, &handle, &log))?;
        let (vfs, checkpoints) = files;
        let handle = self.handle.clone();
        self.spawn_helper("cetera-reads", move || {
            for job in reads {
                handle.send(Event::Job(job.run(&vfs, &checkpoints)));
            }
        })?;
        let (handle, log) = (self.handle.clone(), Arc::clone(&self.log));
        self.spawn_helper("cetera-log", move || log.run(&handle))?;
        let handle = self.handle.clone();
        self.node =
            Some(thread::Builder::new().name("cetera-node".into()).spawn(move || handle.run(stepper, process))?);
        Ok(())
    }

    fn spawn_helper(&mut self, name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        self.helpers.push(thread::Builder::new().name(name.into()).spawn(work)?);
        Ok(())
    }
}

fn run_jobs(jobs: &mpsc::Receiver<ShellJob>, vfs: &Arc<dyn Vfs>, checkpoints: &Path, handle: &NodeHandle, log: &Log) {
    loop {
        trim_thread();
        let job = match jobs.recv_timeout(TRIM_INTERVAL) {
            Ok(job) => job,
            Err(mpsc::RecvTimeoutError::Timeout) => continue,
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
        };
        let _running = job.activity().map(|activity| DISK.begin(activity));
        match job {
            ShellJob::Node(job) => {
                let done = job.run(vfs, checkpoints);
                log_outcome(&done);
                handle.send(Event::Job(done));
            }
            ShellJob::FindSpace => log.find_space(),
            ShellJob::Release(index) => log.release(index),
            ShellJob::Prepare(job) => log.install(job.run(|| ())),
            ShellJob::End => return,
        }
    }
}

fn log_outcome(done: &JobDone) {
    let salvage = |dir: &Path| format!("cetera util snapshot salvage {} salvaged.db", dir.display());
    match done {
        JobDone::Failed { what, error } => warning!("background work failed", "work" = what.name(), "error" = error),
        JobDone::Quarantined(dir) => {
            warning!("saved the state of this fenced member", "quarantine-dir" = dir.display().to_string());
        }
        JobDone::Repaired(dir) => warning!(
            "repair complete; the replaced state is kept until you delete it, and can be turned into a snapshot",
            "quarantine-dir" = dir.display().to_string(),
            "command" = salvage(dir),
        ),
        _ => {}
    }
}

/// Joins the threads that have exited, and returns whether one of them panicked.
pub(crate) fn any_panicked(threads: &mut Vec<thread::JoinHandle<()>>) -> bool {
    threads.extract_if(.., |thread| thread.is_finished()).any(|thread| thread.join().is_err())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
