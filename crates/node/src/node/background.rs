//! Runs compaction and rewrite slices between batches, and starts and completes background jobs such as checkpoints.

use cetera_mvcc::LogError;
use cetera_storage::revision::Revision;

use super::{Mode, Node, fatal, has_other_voter};
use crate::event::{Effects, Fatal};
use crate::job::{Job, JobDone, Loader, Work};
use crate::replay::annotate_applied;

impl Node {
    /// Runs one slice each of compaction and of index relocation after a rewrite.
    ///
    /// Both stop permanently at a corrupt record. The member then gets a replacement state (see `install_snapshot`). If
    /// it is the only voter, it serves what it can read and reports the location of the corruption.
    pub(super) fn slices(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        if !self.has_slices() || self.compaction.is_loading() {
            return Ok(());
        }
        let (sliced, done) = self.compaction.run_slices(self.state.store_mut());
        self.dirty |= sliced.should_publish;
        effects.tally.compacted = sliced.compacted.or(effects.tally.compacted);
        match done {
            Err(LogError::Cold(cold)) => {
                effects.jobs.push(Job::Load(cold, Loader::Slices));
                Ok(())
            }
            Err(error) if error.is_corruption() => {
                self.health.record_corruption();
                if !has_other_voter(&self.state, self.config.member_id) {
                    effects.jobs.push(Job::Scrub(self.state.store().log().reader(), Revision::default()));
                }
                Ok(())
            }
            done => done.map_err(fatal),
        }
    }

    pub(super) fn has_slices(&self) -> bool {
        let store = self.state.store();
        (store.is_compacting() || store.is_relocating())
            && !self.health.is_broken()
            && !self.health.has_hit_corruption()
    }

    pub(super) fn background(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        effects.more = self.has_slices() && !self.compaction.is_loading();
        self.compaction.settle(self.state.store().is_compacting(), !self.has_slices(), &mut effects.replies);
        if self.mode == Mode::Running && self.format.follow(&self.state, self.now_ms) {
            effects.jobs.push(Job::RaiseFormat);
        }
        // A checkpoint would release the files of a fenced member's state, so they are saved first.
        if self.mode == Mode::Running && self.quarantine.is_pending() {
            let job =
                self.quarantine.job(self.checkpoints.log(), &self.retention, self.checkpoints.index(), self.now_ms);
            effects.jobs.extend(job.map(Job::Quarantine));
            return Ok(());
        }
        // A fenced member postpones checkpoints, up to a limit, so that its log keeps the entries for its replacement
        // state.
        let bytes_max = self.retention.following_bytes().min(self.retention.ordinary_bytes());
        let is_short = self.checkpoints.is_within(bytes_max);
        if self.mode != Mode::Running || self.health.is_broken() || (self.health.is_fenced() && is_short) {
            return Ok(());
        }
        // Slices have stopped after corruption, so the index would never be updated for a rewrite.
        if !self.health.has_hit_corruption() {
            let plan = || self.compaction.plan_rewrite(self.state.store_mut());
            effects.jobs.extend(self.checkpoints.begin_rewrite(self.now_ms, plan));
        }
        let snapshot_id = || self.outgoing.next_id();
        self.checkpoints.advance(&mut self.state, &self.published.view, self.now_ms, snapshot_id).map_err(fatal)?;
        effects.jobs.extend(self.checkpoints.take_logged(self.group.durable_index()));
        Ok(())
    }

    pub(super) fn job_done(&mut self, done: JobDone, effects: &mut Effects) -> Result<(), Fatal> {
        let Some(done) = self.lending.admit(done) else { return Ok(()) };
        match done {
            JobDone::Applied(applied) => self.take_state_back(*applied, effects)?,
            JobDone::Failed { what: Work::Apply, error } => return Err(Fatal(error)),
            JobDone::RecordsWritten { log, error } => {
                self.record_writer.finished();
                // The files of a replaced state may be gone.
                return error.filter(|_| log == self.checkpoints.log()).map_or(Ok(()), |error| Err(Fatal(error)));
            }
            // This process may have the last copy of the data, so it must not exit.
            JobDone::RecordsStranded(loss) => {
                self.record_writer.finished();
                self.lose_directory(Some(loss), effects);
            }
            JobDone::Loaded(Loader::Apply) => self.apply_queue.loaded(),
            JobDone::Loaded(Loader::Slices) => self.compaction.loaded(),
            JobDone::LogSynced => {
                if !self.checkpoints.log_synced() {
                    self.outgoing.on_created(None, self.now_ms);
                }
            }
            JobDone::Checkpoint { index, bytes, manifest, snapshot } => {
                if !self.checkpoints.finished(index, bytes, self.now_ms) {
                    self.outgoing.on_created(None, self.now_ms);
                    return Ok(());
                }
                self.space.account.checkpointed();
                self.outgoing.on_created(snapshot, self.now_ms);
                let removal = self.state.store_mut().log_mut().take_retired(&manifest);
                // The disk space is freed only once no published state holds the files open.
                self.dirty |= removal.is_some();
                effects.jobs.extend(removal.map(Job::RemoveSegments));
                self.release_log(effects);
            }
            JobDone::Rewrite(done) => {
                if self.checkpoints.rewritten(self.now_ms) {
                    self.state.store_mut().install_rewrite(*done);
                }
            }
            JobDone::Fetched { low, mut entries } => {
                if self.peers.history().is_from_etcd() {
                    let annotate = |entry| annotate_applied(entry, &self.state, self.config.etcd_flags);
                    entries.iter_mut().flatten().for_each(annotate);
                }
                self.group.fetched(low, entries);
            }
            JobDone::CaughtUp(replacement) => self.incoming.caught_up(replacement),
            JobDone::Scrubbed(more) => {
                effects.jobs.extend(more.map(|(log, next)| Job::Scrub(log, next)));
            }
            JobDone::Quarantined(_) => self.quarantine.saved(),
            JobDone::FormatRaised => self.format.raised(),
            JobDone::Measured(space) => self.disk_measured(&space, effects),
            JobDone::Removed | JobDone::SpaceAdjusted | JobDone::Freed | JobDone::Marked | JobDone::Repaired(_) => {}
            JobDone::CompactionHash(hash) => {
                if self.compaction.hashed() {
                    self.state.store_mut().remember_hash(hash);
                    self.dirty = true;
                }
            }
            JobDone::Failed { what, .. } => self.job_failed(what, effects),
        }
        Ok(())
    }

    fn job_failed(&mut self, what: Work, effects: &mut Effects) {
        match what {
            Work::Checkpoint | Work::CheckpointWithoutSpace => {
                self.space.account.owes_checkpoint |= what == Work::CheckpointWithoutSpace;
                self.outgoing.on_created(None, self.now_ms);
                self.checkpoints.failed(&self.published.view, self.now_ms);
                if self.state.store().log().has_failed_for_space() {
                    self.halt_for_space(effects);
                }
            }
            Work::Rewrite => self.checkpoints.rewrite_failed(self.now_ms),
            Work::Quarantine => self.quarantine.failed(self.now_ms),
            Work::RaiseFormat => self.format.failed(self.now_ms),
            Work::CompactionHash => _ = self.compaction.hashed(),
            // These jobs are started again if they are still needed.
            Work::CatchUp | Work::Scrub | Work::KeepEvidence => {}
            // The next startup removes the files.
            Work::Remove => {}
            Work::Apply => unreachable!("a failed apply stops the node"),
        }
    }
}
