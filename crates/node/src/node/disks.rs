//! Limits the data that waits for this member's disk, and measures the disk.

use cetera_bugs::{Bug, is_injected};
use cetera_storage::revlog::WriteJob;
use cetera_storage::vfs::Loss;

use super::{Mode, Node};
use crate::event::{Effects, Rejection, Reply, Ticket};
use crate::limits;
use crate::replies::reject_all;
use crate::topology::quorum_latency;

impl Node {
    /// Returns how much more data may wait for the disk.
    pub(super) fn backlog_room(&self) -> usize {
        // The space budget limits the records that wait for space, and they must not hold up a compaction.
        let log = self.state.store().log();
        let records = if log.usage().lacks_space { 0 } else { log.unwritten_bytes() as usize };
        let unapplied = self.apply_queue.blocked_bytes();
        self.config.backlog_bytes.saturating_sub(self.writes.bytes() + records + unapplied)
    }

    /// Returns the bytes that may be proposed now. Any other proposals are held.
    pub(super) fn proposal_room(&self) -> usize {
        match self.leads() {
            true => {
                let window = self.config.in_flight_bytes().min(self.space.window);
                window.saturating_sub(self.group.uncommitted_bytes()).min(self.backlog_room())
            }
            false => self.config.in_flight_bytes().saturating_sub(self.proposals.proposed_bytes()),
        }
    }

    /// Starts writing the revision log once per tick, or sooner if much of it is only in memory.
    pub(super) fn write_records(&mut self, effects: &mut Effects) {
        let (number, applied_index) = (self.checkpoints.log(), self.state.applied_index());
        if !self.lending.is_lent() && self.disks.loss.is_none() {
            self.record_writer.begin_if_due(self.state.store_mut().log_mut(), number, applied_index, self.now_ms);
        }
        effects.jobs.extend(self.record_writer.take_logged(self.group.durable_index()));
    }

    /// Returns a job that writes the rest of the revision log after a stop, unless the write-ahead log lags behind it.
    /// Only a salvage without the write-ahead log needs those records.
    pub fn last_write(&mut self) -> Option<WriteJob> {
        let is_logged = self.group.durable_index() >= self.state.applied_index() && !self.lending.is_lent();
        is_logged.then(|| self.state.store_mut().log_mut().write_job())
    }

    /// Responds with `reply` once the log has all entries that are applied now.
    pub(super) fn reply_when_logged(&mut self, ticket: Ticket, reply: Reply, effects: &mut Effects) {
        if self.exports.len() >= limits::HELD_EXPORTS_MAX {
            reject_all(self.exports.pop_front().map(|(_, oldest, _)| oldest), Rejection::Timeout, &mut effects.replies);
        }
        self.exports.push_back((self.state.applied_index(), ticket, reply));
        self.log_advanced(effects);
    }

    pub(super) fn log_advanced(&mut self, effects: &mut Effects) {
        let durable = self.group.durable_index();
        while let Some((_, ticket, reply)) = self.exports.pop_front_if(|(index, ..)| *index <= durable) {
            effects.replies.push((ticket, reply));
        }
        let is_outdated = self.published.logged_index < durable.min(self.published.applied_index);
        self.dirty |= is_outdated && self.retention.archived_index().is_some();
    }

    /// Measures this member's disk and acts on the result. Called on every tick.
    pub(super) fn watch_disks(&mut self) {
        let (now_ms, tick_ms, election_ms) = (self.now_ms, self.config.tick_ms, self.config.election_ms);
        if self.mode == Mode::Running {
            // The revision log may be on another disk, which matters only once it has filled the backlog.
            let records_ms = if self.backlog_room() == 0 { self.record_writer.latency_ms(now_ms) } else { 0 };
            let loading_ms = self.apply_queue.latency_ms(now_ms).max(self.lending.overdue_ms(now_ms));
            let latency_ms = self.writes.latency_ms(now_ms).max(records_ms).max(loading_ms);
            self.disks.measured(latency_ms, tick_ms, election_ms);
            // Without writes, a slow sync would remain the latest.
            let pause_ms = match (latency_ms >= limits::SLOW_SYNC_MS, self.disks.is_slow()) {
                (true, true) => election_ms,
                (true, false) => 1,
                (false, _) => limits::DISK_PROBE_MS,
            };
            // On a full volume, each probe could cost some of the ballast.
            let is_affordable = latency_ms >= limits::SLOW_SYNC_MS || !self.space.account.is_log_volume_exhausted();
            if self.writes.idle_ms(now_ms) >= pause_ms && is_affordable {
                self.group.request_sync();
            }
            // A vote may queue behind another sync.
            let vote_ms = (2 * self.vote_latency_ms()).min(limits::VOTE_ELECTIONS_MAX * election_ms);
            self.group.set_vote_ticks((vote_ms / tick_ms) as usize);
        }
        let is_running = |member| {
            self.state.membership().get(member).is_some()
                && self.contacts.is_recent(member, limits::REPORT_STALE_MS, now_ms)
        };
        self.dirty |= self.disks.review(self.config.member_id, is_running);
        self.review_stall();
    }

    pub(super) fn review_stall(&mut self) {
        let is_stalled = self.is_disk_stalled();
        self.dirty |= std::mem::replace(&mut self.disks.is_stalled, is_stalled) != is_stalled;
    }

    /// Returns whether writes would stall or fail if they needed this member's disk instead of another voter's.
    fn is_disk_stalled(&self) -> bool {
        let own_ms = u64::from(self.disks.own().latency_ms);
        let mut others = self.state.conf_state().voters.into_iter().filter(|id| *id != self.config.member_id);
        // While the cluster refuses puts, clients must still be able to reach its members to read and delete.
        if self.space.own.is_behind || self.disks.is_full && self.others_have_room() {
            return true;
        }
        if own_ms < limits::STALL_ELECTIONS * self.config.election_ms || is_injected(Bug::ReadyWithHungDisk) {
            return false;
        }
        others.any(|voter| match self.disks.of(voter) {
            Some(disk) => u64::from(disk.latency_ms) * limits::HANDOVER_FACTOR <= own_ms,
            // etcd reports nothing, but the cluster may commit without this disk.
            None => self.group.committed() > self.group.durable_index() && own_ms >= self.config.request_timeout_ms(),
        })
    }

    /// Stops acknowledging writes once they would not survive a restart. Reads and snapshots continue.
    pub(super) fn lose_directory(&mut self, loss: Option<Loss>, effects: &mut Effects) {
        if loss.is_some() && self.disks.loss.is_none() {
            self.disks.loss = loss;
            self.halt(Mode::Failed, effects);
        }
    }

    /// Returns how long a voter probably takes to sync a vote for this member.
    pub(super) fn vote_latency_ms(&self) -> u64 {
        let own_ms = self.writes.latency_ms(self.now_ms);
        let voters = self.state.conf_state().voters;
        let others = voters.iter().filter_map(|voter| self.disks.of(*voter)).map(|disk| disk.latency_ms.into());
        quorum_latency(others.chain([0]).collect(), voters.len()).unwrap_or(0).max(own_ms)
    }
}
