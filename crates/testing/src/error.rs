//! Defines the error type.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::{fmt, io};

/// An error from starting a server. Its message is a single line.
///
/// If the port cannot be reserved or the directory's path cannot be resolved, its
/// [`source`](std::error::Error::source) is the [`io::Error`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Error(String, Option<Source>);

/// An error from the OS, which is never modified.
#[derive(Clone, Debug)]
struct Source(Arc<AssertUnwindSafe<io::Error>>);

impl PartialEq for Source {
    fn eq(&self, other: &Source) -> bool {
        self.0.kind() == other.0.kind()
    }
}

impl Eq for Source {}

impl Error {
    pub(crate) fn new(message: impl fmt::Display) -> Error {
        Error(message.to_string().trim_end().replace('\n', "; "), None)
    }

    pub(crate) fn io(subject: &str, source: io::Error) -> Error {
        Error(format!("{subject}: {source}"), Some(Source(Arc::new(AssertUnwindSafe(source)))))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        let Source(source) = self.1.as_ref()?;
        Some(&source.0)
    }
}
