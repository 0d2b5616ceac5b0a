//! Tracks the memberships that a log could have produced, for replaying a backup archive.
//!
//! Version 0.1.0 decided learner additions with flags that it did not record. The replay follows both outcomes of
//! each addition, and the archived state hashes show which one happened.

use std::collections::BTreeSet;

use cetera_proto::raftpb::{ConfChange, ConfChangeType};

use super::Membership;

/// Covers eight additions without a state hash between them.
const ALTERNATIVES_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Alternatives(Vec<Membership>);

impl Alternatives {
    /// Applies a change, which `current` has not applied yet, to every alternative. With `is_open`, the learner limit
    /// `limit` may not be the one that was used.
    pub(crate) fn apply(&mut self, current: &Membership, change: &ConfChange, limit: Option<u64>, is_open: bool) {
        if !is_open || change.r#type() != ConfChangeType::ConfChangeAddLearnerNode {
            return self.0.iter_mut().for_each(|membership| drop(membership.apply(change, limit)));
        }
        let mut seen = BTreeSet::new();
        let outcomes = [current].into_iter().chain(&self.0).flat_map(|before| {
            let mut accepted = before.clone();
            drop(accepted.apply(change, Some(u64::MAX)));
            [before.clone(), accepted]
        });
        self.0 = outcomes.filter(|membership| seen.insert(membership.sum())).take(ALTERNATIVES_MAX).collect();
    }

    pub(crate) fn set_attributes(&mut self, id: u64, name: &str, client_urls: &[String]) {
        for membership in &mut self.0 {
            // The member may exist in only some of them.
            let _ = membership.set_attributes(id, name, client_urls);
        }
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Membership> {
        self.0.iter_mut()
    }
}
