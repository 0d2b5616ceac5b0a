//! Raises the data directory's format once the cluster allows compression, and then lets compression start.
//!
//! Invariant: the format is durable before the directory holds a compressed state or log entry. Members raise it
//! whatever their own setting, because they may receive compressed segments.

use std::path::Path;

use cetera_bugs::{Bug, is_injected};
use cetera_state::State;
use cetera_state::version::COMPRESSION_FEATURE_LEVEL;
use cetera_storage::compression::Compression;
use cetera_storage::datadir;
use cetera_storage::vfs::Vfs;

const RETRY_MS: u64 = 5_000;

pub(crate) struct Format {
    pub(crate) compression: Compression,
    is_raised: bool,
    /// No attempt is made before this time. It is 0 before the first, and `u64::MAX` while a job runs.
    not_before_ms: u64,
}

impl Format {
    pub(crate) fn new(compression: Compression) -> Self {
        Self { compression, is_raised: false, not_before_ms: 0 }
    }

    /// Makes the first attempt without a job. Returns whether the format is raised.
    pub(crate) fn raise_during_recovery(&mut self, vfs: &dyn Vfs, member: &Path, state: &State) -> bool {
        if self.not_before_ms == 0 && allows_compression(state) {
            // After a failure, the job reports the error.
            (self.is_raised, self.not_before_ms) = (datadir::allow_compression(vfs, member).is_ok(), 1);
            self.compression.permit(self.is_raised);
        }
        self.is_raised
    }

    /// Starts or stops compression as `state` allows. Returns whether to start the job that raises the format.
    pub(crate) fn follow(&mut self, state: &State, now_ms: u64) -> bool {
        self.compression.permit(self.is_raised && allows_compression(state));
        let is_due = !self.is_raised && allows_compression(state) && now_ms >= self.not_before_ms;
        if is_due {
            self.not_before_ms = u64::MAX;
        }
        is_due
    }

    pub(crate) fn raised(&mut self) {
        self.is_raised = true;
    }

    pub(crate) fn failed(&mut self, now_ms: u64) {
        self.not_before_ms = now_ms + RETRY_MS;
    }
}

/// Returns whether the feature level allows compression. During a migration, that level is 0.
pub(crate) fn allows_compression(state: &State) -> bool {
    state.feature_level() >= COMPRESSION_FEATURE_LEVEL || is_injected(Bug::CompressesEarly)
}
