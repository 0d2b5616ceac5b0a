//! Schedules the leader's slow work: reviews of the archive, new bases and retention.

use std::io;

use cetera_state::StateExport;

use super::Archiver;
use super::review::{Checked, PROBE_INTERVAL_MS, Review};
use super::shared::{Task, Tenure};
use crate::base::{self, Label};
use crate::catalog::{Base, Catalog};
use crate::layout::BaseName;
use crate::store::StoreErrorKind;
use crate::{Error, Store as _, layout, retention};

/// A review lists every chunk, which takes over a hundred requests for a week of backups.
const REVIEW_INTERVAL_MS: u64 = 10 * 60_000;
/// A scrub lists the chunks after the newest base, which takes up to 18 requests for a day of backups.
const SCRUB_INTERVAL_MS: u64 = 3 * PROBE_INTERVAL_MS;
/// The delay after a failure doubles between these limits. The upper one bounds the recovery time after an outage.
const BACKOFF_MIN_MS: u64 = 1_000;
const BACKOFF_MAX_MS: u64 = 30_000;
/// The longest wait for another member to confirm the state of a base. An etcd member never does.
const CONFIRMATION_WAIT_MS: u64 = 5 * cetera_node::limits::REPORT_EVERY_MS;

/// The state that only [`Archiver::maintain`] uses. Its times are elapsed times.
#[derive(Default)]
pub(super) struct Upkeep {
    /// The run of the log that was last reviewed, and the newest base at that time.
    reviewed: Option<u64>,
    newest: Option<Base>,
    checked: Checked,
    /// The time of the newest object by the store's clock, and when this member first saw it.
    modified: (u64, u64),
    review_at: u64,
    probe_at: u64,
    scrub_at: u64,
    review_backoff: Backoff,
    base_backoff: Backoff,
    unconfirmed: Option<Candidate>,
}

/// The export for the next base.
struct Candidate {
    state: StateExport,
    label: Label,
    /// The run of the log and the member's repair count, from before the export.
    run: u64,
    repairs: u64,
    wait_until: u64,
}

#[derive(Default)]
struct Backoff {
    delay_ms: u64,
    until: u64,
}

impl Archiver {
    /// Does the work of [`Archiver::maintain`].
    pub(super) fn keep_up(&self, upkeep: &mut Upkeep) {
        // An export keeps files open, so it is dropped unless a base is still due.
        let unconfirmed = upkeep.unconfirmed.take();
        if self.tenure().is_none() {
            let mut shared = self.shared();
            [Task::Base, Task::Review, Task::Prune].into_iter().for_each(|task| shared.dismiss(task));
            return;
        }
        let mut catalog = self.inspect(upkeep);
        if let Some((tenure, reason)) = self.base_due(upkeep) {
            let candidate = unconfirmed.filter(|it| it.run == tenure.run).map_or_else(|| self.export(&tenure), Ok);
            let candidate = candidate.and_then(|it| self.may_export(it.repairs).map(|()| it));
            if candidate.as_ref().is_ok_and(|it| self.awaits_confirmation(it)) {
                upkeep.unconfirmed = candidate.ok();
                return;
            }
            drop(catalog);
            let result = candidate.map_err(Error::other).and_then(|it| self.take_base(upkeep, &tenure, it, reason));
            if self.is_stopped() {
                return;
            }
            self.conclude(Task::Base, &mut upkeep.base_backoff, result);
            catalog = self.inspect(upkeep);
        }
        // Retention runs even if the base failed, because the store may be full.
        if let Some(catalog) = catalog.filter(|_| self.tenure().is_some()) {
            self.prune(upkeep, catalog);
        }
    }

    /// Returns the tenure if the member still leads.
    fn tenure(&self) -> Option<Tenure> {
        let published = self.source.published();
        self.shared().tenure.clone().filter(|tenure| tenure.holds(&published) && !self.is_stopped())
    }

    /// Runs a probe or a review if one is due, and returns the catalog after a review.
    fn inspect(&self, upkeep: &mut Upkeep) -> Option<Catalog> {
        let now = self.shared().clock.elapsed_ms;
        let tenure = self.tenure().filter(|_| now >= upkeep.review_backoff.until)?;
        if upkeep.reviewed == Some(tenure.run) && now < upkeep.review_at {
            if now < upkeep.probe_at {
                return None;
            }
            let mut result = self.probe(&mut upkeep.checked, &tenure, upkeep.newest.as_ref());
            let is_due = now >= upkeep.scrub_at && tenure.restorable_from.is_some() && matches!(result, Ok(true));
            if let Some(base) = upkeep.newest.as_ref().filter(|_| is_due) {
                upkeep.scrub_at = now + SCRUB_INTERVAL_MS;
                result = self.scrub(&mut upkeep.checked.scrub, &tenure, base);
            }
            // During an outage, the error would only repeat that of the log.
            let result =
                result.or_else(|error| if self.shared().is_failing(Task::Log) { Ok(true) } else { Err(error) });
            if self.conclude(Task::Review, &mut upkeep.review_backoff, result)? {
                upkeep.probe_at = now + PROBE_INTERVAL_MS;
                return None;
            }
        }
        upkeep.reviewed = None;
        // The probe may have ended the tenure.
        let tenure = self.tenure()?;
        let result = self.review(&mut upkeep.checked, &tenure);
        let Review { catalog, newest } = self.conclude(Task::Review, &mut upkeep.review_backoff, result)??;
        let now = self.shared().clock.elapsed_ms;
        (upkeep.reviewed, upkeep.newest) = (Some(tenure.run), newest);
        (upkeep.review_at, upkeep.probe_at) = (now + self.review_interval_ms(), now + PROBE_INTERVAL_MS);
        Some(catalog)
    }

    fn review_interval_ms(&self) -> u64 {
        let periods = [self.options.retention_ms, self.options.base_interval_ms].into_iter().filter(|ms| *ms > 0);
        periods.map(|ms| (ms / 4).max(self.options.interval_ms)).fold(REVIEW_INTERVAL_MS, u64::min)
    }

    /// Returns the reason to take a base now, if there is one.
    fn base_due(&self, upkeep: &mut Upkeep) -> Option<(Tenure, &'static str)> {
        let tenure = self.tenure().filter(|tenure| upkeep.reviewed == Some(tenure.run))?;
        let Some(reason) = self.base_reason(&tenure, upkeep.newest.as_ref()) else {
            upkeep.base_backoff = Backoff::default();
            self.shared().dismiss(Task::Base);
            return None;
        };
        let shared = self.shared();
        // The head must first tell members without a key that the archive is now encrypted.
        let is_announced = shared.head.as_ref().is_none_or(|head| head.encrypted == tenure.head.encrypted);
        (is_announced && shared.clock.elapsed_ms >= upkeep.base_backoff.until).then_some((tenure, reason))
    }

    fn base_reason(&self, tenure: &Tenure, newest: Option<&Base>) -> Option<&'static str> {
        let Some(Base { manifest, .. }) = newest.filter(|_| tenure.restorable_from.is_some()) else {
            return Some("no base led to the current state");
        };
        // A base from the future also counts as old, or a clock that was once far ahead would prevent new ones.
        let is_old = self.source.now_ms().abs_diff(manifest.mark.time_ms) >= self.options.base_interval_ms;
        let base_bytes = manifest.snapshot.bytes + manifest.tables.bytes;
        if manifest.recipients != self.recipients() {
            Some("the encryption keys changed")
        } else if self.source.published().applied_index <= manifest.mark.index {
            None
        } else if is_old {
            Some("the base interval had passed")
        } else {
            (tenure.log_bytes > base_bytes.max(self.options.base_log_bytes_min))
                .then_some("the log outgrew the last base")
        }
    }

    fn export(&self, tenure: &Tenure) -> io::Result<Candidate> {
        let repairs = self.source.published().repairs;
        self.may_export(repairs)?;
        let state = self.source.export_logged().ok_or_else(|| io::Error::other("the member is fenced or stopping"))?;
        let cetera_node::Published { feature_level, etcd_flags, .. } = *self.source.published();
        let mut shared = self.shared();
        let (time_ms, jumped_ms, rewinds) = (shared.clock.now_ms, shared.clock.jumped_ms, shared.rewinds.all());
        let label = Label { id: shared.rng.next_u64(), time_ms, feature_level, jumped_ms, rewinds, etcd_flags };
        let wait_until = shared.clock.elapsed_ms + CONFIRMATION_WAIT_MS;
        Ok(Candidate { state, label, run: tenure.run, repairs, wait_until })
    }

    /// Returns whether the exported state may have diverged without this member knowing it yet.
    fn awaits_confirmation(&self, candidate: &Candidate) -> bool {
        self.source.published().confirmed_index.is_some_and(|index| index < candidate.state.applied_index)
            && self.shared().clock.elapsed_ms < candidate.wait_until
    }

    /// Uploads a base and reads it back. The log is streamed from an earlier index, so it covers what follows the base.
    fn take_base(&self, upkeep: &mut Upkeep, tenure: &Tenure, candidate: Candidate, reason: &str) -> Result<(), Error> {
        let Candidate { state, label, repairs, .. } = candidate;
        if self.source.published().disputed {
            return Err(Error::other("another member's state differs, and no majority has decided which is correct"));
        }
        // Even a failed attempt may have completed the base.
        upkeep.reviewed = None;
        let (store, cipher) = (&self.guarded(tenure.id()), self.cipher.as_deref());
        let name = BaseName { index: state.applied_index, id: label.id };
        let written = base::write(store, cipher, tenure.id(), &state, label, &mut || self.may_export(repairs));
        drop(state);
        let base = written.inspect_err(|_| drop(base::discard(store, tenure.number, name)))?;
        let (revision, bytes) =
            (base.manifest.mark.revision, base.manifest.snapshot.bytes + base.manifest.tables.bytes);
        self.shared().uploaded_bytes += bytes;
        if let Err(error) = retention::check_base(store, tenure.number, &base) {
            // This is not the last copy: the member still has the state, and will upload it again.
            if matches!(error, Error::Corrupt { .. }) {
                let files = [layout::MANIFEST, &base.manifest.snapshot.name, &base.manifest.tables.name];
                files.into_iter().try_for_each(|file| store.delete(&base.name.path(tenure.number, file)))?;
            }
            return Err(error);
        }
        let mut shared = self.shared();
        upkeep.checked.intact = Some((base.name, shared.clock.now_ms));
        shared.inform(format!(
            "took and verified a base backup of {bytes} bytes at revision {revision}, because {reason}"
        ));
        Ok(())
    }

    /// Checks whether an export may continue. `repairs` is the member's count from before the export.
    fn may_export(&self, repairs: u64) -> io::Result<()> {
        let published = self.source.published();
        let obstacle = if self.is_stopped() || published.fenced || published.repairs > repairs {
            "the member is fenced or stopping"
        } else if self.source.is_low_on_space() {
            "the member's disk is nearly full; free some space"
        } else {
            return Ok(());
        };
        Err(io::Error::other(obstacle))
    }

    fn prune(&self, upkeep: &mut Upkeep, mut catalog: Catalog) {
        let mut shared = self.shared();
        let (now_ms, elapsed_ms) = (shared.clock.settled_ms(self.options.retention_ms), shared.clock.elapsed_ms);
        drop(shared);
        // A full store accepts no object that would show its clock, but that clock keeps running.
        if upkeep.modified.0 != catalog.modified_ms {
            upkeep.modified = (catalog.modified_ms, elapsed_ms);
        }
        catalog.modified_ms += elapsed_ms - upkeep.modified.1;
        let result = retention::prune(&*self.store, &catalog, now_ms, self.options.retention_ms);
        let is_transient = matches!(&result, Err(Error::Store(error)) if error.kind == StoreErrorKind::Unavailable);
        let mut shared = self.shared();
        let Some(pruned) = shared.report(Task::Prune, result) else {
            // A retry reads a base back, so one that is likely to fail again waits for the next review.
            if is_transient {
                upkeep.review_at = upkeep.review_at.min(shared.clock.elapsed_ms + BACKOFF_MAX_MS);
            }
            return;
        };
        if let Some(kept) = pruned.kept {
            shared.inform(format!(
                "deleted {} bytes of expired backups; the oldest restorable revision is now {}",
                pruned.bytes, kept.revision
            ));
        }
        drop(shared);
        for (name, error) in &pruned.damaged {
            self.note_damage(&mut upkeep.checked, *name, error);
        }
        if pruned.kept.is_some() || !pruned.damaged.is_empty() {
            upkeep.reviewed = None;
        }
    }

    /// Reports the outcome of a task, and delays its next attempt if it failed.
    fn conclude<T>(&self, task: Task, backoff: &mut Backoff, result: Result<T, Error>) -> Option<T> {
        let mut shared = self.shared();
        backoff.delay_ms =
            if result.is_ok() { 0 } else { (backoff.delay_ms * 2).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS) };
        backoff.until = shared.clock.elapsed_ms + backoff.delay_ms;
        shared.report(task, result)
    }
}
