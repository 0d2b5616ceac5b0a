//! Implements the blocking [`Store`] for a directory and for S3.

mod directory;
mod failure;
mod patience;
mod runtime;
mod s3;
mod stream;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_archive::store::{Object, Store, StoreError, StoreErrorKind, Upload};

use self::patience::{Patience, Resumed};
use self::{directory::Directory, failure::Failure, runtime::Runtime};
use crate::Location;

/// The longest wait for a response, for a page of a listing, or for more data of a download.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How long a reader retries one call to S3. The archiver has its own schedule, and a directory does not recover.
const READ_PATIENCE: Duration = Duration::from_secs(60);
/// Short, because the store has often just failed, or the server is stopping.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Access {
    /// Never creates, changes or deletes anything.
    Read,
    Write,
}

/// Opens a store without contacting it. This fails only if the `AWS_*` variables are missing or invalid.
pub fn open(location: &Location, access: Access) -> Result<Arc<dyn Store>, String> {
    Ok(Arc::new(Client::open(location, access)?))
}

/// The operations in which a directory and S3 differ. Every path has passed [`validate`].
trait Backend: Send + Sync {
    /// Returns the objects in any order, or fails if it cannot tell that it found them all. `on_page` is that of
    /// [`Store::list_paged`].
    fn list(&self, dir: &str, after: Option<&str>, on_page: Option<&dyn Fn()>) -> Result<Vec<Object>, Failure>;
    fn read(&self, path: &str) -> Result<Box<dyn Download>, Failure>;
    fn write(&self, path: &str, data: Bytes, mode: Mode) -> Result<(), Failure>;
    /// Returns the size of every part of an upload but the last.
    fn part_bytes(&self) -> usize;
    fn start_upload(&self, path: &str) -> Result<Box<dyn Parts>, Failure>;
    fn delete(&self, path: &str) -> Result<(), Failure>;
    /// Returns whether a mount can replace the whole store.
    fn is_mountable(&self) -> bool {
        false
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Mode {
    Create,
    Replace,
}

trait Download: Send {
    /// Returns more data, or nothing at the end of the object.
    fn next(&mut self) -> Result<Bytes, Failure>;
}

/// An upload in parts.
trait Parts: Send {
    fn send(&mut self, part: Bytes) -> Result<(), Failure>;
    fn complete(&mut self) -> Result<(), Failure>;
    fn discard(&mut self, timeout: Duration) -> Result<(), Failure>;
}

/// Validates paths and access, and names the operation in errors.
pub(crate) struct Client {
    backend: Arc<dyn Backend>,
    access: Access,
    patience: Patience,
}

impl Client {
    pub(crate) fn open(location: &Location, access: Access) -> Result<Self, String> {
        let variable = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
        let is_patient = access == Access::Read && location.bucket.is_some();
        let patience = if is_patient { Patience::new(READ_PATIENCE) } else { Patience::default() };
        Ok(Self { patience, ..Self::new(location, access, &variable, TIMEOUT)? })
    }

    fn new(location: &Location, access: Access, variables: s3::Variables, timeout: Duration) -> Result<Self, String> {
        let runtime = Runtime::start().map_err(|error| format!("cannot start the backup I/O thread: {error}"))?;
        let (runtime, path) = (Arc::new(runtime), &location.path);
        let backend: Arc<dyn Backend> = match &location.bucket {
            Some(bucket) => Arc::new(s3::S3::new(bucket, path, variables, runtime, timeout)?),
            None => Arc::new(Directory::new(format!("/{path}").into(), access, runtime, timeout)),
        };
        Ok(Self { backend, access, patience: Patience::default() })
    }

    /// Returns the size above which an upload takes several parts.
    pub(crate) fn part_bytes(&self) -> usize {
        self.backend.part_bytes()
    }

    /// Starts an upload in parts and cancels it. Dropping an [`Upload`] does the same, but cannot report a failure.
    pub(crate) fn try_cancel(&self, path: &str) -> Result<(), StoreError> {
        let cancelled = self.changing(path).and_then(|backend| backend.start_upload(path)?.discard(TIMEOUT));
        cancelled.map_err(|failure| failure.of("cancel an upload of", path))
    }

    fn list_sorted(
        &self,
        dir: &str,
        after: Option<&str>,
        on_page: Option<&dyn Fn()>,
    ) -> Result<Vec<Object>, StoreError> {
        let valid = if dir.is_empty() { Ok(()) } else { validate(dir) };
        let listed = valid.and_then(|()| self.patience.retry(|| self.backend.list(dir, after, on_page)));
        let mut objects = listed.map_err(|failure| failure.of("list", dir))?;
        objects.retain(|object| Some(&*object.path) > after);
        objects.sort_unstable_by(|a, b| a.path.cmp(&b.path));
        objects.dedup_by(|a, b| a.path == b.path);
        Ok(objects)
    }

    fn changing(&self, path: &str) -> Result<&Arc<dyn Backend>, Failure> {
        match self.access {
            Access::Read => Err(Failure::new(StoreErrorKind::Denied, "the archive is open for reading only")),
            Access::Write => validate(path).map(|()| &self.backend),
        }
    }
}

impl Store for Client {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.list_sorted(dir, after, None)
    }

    fn list_paged(&self, dir: &str, after: Option<&str>, on_page: &dyn Fn()) -> Result<Vec<Object>, StoreError> {
        self.list_sorted(dir, after, Some(on_page))
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        let download = validate(path).and_then(|()| self.patience.retry(|| self.backend.read(path)));
        let download = Resumed(download.map_err(|failure| failure.of("read", path))?, self.patience.clone());
        Ok(Box::new(stream::Reader::new(Box::new(download), path)))
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        let written = self.changing(path).and_then(|backend| backend.write(path, data, Mode::Replace));
        written.map_err(|failure| failure.of("write", path))
    }

    fn put_checked(
        &self,
        path: &str,
        data: Bytes,
        check: &dyn Fn() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        if !self.backend.is_mountable() {
            return check().and_then(|()| self.put(path, data));
        }
        // The file is staged before the check. A later mount hides it, so that the rename fails.
        let failed = |failure: Failure| failure.of("write", path);
        let mut staged = self.changing(path).and_then(|backend| backend.start_upload(path)).map_err(failed)?;
        staged.send(data).map_err(failed)?;
        check().inspect_err(|_| drop(staged.discard(DISCARD_TIMEOUT)))?;
        staged.complete().map_err(failed)
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        let written = self.changing(path).and_then(|backend| backend.write(path, data, Mode::Create));
        written.map_err(|failure| failure.of("create", path))
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        let backend = self.changing(path).map_err(|failure| failure.of("write", path))?;
        Ok(Box::new(stream::Writer::new(backend.clone(), path)))
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.changing(path).and_then(|backend| backend.delete(path)).map_err(|failure| failure.of("delete", path))
    }
}

/// Keeps a path, which may come from a manifest, inside the archive.
fn validate(path: &str) -> Result<(), Failure> {
    let is_valid = path.split('/').all(|name| !matches!(name, "" | "." | ".."));
    if is_valid { Ok(()) } else { Err(Failure::unavailable("invalid object name")) }
}

/// Returns the extra time that sending data may take, at about 1 Mbit/s.
fn time_to_send(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / (128 << 10))
}

/// Returns the timeout for completing an upload, which assembles or syncs the whole object, at 4 MiB/s.
fn timeout_to_complete(timeout: Duration, bytes: u64) -> Duration {
    timeout * 4 + Duration::from_secs(bytes / (4 << 20))
}
