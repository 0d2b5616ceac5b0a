//! Defines the errors that reads and compactions can return.

use std::fmt;

use cetera_storage::revlog::LogError;

#[derive(Debug)]
pub enum MvccError {
    /// The revision is below the compaction watermark (etcd `mvcc.ErrCompacted`).
    Compacted,
    /// The revision is above the current revision (etcd `mvcc.ErrFutureRev`).
    FutureRevision,
    Log(LogError),
}

impl fmt::Display for MvccError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MvccError::Compacted => f.write_str("mvcc: required revision has been compacted"),
            MvccError::FutureRevision => f.write_str("mvcc: required revision is a future revision"),
            MvccError::Log(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for MvccError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            MvccError::Log(error) => Some(error),
            _ => None,
        }
    }
}

impl From<LogError> for MvccError {
    fn from(error: LogError) -> Self {
        MvccError::Log(error)
    }
}
