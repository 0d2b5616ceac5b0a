//! Validates flag values and converts them to canonical form.

use cetera_formats::{DURATION_SYNTAX, SWITCH_SYNTAX, Size, Unit, Url};
use cetera_formats::{
    format_duration, parse_bool, parse_duration, parse_flag_int, parse_flag_uint, parse_unsigned_duration,
};

use super::{Flag, Kind};

const LEVELS: [&str; 7] = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"];

impl Flag {
    /// Works like [`canonical`], and also converts a size or duration to the flag's unit.
    pub(super) fn canonical(&self, text: &str) -> Result<String, String> {
        let converted = || Some(self.unit?.count(text)?.to_string());
        canonical(self.kind, text).or_else(|error| converted().ok_or(error))
    }

    /// Describes the valid values, unless the error of [`canonical`] does.
    pub(super) fn expected(&self) -> Option<&'static str> {
        self.unit.map(Unit::syntax).or(match self.kind {
            Kind::Bool => Some(SWITCH_SYNTAX),
            Kind::Int => Some("an integer"),
            Kind::Uint => Some("a non-negative integer"),
            Kind::Duration => Some(DURATION_SYNTAX),
            _ => None,
        })
    }
}

/// Validates a value and returns its canonical spelling, which can be compared with the default.
pub(super) fn canonical(kind: Kind, text: &str) -> Result<String, String> {
    const MALFORMED: &str = "parse error";
    match kind {
        Kind::Text => Ok(text.to_string()),
        Kind::Bool => parse_bool(text).map(|on| on.to_string()).map_err(|_| MALFORMED.to_string()),
        Kind::Int => parse_flag_int(text).map(|n| n.to_string()).map_err(str::to_string),
        Kind::Uint => parse_flag_uint(text).map(|n| n.to_string()).map_err(str::to_string),
        // A negative duration becomes zero.
        Kind::Duration => parse_duration(text).map(format_duration).map_err(|_| MALFORMED.to_string()),
        Kind::Period => {
            parse_unsigned_duration(text).map(format_duration).ok_or_else(|| format!("must be {DURATION_SYNTAX}"))
        }
        Kind::Size if text.is_empty() || text.eq_ignore_ascii_case("auto") => Ok("auto".to_string()),
        Kind::Size if Size::parse(text).is_some() => Ok(text.trim().to_string()),
        Kind::Size => Err("must be a size such as 512MiB or 2GB, auto, or 0 for no limit".to_string()),
        Kind::Urls if text.is_empty() => Ok(String::new()),
        Kind::Urls => {
            let mut urls = Vec::new();
            for url in text.split(',') {
                urls.push(Url::parse(url.trim())?.to_string());
            }
            urls.sort();
            urls.dedup();
            Ok(urls.join(","))
        }
        Kind::List => {
            let mut words: Vec<&str> = text.split(',').map(str::trim).collect();
            words.sort_unstable();
            words.dedup();
            Ok(words.join(","))
        }
        Kind::Choice(choices) if choices.contains(&text) => Ok(text.to_string()),
        Kind::Choice(choices) => switched(choices, text).ok_or_else(|| format!("must be one of {choices:?}")),
        Kind::Level => match text.to_ascii_lowercase().as_str() {
            "" => Ok("info".to_string()),
            "warning" => Ok("warn".to_string()),
            level if LEVELS.contains(&level) => Ok(level.to_string()),
            _ => Err(format!("must be one of {LEVELS:?}")),
        },
    }
}

/// Returns the choice that a boolean stands for. The console's `true` is its least permissive mode.
fn switched(choices: &[&str], text: &str) -> Option<String> {
    let meanings: &[&str] = if parse_bool(text).ok()? { &["on", "read-only"] } else { &["off"] };
    choices.iter().find(|choice| meanings.contains(choice)).map(|choice| (*choice).to_owned())
}
