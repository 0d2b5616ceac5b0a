//! Declares flags and stores their values.

use cetera_formats::{self as go, Unit};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Kind {
    /// No value, `=true` or `=false`.
    Bool,
    Int,
    Uint,
    Text,
    /// A comma-separated list. The flag may be repeated.
    Texts,
    Duration,
}

#[derive(Copy, Clone, Debug)]
pub struct Flag {
    /// The long name, without dashes.
    pub name: &'static str,
    /// The short form.
    pub letter: Option<char>,
    pub kind: Kind,
    /// The default, in command-line syntax.
    pub default: &'static str,
    /// The help text.
    pub usage: &'static str,
    /// The meaning of a bare number, if the flag also takes a size or a duration.
    pub unit: Option<Unit>,
}

impl Flag {
    const fn new(name: &'static str, kind: Kind, default: &'static str, usage: &'static str) -> Flag {
        Flag { name, letter: None, kind, default, usage, unit: None }
    }

    pub const fn bool(name: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Bool, "false", usage)
    }

    pub const fn int(name: &'static str, default: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Int, default, usage)
    }

    pub const fn uint(name: &'static str, default: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Uint, default, usage)
    }

    pub const fn text(name: &'static str, default: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Text, default, usage)
    }

    pub const fn texts(name: &'static str, default: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Texts, default, usage)
    }

    pub const fn duration(name: &'static str, default: &'static str, usage: &'static str) -> Flag {
        Flag::new(name, Kind::Duration, default, usage)
    }

    pub const fn default(mut self, default: &'static str) -> Flag {
        self.default = default;
        self
    }

    pub const fn letter(mut self, letter: char) -> Flag {
        self.letter = Some(letter);
        self
    }

    pub const fn bytes(self) -> Flag {
        Flag { unit: Some(Unit::Bytes), ..self }
    }

    pub const fn seconds(self) -> Flag {
        Flag { unit: Some(Unit::Seconds), ..self }
    }

    pub const fn years(self) -> Flag {
        Flag { unit: Some(Unit::Years), ..self }
    }

    /// Describes the valid values, unless any text is valid.
    pub fn expected(&self) -> Option<&'static str> {
        self.unit.map(Unit::syntax).or(match self.kind {
            Kind::Bool => Some(go::SWITCH_SYNTAX),
            Kind::Int => Some("an integer"),
            Kind::Uint => Some("a non-negative integer"),
            Kind::Duration => Some(go::DURATION_SYNTAX),
            Kind::Text | Kind::Texts => None,
        })
    }

    /// Validates a value, and converts a size or duration in a numeric flag to a number.
    fn canonical(&self, text: &str) -> Result<String, String> {
        // etcdctl ignores a variable such as `ETCDCTL_INSECURE_SKIP_TLS_VERIFY=yes`, so its syntax must not grow.
        let is_go = crate::warning::is_silent();
        let checked = match self.kind {
            Kind::Bool if is_go => go::parse_go_bool(text).map(drop),
            Kind::Bool => go::parse_bool(text).map(drop),
            Kind::Int => go::parse_int(text, 0).map(drop),
            Kind::Uint => go::parse_uint(text, 0).map(drop),
            Kind::Duration if is_go => go::parse_go_duration(text).map(drop),
            Kind::Duration => go::parse_duration(text).map(drop),
            Kind::Text | Kind::Texts => Ok(()),
        };
        let converted = || Some(self.unit.filter(|_| !is_go)?.count(text)?.to_string());
        checked.map(|()| text.to_owned()).or_else(|error| converted().ok_or(error))
    }
}

/// A command's flags and their values. The typed getters panic on an undeclared flag.
#[derive(Clone, Debug)]
pub struct Values {
    values: BTreeMap<&'static str, Value>,
}

#[derive(Clone, Debug)]
struct Value {
    flag: Flag,
    text: String,
    /// The original bytes, if `text` is a lossy conversion of them.
    raw: Option<Vec<u8>>,
    changed: bool,
}

impl Values {
    pub fn new<'f>(flags: impl IntoIterator<Item = &'f Flag>) -> Values {
        let value = |flag: &Flag| Value { flag: *flag, text: flag.default.to_string(), raw: None, changed: false };
        Values { values: flags.into_iter().map(|f| (f.name, value(f))).collect() }
    }

    /// Validates and sets a value.
    pub fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        let value = self.values.get_mut(name).expect("only flags that were found are set");
        let text = &value.flag.canonical(text)?;
        if value.flag.kind == Kind::Texts && value.changed && !value.text.is_empty() {
            value.text.push(',');
            value.text.push_str(text);
        } else {
            value.text.clone_from(text);
        }
        value.raw = None;
        value.changed = true;
        Ok(())
    }

    /// Records the original bytes of a value that was just set, if they are not valid UTF-8.
    pub(crate) fn keep_raw(&mut self, name: &str, raw: &[u8]) {
        if let (Some(value), Err(_)) = (self.values.get_mut(name), str::from_utf8(raw)) {
            value.raw = Some(raw.to_vec());
        }
    }

    /// Lists the flags, sorted by name.
    pub fn all(&self) -> impl Iterator<Item = &Flag> {
        self.values.values().map(|value| &value.flag)
    }

    pub fn find(&self, name: &str) -> Option<&Flag> {
        self.values.get(name).map(|v| &v.flag)
    }

    pub(crate) fn find_letter(&self, letter: char) -> Option<&Flag> {
        self.values.values().map(|v| &v.flag).find(|f| f.letter == Some(letter))
    }

    pub fn changed(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|v| v.changed)
    }

    pub fn text(&self, name: &str) -> &str {
        &self.values.get(name).unwrap_or_else(|| panic!("flag {name} is declared")).text
    }

    /// Returns the value of a long flag as a path. Unlike [`Values::text`], this preserves bytes that are not UTF-8.
    pub fn path(&self, name: &str) -> PathBuf {
        let raw = self.values.get(name).and_then(|value| value.raw.as_deref());
        OsStr::from_bytes(raw.unwrap_or_else(|| self.text(name).as_bytes())).into()
    }

    pub fn bool(&self, name: &str) -> bool {
        go::parse_bool(self.text(name)).expect("checked when set")
    }

    pub fn int(&self, name: &str) -> i64 {
        go::parse_int(self.text(name), 0).expect("checked when set")
    }

    pub fn uint(&self, name: &str) -> u64 {
        go::parse_uint(self.text(name), 0).expect("checked when set")
    }

    /// Returns the value of a text flag in its [`Flag::unit`], or `None` if it is invalid. A bare number is decimal.
    pub fn amount(&self, name: &str) -> Option<i64> {
        let text = self.text(name).trim();
        text.parse().ok().or_else(|| self.find(name)?.unit?.count(text))
    }

    pub fn duration(&self, name: &str) -> Duration {
        go::parse_duration(self.text(name)).expect("checked when set")
    }

    pub fn texts(&self, name: &str) -> Vec<String> {
        let text = self.text(name);
        if text.is_empty() { Vec::new() } else { text.split(',').map(str::to_string).collect() }
    }
}
