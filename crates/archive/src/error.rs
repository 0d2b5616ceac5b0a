//! Defines the errors of reading and writing an archive.

use std::fmt;

use crate::store::StoreError;

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Store(StoreError),
    /// The object at `path` is damaged, or does not belong where it was found.
    #[error("{path} is corrupt: {cause}")]
    Corrupt { path: String, cause: String },
    /// The object at `path` is intact, but another timeline wrote it under the same number.
    #[error("{path} belongs to another cluster or timeline")]
    Foreign { path: String },
    /// Two intact objects of one timeline come from logs that have diverged.
    #[error(
        "{one} and {other} come from different logs, so two clusters have used this URL; to restore a point after they \
         diverged, copy the archive and delete the other cluster's objects from the copy"
    )]
    Forked { one: String, other: String },
    /// The object at `path` cannot be decrypted with the given keys.
    #[error("cannot decrypt {path}: {cause}")]
    Key { path: String, cause: String },
    /// The temporary files of a restore cannot be used.
    #[error("{}", self.explain(Flags::COMMAND))]
    Scratch(String),
    /// `cause` prevents restoring `target`. `nearest` describes the points that can be restored.
    #[error("{}", self.explain(Flags::COMMAND))]
    Unrestorable { target: String, cause: Box<Error>, nearest: String },
    /// Any other failure, as a complete message.
    #[error("{0}")]
    Other(String),
}

/// The flags that a program offers to fix an error.
#[derive(Copy, Clone, Debug)]
pub struct Flags {
    pub key_file: &'static str,
    pub temp_dir: Option<&'static str>,
}

impl Flags {
    /// The flags of `cetera backup`.
    pub const COMMAND: Flags = Flags { key_file: "--key-file", temp_dir: Some("--temp-dir") };
}

impl Error {
    /// Describes the error, with the flag that fixes it if there is one.
    pub fn explain(&self, flags: Flags) -> String {
        match self {
            Self::Key { .. } => format!("{self} in {}", flags.key_file),
            Self::Scratch(cause) => {
                let alternative = flags.temp_dir.map(|flag| format!(" or set {flag}")).unwrap_or_default();
                format!("cannot use the temporary files: {cause}; free some space{alternative}")
            }
            Self::Unrestorable { target, cause, nearest } => {
                format!("cannot restore {target}: {}; {nearest}", cause.explain(flags))
            }
            _ => self.to_string(),
        }
    }

    /// Returns whether [`Error::explain`] says how to fix the cause.
    pub fn has_advice(&self) -> bool {
        match self {
            Self::Unrestorable { cause, .. } => cause.has_advice(),
            _ => matches!(self, Self::Key { .. } | Self::Scratch(_)),
        }
    }

    pub fn corrupt(path: &str, cause: impl fmt::Display) -> Self {
        Self::Corrupt { path: path.to_owned(), cause: cause.to_string() }
    }

    pub fn other(message: impl fmt::Display) -> Self {
        Self::Other(message.to_string())
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
