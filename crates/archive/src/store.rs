//! Defines the object store that holds an archive.

mod memory;

use std::io::{Read, Write};

use bytes::Bytes;

pub use self::memory::{Faults, MemoryStore};

/// A blocking object store. Paths are relative to the archive's root and separated by `/`.
///
/// An object appears whole or not at all, and is durable when the call returns. A call that fails may still have taken
/// effect. Every call times out.
pub trait Store: Send + Sync {
    /// Lists the objects below directory `dir` at any depth, sorted by path. With `after`, omits the paths up to and
    /// including it. A missing directory is empty.
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError>;

    /// Like `list`, and calls `on_page` after each response that leaves the listing incomplete. After such a
    /// response, the store retries a failed request if it can, so that the earlier pages are not lost.
    fn list_paged(&self, dir: &str, after: Option<&str>, _on_page: &dyn Fn()) -> Result<Vec<Object>, StoreError> {
        self.list(dir, after)
    }

    /// Streams an object. A later read error wraps a [`StoreError`].
    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError>;

    /// Creates or replaces an object.
    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError>;

    /// Like `put`, if `check` passes. The object never lands on a volume that is mounted after the check.
    fn put_checked(
        &self,
        path: &str,
        data: Bytes,
        check: &dyn Fn() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        check().and_then(|()| self.put(path, data))
    }

    /// Creates an object, or fails with [`StoreErrorKind::Exists`].
    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError>;

    /// Starts writing an object of any size in bounded memory.
    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError>;

    /// Deletes an object. Deleting a missing object succeeds.
    fn delete(&self, path: &str) -> Result<(), StoreError>;
}

/// An object that is being written. Dropping it discards the data. A write error wraps a [`StoreError`].
pub trait Upload: Write + Send {
    /// Makes the object visible.
    fn finish(self: Box<Self>) -> Result<(), StoreError>;
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Object {
    pub path: String,
    pub bytes: u64,
    /// When the object was written, by the store's clock, in milliseconds since the Unix epoch.
    pub modified_ms: u64,
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct StoreError {
    pub kind: StoreErrorKind,
    /// Names the operation, the object and the cause. It never contains credentials.
    pub message: String,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum StoreErrorKind {
    NotFound,
    Exists,
    /// The credentials are wrong or lack a permission.
    Denied,
    /// The store is unreachable, slow or full, or failed in another way.
    Unavailable,
}
