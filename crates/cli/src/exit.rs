//! How a command ends that does not end well (contract T-4, T-5).

use std::error::Error;
use std::fmt::Display;
use std::io;

/// An exit code, and what stderr says after `Error: `.
#[derive(Debug, Eq, PartialEq)]
pub struct Exit {
    /// Of the process.
    pub code: i32,
    /// None: all is said.
    pub text: Option<String>,
}

/// What has no code of its own.
pub const ERROR: i32 = 1;
/// No way to the cluster.
pub const BAD_CONNECTION: i32 = 2;
/// For `txn` and `watch`.
pub const INVALID_INPUT: i32 = 3;
/// A valid flag with an unsupported value.
pub const BAD_FEATURE: i32 = 4;
/// A connection, or a signal, ended it.
pub const INTERRUPTED: i32 = 5;
/// Wrong arguments.
pub const BAD_ARGS: i32 = 128;
/// What a shell shows of a program that was ended by SIGPIPE.
pub const READER_GONE: i32 = 141;

impl Exit {
    /// With this code and text.
    pub fn new(code: i32, text: impl Display) -> Exit {
        Exit { code, text: Some(text.to_string()) }
    }

    /// With [`ERROR`].
    pub fn error(text: impl Display) -> Exit {
        Exit::new(ERROR, text)
    }

    /// With [`BAD_ARGS`].
    pub fn bad_args(text: impl Display) -> Exit {
        Exit::new(BAD_ARGS, text)
    }

    /// All is said already.
    pub fn silent(code: i32) -> Exit {
        Exit { code, text: None }
    }
}

/// Converts any error to [`ERROR`], except that a broken pipe exits silently with [`READER_GONE`].
impl<E: Error + 'static> From<E> for Exit {
    fn from(error: E) -> Exit {
        match (&error as &dyn Error).downcast_ref().map(io::Error::kind) {
            // The reader of the output, such as `head`, has exited.
            Some(io::ErrorKind::BrokenPipe) => Exit::silent(READER_GONE),
            _ => Exit::error(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_broken_pipe_is_silent() {
        assert_eq!(Exit::from(io::Error::from(io::ErrorKind::BrokenPipe)), Exit::silent(READER_GONE));
        assert_eq!(Exit::from(io::Error::other("failed")), Exit::error("failed"));
        assert_eq!(Exit::from(std::fmt::Error), Exit::error(std::fmt::Error));
    }
}
