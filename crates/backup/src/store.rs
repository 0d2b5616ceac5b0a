//! Implements the blocking [`Store`] over `object_store`, for a directory and for S3.

mod directory;
mod download;
mod failure;
mod runtime;
mod s3;
#[cfg(test)]
mod tests;
mod upload;

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_archive::store::{Object, Store, StoreError, StoreErrorKind, Upload};
use futures_util::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};

use self::{directory::Directory, failure::Failure, runtime::Runtime};
use crate::Location;

/// The longest wait for a response, for a page of a listing, or for more data of a download.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Sending data extends the timeout by the time that it takes at this rate, about 1 Mbit/s.
const BYTES_PER_SECOND_MIN: u64 = 128 << 10;
/// The size of a page of an S3 listing.
const PAGE_OBJECTS: usize = 1000;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Access {
    /// Never creates, changes or deletes anything.
    Read,
    Write,
}

/// Opens a store without contacting it. This fails only if the `AWS_*` variables are missing or invalid.
pub fn open(location: &Location, access: Access) -> Result<Arc<dyn Store>, String> {
    let variable = |name: &str| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
    Ok(Arc::new(Client::new(location, access, &variable, TIMEOUT)?))
}

#[derive(Clone)]
struct Client {
    objects: Arc<dyn ObjectStore>,
    backend: Backend,
    runtime: Arc<Runtime>,
    prefix: String,
    access: Access,
    timeout: Duration,
}

#[derive(Clone)]
enum Backend {
    Directory(Arc<Directory>),
    S3(Arc<s3::Credentials>),
}

impl Client {
    fn new(location: &Location, access: Access, variables: s3::Variables, timeout: Duration) -> Result<Self, String> {
        let prefix = location.path.clone();
        let (objects, backend): (Arc<dyn ObjectStore>, _) = match &location.bucket {
            Some(bucket) => {
                let (objects, credentials) = s3::configure(bucket, variables)?;
                (Arc::new(objects), Backend::S3(Arc::new(credentials)))
            }
            None => {
                let directory = Directory::new(format!("/{prefix}").into(), access == Access::Write);
                (Arc::new(LocalFileSystem::new().with_fsync(true)), Backend::Directory(Arc::new(directory)))
            }
        };
        let runtime = Runtime::start().map_err(|error| format!("cannot start the backup I/O thread: {error}"))?;
        Ok(Self { objects, backend, runtime: Arc::new(runtime), prefix, access, timeout })
    }

    fn key(&self, path: &str) -> Result<Path, Failure> {
        Path::parse(format!("{}/{path}", self.prefix)).map_err(|_| Failure::unavailable("invalid object name"))
    }

    /// Checks the directory or the credentials before a request, and returns the key of `path`.
    fn begin(&self, path: &str) -> Result<Path, Failure> {
        match self.backend.clone() {
            Backend::Directory(_) => self.in_directory(path, |directory, _| directory.check_root())?,
            Backend::S3(credentials) => self.runtime.run(self.timeout, async move { credentials.refresh().await })?,
        }
        self.key(path)
    }

    fn begin_change(&self, path: &str) -> Result<Path, Failure> {
        match self.access {
            Access::Read => Err(Failure::new(StoreErrorKind::Denied, "the archive is open for reading only")),
            Access::Write => self.begin(path),
        }
    }

    fn begin_write(&self, path: &str) -> Result<Path, Failure> {
        let key = self.begin_change(path)?;
        self.in_directory(path, Directory::before_write)?;
        Ok(key)
    }

    /// Runs a step that only a directory needs.
    fn in_directory(&self, path: &str, step: fn(&Arc<Directory>, &str) -> Result<(), Failure>) -> Result<(), Failure> {
        let Backend::Directory(directory) = self.backend.clone() else { return Ok(()) };
        let path = path.to_owned();
        self.runtime.run_blocking(self.timeout, move || step(&directory, &path))
    }

    fn timeout_to_send(&self, bytes: usize) -> Duration {
        self.timeout + Duration::from_secs(bytes as u64 / BYTES_PER_SECOND_MIN)
    }

    fn list_objects(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, Failure> {
        let dir = self.begin(dir)?;
        let mut stream = match after {
            Some(after) => self.objects.list_with_offset(Some(&dir), &self.key(after)?),
            None => self.objects.list(Some(&dir)),
        };
        let mut objects = Vec::new();
        loop {
            let page: Vec<_>;
            (page, stream) = self.runtime.run(self.timeout, async move {
                Ok((stream.by_ref().take(PAGE_OBJECTS).try_collect().await?, stream))
            })?;
            objects.extend(page.iter().filter_map(|meta| {
                let path = meta.location.as_ref().strip_prefix(&self.prefix)?.trim_start_matches('/');
                let modified_ms = meta.last_modified.timestamp_millis().try_into().unwrap_or(0);
                (Some(path) > after).then(|| Object { path: path.to_owned(), bytes: meta.size, modified_ms })
            }));
            if page.len() < PAGE_OBJECTS {
                objects.sort_unstable_by(|a, b| a.path.cmp(&b.path));
                return Ok(objects);
            }
        }
    }

    fn write(&self, path: &str, data: Bytes, mode: PutMode) -> Result<(), Failure> {
        let (key, objects) = (self.begin_write(path)?, self.objects.clone());
        let timeout = self.timeout_to_send(data.len());
        self.runtime.run(timeout, async move { Ok(objects.put_opts(&key, data.into(), mode.into()).await?) })?;
        self.in_directory(path, Directory::after_write)
    }

    fn remove(&self, path: &str) -> Result<(), Failure> {
        let (key, objects) = (self.begin_change(path)?, self.objects.clone());
        match self.runtime.run(self.timeout, async move { Ok(objects.delete(&key).await?) }) {
            Err(failure) if failure.kind != StoreErrorKind::NotFound => Err(failure),
            _ => self.in_directory(path, Directory::after_delete),
        }
    }
}

impl Store for Client {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.list_objects(dir, after).map_err(|failure| failure.of("list", dir))
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        Ok(Box::new(download::Download::start(self.clone(), path).map_err(|failure| failure.of("read", path))?))
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.write(path, data, PutMode::Overwrite).map_err(|failure| failure.of("write", path))
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.write(path, data, PutMode::Create).map_err(|failure| failure.of("create", path))
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        self.begin_change(path).map_err(|failure| failure.of("write", path))?;
        Ok(Box::new(upload::Writer::new(self.clone(), path)))
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.remove(path).map_err(|failure| failure.of("delete", path))
    }
}
