//! Converts sizes and durations for the settings in which a bare number counts a fixed unit.

use std::time::Duration;

use crate::{Size, parse_unsigned_duration};

/// Describes the values of [`parse_duration`](crate::parse_duration), for errors.
pub const DURATION_SYNTAX: &str = "a duration such as 30s, 12h or 7d";
/// Describes the values of [`parse_bool`](crate::parse_bool), for errors.
pub const SWITCH_SYNTAX: &str = "true or false";

const YEAR_NANOS: u128 = Duration::from_hours(365 * 24).as_nanos();

/// The meaning of a bare number in a setting.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Unit {
    Bytes,
    Mebibytes,
    Milliseconds,
    Seconds,
    Years,
}

impl Unit {
    /// Converts a size or duration, such as `8GiB` or `5m`, to this unit. Rounds up, so that a small value never
    /// becomes zero, which often selects a default. Years are too coarse for that, and must be whole.
    ///
    /// Returns `None` for a bare number, whose sign and base are up to the setting.
    pub fn count(self, text: &str) -> Option<i64> {
        if !text.contains(char::is_alphabetic) {
            return None;
        }
        let bytes = || Size::parse(text).map(|size| size.0 as u128);
        let nanos = || parse_unsigned_duration(text).map(|time| time.as_nanos());
        let count = match self {
            Unit::Bytes => bytes()?,
            Unit::Mebibytes => bytes()?.div_ceil(1 << 20),
            Unit::Milliseconds => nanos()?.div_ceil(1_000_000),
            Unit::Seconds => nanos()?.div_ceil(1_000_000_000),
            Unit::Years => nanos().filter(|nanos| nanos.is_multiple_of(YEAR_NANOS))? / YEAR_NANOS,
        };
        count.try_into().ok()
    }

    /// Describes the valid values, for errors and the manual.
    pub fn syntax(self) -> &'static str {
        match self {
            Unit::Bytes => "a size such as 512MiB or 2GB, or a number of bytes",
            Unit::Mebibytes => "a size such as 512MiB or 2GB, or a number of MiB",
            Unit::Milliseconds => "a duration such as 250ms or 2s, or a number of milliseconds",
            Unit::Seconds => "a duration such as 30s, 12h or 7d, or a number of seconds",
            Unit::Years => "a number of years, or a multiple of 365d",
        }
    }
}
