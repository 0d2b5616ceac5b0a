//! Tracks which members need a snapshot and reports the outcome of sending one.

use cetera_proto::raftpb;
use raft::eraftpb;

use super::{Group, Role};
use crate::convert;

impl Group {
    /// Returns the members that need a snapshot and have none in flight. Each is reported again until it is offered
    /// one.
    pub fn take_snapshot_requests(&mut self) -> Vec<u64> {
        self.raw.mut_store().take_snapshot_requests()
    }

    /// Queues a snapshot message with this metadata for `member`. Returns false if the member no longer needs a
    /// snapshot.
    pub fn offer_snapshot(&mut self, member: u64, metadata: &raftpb::SnapshotMetadata) -> bool {
        let mut snapshot = eraftpb::Snapshot::default();
        snapshot.mut_metadata().index = metadata.index;
        snapshot.mut_metadata().term = metadata.term;
        let conf_state = metadata.conf_state.clone().unwrap_or_default();
        snapshot.mut_metadata().set_conf_state(convert::conf_state_in(&conf_state));
        self.raw.mut_store().offer(member, Some(snapshot));
        if self.role() == Role::Leader && self.raw.raft.prs().get(member).is_some() {
            self.raw.raft.send_append(member);
        }
        self.raw.mut_store().offer(member, None);
        self.raw.raft.prs().get(member).is_some_and(|progress| progress.state == raft::ProgressState::Snapshot)
    }

    pub fn report_snapshot(&mut self, member: u64, ok: bool) {
        let status = if ok { raft::SnapshotStatus::Finish } else { raft::SnapshotStatus::Failure };
        self.raw.report_snapshot(member, status);
    }
}
