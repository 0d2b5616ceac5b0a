//! Parses and formats text: URLs, sizes, and Go's durations, numbers and strings, so that flags, errors and JSON match
//! etcd's. Also sorts as Go does, redacts secrets and escapes users' text.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Each kind of value in a flag, argument, variable or file has one parser: [`Size::parse`], [`parse_duration`] and
//! [`parse_bool`]. [`Unit`] applies them to a setting that also takes a bare number.
//!
//! This crate has no dependencies and performs no I/O.

#![forbid(unsafe_code)]

mod delete_refusal;
mod duration;
mod escape;
mod json;
mod number;
mod password;
mod quote;
mod redact;
mod size;
mod sort;
mod text;
mod unit;
mod url;

pub use delete_refusal::delete_refusal;
pub use duration::{format_duration, parse_duration, parse_go_duration, parse_unsigned_duration};
pub use escape::{escape, escape_json, is_control, message, printable, report_line, shell_word};
pub use json::{JsonStyle, json_string, write_json_string};
pub use number::{parse_bool, parse_flag_int, parse_flag_uint, parse_go_bool, parse_int, parse_uint};
pub use password::{MASK, check_url_passwords, redact, redact_flag, redact_value};
pub use quote::{quote, quote_with, scan_quoted};
pub use redact::{contains_age_key, redact_keys};
pub use size::Size;
pub use sort::sort;
pub use text::{decode_text, detect_utf16};
pub use unit::{DURATION_SYNTAX, SWITCH_SYNTAX, Unit};
pub use url::{Url, UrlExtras, check_peer_urls};
