//! Parses `--auto-compaction-mode` and `--auto-compaction-retention` (F-20).

use std::time::Duration;

use crate::flags;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Retention {
    /// The revisions that were current during this period.
    Time(Duration),
    /// This many revisions.
    Revisions(i64),
}

impl Retention {
    /// Parses the two flags. In periodic mode, a bare number means hours. Returns `None` if compaction is disabled.
    pub fn parse(mode: &str, text: &str) -> Result<Option<Retention>, String> {
        let number = text.parse::<i64>().ok().filter(|number| *number >= 0);
        let retention = match (mode, number) {
            (_, Some(0)) => return Ok(None),
            ("revision", Some(number)) => Retention::Revisions(number),
            ("revision", None) => {
                return Err(format!(
                    "error parsing CompactionRetention: --auto-compaction-retention must be a number of revisions \
                     with --auto-compaction-mode=revision, not {text:?}"
                ));
            }
            (_, Some(hours)) => match u32::try_from(hours) {
                Ok(hours) => Retention::Time(Duration::from_hours(hours.into())),
                Err(_) => {
                    return Err(format!(
                        "error parsing CompactionRetention: --auto-compaction-retention={text} hours is out of range"
                    ));
                }
            },
            (_, None) => match flags::parse_duration(text) {
                Some(Duration::ZERO) => return Ok(None),
                Some(time) => Retention::Time(time),
                None => return Err(format!("error parsing CompactionRetention: time: invalid duration {text:?}")),
            },
        };
        Ok(Some(retention))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retentions_are_read_as_by_etcd() {
        let parse = Retention::parse;
        assert_eq!(parse("periodic", "0"), Ok(None));
        assert_eq!(parse("periodic", "8"), Ok(Some(Retention::Time(Duration::from_hours(8)))));
        assert_eq!(parse("periodic", "5m30s"), Ok(Some(Retention::Time(Duration::from_secs(330)))));
        assert_eq!(parse("revision", "1000"), Ok(Some(Retention::Revisions(1_000))));
        for (mode, text) in [("periodic", "soon"), ("periodic", "-1"), ("revision", "5m"), ("periodic", "99999999999")]
        {
            assert!(parse(mode, text).is_err(), "{mode} {text}");
        }
    }
}
