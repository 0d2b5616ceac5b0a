//! Parses the command line as Go's `flag` package does (F-1).

use std::ffi::OsString;

use cetera_formats::{redact_flag, redact_value};

use super::{Kind, Note, Origin, REDACTED, Stop, Values, shown};

impl Values {
    /// Returns whether a flag without an inline value consumes the next argument, or `None` if there is no such flag.
    pub fn takes_value(&self, name: &str) -> Option<bool> {
        self.target(name).map(|target| !target.is_ignored() && target.kind() != Kind::Bool)
    }

    /// Parses the arguments that follow the program name.
    pub fn parse(&mut self, arguments: &[OsString], notes: &mut Vec<Note>) -> Result<(), Stop> {
        let mut rest = arguments.iter().map(|argument| argument.to_string_lossy().into_owned());
        let mut follows_login = false;
        while let Some(argument) = rest.next() {
            let Some(named) = argument.strip_prefix('-').filter(|named| !named.is_empty()) else {
                // It may be the rest of a password, as in `--discovery-user name password`.
                return Err(not_a_flag(if follows_login { REDACTED } else { &argument }));
            };
            let named = named.strip_prefix('-').unwrap_or(named);
            if named.is_empty() {
                // A bare `--` ends the flags, and positional arguments are not allowed.
                return match rest.next() {
                    Some(positional) => Err(not_a_flag(&positional)),
                    None => Ok(()),
                };
            }
            if named.starts_with('-') || named.starts_with('=') {
                return Err(Stop::Usage(format!("bad flag syntax: {}", redact_flag(&argument))));
            }
            let (name, inline) = match named.split_once('=') {
                Some((name, value)) => (name, Some(value.to_string())),
                None => (named, None),
            };
            let Some(target) = self.target(name) else {
                return Err(match name {
                    "h" | "help" => Stop::Help,
                    "help-all" => Stop::HelpAll,
                    _ => Stop::Usage(format!("flag provided but not defined: -{}", redact_flag(name))),
                });
            };
            follows_login = matches!(name, "discovery-user" | "discovery-password");
            let is_ignored = target.is_ignored();
            let text = match inline {
                Some(text) => text,
                None if is_ignored => String::new(),
                None if target.kind() == Kind::Bool => "true".to_string(),
                None => rest.next().ok_or_else(|| Stop::Usage(format!("flag needs an argument: -{name}")))?,
            };
            self.apply(target, &text, Origin::CommandLine, notes).map_err(|reason| {
                let text = redact_value(&text);
                Stop::Usage(match target.kind() {
                    Kind::Bool => format!("invalid boolean value {text:?} for -{name}: {reason}"),
                    _ => format!("invalid value {text:?} for flag -{name}: {reason}"),
                })
            })?;
        }
        Ok(())
    }
}

fn not_a_flag(argument: &str) -> Stop {
    Stop::Failure(format!("{:?} is not a valid flag", shown("", argument)))
}
