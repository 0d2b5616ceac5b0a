//! Gives the archiver access to the node.

use std::sync::Arc;
use std::time::Duration;

use cetera_archive::Source;
use cetera_net::clock;
use cetera_node::Ticket;
use cetera_node::standing::ArchiveEvidence;
use cetera_node::{Event, Published, Reply, Unarchived};
use cetera_state::StateExport;
use cetera_storage::wal::WalReader;

use crate::bootstrap::{self, Running};
use crate::node_thread::NodeHandle;

pub(super) struct NodeSource {
    node: NodeHandle,
    wal: WalReader,
    timeout: Duration,
}

impl NodeSource {
    pub(super) fn new(running: &Running, timeout: Duration) -> NodeSource {
        NodeSource { node: running.handle.clone(), wal: running.wal.clone(), timeout }
    }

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

    fn overdue_ms(&self) -> u64 {
        self.node.published().freshness.overdue_ms(clock::now_ms())
    }

    fn export(&self) -> Option<StateExport> {
        self.request_export(Event::Export)
    }

    fn export_logged(&self) -> Option<StateExport> {
        self.request_export(Event::ExportLogged)
    }

    /// The archiver calls this every second, even during an outage, so the node's limit follows the free space.
    fn retain(&self, index: u64) {
        self.node.send(Event::Archived(Unarchived { after: index, ..bootstrap::unarchived_at_start() }));
    }

    fn testify(&self, evidence: ArchiveEvidence) {
        self.node.send(Event::Archive(evidence.into()));
    }

    fn report_progress(&self) {
        self.node.send(Event::ArchiveProgress);
    }

    fn run_concurrently(&self, calls: &[&(dyn Fn() + Sync)]) {
        std::thread::scope(|scope| {
            for call in calls {
                if std::thread::Builder::new().name("cetera-archive".into()).spawn_scoped(scope, call).is_err() {
                    call();
                }
            }
        });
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
