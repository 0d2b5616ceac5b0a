//! Defines the errors of the revision log. Every disk error names the affected file.

use std::{fmt, io};

use super::Location;

#[derive(Debug)]
pub enum LogError {
    /// A file system operation failed. A failed flush can be retried, because it writes the same bytes to the same
    /// offsets. A failed sync cannot; see [`LogError::Failed`].
    Io { file: String, action: &'static str, source: io::Error },
    /// A record or header failed its checksum, or a location does not point to a record.
    Corrupt { file: String, offset: u64 },
    /// A segment listed in the manifest is missing.
    Missing { file: String },
    /// A segment is shorter than the manifest says. Lengths are in bytes.
    Short { file: String, expected: u64, found: u64 },
    /// A segment's header has the wrong ID or an unsupported format.
    Foreign { file: String },
    /// A location refers to a segment that is not, or is no longer, part of the log.
    UnknownSegment { segment: u32 },
    /// The record at a location is intact, but is not the one that the index expects.
    Misplaced { location: Location },
    /// `create` found segments of an existing log.
    NotEmpty { file: String },
    /// The manifest is malformed or inconsistent.
    BadManifest(&'static str),
    /// An earlier sync failed. The state on disk is unknown, so the log rejects further writes. Reads still work.
    Failed,
}

impl LogError {
    /// Returns whether the disk is full. No data was lost, and the flush can be retried once space is available.
    pub fn is_no_space(&self) -> bool {
        matches!(self, LogError::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull)
    }

    /// Returns whether stored data is corrupt or missing. Retrying cannot help, but another member may have the data.
    pub fn is_corruption(&self) -> bool {
        !matches!(self, LogError::Io { .. } | LogError::Failed | LogError::NotEmpty { .. })
    }

    pub(crate) fn io(file: &str, action: &'static str) -> impl FnOnce(io::Error) -> LogError {
        move |source| LogError::Io { file: file.to_owned(), action, source }
    }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Io { file, action, source } => write!(f, "revision log: {action} {file}: {source}"),
            LogError::Corrupt { file, offset } => write!(f, "revision log: {file} is corrupt at offset {offset}"),
            LogError::Missing { file } => write!(f, "revision log: {file} is missing"),
            LogError::Short { file, expected, found } => {
                write!(f, "revision log: {file} is truncated: expected {expected} bytes, found {found}")
            }
            LogError::Foreign { file } => write!(f, "revision log: {file} has an invalid or unsupported header"),
            LogError::UnknownSegment { segment } => write!(f, "revision log: unknown segment {segment:08x}"),
            LogError::Misplaced { location: Location { segment, offset, .. } } => {
                write!(f, "revision log: record in segment {segment:08x} at offset {offset} does not match the index")
            }
            LogError::NotEmpty { file } => write!(f, "revision log: {file} already exists"),
            LogError::BadManifest(what) => write!(f, "revision log: invalid manifest: {what}"),
            LogError::Failed => write!(f, "revision log: an earlier sync failed"),
        }
    }
}

impl std::error::Error for LogError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            LogError::Io { source, .. } => Some(source),
            _ => None,
        }
    }
}
