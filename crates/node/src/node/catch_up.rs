//! Serves lagging members with entries read from disk or with snapshots, and releases the log that they no longer need.

use cetera_proto::raftpb;
use cetera_storage::revision::Revision;

use super::{Mode, Node, fatal};
use crate::event::{Effects, Fatal, Implementation};
use crate::job::{FetchEntries, Job};
use crate::retention::{Release, Unarchived};

impl Node {
    /// Starts disk reads and offers snapshots for lagging members. Returns whether the group was offered a snapshot.
    pub(super) fn serve_lagging_members(&mut self, effects: &mut Effects) -> bool {
        let wanted = self.group.take_snapshot_requests();
        if self.mode == Mode::Running {
            for low in self.group.take_fetches() {
                let high = self.group.dropped() + 1;
                effects.jobs.push(Job::FetchEntries(FetchEntries { wal: self.retention.wal().clone(), low, high }));
            }
        }
        let may_send = self.leads() && !self.health.is_fenced() && self.mode == Mode::Running;
        let served = self.outgoing.serve(wanted, may_send, &self.group, self.now_ms);
        for (to, ok) in served.ended {
            self.group.report_snapshot(to, ok);
        }
        if served.should_scrub {
            effects.jobs.push(Job::Scrub(self.state.store().log().reader(), Revision::default()));
        }
        let Some((metadata, members)) = served.offer else { return false };
        for member in members {
            self.group.offer_snapshot(member, &metadata);
        }
        true
    }

    /// Sends the current snapshot to fenced members, and starts a new one if any member needs a newer snapshot.
    pub(super) fn replace_states(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        if !self.outgoing.is_wanted() {
            return Ok(());
        }
        let stamp = |to| self.peers.stamp(to, &self.state);
        effects.snapshots.extend(self.outgoing.start_repairs(self.config.member_id, stamp, &self.group, self.now_ms));
        if !self.checkpoints.is_in_progress()
            && self.outgoing.request_checkpoint(&self.group.conf_state(), self.state.applied_index())
        {
            self.checkpoints.begin(&mut self.state, || self.outgoing.next_id()).map_err(fatal)?;
        }
        Ok(())
    }

    pub(super) fn send_snapshot(&mut self, message: raftpb::Message, effects: &mut Effects) {
        let to = message.to;
        match self.outgoing.start(message, self.peers.stamp(to, &self.state), &self.group, self.now_ms) {
            Some(transfer) => effects.snapshots.push(transfer),
            None => self.group.report_snapshot(to, false),
        }
    }

    pub(super) fn snapshot_sent(&mut self, to: u64, id: u64, ok: bool) {
        let is_etcd = self.implementation(to) == Some(Implementation::Etcd);
        if let Some(ok) = self.outgoing.sent(to, id, ok, is_etcd, self.now_ms) {
            self.group.report_snapshot(to, ok);
        }
    }

    pub(super) fn receiver_gone(&mut self, member: u64) {
        if self.outgoing.receiver_gone(member, self.now_ms) {
            self.group.report_snapshot(member, false);
        }
    }

    /// Releases the write-ahead log entries that the last checkpoint covers, except those that another member needs.
    pub(super) fn release_log(&mut self, effects: &mut Effects) {
        let floor = self.log_floor();
        let receiving = self.progress().into_iter().filter(|it| it.is_active && !it.in_snapshot && it.matched > 0);
        let released = self.group.first_index() - 1..floor;
        for (member, index) in receiving.map(|it| (it.member, it.matched)).chain(self.outgoing.receivers()) {
            if released.contains(&index) {
                self.auto.outpace(member);
            }
        }
        self.dirty |= self.retention.released(floor, self.covered());
        self.group.released(floor);
        effects.release_wal = Some(floor);
    }

    /// Releases the retained entries as soon as no member needs them or the disk needs their space, because the next
    /// checkpoint may be far off.
    pub(super) fn release_held(&mut self, effects: &mut Effects) {
        self.retention.mark(self.now_ms, self.group.last_index());
        let (span, segment_bytes) =
            ((self.group.first_index() - 1, self.covered()), self.space.account.budget.wal_segment);
        match self.retention.due_release(span, self.leads(), segment_bytes, || self.log_floor()) {
            Some(Release::Unneeded) => self.release_log(effects),
            Some(Release::Shrink(max_bytes)) => self.shed_log(max_bytes, effects),
            None => {}
        }
    }

    /// Returns the index through which the log must be released after a stop, if it is oversized.
    pub fn last_release(&self) -> Option<u64> {
        let is_evidence = self.health.is_fenced() || self.quarantine.is_pending();
        (self.retention.is_oversized() && !is_evidence).then(|| self.retention.ordinary_floor(self.covered()))
    }

    /// Releases the retained entries that were archived or no longer fit. Followers do too, because they retain
    /// entries in case they become the leader.
    pub(super) fn archived(&mut self, unarchived: Unarchived, effects: &mut Effects) {
        let max_bytes = self.retention.archived(unarchived, self.is_full());
        self.shed_log(max_bytes, effects);
    }

    /// Releases the entries that need not be retained, including those from before a restart if they exceed
    /// `max_bytes`.
    fn shed_log(&mut self, max_bytes: u64, effects: &mut Effects) {
        // The log of a fenced member is evidence.
        if self.mode != Mode::Running || self.health.is_fenced() || self.quarantine.is_pending() {
            return;
        }
        if self.retention.holds() {
            self.release_log(effects);
        } else {
            self.checkpoints.expedite_first(&self.published.view, self.retention.wal(), max_bytes);
        }
    }

    fn log_floor(&self) -> u64 {
        let others = self.progress().into_iter().filter(|progress| !progress.in_snapshot);
        self.retention.floor((self.group.first_index() - 1, self.covered()), self.outgoing.indexes(), others)
    }

    /// Returns the last index that the checkpoint allows the write-ahead log to release. The entries that memory keeps
    /// for other members are excluded, and so are those that it would still have without a restart.
    fn covered(&self) -> u64 {
        let (index, dropped) = (self.checkpoints.index(), self.group.dropped());
        match self.group.unreached_keep() {
            _ if self.group.is_alone() => index,
            Some(keep) => {
                let low = self.group.last_index().saturating_sub(keep.entries as u64).max(self.group.first_index() - 1);
                self.retention.covering_tail(low, index.min(dropped), keep.bytes as u64)
            }
            None => index.min(dropped),
        }
    }
}
