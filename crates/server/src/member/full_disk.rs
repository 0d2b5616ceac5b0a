//! Decides when to repeat a start that failed on a full disk.
//!
//! A member normally starts on a full disk, because its log is preallocated. A copy-on-write file system needs free
//! space even for that, and the ballast may be used up.

use std::io;
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_storage::datadir;
use cetera_storage::vfs::RealVfs;
use cetera_storage::wal::WalError;
use rustix::io::Errno;

use super::Restart;

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// One attempt to start a member.
pub(crate) struct Attempt {
    began: Instant,
    pause: Duration,
}

impl Attempt {
    /// Begins an attempt. `pause` is how long the caller waited after the previous one.
    pub(crate) fn after(pause: Duration) -> Attempt {
        Attempt { began: Instant::now(), pause }
    }

    /// Returns how long to wait before the next attempt, or `None` if `error` is final.
    pub(crate) fn pause(self, error: &str, config: &Config, restart: Option<Restart>) -> Option<Duration> {
        // A volume without room for a new member is a mistake, and a removed member is set aside only once.
        let has_member = || datadir::find_data(&RealVfs, &config.data_dir).is_ok_and(|found| found.is_some());
        if !names_full_disk(error) || matches!(restart, Some(Restart::Removed { .. })) || !has_member() {
            return None;
        }
        // An attempt may read gigabytes of log, so it takes at most half of the time.
        let pause = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX).max(self.began.elapsed());
        log::warning!(
            "cannot start on a full disk; this member starts once there is free space",
            "error" = error,
            "data-dir" = log::Shown(config.data_dir.display()),
        );
        Some(pause)
    }
}

/// Startup reports its errors as text. A log that fails while it is opened could not erase a write that did not fit.
fn names_full_disk(error: &str) -> bool {
    let of_system = [Errno::NOSPC, Errno::DQUOT].map(|errno| io::Error::from(errno).to_string());
    let of_log = [WalError::NoSpace, WalError::Failed].map(|cause| cause.to_string());
    of_system.iter().chain(&of_log).any(|cause| error.contains(cause))
}
