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
use crate::requests::slow::{self, Doing};

/// Queue limit per kind of work. Beyond it, requests fail with `TooManyRequests`.
const WAITING_MAX: usize = 4_096;

/// `None` stops the worker that receives it.
type Queued = Option<(Ticket, Work)>;

pub(super) struct Queues {
    answers: SyncSender<Queued>,
    hashes: SyncSender<Queued>,
    passwords: SyncSender<Queued>,
    answerers: usize,
}

pub(super) struct Workers {
    answers: Receiver<Queued>,
    hashes: Receiver<Queued>,
    passwords: Receiver<Queued>,
    answerers: usize,
}

pub(super) fn queues(answerers: usize) -> (Queues, Workers) {
    let answerers = answerers.max(1);
    let (answers, taken_answers) = mpsc::sync_channel(WAITING_MAX);
    let (hashes, taken_hashes) = mpsc::sync_channel(WAITING_MAX);
    let (passwords, taken_passwords) = mpsc::sync_channel(WAITING_MAX);
    let workers = Workers { answers: taken_answers, hashes: taken_hashes, passwords: taken_passwords, answerers };
    (Queues { answers, hashes, passwords, answerers }, workers)
}

/// Uses half the CPUs, so that a burst of logins does not starve other requests.
fn hashers(answerers: usize) -> usize {
    (answerers / 2).max(1)
}

impl Queues {
    pub(super) fn push(&self, kind: WorkKind, ticket: Ticket, work: Work) -> Result<(), Error> {
        let queue = match kind {
            WorkKind::Answer => &self.answers,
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
        let passwords = std::iter::repeat_n(&self.passwords, hashers(self.answerers));
        let ends = std::iter::repeat_n(&self.answers, self.answerers).chain([&self.hashes]).chain(passwords);
        // Sending fails if the workers never started.
        ends.for_each(|queue| drop(queue.send(None)));
    }
}

impl Workers {
    /// Starts the workers and adds them to `threads`.
    pub(super) fn spawn(self, handle: &NodeHandle, threads: &mut Vec<thread::JoinHandle<()>>) -> std::io::Result<()> {
        let kinds = [
            ("cetera-answers", self.answers, self.answerers, false),
            ("cetera-hashes", self.hashes, 1, true),
            ("cetera-logins", self.passwords, hashers(self.answerers), true),
        ];
        for (name, queue, count, gives_way) in kinds {
            let (queue, reads) = (Arc::new(Mutex::new(queue)), name == "cetera-answers");
            for _ in 0..count {
                let (handle, queue) = (handle.clone(), Arc::clone(&queue));
                threads.push(thread::Builder::new().name(name.into()).spawn(move || {
                    if gives_way {
                        give_way();
                    }
                    loop {
                        let next = lock(&queue).recv();
                        let Ok(Some((ticket, work))) = next else { return };
                        let began = Instant::now();
                        let answer = work(&handle.published().view);
                        if reads {
                            slow::done(Doing::Read, began.elapsed());
                        }
                        handle.worked(ticket, answer);
                    }
                })?);
            }
        }
        Ok(())
    }
}

/// Lets short requests run first when CPUs are scarce. Only Linux has per-thread priorities.
fn give_way() {
    #[cfg(target_os = "linux")]
    // A failure only affects latency.
    let _ = rustix::process::setpriority_process(None, 10);
}
