//! Defines what the archiver needs from the member that it runs on.

use std::sync::Arc;

use cetera_node::Published;
use cetera_node::standing::ArchiveEvidence;
use cetera_state::StateExport;
use cetera_storage::wal::WalReader;

pub trait Source: Send + Sync {
    fn published(&self) -> Arc<Published>;

    fn wal(&self) -> WalReader;

    /// Performs a linearizable read. If it returns true, the published state now includes every entry that was
    /// committed before the call.
    fn confirm(&self) -> bool;

    /// Returns how late the member's regular confirmation that it is current is; see [`Published::freshness`].
    fn overdue_ms(&self) -> u64 {
        0
    }

    /// Exports the current state, or returns `None` if the member is fenced or stopping.
    fn export(&self) -> Option<StateExport>;

    /// Like [`Source::export`], but waits until the member's own log has every entry of the state.
    fn export_logged(&self) -> Option<StateExport> {
        self.export()
    }

    /// Asks the member to retain the log entries after `index`, as far as its limits allow.
    fn retain(&self, index: u64);

    /// Passes on what the archive shows about the member's history. A member whose published state
    /// [awaits the archive](cetera_node::history::HistoryStatus::awaits_archive) needs this.
    fn testify(&self, _evidence: ArchiveEvidence) {}

    /// Tells a member that awaits the archive that more of it has been read, so that it keeps waiting.
    fn report_progress(&self) {}

    /// Runs independent store calls, at the same time if the member has threads.
    fn run_concurrently(&self, calls: &[&(dyn Fn() + Sync)]) {
        calls.iter().for_each(|call| call());
    }

    /// Returns whether the disk is nearly full. An export keeps deleted files open, so it must then be dropped.
    fn is_low_on_space(&self) -> bool;

    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;

    /// Returns the time of a monotonic clock in milliseconds.
    fn elapsed_ms(&self) -> u64;
}
