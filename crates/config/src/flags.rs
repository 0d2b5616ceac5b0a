//! Command-line flags and environment variables by the rules of Go's `flag` package and of etcd (F-1, F-2).
//!
//! Values come from the command line, from the environment, or from a configuration file that replaces both. Reading them
//! needs names, kinds and defaults ([`table`]); what the values mean together is `config`'s business.

mod command_line;
mod earlier;
mod environment;
mod file;
pub mod gates;
mod shape;
pub mod table;

use std::fmt::Write as _;

use cetera_etcd::raw::redact_keys;
pub use cetera_go::{format_duration as go_duration, parse_unsigned_duration as parse_duration};

/// What a value must look like.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Kind {
    /// Anything.
    Text,
    /// `true` or `false` in Go's spellings; needs `=` on the command line.
    Bool,
    /// Signed 64 bit.
    Int,
    /// Unsigned 64 bit.
    Uint,
    /// Go's notation.
    Duration,
    /// Comma-separated URLs.
    Urls,
    /// Comma-separated words.
    List,
    /// One of these.
    Choice(&'static [&'static str]),
    /// A level of the log by zap's names, in small letters or capitals.
    Level,
}

/// What a flag does in this version.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Effect {
    /// What it says.
    Works,
    /// Accepted; a value other than the default is noted in the log as having no effect.
    Idle,
    /// Accepted in silence: it tunes a mechanism that does not exist here or belongs to a flag that is off.
    Inherent,
    /// A name of long ago, ignored with a warning.
    Ignored,
}

/// One flag.
#[derive(Debug)]
pub struct Flag {
    /// Name without dashes.
    pub name: &'static str,
    /// Shape of its value.
    pub kind: Kind,
    /// Default in canonical form.
    pub default: &'static str,
    /// What it does here.
    pub effect: Effect,
    /// One line for `--help`.
    pub help: &'static str,
}

/// What stands for a password.
const HIDDEN: &str = "********";

/// A value as it may be seen by others: in a log, or on a screen. `name` is the flag's.
pub fn shown(name: &str, text: &str) -> String {
    match (name, text.split_once(':')) {
        ("discovery-password", _) if !text.is_empty() => HIDDEN.to_owned(),
        ("discovery-user", Some((user, _))) => format!("{user}:{HIDDEN}"),
        _ => redact_keys(text).into_owned(),
    }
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
    origin: Origin,
}

/// Where a value comes from.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Origin {
    /// Nobody gave one.
    Default,
    /// The command line.
    CommandLine,
    /// An `ETCD_*` variable.
    Environment,
    /// The configuration file.
    File,
}

/// What stops the program before it starts.
#[derive(Debug, Eq, PartialEq)]
pub enum Stop {
    /// `--help`.
    Help,
    /// `--version`.
    Version,
    /// A flag is unknown or its value malformed: this line, then the usage, on stderr, exit 2.
    Usage(String),
    /// Anything else: exit 1.
    Failure(String),
}

/// Something to be logged once the log is set up.
#[derive(Debug, Eq, PartialEq)]
pub enum Note {
    /// This environment variable gave this flag its value.
    Used(String, String),
    /// This environment variable means nothing.
    Unrecognized(String),
    /// This environment variable does not count, because its flag was given.
    Shadowed(String),
    /// `ETCD_VERSION` is set, which cannot set a flag.
    Version(String),
    /// This old flag was given.
    Ignored(&'static str),
    /// This flag differs from its default and has no effect.
    NoEffect(&'static str, String),
    /// This name of an earlier release was taken for this one.
    Renamed(&'static str, String),
    /// The configuration file counts, and nothing else.
    FromFile(String),
    /// This flag or variable does not count beside a configuration file.
    BesideFile(&'static str),
    /// This key of the configuration file means nothing.
    UnknownKey(String),
}

impl Values {
    /// All defaults.
    pub fn defaults() -> Values {
        let all = table::SECTIONS.iter().flat_map(|section| section.flags).chain(table::LEGACY);
        Values {
            values: all.map(|flag| Value { flag, text: flag.default.to_string(), origin: Origin::Default }).collect(),
        }
    }

    fn slot(&mut self, name: &str) -> Option<&mut Value> {
        self.values.iter_mut().find(|value| value.flag.name == name)
    }

    /// What can be given by `name`: a flag, or what took the place of one of an earlier release.
    fn target(&self, name: &str) -> Option<Target> {
        match self.values.iter().find(|value| value.flag.name == name) {
            Some(value) => Some(Target::Flag(value.flag)),
            None => earlier::find(name).map(Target::Earlier),
        }
    }

    /// Takes a value for what [`Values::target`] found.
    fn take(&mut self, target: Target, text: &str, origin: Origin, notes: &mut Vec<Note>) -> Result<(), String> {
        match target {
            Target::Flag(flag) if flag.effect == Effect::Ignored => notes.push(Note::Ignored(flag.name)),
            Target::Flag(flag) => self.set(flag.name, shape::canonical(flag.kind, text)?, origin),
            Target::Earlier(earlier) => {
                let now = earlier.take(self, text, origin)?;
                notes.push(now.map_or(Note::Ignored(earlier.name), |now| Note::Renamed(earlier.name, now)));
            }
        }
        Ok(())
    }

    fn set(&mut self, name: &str, text: String, origin: Origin) {
        let slot = self.slot(name).expect("only names of the table get here");
        (slot.text, slot.origin) = (text, origin);
    }

    fn value(&self, name: &str) -> &Value {
        self.values.iter().find(|value| value.flag.name == name).expect("the program asks only for flags of its table")
    }

    /// The value of a flag in canonical form.
    pub fn text(&self, name: &str) -> &str {
        &self.value(name).text
    }

    /// Whether the flag was given, in whatever way.
    pub fn is_set(&self, name: &str) -> bool {
        self.origin(name) != Origin::Default
    }

    /// Where the value of a flag comes from.
    pub fn origin(&self, name: &str) -> Origin {
        self.value(name).origin
    }

    /// A boolean flag.
    pub fn bool(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// A numeric flag; its shape was checked when it was set.
    pub fn number<N: std::str::FromStr>(&self, name: &str) -> Option<N> {
        self.text(name).parse().ok()
    }

    /// A duration flag.
    pub fn duration(&self, name: &str) -> std::time::Duration {
        parse_duration(self.text(name)).unwrap_or_default()
    }

    /// A list flag; empty for an empty value.
    pub fn list(&self, name: &str) -> Vec<String> {
        let text = self.text(name);
        if text.is_empty() { Vec::new() } else { text.split(',').map(str::to_string).collect() }
    }

    /// All flags with their values, in table order, for the start-up line.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Flag, &str)> {
        self.values.iter().map(|value| (value.flag, value.text.as_str()))
    }

    /// Notes what has no effect.
    ///
    /// # Errors
    /// A feature gate is not one.
    pub fn check_effects(&self, notes: &mut Vec<Note>) -> Result<(), Stop> {
        gates::check(self.text("feature-gates")).map_err(Stop::Failure)?;
        let changed = self.values.iter().filter(|value| value.text != value.flag.default);
        let idle = changed.filter(|value| value.flag.effect == Effect::Idle);
        notes.extend(idle.map(|value| Note::NoEffect(value.flag.name, value.text.clone())));
        Ok(())
    }
}

/// What a name on the command line or elsewhere stands for.
#[derive(Copy, Clone)]
enum Target {
    Flag(&'static Flag),
    Earlier(&'static earlier::Earlier),
}

impl Target {
    /// Whether it is taken without a look at its value.
    fn is_ignored(self) -> bool {
        matches!(self, Target::Flag(flag) if flag.effect == Effect::Ignored)
    }

    fn kind(self) -> Kind {
        match self {
            Target::Flag(flag) => flag.kind,
            Target::Earlier(earlier) => earlier.kind(),
        }
    }
}

/// What a usage error prints.
pub const USAGE: &str = "Usage:

  etcd [flags]
    Start a server.

  etcd --version
    Show the version.

  etcd -h | --help
    Show all flags.
";

/// What `--help` prints.
pub fn help() -> String {
    let mut out = String::new();
    for section in table::SECTIONS {
        let _ = write!(out, "\n{}:\n", section.title);
        for flag in section.flags {
            let state = match flag.effect {
                Effect::Idle => " (no effect)",
                Effect::Works | Effect::Inherent | Effect::Ignored => "",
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
    fn there_are_etcds_113_flags_and_ours_with_canonical_defaults() {
        let flags: Vec<&Flag> = table::SECTIONS.iter().flat_map(|section| section.flags).collect();
        let ours = table::SECTIONS.iter().find(|section| section.title == table::OURS).expect("there").flags;
        assert_eq!((flags.len() - ours.len(), ours.len()), (113, 6));
        for flag in &flags {
            let shaped = shape::canonical(flag.kind, flag.default);
            assert_eq!(shaped.as_deref(), Ok(flag.default), "{}", flag.name);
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
        ] {
            assert_eq!(parse(arguments).expect_err("must stop"), stop, "{arguments:?}");
        }
    }

    #[test]
    fn levels_are_zaps_in_any_case() {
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
        assert_eq!(notes, [Note::Used("ETCD_DATA_DIR".into(), "/d".into()), Note::Unrecognized("ETCD_ODD=1".into())]);
        notes.clear();
        values.parse_environment([pair("ETCD_NAME", "b")].into_iter(), &mut notes).expect("the flag counts");
        assert_eq!((values.text("name"), &notes[..]), ("a", &[Note::Shadowed("ETCD_NAME".into())][..]));
        let stop = values.parse_environment([pair("ETCD_HEARTBEAT_INTERVAL", "abc")].into_iter(), &mut notes);
        let text = "invalid value \"abc\" for ETCD_HEARTBEAT_INTERVAL: parse error";
        assert_eq!(stop, Err(Stop::Failure(text.into())));
    }

    #[test]
    fn what_has_no_effect_is_noted() {
        let mut notes = Vec::new();
        let values = parse(&["--auth-token=simple", "--wal-dir=", "--enable-pprof"]).expect("valid");
        values.check_effects(&mut notes).expect("defaults are fine");
        assert_eq!(notes, [Note::NoEffect("enable-pprof", "true".into())]);
    }
}
