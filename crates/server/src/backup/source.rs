//! Gives the archiver access to the node, and limits the log that the node retains for it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cetera_archive::Source;
use cetera_net::clock;
use cetera_node::Ticket;
use cetera_node::shell::DiskSpace;
use cetera_node::standing::ArchiveEvidence;
use cetera_node::{Event, Published, Reply, Unarchived};
use cetera_state::StateExport;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::WalReader;

use crate::bootstrap::{self, Machine, Running};
use crate::node_thread::NodeHandle;

/// The retained log may take this fraction of the spare disk space. The rest absorbs growth between two checks.
const DISK_SHARE: u64 = 4;

pub(super) struct NodeSource {
    node: NodeHandle,
    wal: WalReader,
    timeout: Duration,
    vfs: Arc<dyn Vfs>,
    wal_dir: PathBuf,
    checkpoint_dir: PathBuf,
    reserve_bytes: u64,
}

impl NodeSource {
    pub(super) fn new(running: &Running, machine: &Machine, timeout: Duration) -> NodeSource {
        NodeSource {
            node: running.handle.clone(),
            wal: running.wal.clone(),
            timeout,
            vfs: Arc::clone(&machine.vfs),
            wal_dir: running.data_dir.wal_dir(),
            checkpoint_dir: running.data_dir.checkpoint_dir(),
            reserve_bytes: machine.reserve_bytes(),
        }
    }

    /// Returns how much log the disk can spare now.
    fn retained_bytes_max(&self) -> u64 {
        if self.node.disk_low() {
            return 0;
        }
        let reserve = self.reserve_bytes + DiskSpace::at(self.vfs.as_ref(), &self.checkpoint_dir).checkpoint;
        // As in the node, a disk that cannot be measured is assumed to have space.
        let free = self.vfs.free_bytes(&self.wal_dir).unwrap_or(u64::MAX);
        disk_share(free, self.wal.stored_bytes_from(1), reserve).min(bootstrap::unarchived_at_start().max_bytes)
    }
}

/// Returns how much log may be retained on a disk with `free` bytes, where the log now occupies `log` bytes and writes
/// are rejected below `reserve` free bytes.
fn disk_share(free: u64, log: u64, reserve: u64) -> u64 {
    free.saturating_add(log).saturating_sub(reserve) / DISK_SHARE
}

impl NodeSource {
    fn request_export(&self, event: fn(Ticket) -> Event) -> Option<StateExport> {
        match self.node.request(event, self.timeout)? {
            Reply::Exported(state) => Some(*state),
            _ => None,
        }
    }
}

impl Source for NodeSource {
    fn published(&self) -> Arc<Published> {
        self.node.published()
    }

    fn wal(&self) -> WalReader {
        self.wal.clone()
    }

    fn confirm(&self) -> bool {
        matches!(self.node.request(|ticket| Event::Read(vec![ticket]), self.timeout), Some(Reply::Read))
    }

    fn export(&self) -> Option<StateExport> {
        self.request_export(Event::Export)
    }

    fn export_logged(&self) -> Option<StateExport> {
        self.request_export(Event::ExportLogged)
    }

    /// The archiver calls this every second, even during an outage, so the limit follows the free space.
    fn retain(&self, index: u64) {
        self.node.send(Event::Archived(Unarchived { after: index, max_bytes: self.retained_bytes_max() }));
    }

    fn testify(&self, evidence: ArchiveEvidence) {
        self.node.send(Event::Archive(evidence.into()));
    }

    fn is_low_on_space(&self) -> bool {
        self.node.disk_low()
    }

    fn now_ms(&self) -> u64 {
        clock::unix_ms()
    }

    fn elapsed_ms(&self) -> u64 {
        clock::now_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retained_log_never_reaches_the_reserve() {
        let reserve = 100;
        for empty in [0, 99, 100, 120, 1_000, 1_000_000] {
            let limit = disk_share(empty, 0, reserve);
            assert_eq!(limit, empty.saturating_sub(reserve) / 4);
            assert_eq!(disk_share(empty - limit, limit, reserve), limit, "retaining log does not change the limit");
        }
        assert!(disk_share(u64::MAX, 1, reserve) > 1 << 60, "some file systems have no size");
    }
}
