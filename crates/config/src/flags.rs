//! Parses command-line flags and environment variables as Go's `flag` package and etcd do (F-1, F-2).
//!
//! A configuration file replaces both sources. This module checks each value against its type in [`table`];
//! [`Config`](crate::Config) validates the values together.

mod backup_url;
mod command_line;
mod environment;
mod file;
pub mod gates;
#[cfg(test)]
mod reference;
mod removed;
mod syntax;
pub mod table;
mod yaml;

use std::fmt::Write as _;

use cetera_formats::parse_unsigned_duration;
use cetera_formats::{MASK as REDACTED, Unit, check_url_passwords, escape, message, redact_value};

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Kind {
    Text,
    /// A boolean. On the command line, a value requires `=`.
    Bool,
    /// A signed 64-bit integer.
    Int,
    /// An unsigned 64-bit integer.
    Uint,
    /// A duration. As in etcd, a negative one is zero, and a number in the configuration file counts nanoseconds.
    Duration,
    /// A duration that needs a unit, and cannot be negative.
    Period,
    /// A number of bytes with an optional unit, or `auto`.
    Size,
    /// Comma-separated URLs.
    Urls,
    /// Comma-separated strings.
    List,
    /// One of the given strings. If `off` is among them, a boolean is also valid.
    Choice(&'static [&'static str]),
    /// A zap log level, case-insensitive.
    Level,
}

/// How Cetera treats a flag.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Effect {
    Active,
    /// Has no effect. A non-default value logs a warning.
    NoEffect,
    /// Accepted silently, because it tunes a mechanism that Cetera does not have.
    Unused,
    /// An obsolete flag, ignored with a warning.
    Ignored,
}

#[derive(Debug)]
pub struct Flag {
    /// The name, without leading dashes.
    pub name: &'static str,
    pub kind: Kind,
    /// The default, in canonical form.
    pub default: &'static str,
    pub effect: Effect,
    /// A one-line description for `--help-all`.
    pub help: &'static str,
    /// The meaning of a bare number, if the flag also takes a size or a duration.
    pub unit: Option<Unit>,
}

/// Returns the value of the flag `name` for display, with secrets redacted and control characters escaped.
pub fn shown(name: &str, text: &str) -> String {
    escape(&match (name, text.split_once(':')) {
        ("discovery-password", _) if !text.is_empty() => REDACTED.to_owned(),
        ("discovery-user", Some((user, _))) => format!("{user}:{REDACTED}"),
        _ if matches!(name, "backup-url" | "restore-url") || text.starts_with("s3://") => {
            redact_value(&backup_url::shown(text))
        }
        _ => redact_value(text),
    })
}

/// Returns the command line with every flag value passed through [`shown`].
pub fn shown_arguments(arguments: impl Iterator<Item = String>) -> Vec<String> {
    let mut previous = String::new();
    let show = |argument: String| {
        let flag = std::mem::replace(&mut previous, argument.clone());
        // The argument is either the value of the preceding flag or `--name=value`.
        let argument = shown(flag.trim_start_matches('-'), &argument);
        match argument.split_once('=') {
            Some((name, value)) if name.starts_with('-') => {
                format!("{name}={}", shown(name.trim_start_matches('-'), value))
            }
            _ => argument,
        }
    };
    arguments.map(show).collect()
}

/// The values of all flags, in canonical form.
#[derive(Clone, Debug)]
pub struct Values {
    values: Vec<Value>,
}

#[derive(Clone, Debug)]
struct Value {
    flag: &'static Flag,
    text: String,
    /// The items of a list in the configuration file, which may contain commas.
    items: Option<Vec<String>>,
    origin: Origin,
}

/// The source of a value.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Origin {
    Default,
    CommandLine,
    Environment,
    File,
}

/// A reason to exit instead of starting the server.
#[derive(Debug, Eq, PartialEq)]
pub enum Stop {
    Help,
    HelpAll,
    Version,
    /// An unknown flag or malformed value. The program prints this line and the usage, and exits with 2.
    Usage(String),
    /// Any other error. The program exits with 1.
    Failure(String),
}

impl Stop {
    /// Redacts and escapes the error, which may repeat a value.
    pub(crate) fn printable(self) -> Stop {
        match self {
            Stop::Usage(error) => Stop::Usage(message(&error)),
            Stop::Failure(error) => Stop::Failure(message(&error)),
            other => other,
        }
    }
}

/// A message to log once the logger is configured.
#[derive(Debug, Eq, PartialEq)]
pub enum Note {
    /// An environment variable and the value that was read from it.
    Used(String, String),
    /// An environment variable that was not applied, as `NAME=` followed by a mask unless it is empty.
    Unrecognized(String),
    /// An environment variable that its flag overrides.
    Shadowed(String),
    /// The value of `ETCD_VERSION`, which does not set a flag.
    Version(String),
    /// An obsolete flag.
    Ignored(&'static str),
    /// A flag that has no effect, and its non-default value.
    NoEffect(&'static str, String),
    /// A flag that applies only if the member has a peer certificate or CA.
    NeedsPeerTls(&'static str),
    /// A removed flag and the replacement that was applied.
    Renamed(&'static str, String),
    /// The path of the configuration file.
    FromFile(String),
    /// A flag that the configuration file overrides.
    OverriddenByFile(&'static str),
    /// An unknown key in the configuration file.
    UnknownKey(String),
    /// A key that the configuration file sets more than once.
    DuplicateKey(String),
    /// A key that etcd ignores at the top level of the configuration file, but that was applied.
    FlagAsKey(String),
    /// A string key and its redacted value, which YAML would read as a number or a boolean.
    Unquoted(String, String),
    /// The configuration file has content after its first YAML document.
    LaterDocuments,
    /// A flag that was given a malformed value, and a description of the valid ones, which etcd's error lacks.
    Expected(&'static str, &'static str),
    /// An ignored variable that would disable a TLS check with a spelling such as `yes`.
    NeedsTrue(String),
}

impl Values {
    pub fn defaults() -> Values {
        let all = table::SECTIONS.iter().flat_map(|section| section.flags).chain(table::LEGACY);
        Values {
            values: all
                .map(|flag| Value { flag, text: flag.default.to_string(), items: None, origin: Origin::Default })
                .collect(),
        }
    }

    fn slot(&mut self, name: &str) -> Option<&mut Value> {
        self.values.iter_mut().find(|value| value.flag.name == name)
    }

    fn target(&self, name: &str) -> Option<Target> {
        match self.values.iter().find(|value| value.flag.name == name) {
            Some(value) => Some(Target::Flag(value.flag)),
            None => removed::find(name).map(Target::Removed),
        }
    }

    /// Parses `text` and stores it in `target`.
    fn apply(&mut self, target: Target, text: &str, origin: Origin, notes: &mut Vec<Note>) -> Result<(), String> {
        if let Target::Flag(flag) = target
            && (flag.kind == Kind::Urls || matches!(flag.name, "initial-cluster" | "discovery-endpoints"))
        {
            check_url_passwords(text)?;
        }
        match target {
            Target::Flag(flag) if flag.effect == Effect::Ignored => notes.push(Note::Ignored(flag.name)),
            // As in etcd, an empty URL list keeps the previous value, and feature gates accumulate.
            Target::Flag(flag) if flag.kind == Kind::Urls && text.is_empty() => {
                self.set(flag.name, self.text(flag.name).to_owned(), origin);
            }
            Target::Flag(flag) if flag.name == "feature-gates" => {
                self.set(flag.name, gates::join(self.text(flag.name), text), origin);
            }
            Target::Flag(flag) if flag.name == "log-format" && text.is_empty() => {}
            Target::Flag(flag) => {
                let explain = |_: &String| notes.extend(flag.expected().map(|it| Note::Expected(flag.name, it)));
                self.set(flag.name, flag.canonical(text).inspect_err(explain)?, origin);
            }
            Target::Removed(removed) => {
                let new = removed.apply(self, text, origin)?;
                notes.push(new.map_or(Note::Ignored(removed.name), |new| Note::Renamed(removed.name, new)));
            }
        }
        Ok(())
    }

    fn set(&mut self, name: &str, text: String, origin: Origin) {
        let slot = self.slot(name).expect("the flag is defined in the table");
        (slot.text, slot.items, slot.origin) = (text, None, origin);
    }

    fn value(&self, name: &str) -> &Value {
        self.values.iter().find(|value| value.flag.name == name).expect("the flag is defined in the table")
    }

    pub fn text(&self, name: &str) -> &str {
        &self.value(name).text
    }

    pub fn is_set(&self, name: &str) -> bool {
        self.origin(name) != Origin::Default
    }

    /// Returns whether the flag has its default value, even if it was set explicitly.
    pub(crate) fn is_default(&self, name: &str) -> bool {
        let value = self.value(name);
        value.text == value.flag.default
    }

    pub fn origin(&self, name: &str) -> Origin {
        self.value(name).origin
    }

    pub fn bool(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Returns the value of a numeric flag, or `None` if it does not fit in `N`.
    pub fn number<N: std::str::FromStr>(&self, name: &str) -> Option<N> {
        self.text(name).parse().ok()
    }

    pub fn duration(&self, name: &str) -> std::time::Duration {
        parse_unsigned_duration(self.text(name)).unwrap_or_default()
    }

    pub fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Value { items: Some(items), .. } => items.clone(),
            Value { text, .. } if text.is_empty() => Vec::new(),
            Value { text, .. } => text.split(',').map(str::to_string).collect(),
        }
    }

    /// Returns all flags and their values, in table order.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Flag, &str)> {
        self.values.iter().map(|value| (value.flag, value.text.as_str()))
    }

    /// Validates `--feature-gates`, and adds a note for each changed flag that has no effect.
    pub fn check_effects(&self, notes: &mut Vec<Note>) -> Result<(), Stop> {
        gates::check(self.text("feature-gates")).map_err(Stop::Failure)?;
        let changed = self.values.iter().filter(|value| value.text != value.flag.default);
        let ineffective = changed.filter(|value| value.flag.effect == Effect::NoEffect);
        notes.extend(ineffective.map(|value| Note::NoEffect(value.flag.name, value.text.clone())));
        if !matches!(self.text("metrics"), "" | "basic" | "extensive") {
            notes.push(Note::NoEffect("metrics", self.text("metrics").to_owned()));
        }
        Ok(())
    }
}

#[derive(Copy, Clone)]
enum Target {
    Flag(&'static Flag),
    Removed(&'static removed::RemovedFlag),
}

impl Target {
    fn is_ignored(self) -> bool {
        matches!(self, Target::Flag(flag) if flag.effect == Effect::Ignored)
    }

    fn kind(self) -> Kind {
        match self {
            Target::Flag(flag) => flag.kind,
            Target::Removed(removed) => removed.kind(),
        }
    }
}

/// The text that follows a usage error.
pub const USAGE: &str = "Usage:

  etcd [flags]
    Start a server.

  etcd --version
    Show the version.
";

pub fn help() -> String {
    let mut out = String::new();
    for section in table::SECTIONS {
        let _ = write!(out, "\n{}:\n", section.title);
        for flag in section.flags {
            let state = match flag.effect {
                Effect::NoEffect => " (no effect)",
                Effect::Active | Effect::Unused | Effect::Ignored => "",
            };
            let _ = write!(out, "  --{} '{}'\n    {}{state}\n", flag.name, flag.default, flag.help);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    fn parse(arguments: &[&str]) -> Result<Values, Stop> {
        let mut values = Values::defaults();
        let arguments: Vec<OsString> = arguments.iter().map(OsString::from).collect();
        values.parse(&arguments, &mut Vec::new()).map(|()| values)
    }

    #[test]
    fn all_113_etcd_flags_and_ours_have_canonical_defaults() {
        let flags: Vec<&Flag> = table::SECTIONS.iter().flat_map(|section| section.flags).collect();
        let own = table::SECTIONS.iter().find(|section| section.title == table::CETERA_ONLY).expect("there").flags;
        assert_eq!((flags.len() - own.len(), own.len()), (113, 27));
        for flag in &flags {
            let canonical = syntax::canonical(flag.kind, flag.default);
            assert_eq!(canonical.as_deref(), Ok(flag.default), "{}", flag.name);
            assert_eq!(flags.iter().filter(|other| other.name == flag.name).count(), 1, "{}", flag.name);
        }
        assert_eq!(table::LEGACY.len(), 15);
    }

    #[test]
    fn go_syntax() {
        let values =
            parse(&["-name", "a", "--data-dir=/d", "--pre-vote", "--memory-mlock=T", "--snapshot=9"]).expect("valid");
        assert_eq!((values.text("name"), values.text("data-dir")), ("a", "/d"));
        assert!(values.bool("pre-vote") && values.bool("memory-mlock") && values.is_set("pre-vote"));
        let values = parse(&["--grpc-keepalive-min-time", "90s", "--"]).expect("valid");
        assert_eq!(values.text("grpc-keepalive-min-time"), "1m30s");
        for (arguments, stop) in [
            (&["--nope"][..], Stop::Usage("flag provided but not defined: -nope".into())),
            (&["---x"], Stop::Usage("bad flag syntax: ---x".into())),
            (&["--name"], Stop::Usage("flag needs an argument: -name".into())),
            (
                &["--heartbeat-interval=abc"],
                Stop::Usage("invalid value \"abc\" for flag -heartbeat-interval: parse error".into()),
            ),
            (&["--pre-vote=x"], Stop::Usage("invalid boolean value \"x\" for -pre-vote: parse error".into())),
            (&["foo"], Stop::Failure("\"foo\" is not a valid flag".into())),
            (&["--pre-vote", "false"], Stop::Failure("\"false\" is not a valid flag".into())),
            (&["--help"], Stop::Help),
            (&["--help-all"], Stop::HelpAll),
        ] {
            assert_eq!(parse(arguments).expect_err("must stop"), stop, "{arguments:?}");
        }
    }

    #[test]
    fn zap_log_levels_are_parsed_in_any_case() {
        for (text, level) in
            [("INFO", "info"), ("warning", "warn"), ("Warn", "warn"), ("", "info"), ("DPANIC", "dpanic")]
        {
            let values = parse(&[&format!("--log-level={text}")]).expect("valid");
            assert_eq!(values.text("log-level"), level, "{text}");
            assert!(cetera_log::Level::parse(level).is_some());
        }
        assert!(parse(&["--log-level=loud"]).is_err());
        let mut values = Values::defaults();
        let variable = [("ETCD_LOG_LEVEL".to_string(), "WARNING".to_string())];
        values.parse_environment(variable.into_iter(), &mut Vec::new()).expect("valid");
        assert_eq!(values.text("log-level"), "warn");
    }

    #[test]
    fn environment_fills_gaps_and_never_shadows() {
        let mut values = parse(&["--name=a"]).expect("valid");
        let mut notes = Vec::new();
        let pair = |name: &str, text: &str| (name.to_string(), text.to_string());
        values
            .parse_environment(
                [pair("ETCD_DATA_DIR", "/d"), pair("ETCD_ODD", "1"), pair("HOME", "/")].into_iter(),
                &mut notes,
            )
            .expect("valid");
        assert_eq!(values.text("data-dir"), "/d");
        let unrecognized = Note::Unrecognized("ETCD_ODD=********".into());
        assert_eq!(notes, [Note::Used("ETCD_DATA_DIR".into(), "/d".into()), unrecognized]);
        notes.clear();
        values.parse_environment([pair("ETCD_NAME", "b")].into_iter(), &mut notes).expect("the flag counts");
        assert_eq!((values.text("name"), &notes[..]), ("a", &[Note::Shadowed("ETCD_NAME".into())][..]));
        let stop = values.parse_environment([pair("ETCD_HEARTBEAT_INTERVAL", "abc")].into_iter(), &mut notes);
        let text = "invalid value \"abc\" for ETCD_HEARTBEAT_INTERVAL: parse error";
        assert_eq!(stop, Err(Stop::Failure(text.into())));
    }

    #[test]
    fn flags_without_effect_produce_a_note() {
        let mut notes = Vec::new();
        let values = parse(&["--auth-token=simple", "--wal-dir=", "--enable-pprof"]).expect("valid");
        values.check_effects(&mut notes).expect("defaults are fine");
        assert_eq!(notes, [Note::NoEffect("enable-pprof", "true".into())]);
    }
}
