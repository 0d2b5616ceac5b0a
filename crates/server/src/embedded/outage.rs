//! Detects that a running member will accept no more writes, although it has not stopped.
//!
//! The member is left running, because it still serves reads and snapshots and may hold the last copy of the data.

use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_net::clock;
use cetera_node::Published;
use cetera_node::conditions::{Condition, Conditions};

use crate::auto::monitor::LOSS_GRACE;

/// Leaves time for the member to attribute the failure to a full disk or a new mount, from which it recovers by itself.
const DIAGNOSIS_DELAY: Duration = Duration::from_secs(1);
/// With `auto`, a cluster that has a quorum replaces a lost directory within this many election timeouts after
/// [`LOSS_GRACE`].
const REPLACEMENT_ELECTIONS: u32 = 30;

const LOG_FAILED: &str = "the write-ahead log has failed, and the member accepts no writes; check the disk, then shut \
                          the member down and start it again";
const DIRECTORY_LOST: &str = "the data directory was moved, deleted or unmounted, and the member accepts no writes; \
                              save a snapshot before you shut it down";

pub(super) struct Outage {
    /// Set with `auto`.
    replacement_delay: Option<Duration>,
    since: Option<Instant>,
    is_reported: bool,
}

impl Outage {
    pub(super) fn new(config: &Config) -> Outage {
        let delay = Duration::from_millis(config.election_ms) * REPLACEMENT_ELECTIONS + LOSS_GRACE;
        Outage { replacement_delay: config.is_auto().then_some(delay), since: None, is_reported: false }
    }

    /// Returns the cause of a lasting outage, once.
    pub(super) fn check(&mut self, published: &Published, now: Instant) -> Option<String> {
        let conditions = Conditions::of(published, clock::now_ms());
        let found = if conditions.contains(Condition::DirectoryLost) {
            Some((DIRECTORY_LOST, self.replacement_delay.filter(|_| !published.is_alone).unwrap_or(DIAGNOSIS_DELAY)))
        } else {
            conditions.any(|row| row.needs_restart).then_some((LOG_FAILED, DIAGNOSIS_DELAY))
        };
        self.since = found.map(|_| self.since.unwrap_or(now));
        let ((cause, delay), since) = found.zip(self.since)?;
        (now - since >= delay && !std::mem::replace(&mut self.is_reported, true)).then(|| cause.to_owned())
    }
}
