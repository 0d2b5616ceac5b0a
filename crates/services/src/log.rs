//! Defines log lines. The services create them, and the host process writes them.

use std::panic::Location;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Level {
    Info,
    Warning,
    Error,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LogLine {
    pub level: Level,
    pub message: &'static str,
    /// Details, as name-value pairs.
    pub fields: Vec<(&'static str, String)>,
    /// The source location that created the line.
    pub at: &'static Location<'static>,
}

impl LogLine {
    #[track_caller]
    pub fn new(level: Level, message: &'static str) -> Self {
        LogLine { level, message, fields: Vec::new(), at: Location::caller() }
    }

    pub fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.fields.push((name, value.to_string()));
        self
    }
}
