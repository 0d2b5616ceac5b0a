//! Implements an in-memory store with a settable clock and seeded faults, for tests and the simulator.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use cetera_rng::Rng;

use super::{Object, Store, StoreError, StoreErrorKind, Upload};

/// An in-memory [`Store`]. Clones share their objects, clock and faults.
#[derive(Clone)]
pub struct MemoryStore(Arc<Mutex<Inner>>);

/// The faults of a [`MemoryStore`]. The default has none.
#[derive(Copy, Clone, Debug, Default)]
pub struct Faults {
    /// Every call fails in this way and has no effect.
    pub outage: Option<StoreErrorKind>,
    /// The chance that a call fails and has no effect.
    pub failed_percent: u64,
    /// The chance that a call takes effect and then fails. A read then fails halfway through the object.
    pub lost_percent: u64,
    /// This many more calls go through, and all later ones fail, as if the caller had crashed.
    pub fail_after: Option<u64>,
    /// The first call that `fail_after` fails still takes effect.
    pub last_takes_effect: bool,
    /// Replacing or deleting an object fails with [`StoreErrorKind::Denied`].
    pub write_once: bool,
    /// A write fails if the objects would exceed this many bytes. As on a disk, replacing an object needs space for
    /// both versions.
    pub capacity: Option<u64>,
    /// A conditional create replaces an existing object.
    pub ignores_conditions: bool,
    /// The chance that a listing silently omits each object.
    pub unlisted_percent: u64,
    /// Listings silently omit the objects whose paths contain this text.
    pub unlisted: Option<&'static str>,
}

struct Inner {
    /// The data and modification time of each object.
    objects: BTreeMap<String, (Bytes, u64)>,
    now_ms: u64,
    calls: u64,
    faults: Faults,
    rng: Rng,
}

impl MemoryStore {
    /// Returns an empty store without faults. Its clock stays at 0 until it is set.
    pub fn new(seed: u64) -> Self {
        let (objects, faults) = Default::default();
        Self(Arc::new(Mutex::new(Inner { objects, now_ms: 0, calls: 0, faults, rng: Rng::new(seed) })))
    }

    /// Returns an independent copy with the same objects and time, and no faults.
    pub fn fork(&self) -> Self {
        let (inner, copy) = (self.lock(), Self::default());
        copy.lock().objects = inner.objects.clone();
        copy.set_now_ms(inner.now_ms);
        copy
    }

    /// Sets the modification time of the objects that are written from now on.
    pub fn set_now_ms(&self, now_ms: u64) {
        self.lock().now_ms = now_ms;
    }

    pub fn set_faults(&self, faults: Faults) {
        self.lock().faults = faults;
    }

    /// Returns the number of calls so far, including those that failed. An upload makes two: its start and its finish.
    pub fn calls(&self) -> u64 {
        self.lock().calls
    }

    /// Returns the total size of the objects. This is not a call, and faults do not affect it.
    pub fn bytes(&self) -> u64 {
        self.lock().bytes()
    }

    /// Returns all paths in order. This is not a call, and faults do not affect it.
    pub fn paths(&self) -> Vec<String> {
        self.lock().objects.keys().cloned().collect()
    }

    /// Returns an object's data. This is not a call, and faults do not affect it.
    pub fn get(&self, path: &str) -> Option<Bytes> {
        self.lock().objects.get(path).map(|(data, _)| data.clone())
    }

    /// Changes an object without changing its modification time, as damage would. Panics if the object is missing.
    pub fn damage(&self, path: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut inner = self.lock();
        let (data, _) = inner.objects.get_mut(path).unwrap_or_else(|| panic!("{path} does not exist"));
        let mut changed = data.to_vec();
        change(&mut changed);
        *data = changed.into();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn call<T>(
        &self,
        verb: &str,
        path: &str,
        effect: impl FnOnce(&mut Inner) -> Result<T, StoreErrorKind>,
    ) -> Result<T, StoreError> {
        let mut inner = self.lock();
        let result = inner.admit().and_then(|lost| match effect(&mut inner) {
            _ if lost => Err(StoreErrorKind::Unavailable),
            result => result,
        });
        result.map_err(|kind| error(verb, path, kind))
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new(0)
    }
}

impl Inner {
    /// Counts a call, and either fails it or returns whether its response is lost.
    fn admit(&mut self) -> Result<bool, StoreErrorKind> {
        self.calls += 1;
        let faults = &mut self.faults;
        match &mut faults.fail_after {
            Some(0) if std::mem::take(&mut faults.last_takes_effect) => return Ok(true),
            Some(0) => return Err(StoreErrorKind::Unavailable),
            Some(left) => *left -= 1,
            None => {}
        }
        match faults.outage {
            Some(kind) => Err(kind),
            None if self.rng.chance(faults.failed_percent) => Err(StoreErrorKind::Unavailable),
            None => Ok(self.rng.chance(faults.lost_percent)),
        }
    }

    fn bytes(&self) -> u64 {
        self.objects.values().map(|(data, _)| data.len() as u64).sum()
    }

    fn is_unlisted(&mut self, path: &str) -> bool {
        let Faults { unlisted, unlisted_percent, .. } = self.faults;
        unlisted.is_some_and(|text| path.contains(text)) || (unlisted_percent > 0 && self.rng.chance(unlisted_percent))
    }

    fn insert(&mut self, path: &str, data: Bytes) -> Result<(), StoreErrorKind> {
        if self.faults.write_once && self.objects.contains_key(path) {
            return Err(StoreErrorKind::Denied);
        }
        if self.faults.capacity.is_some_and(|capacity| self.bytes() + data.len() as u64 > capacity) {
            return Err(StoreErrorKind::Unavailable);
        }
        self.objects.insert(path.to_owned(), (data, self.now_ms));
        Ok(())
    }
}

impl Store for MemoryStore {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        self.call("list", dir, |inner| {
            let below = inner.objects.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix));
            let objects = below.filter(|(path, _)| after.is_none_or(|after| path.as_str() > after));
            let describe = |(path, (data, modified_ms)): (&String, &(Bytes, u64))| Object {
                path: path.clone(),
                bytes: data.len() as u64,
                modified_ms: *modified_ms,
            };
            let mut objects: Vec<_> = objects.map(describe).collect();
            objects.retain(|object| !inner.is_unlisted(&object.path));
            Ok(objects)
        })
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        let (mut inner, error) = (self.lock(), |kind| error("read", path, kind));
        let lost = inner.admit().map_err(error)?;
        let (data, _) = inner.objects.get(path).ok_or_else(|| error(StoreErrorKind::NotFound))?;
        Ok(match lost {
            true => {
                Box::new(Cursor::new(data.slice(..data.len() / 2)).chain(Broken(error(StoreErrorKind::Unavailable))))
            }
            false => Box::new(Cursor::new(data.clone())),
        })
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.call("write", path, |inner| inner.insert(path, data))
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.call("create", path, |inner| match inner.objects.contains_key(path) && !inner.faults.ignores_conditions {
            true => Err(StoreErrorKind::Exists),
            false => inner.insert(path, data),
        })
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        self.call("upload", path, |_| Ok(()))?;
        Ok(Box::new(Pending { store: self.clone(), path: path.to_owned(), data: Vec::new() }))
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.call("delete", path, |inner| {
            if inner.faults.write_once {
                return Err(StoreErrorKind::Denied);
            }
            inner.objects.remove(path);
            Ok(())
        })
    }
}

fn error(verb: &str, path: &str, kind: StoreErrorKind) -> StoreError {
    let cause = match kind {
        StoreErrorKind::NotFound => "it does not exist",
        StoreErrorKind::Exists => "it already exists",
        StoreErrorKind::Denied => "access denied",
        StoreErrorKind::Unavailable => "the store is unavailable",
    };
    StoreError { kind, message: format!("cannot {verb} {path}: {cause}") }
}

/// The rest of a download whose connection broke.
struct Broken(StoreError);

impl Read for Broken {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other(self.0.clone()))
    }
}

struct Pending {
    store: MemoryStore,
    path: String,
    data: Vec<u8>,
}

impl Write for Pending {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.data.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Upload for Pending {
    fn finish(self: Box<Self>) -> Result<(), StoreError> {
        self.store.put(&self.path, self.data.into())
    }
}
