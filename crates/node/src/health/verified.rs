//! Tracks when each member's state was last confirmed equal to this member's, and lists the members that are overdue.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::limits;

/// An index at which two members had the same state.
#[derive(Copy, Clone, Debug)]
pub(super) struct Confirmation {
    pub(super) index: u64,
    /// One of the two members is still at that index, so there is nothing newer to compare.
    pub(super) is_current: bool,
}

/// The last confirmation for each running member.
#[derive(Debug, Default)]
pub(super) struct Verified {
    /// By member: the highest confirmed index, and the time of the last confirmation.
    members: BTreeMap<u64, (u64, u64)>,
    overdue: Arc<Vec<u64>>,
}

impl Verified {
    /// Takes the latest confirmation for each running member. The clock of a member that is left out restarts when it returns.
    /// Returns whether the list of overdue members changed.
    pub(super) fn update(&mut self, running: impl Iterator<Item = (u64, Option<Confirmation>)>, now_ms: u64) -> bool {
        let renew = |(member, confirmation): (u64, Option<Confirmation>)| {
            let before = self.members.get(&member).copied().unwrap_or((0, now_ms));
            let fresh = confirmation.filter(|it| it.is_current || it.index > before.0);
            (member, fresh.map_or(before, |it| (it.index, now_ms)))
        };
        self.members = running.map(renew).collect();
        let overdue = self.members.iter().filter(|(_, (_, at_ms))| now_ms >= at_ms + limits::UNVERIFIED_MS);
        let overdue: Vec<u64> = overdue.map(|(member, _)| *member).collect();
        let changed = *self.overdue != overdue;
        if changed {
            self.overdue = Arc::new(overdue);
        }
        changed
    }

    pub(super) fn highest_index(&self) -> u64 {
        self.members.values().map(|(index, _)| *index).max().unwrap_or(0)
    }

    pub(super) fn overdue(&self) -> Arc<Vec<u64>> {
        self.overdue.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_confirmation_does_not_count_twice() {
        let at = |index, is_current| Some(Confirmation { index, is_current });
        let mut verified = Verified::default();
        verified.update([(1, at(8, false)), (2, at(8, false)), (3, at(8, true)), (4, None)].into_iter(), 0);
        let later = [(1, at(8, false)), (2, at(16, false)), (3, at(8, true)), (4, None), (5, None)];
        assert!(!verified.update(later.into_iter().take(1).chain([(2, None), (3, None), (4, None)]), 1));
        assert!(verified.update(later.into_iter(), limits::UNVERIFIED_MS));
        assert_eq!(*verified.overdue(), [1, 4]);
        assert!(verified.update([(1, at(24, false))].into_iter(), limits::UNVERIFIED_MS + 1));
        assert!(verified.overdue().is_empty());
    }
}
