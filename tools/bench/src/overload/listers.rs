//! Runs clients that list all keys in a loop.
//!
//! They have a thread of their own, so that reading their responses does not delay the client that measures latency.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio::time::sleep;

use crate::load::connection::Connection;
use crate::load::requests::KeyNames;
use crate::load::{discard, wire};

/// The pause before a failed list is retried.
const BACKOFF: Duration = Duration::from_millis(100);
/// Large enough to make system calls rare, and small enough for all buffers to stay in the CPU's cache.
const READ_BYTES: usize = 256 << 10;

/// The progress of one lister.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    pub(super) bytes: u64,
    pub(super) lists: u64,
    pub(super) errors: u64,
    /// The longest time without receiving any part of a response.
    pub(super) longest_wait: Duration,
    last_data: Instant,
}

impl Progress {
    fn receive(&mut self, bytes: usize) {
        let now = Instant::now();
        self.bytes += bytes as u64;
        self.longest_wait = self.longest_wait.max(now - std::mem::replace(&mut self.last_data, now));
    }
}

/// The running listers. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Listers {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<io::Result<Vec<Progress>>>,
}

impl Listers {
    /// Starts `count` listers, each on its own connection. A response shorter than `least_bytes` is an error.
    pub(super) fn start(address: String, count: usize, least_bytes: usize, nice: i32) -> Listers {
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            // SAFETY: the call takes no pointers. On Linux, it affects only the calling thread.
            if nice != 0 && unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, nice) } != 0 {
                return Err(io::Error::last_os_error());
            }
            let (runtime, tasks) =
                (tokio::runtime::Builder::new_current_thread().enable_all().build()?, LocalSet::new());
            let new =
                Progress { bytes: 0, lists: 0, errors: 0, longest_wait: Duration::ZERO, last_data: Instant::now() };
            let all: Vec<_> = (0..count).map(|_| Rc::new(RefCell::new(new.clone()))).collect();
            for progress in &all {
                tasks.spawn_local(reconnect(address.clone(), least_bytes, Rc::clone(progress)));
            }
            // Dropping the sender is the signal.
            let _ = tasks.block_on(&runtime, stopped);
            all.iter().for_each(|progress| progress.borrow_mut().receive(0));
            Ok(all.iter().map(|progress| progress.borrow().clone()).collect())
        });
        Listers { stop, thread }
    }

    /// Closes the connections and returns each lister's progress.
    pub(super) fn stop(self) -> Result<Vec<Progress>, String> {
        drop(self.stop);
        let progress = self.thread.join().map_err(|_| "the listers panicked")?;
        progress.map_err(|error| format!("cannot start the listers: {error}"))
    }
}

async fn reconnect(address: String, least_bytes: usize, progress: Rc<RefCell<Progress>>) {
    while list(&address, least_bytes, &progress).await.is_err() {
        progress.borrow_mut().errors += 1;
        sleep(BACKOFF).await;
    }
}

async fn list(address: &str, least_bytes: usize, progress: &RefCell<Progress>) -> io::Result<()> {
    let mut connection = Connection::open(address).await?;
    connection.reserve(READ_BYTES);
    let mut body = Vec::new();
    wire::range(&mut body, KeyNames::SIXTEEN.prefix.as_bytes(), &KeyNames::SIXTEEN.end(), 0);
    loop {
        let response = discard::call(&mut connection, wire::RANGE, &body, |bytes| progress.borrow_mut().receive(bytes));
        if response.await?.is_some_and(|response| response.bytes >= least_bytes) {
            progress.borrow_mut().lists += 1;
        } else {
            progress.borrow_mut().errors += 1;
            sleep(BACKOFF).await;
        }
    }
}
