//! Remembers when the member applied the entries that are not archived yet, for chunk headers and the lag.

use std::collections::VecDeque;

use cetera_node::Published;
use cetera_proto::ceterapb;

use super::clock::Clock;
use crate::records::{Epoch, Hash, Mark};

/// At ten samples a second, this covers an outage of seven minutes at full precision, in less than 400 KiB.
pub(super) const SAMPLES_MAX: usize = 4_096;
/// A sample is coarse if the member had not seen the cluster for this long before it.
const UNOBSERVED_MS: u64 = 500;

#[derive(Copy, Clone, Debug)]
pub(super) struct Sample {
    pub(super) mark: Mark,
    pub(super) hash: Hash,
    pub(super) epoch: Option<Epoch>,
    /// See [`crate::chunk::Header::coarse`].
    pub(super) is_coarse: bool,
    pub(super) jumped_ms: u64,
    elapsed_ms: u64,
}

impl Sample {
    pub(super) fn of(published: &Published, clock: Clock) -> Self {
        Self {
            mark: Mark { index: published.applied_index, revision: published.view.revision(), time_ms: clock.now_ms },
            hash: published.state_hash.into(),
            epoch: published.epoch.map(Into::into),
            is_coarse: false,
            jumped_ms: clock.jumped_ms,
            elapsed_ms: clock.elapsed_ms,
        }
    }
}

#[derive(Default)]
pub(super) struct Marks {
    /// The samples after `head`, in ascending order of index.
    samples: VecDeque<Sample>,
    /// The index of the archive's head.
    head: u64,
    /// The highest head so far. An archive that returns is behind it, and the samples in between are gone.
    reached: u64,
    /// The last index that is known to be restorable.
    restorable: u64,
    /// The index and elapsed time of the oldest entry that has no sample and is not known to be restorable.
    overdue: Option<(u64, u64)>,
    /// When the member was last known to have a sound, current state.
    observed_at: Option<Clock>,
    /// When [`Marks::record`] was last called, unless the member lagged then.
    recorded_at: Option<Clock>,
    /// The member's repairs before the samples.
    repairs: u64,
}

impl Marks {
    /// Samples `published`. For `overdue_ms`, see [`crate::Source::overdue_ms`].
    pub(super) fn record(&mut self, published: &Published, overdue_ms: u64, clock: Clock) {
        // Another thread may have recorded a later state.
        if published.repairs < self.repairs {
            return;
        }
        if std::mem::replace(&mut self.repairs, published.repairs) < published.repairs {
            self.discard(u64::MAX);
            // The next sample also covers the entries of the discarded ones, so it is coarse.
            (self.observed_at, self.recorded_at) = (None, None);
        }
        let (index, leads) = (published.applied_index, published.leader == published.member_id);
        // A member that lags applies entries long after they were committed. That includes a leader whose disk hangs.
        let lags = overdue_ms > UNOBSERVED_MS;
        self.observed_at.take_if(|_| lags);
        let sampled = self.samples.back().map_or(self.head, |last| last.mark.index);
        let is_awake = !lags && self.recorded_at.is_some_and(|at| clock.ms_since(at) <= UNOBSERVED_MS);
        self.recorded_at = (!lags).then_some(clock);
        if index > sampled {
            if self.samples.len() >= SAMPLES_MAX {
                self.thin_out();
            }
            // A member cannot have missed the entries of its own term, unless it was paused.
            let is_own = |epoch: ceterapb::Epoch| epoch.term == published.term && epoch.first_index <= sampled + 1;
            let has_seen_all = leads && is_awake && published.epoch.is_some_and(is_own);
            let is_coarse = !self.is_observing(clock) && !has_seen_all;
            self.samples.push_back(Sample { is_coarse, ..Sample::of(published, clock) });
        }
        // Until a member has caught up in the current term, it may apply entries that were committed long ago.
        let is_current = !lags && published.epoch.is_none_or(|epoch| epoch.term == published.term);
        if published.leader != 0 && !published.fenced && is_current && (leads || self.is_observing(clock)) {
            self.observed_at = Some(clock);
        }
        // The revisions and hashes of a corrupt state must not reach the archive.
        if published.fenced {
            self.discard(u64::MAX);
        }
    }

    /// Returns whether the member has been current until now, so that its samples date their entries.
    pub(super) fn is_observing(&self, clock: Clock) -> bool {
        self.observed_at.is_some_and(|at| clock.ms_since(at) <= UNOBSERVED_MS)
    }

    /// Notes that the last sample includes everything that was committed at `read_at`.
    pub(super) fn confirm(&mut self, read_at: Clock) {
        self.observed_at = Some(read_at);
    }

    /// Drops the samples that the head has reached.
    pub(super) fn set_head(&mut self, index: u64, is_restorable: bool, clock: Clock) {
        (self.head, self.reached) = (index, self.reached.max(index));
        if is_restorable {
            self.restorable = index;
            self.overdue.take_if(|(overdue, _)| *overdue <= index);
            self.samples.retain(|sample| sample.mark.index > index);
        } else {
            self.discard(index);
            self.overdue.get_or_insert((index, clock.elapsed_ms));
        }
    }

    /// Forgets the head, because it is gone or belongs to an abandoned timeline.
    pub(super) fn clear_head(&mut self) {
        (self.head, self.restorable) = (0, 0);
        if let Some((index, _)) = &mut self.overdue {
            *index = 0;
        }
    }

    /// Returns the samples from index `first` through `last`.
    pub(super) fn between(&self, first: u64, last: u64) -> Vec<Sample> {
        let samples = self.samples.iter().filter(|sample| (first..=last).contains(&sample.mark.index));
        let mut samples: Vec<_> = samples.copied().collect();
        if let Some(sample) = samples.first_mut() {
            sample.is_coarse |= first <= self.reached;
        }
        samples
    }

    pub(super) fn first_after(&self, index: u64) -> Option<Mark> {
        self.samples.iter().map(|sample| sample.mark).find(|mark| mark.index > index)
    }

    /// Returns the number of applied entries that are not known to be restorable, and the age of the oldest.
    pub(super) fn lag(&self, applied: u64, clock: Clock) -> (u64, u64) {
        let oldest = self.overdue.map(|(_, since)| since).or(self.samples.front().map(|sample| sample.elapsed_ms));
        (applied.saturating_sub(self.restorable), oldest.map_or(0, |since| clock.elapsed_ms - since))
    }

    fn discard(&mut self, through: u64) {
        while let Some(sample) = self.samples.pop_front_if(|sample| sample.mark.index <= through) {
            self.overdue.get_or_insert((sample.mark.index, sample.elapsed_ms));
        }
    }

    /// Keeps at most about half of the samples, evenly spaced in time and including the oldest and the newest.
    fn thin_out(&mut self) {
        let (Some(first), Some(last)) = (self.samples.front(), self.samples.back()) else { return };
        let spacing_ms = (last.elapsed_ms - first.elapsed_ms) / (SAMPLES_MAX as u64 / 2) + 1;
        let (mut kept, mut has_dropped, newest) = (None, false, last.mark.index);
        self.samples.retain_mut(|sample| {
            let slot = sample.elapsed_ms / spacing_ms;
            let is_kept = kept.replace(slot) != Some(slot) || sample.mark.index == newest;
            sample.is_coarse |= std::mem::replace(&mut has_dropped, !is_kept);
            is_kept
        });
    }
}
