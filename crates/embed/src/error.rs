//! Defines the error type.

use std::fmt;

use cetera_server::embedded::Failure;

/// The reason that a member did not start, or can no longer accept writes.
///
/// The message includes the underlying cause, so [`source`](std::error::Error::source) returns `None`.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Error {
    /// An option or a flag is invalid. Nothing was started.
    Invalid(String),
    /// The member was removed from its cluster. Starting it again makes it rejoin, so do not retry automatically.
    Removed,
    /// Any other failure, such as a port or data directory that is in use, or a failed disk.
    Failed(String),
}

impl Error {
    pub(crate) fn of(failure: Failure) -> Error {
        match failure {
            Failure::Removed => Error::Removed,
            Failure::Other(reason) => Error::Failed(reason),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Invalid(reason) | Error::Failed(reason) => f.write_str(reason),
            Error::Removed => Failure::Removed.fmt(f),
        }
    }
}

impl std::error::Error for Error {}
