//! Defines the errors of reading and writing an archive.

use std::fmt;

use crate::store::StoreError;

#[derive(Debug)]
pub enum Error {
    Store(StoreError),
    /// The object at `path` is damaged, or does not belong where it was found.
    Corrupt {
        path: String,
        cause: String,
    },
    /// The object at `path` cannot be decrypted with the given keys.
    Key {
        path: String,
        cause: String,
    },
    /// Any other failure, as a complete message.
    Other(String),
}

impl Error {
    pub fn corrupt(path: &str, cause: impl fmt::Display) -> Self {
        Self::Corrupt { path: path.to_owned(), cause: cause.to_string() }
    }

    pub fn other(message: impl fmt::Display) -> Self {
        Self::Other(message.to_string())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Store(error) => error.fmt(f),
            Self::Corrupt { path, cause } => write!(f, "{path} is corrupt: {cause}"),
            Self::Key { path, cause } => write!(f, "cannot decrypt {path}: {cause}"),
            Self::Other(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for Error {}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
