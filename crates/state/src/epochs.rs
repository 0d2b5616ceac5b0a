//! Summarizes the most recent terms of the applied log, so that two members can tell whether their logs have forked.
//!
//! Raft never commits two different entries at one index, provided that no member forgets what it wrote. If a majority is
//! rolled back to old copies of its data directories, it commits new entries at indexes that another member has already
//! applied, often in a term with the same number. Comparing epochs detects that.
//!
//! Epochs are not part of the state hash, because a state from etcd, 0.1.0a or 0.1.0b has none.

use cetera_proto::ceterapb::Epoch;

use crate::hash::{Kind, fingerprint};

/// Number of terms to remember. A member that missed more leader changes than this cannot be checked.
const EPOCHS_MAX: usize = 64;

/// The most recent terms that have an applied entry, oldest first.
#[derive(Clone, Debug, Default)]
pub struct Epochs(pub(crate) Vec<Epoch>);

impl Epochs {
    /// Returns the epochs of a log of which only the last is known.
    pub fn only(epoch: Epoch) -> Self {
        Self(vec![epoch])
    }

    /// Records the first applied entry of a term.
    pub(crate) fn begin(&mut self, term: u64, first_index: u64) {
        if self.0.len() >= EPOCHS_MAX {
            self.0.remove(0);
        }
        self.0.push(Epoch { term, first_index, mark: 0 });
    }

    /// Records a request of the current term. The first one marks the epoch: requests have unique IDs.
    pub(crate) fn mark(&mut self, request: &[u8]) {
        if let Some(epoch) = self.0.last_mut().filter(|epoch| epoch.mark == 0) {
            epoch.mark = fingerprint(Kind::Request, &[], request).max(1);
        }
    }

    /// Returns a copy that also covers entries that follow the applied log, whose last term is `applied_term`. Each entry is
    /// given as its index, its term and its request, if it has one.
    pub fn extended<'a>(
        &self,
        applied_term: u64,
        entries: impl Iterator<Item = (u64, u64, Option<&'a [u8]>)>,
    ) -> Epochs {
        let (mut epochs, mut last_term) = (self.clone(), applied_term);
        for (index, term, request) in entries {
            if std::mem::replace(&mut last_term, term) < term {
                epochs.begin(term, index);
            }
            request.into_iter().for_each(|request| epochs.mark(request));
        }
        epochs
    }

    /// Returns whether `theirs` has the term of one of these epochs but different entries. A term has one leader, so
    /// this is also valid for uncommitted entries.
    pub fn dispute_term(&self, theirs: &Epoch) -> bool {
        self.0
            .iter()
            .rev()
            .take_while(|own| own.term >= theirs.term)
            .any(|own| own.term == theirs.term && differ(own, theirs))
    }

    /// Returns the epoch of the last applied entry, unless the term began before 0.1.0a or 0.1.0b wrote the checkpoint.
    pub fn current(&self) -> Option<Epoch> {
        self.0.last().copied()
    }

    /// Returns the last epoch before the current one that has a request, and its last index. The current epoch alone
    /// does not identify a log: two forks can begin the same term at the same index, and one of them may still be idle.
    pub fn earlier(&self) -> Option<(Epoch, u64)> {
        let pair = self.0.windows(2).rfind(|pair| pair[0].mark != 0)?;
        Some((pair[0], pair[1].first_index.saturating_sub(1)))
    }

    /// Returns the epochs that began at or before `index`, oldest first.
    pub fn through(&self, index: u64) -> &[Epoch] {
        &self.0[..self.0.partition_point(|epoch| epoch.first_index <= index)]
    }

    /// Returns the fingerprint of the oldest request that marks an epoch.
    pub fn first_mark(&self) -> Option<u64> {
        self.0.iter().map(|epoch| epoch.mark).find(|mark| *mark != 0)
    }

    /// Returns whether this log, applied through `applied`, contradicts one whose epoch `theirs` runs through
    /// `their_applied`.
    pub fn contradict(&self, applied: u64, theirs: &Epoch, their_applied: u64) -> bool {
        let mut last_index = applied;
        for own in self.0.iter().rev() {
            if own.term < theirs.term {
                return last_index >= theirs.first_index;
            }
            if own.term == theirs.term {
                return differ(own, theirs);
            }
            if own.first_index <= their_applied {
                return true;
            }
            last_index = own.first_index - 1;
        }
        false
    }
}

/// Returns whether two epochs of the same term have different entries.
fn differ(one: &Epoch, other: &Epoch) -> bool {
    one.first_index != other.first_index || (one.mark != other.mark && one.mark != 0 && other.mark != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Term 2 runs from index 4 to 9, term 5 from 10 to 20.
    fn epochs() -> Epochs {
        let mut epochs = Epochs::default();
        for (term, first_index) in [(2, 4), (5, 10)] {
            epochs.begin(term, first_index);
            epochs.mark(&[term as u8]);
            epochs.mark(b"a later request");
        }
        epochs
    }

    #[test]
    fn a_prefix_or_a_continuation_is_the_same_log() {
        let epochs = epochs();
        let (older, current) = (epochs.0[0], epochs.0[1]);
        for (theirs, applied) in [
            (Epoch { term: 1, first_index: 1, mark: 0 }, 3),
            (Epoch { mark: 0, ..older }, 4),
            (older, 9),
            (current, 15),
            (current, 99),
            (Epoch { term: 6, first_index: 21, mark: 7 }, 30),
        ] {
            assert!(!epochs.contradict(20, &theirs, applied), "{theirs:?} through {applied}");
        }
    }

    #[test]
    fn other_entries_at_an_applied_index_are_a_fork() {
        let epochs = epochs();
        let (older, current) = (epochs.0[0], epochs.0[1]);
        for (theirs, applied) in [
            (older, 10),
            (Epoch { term: 3, first_index: 8, mark: 7 }, 9),
            (Epoch { mark: 7, ..current }, 15),
            (Epoch { first_index: 11, ..current }, 15),
            (Epoch { term: 6, first_index: 20, mark: 7 }, 30),
        ] {
            assert!(epochs.contradict(20, &theirs, applied), "{theirs:?} through {applied}");
        }
    }

    #[test]
    fn the_earlier_epoch_is_the_last_finished_one_with_a_request() {
        let mut epochs = epochs();
        assert_eq!(epochs.earlier(), Some((epochs.0[0], 9)));
        epochs.begin(6, 21);
        epochs.begin(7, 22);
        assert_eq!(epochs.earlier(), Some((epochs.0[1], 20)));
        assert_eq!(Epochs::only(epochs.0[0]).earlier(), None);
    }

    #[test]
    fn only_recent_terms_are_kept() {
        let mut epochs = Epochs::default();
        (1..=1_000).for_each(|term| epochs.begin(term, term));
        assert_eq!((epochs.0.len(), epochs.current().map(|epoch| epoch.term)), (EPOCHS_MAX, Some(1_000)));
    }
}
