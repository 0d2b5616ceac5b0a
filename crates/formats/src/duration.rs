//! Parses and formats durations in Go's notation, extended with days.

use std::time::Duration;

use crate::quote;

/// Parses a duration such as `1m30s` or `7d`. A negative duration is returned as zero.
///
/// # Errors
/// Returns Go's error text if the duration is malformed or exceeds 63 bits of nanoseconds.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    parse(text, true)
}

/// Works like [`parse_duration`], but rejects days, as `time.ParseDuration` does.
pub fn parse_go_duration(text: &str) -> Result<Duration, String> {
    parse(text, false)
}

fn parse(text: &str, has_days: bool) -> Result<Duration, String> {
    let error = |problem: &str| format!("time: {problem} duration {}", quote(text.as_bytes()));
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    if rest.is_empty() {
        return Err(error("invalid"));
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos: u64 = 0;
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.contains('.') || (whole.is_empty() && fraction.is_empty()) {
            return Err(error("invalid"));
        }
        let scale: u64 = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "d" if has_days => 86_400_000_000_000,
            "" => return Err(error("missing unit in")),
            _ => return Err(error(&format!("unknown unit {} in", quote(unit.as_bytes())))),
        };
        // Overflow saturates here and is rejected after the loop.
        let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().unwrap_or(u64::MAX) };
        nanos = nanos.saturating_add(whole.saturating_mul(scale)).saturating_add(part_of(fraction, scale));
        rest = tail;
    }
    if nanos > i64::MAX as u64 {
        return Err(error("invalid"));
    }
    Ok(if text.starts_with('-') { Duration::ZERO } else { Duration::from_nanos(nanos) })
}

/// Parses a duration as [`parse_duration`] does, but returns `None` if it is invalid or has a minus sign.
pub fn parse_unsigned_duration(text: &str) -> Option<Duration> {
    parse_duration(text).ok().filter(|_| !text.starts_with('-'))
}

/// Converts fractional digits to nanoseconds. Rounds down as Go does, so that formatted durations round-trip.
fn part_of(fraction: &str, scale: u64) -> u64 {
    let (mut digits, mut power) = (0u64, 1f64);
    for digit in fraction.bytes() {
        // The remaining digits are insignificant.
        let Some(more) = digits.checked_mul(10).and_then(|n| n.checked_add(u64::from(digit - b'0'))) else { break };
        if more > i64::MAX as u64 {
            break;
        }
        digits = more;
        power *= 10.0;
    }
    (digits as f64 * (scale as f64 / power)) as u64
}

/// Formats a duration as Go does: `1h0m0s`, `1.5s`, `300ms`, `0s`.
pub fn format_duration(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    if nanos == 0 {
        return "0s".to_string();
    }
    for (scale, unit) in [(1_000u128, "ns"), (1_000_000, "µs"), (1_000_000_000, "ms")] {
        if nanos < scale {
            return format!("{}{unit}", decimal(nanos, scale / 1_000));
        }
    }
    let minutes = nanos / 60_000_000_000;
    let seconds = decimal(nanos % 60_000_000_000, 1_000_000_000);
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{seconds}s"),
        (0, minutes) => format!("{minutes}m{seconds}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

/// Formats `value / scale` without trailing zeros.
fn decimal(value: u128, scale: u128) -> String {
    let width = scale.ilog10() as usize;
    let fraction = value % scale;
    if fraction == 0 {
        return (value / scale).to_string();
    }
    let digits = format!("{fraction:0width$}");
    format!("{}.{}", value / scale, digits.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_and_formatted() {
        for (text, printed) in [
            ("0", "0s"),
            ("0s", "0s"),
            ("10m", "10m0s"),
            ("2h", "2h0m0s"),
            ("1.5s", "1.5s"),
            ("300ms", "300ms"),
            ("1500us", "1.5ms"),
            ("1h2m3.25s", "1h2m3.25s"),
            ("90s", "1m30s"),
            ("7ns", "7ns"),
            ("1.5d30m", "36h30m0s"),
            ("3h47m8.274775807s", "3h47m8.274775807s"),
            ("0.5h.5m", "30m30s"),
            ("27m196.857m196.854775807s", "3h47m8.274775807s"),
        ] {
            assert_eq!(parse_unsigned_duration(text).map(format_duration).as_deref(), Some(printed), "{text}");
        }
        for text in ["", "5", "s", "1x", "-1s", "1s ", "99999999h", "1..5s", ".s", "1.2.3s"] {
            assert_eq!(parse_unsigned_duration(text), None, "{text}");
        }
    }

    #[test]
    fn negative_durations_are_zero() {
        assert_eq!(parse_duration("-1s"), Ok(Duration::ZERO));
    }

    #[test]
    fn formatted_durations_parse() {
        for text in ["5s", "1.5ms", "250µs", "1m30s", "1h0m0s", "999ns", "0s"] {
            assert_eq!(format_duration(parse_duration(text).unwrap()), text);
        }
        assert_eq!(parse_duration("1.5h").unwrap(), Duration::from_secs(5400));
    }

    #[test]
    fn errors() {
        assert_eq!(parse_duration("5").unwrap_err(), "time: missing unit in duration \"5\"");
        assert_eq!(parse_duration("5y").unwrap_err(), "time: unknown unit \"y\" in duration \"5y\"");
        assert_eq!(parse_duration("x").unwrap_err(), "time: invalid duration \"x\"");
        assert_eq!(parse_duration("").unwrap_err(), "time: invalid duration \"\"");
    }
}
