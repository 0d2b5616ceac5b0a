//! Remembers where time ran backwards, so that a base can report it if the chunks that show it are lost.

use crate::records::{JITTER_MS, Mark, REWINDS_MAX, Rewind};

#[derive(Clone, Default)]
pub(super) struct Rewinds {
    /// The highest time that the clock has shown since it last stepped back.
    shown_ms: u64,
    /// The oldest comes first.
    points: Vec<Rewind>,
    /// The last head and its rewind, if that head was ahead. A lasting skew is one rewind, at its end.
    skew: Option<(Mark, Rewind)>,
}

impl Rewinds {
    /// Notes that the clock shows `now_ms` at log index `index`.
    pub(super) fn sample(&mut self, index: u64, now_ms: u64) {
        if now_ms + JITTER_MS < self.shown_ms {
            self.add(Rewind { index, time_ms: now_ms });
            self.shown_ms = 0;
        }
        self.shown_ms = self.shown_ms.max(now_ms);
    }

    /// Compares the head with this member's time for what follows it. The head may come from another member, or from
    /// before a restart.
    pub(super) fn compare(&mut self, head: Mark, next_ms: u64) {
        if self.skew.is_some_and(|(known, _)| known == head) {
            return;
        }
        if next_ms + JITTER_MS < head.time_ms {
            self.skew = Some((head, Rewind { index: head.index, time_ms: next_ms }));
        } else {
            self.end_skew();
        }
    }

    pub(super) fn all(&self) -> [Option<Rewind>; REWINDS_MAX] {
        let mut all = self.clone();
        all.end_skew();
        std::array::from_fn(|at| all.points.get(at).copied())
    }

    fn end_skew(&mut self) {
        if let Some((_, rewind)) = self.skew.take() {
            self.add(rewind);
        }
    }

    fn add(&mut self, new: Rewind) {
        // A rewind casts doubt on the times from its own on, in the log up to its index.
        let covers = |one: &Rewind, other: &Rewind| one.index >= other.index && one.time_ms <= other.time_ms;
        if self.points.iter().any(|point| covers(point, &new)) {
            return;
        }
        self.points.retain(|point| !covers(&new, point));
        if self.points.len() == REWINDS_MAX {
            let (oldest, next) = (self.points.remove(0), &mut self.points[0]);
            *next = Rewind { index: next.index.max(oldest.index), time_ms: next.time_ms.min(oldest.time_ms) };
        }
        self.points.push(new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(samples: impl IntoIterator<Item = (u64, u64)>) -> Vec<(u64, u64)> {
        let mut rewinds = Rewinds::default();
        samples.into_iter().for_each(|(index, now_ms)| rewinds.sample(index, now_ms));
        rewinds.all().into_iter().flatten().map(|it| (it.index, it.time_ms)).collect()
    }

    #[test]
    fn a_correction_in_small_steps_is_one_rewind() {
        assert_eq!(after((0..=99).map(|step| (step, 20_000 - step * 100))), [(99, 10_100)]);
    }

    #[test]
    fn separate_corrections_stay_apart_until_the_oldest_must_merge() {
        let points = after((1..=20).flat_map(|at| [(at, at * 10_000 + 5_000), (at, at * 10_000)]));
        assert_eq!(points[0], (5, 10_000));
        assert_eq!(points[1..], (6..=20).map(|at| (at, at * 10_000)).collect::<Vec<_>>());
    }

    #[test]
    fn a_lasting_skew_is_one_rewind() {
        let mut rewinds = Rewinds::default();
        let head = |index| Mark { index, revision: 1, time_ms: index * 1_000 + 5_000 };
        (1..=40).for_each(|index| rewinds.compare(head(index), index * 1_000));
        for (index, next_ms) in [(40, 41_000), (41, 46_000)] {
            rewinds.compare(head(index), next_ms);
            assert_eq!(rewinds.all()[..2], [Some(Rewind { index: 40, time_ms: 40_000 }), None]);
        }
    }
}
