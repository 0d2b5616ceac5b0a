//! Parses `--auto-compaction-mode` and `--auto-compaction-retention` (F-20).

use std::time::Duration;

use cetera_formats::{parse_duration, parse_go_duration};
use cetera_log as log;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Retention {
    /// The revisions that were current during this period.
    Time(Duration),
    /// This many revisions.
    Revisions(i64),
}

impl Retention {
    /// Parses the two flags. In periodic mode, a bare number means hours. Returns `None` if compaction is disabled.
    ///
    /// A negative or overlong period disables compaction. In revision mode, a duration counts one revision for each
    /// nanosecond, as in etcd.
    pub fn parse(mode: &str, text: &str) -> Result<Option<Retention>, String> {
        let retention = match (mode, text.parse::<i64>().ok().filter(|number| *number >= 0)) {
            _ if text.is_empty() => return Ok(None),
            ("revision", Some(number)) => Retention::Revisions(number),
            (_, Some(hours)) => Retention::Time(Duration::from_hours(u32::try_from(hours).unwrap_or(0).into())),
            (_, None) => {
                // A duration in revision mode is a mistake, which is tolerated only as far as etcd tolerates it.
                let time = if mode == "revision" { parse_go_duration(text) } else { parse_duration(text) };
                let time = time.map_err(|error| format!("error parsing CompactionRetention: {error}"))?;
                match mode {
                    "revision" => Retention::Revisions(time.as_nanos().try_into().unwrap_or(i64::MAX)),
                    _ => Retention::Time(time),
                }
            }
        };
        Ok(Some(retention)
            .filter(|retention| !matches!(retention, Retention::Revisions(0) | Retention::Time(Duration::ZERO))))
    }
}

/// Warns if `text`, which was parsed as `retention`, is unlikely to do what the operator intended.
pub(crate) fn log_notes(retention: Option<Retention>, text: &str) {
    match retention {
        Some(Retention::Revisions(revisions)) if text.parse::<i64>().is_err() => log::warning!(
            "--auto-compaction-retention is a duration, but the mode is revision; set --auto-compaction-mode=periodic",
            "revisions-kept" = revisions
        ),
        None if text.contains(|digit| matches!(digit, '1'..='9')) => log::warning!(
            "--auto-compaction-retention is out of range; automatic compaction is disabled",
            "flag-value" = text
        ),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_is_parsed_as_in_etcd() {
        let parse = Retention::parse;
        assert_eq!(parse("periodic", "0"), Ok(None));
        assert_eq!(parse("periodic", "8"), Ok(Some(Retention::Time(Duration::from_hours(8)))));
        assert_eq!(parse("periodic", "5m30s"), Ok(Some(Retention::Time(Duration::from_secs(330)))));
        assert_eq!(parse("revision", "1000"), Ok(Some(Retention::Revisions(1_000))));
        assert_eq!(parse("revision", "5m"), Ok(Some(Retention::Revisions(300_000_000_000))));
        for text in ["", "0s", "-1h", "99999999999"] {
            assert_eq!(parse("periodic", text), Ok(None), "{text}");
        }
        for (mode, text) in [("periodic", "soon"), ("periodic", "-1"), ("revision", "1d")] {
            assert!(parse(mode, text).is_err(), "{mode} {text}");
        }
    }
}
