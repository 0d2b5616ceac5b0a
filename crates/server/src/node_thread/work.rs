//! Runs expensive work on thread pools so that it does not block a frontend: large responses, store hashes and password
//! hashes.
//!
//! The pool sizes limit how much CPU time this work takes. The threads keep the normal priority, because clients wait
//! for them and they share locks with the node: at a lower priority, other processes on the host would starve them.

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use cetera_node::event::Ticket;
use cetera_services::status::Error;
pub use cetera_services::{Work, WorkKind};

use super::handle::NodeHandle;
use super::lock;
use super::pacer::{Pacer, thread_cpu_time};
use crate::requests::slow::{self, Activity};

/// Queue limit per kind of work. Beyond it, requests fail with `TooManyRequests`.
const WAITING_MAX: usize = 4_096;

/// `None` stops the worker that receives it.
type Queued = Option<(Ticket, Work)>;

/// The threads that run one kind of work.
#[derive(Copy, Clone)]
struct Pool {
    kind: WorkKind,
    name: &'static str,
    threads: usize,
}

pub(super) struct Queues(Vec<(Pool, SyncSender<Queued>)>);

pub(super) struct Workers(Vec<(Pool, Receiver<Queued>)>);

pub(super) fn queues(response_threads: usize) -> (Queues, Workers) {
    let (mut queues, mut workers) = (Vec::new(), Vec::new());
    for pool in [
        Pool { kind: WorkKind::Response, name: "cetera-answers", threads: response_threads.max(1) },
        Pool { kind: WorkKind::Hash, name: "cetera-hashes", threads: 1 },
        // Uses half the CPUs, so that a burst of logins does not starve other requests.
        Pool { kind: WorkKind::Password, name: "cetera-logins", threads: (response_threads / 2).max(1) },
    ] {
        let (sender, receiver) = mpsc::sync_channel(WAITING_MAX);
        queues.push((pool, sender));
        workers.push((pool, receiver));
    }
    (Queues(queues), Workers(workers))
}

impl Queues {
    pub(super) fn push(&self, kind: WorkKind, ticket: Ticket, work: Work) -> Result<(), Error> {
        let (_, queue) = self.0.iter().find(|(pool, _)| pool.kind == kind).expect("every kind of work has a pool");
        match queue.try_send(Some((ticket, work))) {
            // The workers are gone only during shutdown, which also closes the caller's connection.
            Ok(()) | Err(mpsc::TrySendError::Disconnected(_)) => Ok(()),
            Err(mpsc::TrySendError::Full(_)) => Err(Error::RequestTooManyRequests),
        }
    }

    /// Stops the workers after their queued work.
    pub(super) fn end(&self) {
        let ends = self.0.iter().flat_map(|(pool, queue)| std::iter::repeat_n(queue, pool.threads));
        // Sending fails if the workers never started.
        ends.for_each(|queue| drop(queue.send(None)));
    }
}

impl Workers {
    /// Starts the workers and adds them to `threads`.
    pub(super) fn spawn(self, handle: &NodeHandle, threads: &mut Vec<thread::JoinHandle<()>>) -> std::io::Result<()> {
        for (pool, queue) in self.0 {
            // The pool has one thread per core.
            let pacer = (pool.kind == WorkKind::Response).then(|| Pacer::new(pool.threads, Instant::now()));
            let queue = Arc::new(Mutex::new((queue, pacer)));
            for _ in 0..pool.threads {
                let (handle, queue) = (handle.clone(), Arc::clone(&queue));
                threads.push(thread::Builder::new().name(pool.name.into()).spawn(move || run(&handle, &queue))?);
            }
        }
        Ok(())
    }
}

/// Runs jobs until the pool stops.
fn run(handle: &NodeHandle, queue: &Mutex<(Receiver<Queued>, Option<Pacer>)>) {
    let mut cpu_time = Duration::ZERO;
    loop {
        let (ticket, work, reads) = {
            let (queue, pacer) = &mut *lock(queue);
            if let Some(pacer) = pacer {
                let before = std::mem::replace(&mut cpu_time, thread_cpu_time());
                let used = cpu_time.saturating_sub(before);
                // Sleeping with the lock held spaces out the jobs of all threads.
                thread::sleep(pacer.delay(used, handle.published().applied_index, Instant::now()));
            }
            let Ok(Some((ticket, work))) = queue.recv() else { return };
            (ticket, work, pacer.is_some())
        };
        let began = Instant::now();
        let result = work(&handle.published().view);
        if reads {
            slow::record(Activity::Read, began.elapsed());
        }
        handle.complete_job(ticket, result);
    }
}
