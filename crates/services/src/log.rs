//! Defines log lines. The services create them, and the host process writes them.

use std::panic::Location;

/// The severity of a log line.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Level {
    /// Normal operation.
    Info,
    /// May need attention.
    Warning,
    /// Something failed.
    Error,
}

/// A structured log line.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LogLine {
    /// The severity.
    pub level: Level,
    /// A constant description of the event.
    pub message: &'static str,
    /// Details, as name-value pairs.
    pub fields: Vec<(&'static str, String)>,
    /// The source location that created the line.
    pub at: &'static Location<'static>,
}

impl LogLine {
    /// Creates a line without fields.
    #[track_caller]
    pub fn new(level: Level, message: &'static str) -> Self {
        LogLine { level, message, fields: Vec::new(), at: Location::caller() }
    }

    /// Adds a field.
    pub fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.fields.push((name, value.to_string()));
        self
    }
}
