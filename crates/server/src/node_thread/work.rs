//! Runs expensive work on thread pools so that it does not block a frontend: large responses, store hashes and password
//! hashes.

use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use cetera_node::event::Ticket;
use cetera_services::status::Error;
pub use cetera_services::{Work, WorkKind};

use super::handle::NodeHandle;
use super::lock;
use crate::requests::slow::{self, Activity};

/// Queue limit per kind of work. Beyond it, requests fail with `TooManyRequests`.
const WAITING_MAX: usize = 4_096;

/// `None` stops the worker that receives it.
type Queued = Option<(Ticket, Work)>;

pub(super) struct Queues {
    responses: SyncSender<Queued>,
    hashes: SyncSender<Queued>,
    passwords: SyncSender<Queued>,
    response_threads: usize,
}

pub(super) struct Workers {
    responses: Receiver<Queued>,
    hashes: Receiver<Queued>,
    passwords: Receiver<Queued>,
    response_threads: usize,
}

pub(super) fn queues(response_threads: usize) -> (Queues, Workers) {
    let response_threads = response_threads.max(1);
    let (responses, response_queue) = mpsc::sync_channel(WAITING_MAX);
    let (hashes, hash_queue) = mpsc::sync_channel(WAITING_MAX);
    let (passwords, password_queue) = mpsc::sync_channel(WAITING_MAX);
    let workers =
        Workers { responses: response_queue, hashes: hash_queue, passwords: password_queue, response_threads };
    (Queues { responses, hashes, passwords, response_threads }, workers)
}

/// Uses half the CPUs, so that a burst of logins does not starve other requests.
fn password_threads(response_threads: usize) -> usize {
    (response_threads / 2).max(1)
}

impl Queues {
    pub(super) fn push(&self, kind: WorkKind, ticket: Ticket, work: Work) -> Result<(), Error> {
        let queue = match kind {
            WorkKind::Response => &self.responses,
            WorkKind::Hash => &self.hashes,
            WorkKind::Password => &self.passwords,
        };
        match queue.try_send(Some((ticket, work))) {
            // The workers are gone only during shutdown, which also closes the caller's connection.
            Ok(()) | Err(mpsc::TrySendError::Disconnected(_)) => Ok(()),
            Err(mpsc::TrySendError::Full(_)) => Err(Error::RequestTooManyRequests),
        }
    }

    /// Stops the workers after their queued work.
    pub(super) fn end(&self) {
        let passwords = std::iter::repeat_n(&self.passwords, password_threads(self.response_threads));
        let ends = std::iter::repeat_n(&self.responses, self.response_threads).chain([&self.hashes]).chain(passwords);
        // Sending fails if the workers never started.
        ends.for_each(|queue| drop(queue.send(None)));
    }
}

impl Workers {
    /// Starts the workers and adds them to `threads`.
    pub(super) fn spawn(self, handle: &NodeHandle, threads: &mut Vec<thread::JoinHandle<()>>) -> std::io::Result<()> {
        let kinds = [
            ("cetera-answers", self.responses, self.response_threads, false),
            ("cetera-hashes", self.hashes, 1, true),
            ("cetera-logins", self.passwords, password_threads(self.response_threads), true),
        ];
        for (name, queue, count, low_priority) in kinds {
            let (queue, reads) = (Arc::new(Mutex::new(queue)), name == "cetera-answers");
            for _ in 0..count {
                let (handle, queue) = (handle.clone(), Arc::clone(&queue));
                threads.push(thread::Builder::new().name(name.into()).spawn(move || {
                    if low_priority {
                        lower_priority();
                    }
                    loop {
                        let next = lock(&queue).recv();
                        let Ok(Some((ticket, work))) = next else { return };
                        let began = Instant::now();
                        let result = work(&handle.published().view);
                        if reads {
                            slow::record(Activity::Read, began.elapsed());
                        }
                        handle.complete_job(ticket, result);
                    }
                })?);
            }
        }
        Ok(())
    }
}

/// Lets short requests run first when CPUs are scarce. Only Linux has per-thread priorities.
fn lower_priority() {
    #[cfg(target_os = "linux")]
    // A failure only affects latency.
    let _ = rustix::process::setpriority_process(None, 10);
}
