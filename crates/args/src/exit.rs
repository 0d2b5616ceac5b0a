//! Defines the exit codes of failed commands (contract T-4, T-5).

use std::error::Error;
use std::fmt::Display;
use std::io;

#[derive(Debug, Eq, PartialEq)]
pub struct Exit {
    pub code: i32,
    /// The text printed after `Error: `, or `None` to print nothing.
    pub text: Option<String>,
}

pub const ERROR: i32 = 1;
/// The cluster is unreachable.
pub const BAD_CONNECTION: i32 = 2;
pub const INVALID_INPUT: i32 = 3;
/// A valid flag with an unsupported value.
pub const BAD_FEATURE: i32 = 4;
/// A lost connection or a signal interrupted the command.
pub const INTERRUPTED: i32 = 5;
pub const BAD_ARGS: i32 = 128;
/// The code that a shell reports for SIGPIPE.
pub const READER_GONE: i32 = 141;

impl Exit {
    pub fn new(code: i32, text: impl Display) -> Exit {
        Exit { code, text: Some(text.to_string()) }
    }

    pub fn error(text: impl Display) -> Exit {
        Exit::new(ERROR, text)
    }

    pub fn bad_args(text: impl Display) -> Exit {
        Exit::new(BAD_ARGS, text)
    }

    pub fn silent(code: i32) -> Exit {
        Exit { code, text: None }
    }

    /// Adds a hint under the name `cetera`, unless the error has one.
    pub fn hint(self, hint: impl Display) -> Exit {
        match &self.text {
            Some(text) if crate::program::is_cetera() && !self.has_hint() => {
                Exit::new(self.code, format_args!("{text}\nHint: {hint}"))
            }
            _ => self,
        }
    }

    pub fn has_hint(&self) -> bool {
        self.text.as_ref().is_some_and(|text| text.contains("\nHint: "))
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
