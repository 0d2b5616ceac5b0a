//! Runs the archiver's blocking calls as coroutines.
//!
//! Each worker is a thread, but it runs only while the simulator waits for it. It hands control back whenever it would
//! block, so crashes and other members' calls come between any two store calls, and runs remain deterministic.

use std::cell::OnceCell;
use std::io::{self, Read, Write};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use cetera_archive::store::{MemoryStore, Object, StoreError, StoreErrorKind, Upload};
use cetera_archive::{Source, Store};
use cetera_node::standing::ArchiveEvidence;
use cetera_node::{Published, Reply};
use cetera_state::StateExport;
use cetera_storage::wal::WalReader;

/// The reason that a worker handed control back.
#[derive(Debug)]
pub(crate) enum Wait {
    /// A request is on its way to the store.
    Request,
    /// The store has handled a request, and its response is on the way back.
    Response {
        verb: &'static str,
        path: String,
        ok: bool,
        /// Whether the object has changed, which a failed call may also have caused.
        changed: bool,
    },
    /// The worker needs the node's reply to a linearizable read, or to an export.
    Read,
    Export,
    /// The worker's job has returned.
    Done {
        again: bool,
    },
}

/// The simulator's end of a worker. Dropping it kills the worker.
pub(crate) struct Worker {
    resumes: Option<Sender<Option<Reply>>>,
    waits: Receiver<Wait>,
    thread: Option<JoinHandle<()>>,
}

thread_local! {
    /// The worker's end.
    static CHANNELS: OnceCell<(Sender<Wait>, Receiver<Option<Reply>>)> = const { OnceCell::new() };
}

impl Worker {
    /// Returns a worker that calls `job` repeatedly, starting with the first [`Worker::resume`].
    pub(crate) fn new(job: impl Fn() -> bool + Send + 'static) -> Self {
        let ((resumes, resumed), (waiting, waits)) = (channel(), channel());
        #[cfg(feature = "plants")]
        let bug = cetera_bugs::Bug::ALL.iter().copied().find(|bug| cetera_bugs::is_injected(*bug));
        let thread = thread::spawn(move || {
            #[cfg(feature = "plants")]
            cetera_bugs::inject(bug);
            let mut is_alive = resumed.recv().is_ok();
            CHANNELS.with(|channels| drop(channels.set((waiting, resumed))));
            while is_alive {
                is_alive = wait(Wait::Done { again: job() }).is_some();
            }
        });
        Self { resumes: Some(resumes), waits, thread: Some(thread) }
    }

    /// Runs the worker until it waits again, and passes on its panic.
    pub(crate) fn resume(&mut self, reply: Option<Reply>) -> Wait {
        let sent = self.resumes.as_ref().and_then(|resumes| resumes.send(reply).ok());
        sent.and_then(|()| self.waits.recv().ok()).expect("the archiver does not panic")
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // All further calls fail without an effect, so the job ends.
        self.resumes = None;
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(thread::panicking() || ended.is_none_or(|ended| ended.is_ok()), "the archiver panicked");
    }
}

/// Hands control to the simulator. Returns `None` if the process is gone.
fn wait(wait: Wait) -> Option<Option<Reply>> {
    CHANNELS.with(|channels| {
        let (waiting, resumed) = channels.get().expect("only workers block");
        waiting.send(wait).ok()?;
        resumed.recv().ok()
    })
}

/// The member, as its archiver sees it.
pub(crate) struct Member {
    pub(crate) wal: WalReader,
    pub(crate) shared: Mutex<Shared>,
}

/// The simulator updates this before the archiver runs, and takes the last three fields afterward.
pub(crate) struct Shared {
    pub(crate) published: Arc<Published>,
    pub(crate) now_ms: u64,
    pub(crate) true_ms: u64,
    /// The time on the node's clock.
    pub(crate) node_ms: u64,
    pub(crate) disk_low: bool,
    pub(crate) retain: Option<u64>,
    pub(crate) evidence: Option<ArchiveEvidence>,
    pub(crate) has_progressed: bool,
}

impl Member {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Source for Member {
    fn published(&self) -> Arc<Published> {
        self.lock().published.clone()
    }

    fn wal(&self) -> WalReader {
        self.wal.clone()
    }

    fn confirm(&self) -> bool {
        matches!(wait(Wait::Read), Some(Some(Reply::Read)))
    }

    fn overdue_ms(&self) -> u64 {
        let shared = self.lock();
        shared.published.freshness.overdue_ms(shared.node_ms)
    }

    fn export(&self) -> Option<StateExport> {
        match wait(Wait::Export)?? {
            Reply::Exported(state) => Some(*state),
            _ => None,
        }
    }

    fn retain(&self, index: u64) {
        self.lock().retain = Some(index);
    }

    fn testify(&self, evidence: ArchiveEvidence) {
        self.lock().evidence = Some(evidence);
    }

    fn report_progress(&self) {
        self.lock().has_progressed = true;
    }

    fn is_low_on_space(&self) -> bool {
        self.lock().disk_low
    }

    fn now_ms(&self) -> u64 {
        self.lock().now_ms
    }

    fn elapsed_ms(&self) -> u64 {
        self.lock().true_ms
    }
}

/// The shared store, reached over a network.
pub(crate) struct Remote(pub(crate) MemoryStore);

fn call<T>(
    store: &MemoryStore,
    verb: &'static str,
    path: &str,
    effect: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let gone = || StoreError { kind: StoreErrorKind::Unavailable, message: "the process is gone".to_owned() };
    wait(Wait::Request).ok_or_else(gone)?;
    let before = store.get(path);
    let result = effect();
    let changed = store.get(path) != before;
    wait(Wait::Response { verb, path: path.to_owned(), ok: result.is_ok(), changed }).ok_or_else(gone)?;
    result
}

impl Store for Remote {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        call(&self.0, "list", dir, || self.0.list(dir, after))
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        call(&self.0, "read", path, || self.0.read(path))
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        call(&self.0, "put", path, || self.0.put(path, data))
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        call(&self.0, "create", path, || self.0.create(path, data))
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        let upload = call(&self.0, "upload", path, || self.0.upload(path))?;
        Ok(Box::new(RemoteUpload { store: self.0.clone(), path: path.to_owned(), upload }))
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        call(&self.0, "delete", path, || self.0.delete(path))
    }
}

struct RemoteUpload {
    store: MemoryStore,
    path: String,
    upload: Box<dyn Upload>,
}

impl Write for RemoteUpload {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.upload.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.upload.flush()
    }
}

impl Upload for RemoteUpload {
    fn finish(self: Box<Self>) -> Result<(), StoreError> {
        let Self { store, path, upload } = *self;
        call(&store, "finish", &path, || upload.finish())
    }
}
