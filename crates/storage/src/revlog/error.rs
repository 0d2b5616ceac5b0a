//! Defines the errors of the revision log. Every disk error names the affected file.

use std::io;

use super::{Cold, Location};

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A file system operation failed. A failed flush can be retried, because it writes the same bytes to the same
    /// offsets. A failed sync cannot; see [`LogError::Failed`].
    #[error("revision log: {action} {file}: {source}")]
    Io { file: String, action: &'static str, source: io::Error },
    /// A record or header failed its checksum, or a location does not point to a record.
    #[error("revision log: {file} is corrupt at offset {offset}")]
    Corrupt { file: String, offset: u64 },
    /// A segment listed in the manifest is missing.
    #[error("revision log: {file} is missing")]
    Missing { file: String },
    /// A segment is shorter than the manifest says. Lengths are in bytes.
    #[error("revision log: {file} is truncated: expected {expected} bytes, found {found}")]
    Short { file: String, expected: u64, found: u64 },
    /// A segment's header has the wrong ID or an unsupported format.
    #[error("revision log: {file} has an invalid or unsupported header")]
    Foreign { file: String },
    /// A location refers to a segment that is not, or is no longer, part of the log.
    #[error("revision log: unknown segment {segment:08x}")]
    UnknownSegment { segment: u32 },
    /// The record at a location is intact, but is not the one that the index expects.
    #[error(
        "revision log: record in segment {:08x} at offset {} does not match the index",
        .location.segment, .location.offset
    )]
    Misplaced { location: Location },
    /// `create` found segments of an existing log.
    #[error("revision log: {file} already exists")]
    NotEmpty { file: String },
    /// The manifest is malformed or inconsistent.
    #[error("revision log: invalid manifest: {0}")]
    BadManifest(&'static str),
    /// An earlier sync failed. The state on disk is unknown, so the log rejects further writes. Reads still work.
    #[error("revision log: an earlier sync failed")]
    Failed,
    /// A read that must not block would have to wait for the disk. Load these ranges, and then repeat it.
    #[error("revision log: the records are not in memory")]
    Cold(Cold),
}

impl LogError {
    /// Returns whether the disk is full. No data was lost, and the flush can be retried once space is available.
    pub fn is_no_space(&self) -> bool {
        matches!(self, LogError::Io { source, .. } if crate::vfs::is_disk_full(source))
    }

    /// Returns whether stored data is corrupt or missing. Retrying cannot help, but another member may have the data.
    pub fn is_corruption(&self) -> bool {
        !matches!(self, LogError::Io { .. } | LogError::Failed | LogError::NotEmpty { .. } | LogError::Cold(_))
    }

    pub(crate) fn io(file: &str, action: &'static str) -> impl FnOnce(io::Error) -> LogError {
        move |source| LogError::Io { file: file.to_owned(), action, source }
    }
}
