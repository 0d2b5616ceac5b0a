//! Downloads chunks ahead of the replay. A day has thousands of small chunks, and each request to S3 takes a while.

use std::collections::VecDeque;
use std::io::{Cursor, Read};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use cetera_archive::Store;
use cetera_archive::store::{Object, StoreError, Upload};

/// Enough concurrent requests to hide the latency of a remote store.
const REQUESTS_MAX: usize = 32;
/// No further download starts while this much is in flight or waiting, which bounds memory.
const BYTES_MAX: u64 = 32 << 20;

/// A store that reads announced objects in the background.
pub(super) struct Prefetch {
    store: Arc<dyn Store>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    started: VecDeque<Download>,
    waiting: VecDeque<(String, u64)>,
}

struct Download {
    path: String,
    bytes: u64,
    /// Yields `None` if the object must be read again, which also reports any error. Absent if no thread could start.
    thread: Option<JoinHandle<Option<Vec<u8>>>>,
}

impl Prefetch {
    pub(super) fn new(store: Arc<dyn Store>) -> Self {
        Self { store, queue: Mutex::default() }
    }

    /// Replaces the paths and sizes of the objects that will be read, in this order.
    pub(super) fn announce(&self, objects: Vec<(String, u64)>) {
        *self.queue.lock().unwrap_or_else(PoisonError::into_inner) =
            Queue { started: VecDeque::new(), waiting: objects.into() };
    }

    /// Returns the object if it is the next announced one, and starts the downloads of those that follow.
    fn take(&self, path: &str) -> Option<Vec<u8>> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let Queue { started, waiting } = &mut *queue;
        started.front().map(|it| &it.path).or(waiting.front().map(|it| &it.0)).filter(|next| *next == path)?;
        while started.len() < REQUESTS_MAX
            && started.iter().map(|it| it.bytes).sum::<u64>() < BYTES_MAX
            && let Some((path, bytes)) = waiting.pop_front()
        {
            let (store, name) = (self.store.clone(), path.clone());
            let download = move || {
                let mut data = Vec::with_capacity(bytes as usize);
                store.read(&name).ok()?.take(bytes + 1).read_to_end(&mut data).ok()?;
                (data.len() as u64 == bytes).then_some(data)
            };
            let thread = (bytes <= BYTES_MAX).then(|| thread::Builder::new().spawn(download).ok()).flatten();
            started.push_back(Download { path, bytes, thread });
        }
        started.pop_front()?.thread?.join().ok()?
    }
}

impl Store for Prefetch {
    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        match self.take(path) {
            Some(data) => Ok(Box::new(Cursor::new(data))),
            None => self.store.read(path),
        }
    }

    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.store.list(dir, after)
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.store.put(path, data)
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.store.create(path, data)
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        self.store.upload(path)
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.store.delete(path)
    }
}

#[cfg(test)]
mod tests {
    use cetera_archive::store::{MemoryStore, StoreErrorKind};

    use super::*;

    #[test]
    fn prefetching_is_bounded_and_changes_no_result() {
        let store = Arc::new(MemoryStore::new(1));
        let paths: Vec<_> = (100..200).map(|number| format!("log/{number}")).collect();
        for path in &paths {
            store.put(path, path.clone().into()).unwrap();
        }
        let prefetch = Prefetch::new(store.clone());
        let read = |path: &str| prefetch.read(path).map(|input| std::io::read_to_string(input).unwrap());
        prefetch.announce(paths.iter().map(|path| (path.clone(), path.len() as u64)).collect());
        // Both objects change after the listing.
        store.put(&paths[1], "longer than listed".into()).unwrap();
        store.delete(&paths[2]).unwrap();

        assert_eq!(read(&paths[0]).unwrap(), paths[0]);
        assert_eq!(prefetch.queue.lock().unwrap().started.len(), REQUESTS_MAX - 1);
        assert_eq!(read(&paths[1]).unwrap(), "longer than listed");
        assert_eq!(read(&paths[2]).unwrap_err().kind, StoreErrorKind::NotFound);
        for path in [&paths[50]].into_iter().chain(&paths[3..]) {
            assert_eq!(read(path).unwrap(), *path);
        }

        prefetch.announce(paths.iter().map(|path| (path.clone(), BYTES_MAX / 2)).collect());
        assert_eq!(read(&paths[0]).unwrap(), paths[0]);
        assert_eq!(prefetch.queue.lock().unwrap().started.len(), 1);
    }
}
