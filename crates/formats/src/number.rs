//! Parses integers and booleans as Go's `strconv` and `flag` packages do, with their error texts.

use crate::quote;

const SYNTAX: &str = "invalid syntax";
/// The `flag` package's text for a syntax error.
const MALFORMED: &str = "parse error";
const OUT_OF_RANGE: &str = "value out of range";

/// Parses a signed integer as `strconv.ParseInt` does, but rejects underscores. With base 0, the prefix (`0x`, `0o`,
/// `0b` or `0`) selects the base.
pub fn parse_int(text: &str, base: u32) -> Result<i64, String> {
    without_underscores(text).and_then(|text| signed(text, base)).map_err(|kind| failure("ParseInt", text, kind))
}

/// Parses an unsigned integer as `strconv.ParseUint` does. See [`parse_int`] for the syntax.
pub fn parse_uint(text: &str, base: u32) -> Result<u64, String> {
    without_underscores(text).and_then(|text| unsigned(text, base)).map_err(|kind| failure("ParseUint", text, kind))
}

/// Parses a boolean in any spelling of Go or YAML, in any case.
pub fn parse_bool(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" | "y" | "yes" | "on" => Ok(true),
        "0" | "f" | "false" | "n" | "no" | "off" => Ok(false),
        _ => Err(failure("ParseBool", text, SYNTAX)),
    }
}

/// Works like [`parse_bool`], but accepts only the spellings of `strconv.ParseBool`.
pub fn parse_go_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" | "0" | "f" | "F" | "false" | "FALSE" | "False" => parse_bool(text),
        _ => Err(failure("ParseBool", text, SYNTAX)),
    }
}

/// Parses a signed integer as the `flag` package does: with an optional base prefix, and underscores between digits.
pub fn parse_flag_int(text: &str) -> Result<i64, &'static str> {
    signed(text, 0).map_err(flag_failure)
}

/// Parses an unsigned integer as the `flag` package does. See [`parse_flag_int`] for the syntax.
pub fn parse_flag_uint(text: &str) -> Result<u64, &'static str> {
    unsigned(text, 0).map_err(flag_failure)
}

fn without_underscores(text: &str) -> Result<&str, &'static str> {
    if text.contains('_') { Err(SYNTAX) } else { Ok(text) }
}

fn failure(function: &str, text: &str, kind: &str) -> String {
    format!("strconv.{function}: parsing {}: {kind}", quote(text.as_bytes()))
}

fn flag_failure(kind: &'static str) -> &'static str {
    if kind == SYNTAX { MALFORMED } else { kind }
}

fn signed(text: &str, base: u32) -> Result<i64, &'static str> {
    let magnitude = i128::from(unsigned(text.strip_prefix(['+', '-']).unwrap_or(text), base)?);
    i64::try_from(if text.starts_with('-') { -magnitude } else { magnitude }).map_err(|_| OUT_OF_RANGE)
}

fn unsigned(text: &str, base: u32) -> Result<u64, &'static str> {
    let (base, digits) = match text.as_bytes() {
        _ if base != 0 => (base, text),
        [b'0', b'x' | b'X', _, ..] => (16, &text[2..]),
        [b'0', b'o' | b'O', _, ..] => (8, &text[2..]),
        [b'0', b'b' | b'B', _, ..] => (2, &text[2..]),
        [b'0', _, ..] => (8, &text[1..]),
        _ => (10, text),
    };
    // An underscore must separate two digits; a base prefix counts as a digit.
    let has_prefix = digits.len() < text.len();
    let mut after_digit = has_prefix;
    let mut value: Option<u64> = Some(0);
    for c in digits.chars() {
        if c == '_' {
            if !after_digit {
                return Err(SYNTAX);
            }
            after_digit = false;
            continue;
        }
        let digit = c.to_digit(base).ok_or(SYNTAX)?;
        // Continue after overflow, so that a syntax error takes precedence.
        value = value.and_then(|value| value.checked_mul(u64::from(base))?.checked_add(u64::from(digit)));
        after_digit = true;
    }
    if digits.is_empty() || !after_digit {
        return Err(SYNTAX);
    }
    value.ok_or(OUT_OF_RANGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_parsed_as_in_go() {
        for (text, value) in [
            ("0", 0),
            ("12", 12),
            ("8_589_934_592", 8 << 30),
            ("0x200000000", 8 << 30),
            ("0X_ff", 255),
            ("010", 8),
            ("0_7", 7),
            ("0o17", 15),
            ("0b101", 5),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse_flag_uint(text), Ok(value), "{text}");
        }
        for text in ["", "_1", "1_", "1__0", "0x", "0xg", "08", "+1", "-1", " 1", "1 ", "1e3", "٣"] {
            assert_eq!(parse_flag_uint(text), Err(MALFORMED), "{text}");
        }
        assert_eq!(parse_flag_uint("18446744073709551616"), Err(OUT_OF_RANGE));
        assert_eq!(parse_flag_uint("99999999999999999999x"), Err(MALFORMED));
    }

    #[test]
    fn only_signed_numbers_accept_a_sign() {
        for (text, value) in [("-1", -1), ("+0x10", 16), ("-9223372036854775808", i64::MIN), ("-010", -8)] {
            assert_eq!(parse_flag_int(text), Ok(value), "{text}");
        }
        assert_eq!(parse_flag_int("9223372036854775808"), Err(OUT_OF_RANGE));
        for text in ["", "-", "+-1", "--1", "- 1"] {
            assert_eq!(parse_flag_int(text), Err(MALFORMED), "{text}");
        }
    }

    #[test]
    fn numbers() {
        assert_eq!(parse_int("-12", 10), Ok(-12));
        assert_eq!(parse_int("0x1f", 0), Ok(31));
        assert_eq!(parse_int("-8000000000000000", 16), Ok(i64::MIN));
        assert_eq!(
            parse_int("8000000000000000", 16).unwrap_err(),
            "strconv.ParseInt: parsing \"8000000000000000\": value out of range"
        );
        assert_eq!(parse_int("abc", 10).unwrap_err(), "strconv.ParseInt: parsing \"abc\": invalid syntax");
        assert_eq!(parse_int("", 10).unwrap_err(), "strconv.ParseInt: parsing \"\": invalid syntax");
        assert_eq!(parse_int("1_0", 10).unwrap_err(), "strconv.ParseInt: parsing \"1_0\": invalid syntax");
        assert_eq!(parse_uint("ffffffffffffffff", 16), Ok(u64::MAX));
        assert_eq!(parse_bool("maybe").unwrap_err(), "strconv.ParseBool: parsing \"maybe\": invalid syntax");
    }
}
