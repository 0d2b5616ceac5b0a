//! The threads around the node: who steps it, the thread that syncs its log, the threads that do its jobs.
//!
//! What they do, and in which order, is decided in [`cetera_node::shell`], which the simulator drives, too. Here are the
//! threads, the locks between them, and where messages, answers and jobs go.
//!
//! The node thread sleeps until an event or a tick is due, takes everything that waits as one batch and makes a turn. In a
//! group, the thread that brings a short event to a node at rest does that itself: the front thread for a put, the peers'
//! thread for an append, the log thread when it has synced.
//!
//! Log writes go to the log thread, which appends all it finds and syncs once, so that load makes the batch; when nothing
//! else waits and this member is alone, the node thread syncs itself and saves two wake-ups. In a group nobody that steps
//! the node waits for a disk: heartbeats and the confirmation of reads go on while the log is synced.

mod awake;
mod handle;
mod log;
mod notices;
mod process;
mod work;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use cetera_node::event::Event;
use cetera_node::job::{Job, JobDone};
use cetera_node::shell::{Options, Outside as _, Stepper};
use cetera_node::{Fatal, Node};
use cetera_services::Logins;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{PrepareJob, Wal};

use self::awake::Awake;
pub use self::handle::{MailBox, NodeHandle};
use self::log::Log;
use self::process::Process;
use self::work::Workers;
pub use self::work::{Work, WorkKind};
use crate::log::warning;
use crate::peer::PeersHandle;
pub use crate::seam::OWN_FRONT;

/// What the jobs thread does.
enum ShellJob {
    Node(Job),
    Prepare(PrepareJob),
    /// Lets go of the write-ahead log up to this index.
    Release(u64),
    /// The thread ends.
    End,
}

/// Threads of a running node.
pub struct NodeThreads {
    handle: NodeHandle,
    log: Arc<Log>,
    /// None once it was waited for.
    node: Option<thread::JoinHandle<Result<(), Fatal>>>,
    /// Those that work for the node.
    helpers: Vec<thread::JoinHandle<()>>,
}

impl NodeThreads {
    /// Waits for the end of the node thread. Err if the node had to stop. Those that worked for it go on with what they are
    /// at, a checkpoint perhaps: a process that ends need not wait for that.
    pub fn join_node(&mut self) -> Result<(), Fatal> {
        match self.node.take().map(thread::JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(Fatal("the node thread panicked".into())),
        }
    }

    /// Ends the threads that worked for the node, which has ended, and waits for them.
    pub fn join_helpers(&mut self) {
        self.handle.forget_node();
        self.log.end();
        for thread in self.helpers.drain(..) {
            // One that panicked has ended, too.
            let _ = thread.join();
        }
    }

    /// Waits for the end of the node thread, then for that of all others. Err if the node had to stop.
    pub fn join(mut self) -> Result<(), Fatal> {
        let result = self.join_node();
        self.join_helpers();
        result
    }
}

/// What the node thread needs besides the node.
pub struct NodeShell {
    /// The write-ahead log, recovered.
    pub wal: Wal,
    /// File system of the jobs.
    pub vfs: Arc<dyn Vfs>,
    /// Directory of the checkpoints.
    pub checkpoints: PathBuf,
    /// Milliseconds between ticks.
    pub tick_ms: u64,
    /// Whether this member may sync its log itself, while there is nobody but it.
    pub sync_inline: bool,
    /// Where messages for other members go.
    pub peers: PeersHandle,
    /// Whether the log is synced at all (`--unsafe-no-fsync`).
    pub sync: bool,
    /// Whether a processor may be kept awake for somebody who waits for each write (`--stay-awake`).
    pub stay_awake: bool,
    /// Free bytes of the disk below which writes that grow the store are refused, so that the next files of both logs
    /// can still be made.
    pub reserve_bytes: u64,
    /// Threads for answers that read much.
    pub answerers: usize,
    /// What this member keeps of those who log in.
    pub logins: Arc<Logins>,
}

/// Starts the threads of a node.
///
/// # Errors
/// A thread could not be started.
pub fn spawn(node: Node, shell: NodeShell) -> std::io::Result<(NodeHandle, NodeThreads)> {
    let (work, workers) = work::queues(shell.answerers);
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
        vfs: shell.vfs,
        checkpoints: shell.checkpoints,
        boxes: Vec::new(),
    };
    let options = Options {
        tick: Duration::from_millis(shell.tick_ms),
        sync_inline: shell.sync_inline,
        reserve_bytes: shell.reserve_bytes,
    };
    let stepper = Stepper::new(node, options, process.now());
    match threads.start(stepper, process, workers, job_queue, read_queue, shell.stay_awake) {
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
        workers: Workers,
        jobs: mpsc::Receiver<ShellJob>,
        reads: mpsc::Receiver<Job>,
        stay_awake: bool,
    ) -> std::io::Result<()> {
        workers.spawn(&self.handle, &mut self.helpers)?;
        let (vfs, checkpoints) = (Arc::clone(&process.vfs), process.checkpoints.clone());
        let (handle, log) = (self.handle.clone(), Arc::clone(&self.log));
        self.help("cetera-jobs", move || do_jobs(&jobs, &vfs, &checkpoints, &handle, &log))?;
        let (vfs, checkpoints) = (Arc::clone(&process.vfs), process.checkpoints.clone());
        let handle = self.handle.clone();
        self.help("cetera-reads", move || {
            for job in reads {
                handle.send(Event::Job(job.run(&vfs, &checkpoints)));
            }
        })?;
        let (handle, log) = (self.handle.clone(), Arc::clone(&self.log));
        self.help("cetera-log", move || log.run(&handle, Awake::new(stay_awake)))?;
        let handle = self.handle.clone();
        self.node =
            Some(thread::Builder::new().name("cetera-node".into()).spawn(move || handle.run(stepper, process))?);
        Ok(())
    }

    fn help(&mut self, name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        self.helpers.push(thread::Builder::new().name(name.into()).spawn(work)?);
        Ok(())
    }
}

/// The jobs thread.
fn do_jobs(jobs: &mpsc::Receiver<ShellJob>, vfs: &Arc<dyn Vfs>, checkpoints: &Path, handle: &NodeHandle, log: &Log) {
    for job in jobs {
        match job {
            ShellJob::Node(job) => {
                let done = job.run(vfs, checkpoints);
                log_outcome(&done);
                handle.send(Event::Job(done));
            }
            ShellJob::Release(index) => log.release(index),
            ShellJob::Prepare(job) => log.install(job.run(|| log.let_disk_rest())),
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

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
