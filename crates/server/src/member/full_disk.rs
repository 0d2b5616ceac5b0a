//! Decides when to repeat a start that failed on a full disk.
//!
//! A member normally starts on a full disk, because its log is preallocated. A copy-on-write file system needs free
//! space even for that, and the ballast may be used up.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_config::wal_dir::WAL;
use cetera_log as log;
use cetera_node::recovery::ownership;
use cetera_storage::vfs::{RealVfs, Vfs};
use cetera_storage::wal::{Wal, WalError};
use rustix::io::Errno;

use super::Restart;

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Tracks repeated attempts to start a member.
#[derive(Default)]
pub(crate) struct Attempts {
    /// When the current attempt began, if it found an existing member.
    began: Option<Instant>,
    /// The last pause, or zero before the first one.
    pause: Duration,
}

impl Attempts {
    /// Begins an attempt. Fails if the member has gone during a pause, because the attempt would create an empty store.
    pub(crate) fn begin(&mut self, config: &Config, vfs: &dyn Vfs) -> Result<(), String> {
        if !self.pause.is_zero() {
            // This pins the directory, so that the attempt follows a move that comes after the check.
            _ = vfs.list(&config.data_dir);
        }
        self.began = has_member(config).then(Instant::now);
        if self.began.is_none() && !self.pause.is_zero() {
            return Err(format!(
                "{} or {} was moved or deleted while this member waited for free space; put it back or configure its \
                 new location, and then restart the member",
                config.data_dir.display(),
                wal_dir(config).display()
            ));
        }
        Ok(())
    }

    /// Returns how long to wait after the current attempt failed with `error`, or that error if it is final.
    pub(crate) fn fail(
        &mut self,
        error: String,
        config: &Config,
        restart: Option<Restart>,
    ) -> Result<Duration, String> {
        // A new member would join its cluster again in each attempt, and a removed one is set aside only once.
        let is_removed = matches!(restart, Some(Restart::Removed { .. }));
        let Some(began) = self.began.filter(|_| !is_removed) else { return Err(error) };
        if !self.pause.is_zero() && !has_member(config) {
            // The next attempt reports the move.
            return Ok(Duration::ZERO);
        }
        if !names_full_disk(&error) {
            return Err(error);
        }
        log::warning!(
            "cannot start on a full disk; this member starts once there is free space",
            "error" = error,
            "data-dir" = log::Shown(config.data_dir.display()),
            "wal-dir" = log::Shown(wal_dir(config).display()),
        );
        // An attempt may read gigabytes of log, so it takes at most half of the time.
        self.pause = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX).max(began.elapsed());
        Ok(self.pause)
    }
}

fn wal_dir(config: &Config) -> PathBuf {
    config.wal_dir.clone().unwrap_or_else(|| config.data_dir.join(WAL))
}

/// Returns whether the data directory holds a member whose first start was completed.
fn has_member(config: &Config) -> bool {
    Wal::exists(&RealVfs, &config.data_dir.join(WAL)).unwrap_or(false)
        && ownership::had_log(&RealVfs, &config.data_dir).unwrap_or(false)
}

/// Returns whether a startup error is due to a full disk. While a log is being opened, `Failed` means that a write did
/// not fit and could not be erased.
fn names_full_disk(error: &str) -> bool {
    let of_system = [Errno::NOSPC, Errno::DQUOT].map(|errno| io::Error::from(errno).to_string());
    let of_log = [WalError::NoSpace, WalError::Failed].map(|cause| cause.to_string());
    of_system.iter().chain(&of_log).any(|cause| error.contains(cause))
}
