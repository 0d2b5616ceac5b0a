//! Writes the log lines of etcdctl and etcdutl: one JSON object per line on stderr, in UTC and without a caller.

use std::io::Write;

use cetera_formats::{escape_json, json_string, redact};
use jiff::Timestamp;

/// Writes one line. The values in `fields` must already be JSON.
pub fn line(level: &str, logger: Option<&str>, message: &str, fields: &[(&str, String)]) {
    let mut line = format!("{{\"level\":\"{level}\",\"ts\":\"{}\"", timestamp(Timestamp::now()));
    if let Some(logger) = logger {
        line += &format!(",\"logger\":\"{logger}\"");
    }
    line += &format!(",\"msg\":{}", json_string(message.as_bytes()));
    for (name, value) in fields {
        line += &format!(",\"{name}\":{value}");
    }
    let _ = writeln!(std::io::stderr(), "{}}}", escape_json(&redact(&line)));
}

fn timestamp(now: Timestamp) -> String {
    format!("{now:.6}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps() {
        let at = |s, micros: i32| timestamp(Timestamp::new(s, micros * 1000 + 999).expect("in range"));
        assert_eq!(at(0, 0), "1970-01-01T00:00:00.000000Z");
        assert_eq!(at(951_782_399, 5), "2000-02-28T23:59:59.000005Z");
        assert_eq!(at(951_782_400, 0), "2000-02-29T00:00:00.000000Z");
        assert_eq!(at(1_795_410_745, 374_399), "2026-11-23T05:12:25.374399Z");
    }
}
