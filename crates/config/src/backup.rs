//! Reads the `--backup-*` flags. The server checks the URL and the key file when it opens the store.

use std::path::PathBuf;
use std::time::Duration;

use cetera_formats::format_duration;

use crate::flags::Values;

/// The flags that apply only with `--backup-url`.
const DEPENDENT: [&str; 4] = ["backup-key-file", "backup-retention", "backup-interval", "backup-base-interval"];
/// A shorter interval would keep a thread busy without making the archive more recent.
const INTERVAL_MIN: Duration = Duration::from_millis(10);
/// The archive's head also tells the other members that archiving works, so it must be written regularly.
const INTERVAL_MAX: Duration = Duration::from_hours(1);
/// Bases and retention are considered about once a second.
const MAINTENANCE_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BackupConfig {
    /// The unparsed URL. It may contain secrets, so pass it through [`crate::flags::shown`] before displaying it.
    pub url: String,
    pub key_file: Option<PathBuf>,
    /// Whether a member without a key may write to an encrypted archive.
    pub allow_plaintext: bool,
    /// How far back the archive must be restorable. Zero keeps everything.
    pub retention: Duration,
    pub interval: Duration,
    pub base_interval: Duration,
}

impl BackupConfig {
    /// Returns `None` without `--backup-url`.
    pub(crate) fn read(values: &Values) -> Result<Option<BackupConfig>, String> {
        let url = values.text("backup-url");
        if url.is_empty() {
            return match DEPENDENT.into_iter().find(|name| values.is_set(name) && !values.text(name).is_empty()) {
                Some(name) => Err(format!("--{name} requires --backup-url; without it, nothing is backed up")),
                None => Ok(None),
            };
        }
        let config = BackupConfig {
            url: url.to_owned(),
            key_file: Some(values.text("backup-key-file")).filter(|path| !path.is_empty()).map(PathBuf::from),
            allow_plaintext: values.bool("backup-allow-plaintext"),
            retention: values.duration("backup-retention"),
            interval: values.duration("backup-interval"),
            base_interval: values.duration("backup-base-interval"),
        };
        let invalid = |name: &str, rule: String| Err(format!("--{name} must be {rule} (set to {})", values.text(name)));
        let at_least = format!("at least {}", format_duration(MAINTENANCE_MIN));
        if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&config.interval) {
            let rule = format!("between {} and {}", format_duration(INTERVAL_MIN), format_duration(INTERVAL_MAX));
            return invalid("backup-interval", rule);
        }
        if config.base_interval < MAINTENANCE_MIN {
            return invalid("backup-base-interval", at_least);
        }
        if !config.retention.is_zero() && config.retention < MAINTENANCE_MIN {
            return invalid("backup-retention", format!("{at_least}, or 0 to keep everything"));
        }
        Ok(Some(config))
    }
}

#[cfg(test)]
mod tests {
    use crate::flags::Stop;
    use crate::tests::read;

    const URL: &str = "--backup-url=file:///backup";

    #[test]
    fn durations_have_defaults_and_accept_days() {
        assert_eq!(read(&["--backup-url=", "--backup-key-file="]).expect("valid").backup, None);
        let backup = read(&[URL]).expect("valid").backup.expect("enabled");
        let seconds = [backup.retention, backup.interval, backup.base_interval].map(|duration| duration.as_secs());
        assert_eq!((seconds, backup.key_file), ([7 * 86_400, 5, 86_400], None));
        for (text, hours) in [("30d", 720), ("1d12h", 36), ("1.5d", 36), ("36h", 36), ("0", 0), ("0d", 0)] {
            let backup = read(&[URL, "--backup-retention", text]).expect(text).backup.expect("enabled");
            assert_eq!(backup.retention.as_secs(), hours * 3_600, "{text}");
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for text in ["7", "-1h", "-1d", "1d-1h", "d", "1w", "", "999999999d", "7 d"] {
            let stop = read(&[URL, "--backup-retention", text]).expect_err(text);
            assert!(matches!(&stop, Stop::Usage(line) if line.contains("such as 30s, 12h or 7d")), "{text}: {stop:?}");
        }
        for (arguments, expected) in [
            (&[URL, "--backup-interval=0"][..], "--backup-interval must be between 10ms and 1h0m0s (set to 0s)"),
            (&[URL, "--backup-interval=1d"], "--backup-interval must be between"),
            (&[URL, "--backup-base-interval=0"], "--backup-base-interval must be at least 1s"),
            (&[URL, "--backup-retention=7ms"], "--backup-retention must be at least 1s, or 0"),
            (&["--backup-key-file=key"], "--backup-key-file requires --backup-url"),
            (&["--backup-retention=7d"], "--backup-retention requires --backup-url"),
        ] {
            let stop = read(arguments).expect_err(expected);
            assert!(matches!(&stop, Stop::Failure(text) if text.starts_with(expected)), "{stop:?}");
        }
    }
}
