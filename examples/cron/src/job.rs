//! Parses the job definitions stored under `/cron/jobs/`.

use crate::Result;
use cetera_etcd::KeyValue;
use chrono::{DateTime, Utc};
use croner::Cron;
use croner::parser::{CronParser, Seconds};

/// A command and its schedule.
pub(crate) struct Job {
    pub(crate) name: String,
    pub(crate) command: String,
    schedule: Cron,
    /// The key that defines the job.
    pub(crate) key: String,
    /// The mod revision of that key.
    pub(crate) revision: i64,
}

impl Job {
    pub(crate) fn read(kv: &KeyValue) -> Result<Job> {
        let key = kv.key_str().into_owned();
        let name = key.trim_start_matches("/cron/jobs/").to_string();
        let (schedule, command) = parse(&kv.value_str())?;
        Ok(Job { name, command, schedule, key, revision: kv.mod_revision })
    }

    /// Returns the first scheduled time after `time`.
    pub(crate) fn tick_after(&self, time: DateTime<Utc>) -> Result<DateTime<Utc>> {
        Ok(self.schedule.find_next_occurrence(&time, false)?)
    }
}

/// Parses a crontab line with a leading seconds field: `*/5 * * * * * echo hello`. Times are UTC.
fn parse(line: &str) -> Result<(Cron, String)> {
    let mut command = line.trim_start();
    for _field in 0..6 {
        let (_, rest) = command
            .split_once(char::is_whitespace)
            .ok_or("invalid job: expected six schedule fields, then a command")?;
        command = rest.trim_start();
    }
    let fields = &line[..line.len() - command.len()];
    let schedule = CronParser::builder().seconds(Seconds::Required).build().parse(fields)?;
    Ok((schedule, command.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_schedule_and_a_command() {
        let (schedule, command) = parse("0 30  4 * * MON-FRI  tar -c  /home | gzip").unwrap();
        assert_eq!(command, "tar -c  /home | gzip");
        let friday: DateTime<Utc> = "2026-12-25T04:30:00Z".parse().unwrap();
        let next = schedule.find_next_occurrence(&friday, false).unwrap();
        assert_eq!(next.to_rfc3339(), "2026-12-28T04:30:00+00:00");
    }

    #[test]
    fn rejects_invalid_lines() {
        for line in ["", "every day", "* * * * * echo hello", "* * * * * *", "99 * * * * * true"] {
            assert!(parse(line).is_err(), "{line:?}");
        }
    }
}
