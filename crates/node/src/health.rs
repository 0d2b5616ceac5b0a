//! Whether this member's state is to be trusted.
//!
//! Equal raft logs give equal states; a fault of memory, of a disk or of this program may break that. So members tell each
//! other the hashes of their states ([`Reports`]). One whose state is not what a majority of voters has fences itself, as
//! does one that finds what it stored damaged: it serves no reads, takes no proposals, does not lead, and is given a state
//! by the leader. Its log and its votes are not in doubt, so it goes on acknowledging and voting for others.
//!
//! If no majority agrees, the leader raises the CORRUPT alarm and writes stop everywhere, as in etcd. A running member whose
//! state cannot be confirmed equal is reported as unverified ([`Verified`]), so a gap in the comparison is never silent.

mod reports;
mod verified;

use std::collections::BTreeSet;
use std::sync::Arc;

use cetera_proto::ceterapb::StateReport;
use cetera_state::State;

use self::reports::{Reports, Verdict};
use self::verified::Verified;
use crate::limits;

/// What a member knows of its state.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub enum Trust {
    /// Nothing against it.
    #[default]
    Sound,
    /// It differs from a majority's.
    Wrong,
    /// It could not be read in full: entries were left out, and no more are applied to it.
    Broken,
}

/// What is to be done about the state.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Finding {
    /// Nothing.
    Sound,
    /// This member is to fence itself.
    Wrong,
    /// All writes are to stop: states differ, and nobody can say which of them are wrong.
    Undecided,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Health {
    trust: Trust,
    /// Compaction, or a rewrite, cannot go on: it needs a record that is damaged.
    met_damage: bool,
    reports: Reports,
    verified: Verified,
    /// Since when states differ and no majority agrees.
    undecided_since_ms: Option<u64>,
}

impl Health {
    pub(crate) fn new(trust: Trust) -> Self {
        Self {
            trust,
            met_damage: false,
            reports: Reports::default(),
            verified: Verified::default(),
            undecided_since_ms: None,
        }
    }

    /// Whether this member serves nobody.
    pub(crate) fn is_fenced(&self) -> bool {
        self.trust != Trust::Sound
    }

    /// Whether the state cannot be read: nothing is applied to it any more, and no checkpoint made of it.
    pub(crate) fn is_broken(&self) -> bool {
        self.trust == Trust::Broken
    }

    /// Whether work in the background stands still for damage.
    pub(crate) fn has_met_damage(&self) -> bool {
        self.met_damage
    }

    /// Work in the background needs a record that is damaged.
    pub(crate) fn meet_damage(&mut self) {
        self.met_damage = true;
    }

    /// The state is not to be trusted. The others are told at once: what this member said last would count on.
    pub(crate) fn fence(&mut self, trust: Trust) {
        self.trust = trust;
        self.reports.hurry();
    }

    /// The state is another one now, taken over from the leader.
    pub(crate) fn state_replaced(&mut self, now_ms: u64) {
        *self = Self::new(Trust::Sound);
        self.reports.put_off(now_ms);
    }

    /// An entry was applied.
    pub(crate) fn applied(&mut self, state: &State) {
        self.reports.note(state);
    }

    /// Whether the others are to be told about the state now.
    pub(crate) fn is_report_due(&self, now_ms: u64) -> bool {
        self.reports.is_due(now_ms)
    }

    /// What the others are told. `members` are all there are.
    pub(crate) fn report(&mut self, state: &State, now_ms: u64) -> StateReport {
        let mut states = self.reports.take(state, now_ms);
        if self.is_broken() {
            // What entries were left out of is no state: two such members would agree.
            states.clear();
        }
        StateReport { states, fenced: self.is_fenced() }
    }

    /// Another member told about its state.
    pub(crate) fn hear(&mut self, member: u64, report: StateReport) {
        self.reports.hear(member, report);
    }

    /// Whether one did since this was asked last.
    pub(crate) fn has_heard(&mut self) -> bool {
        self.reports.has_heard()
    }

    /// Evaluates the reports received so far. `is_there` says whether a member was heard from recently.
    pub(crate) fn judge(
        &mut self,
        member_id: u64,
        state: &State,
        is_there: impl Fn(u64) -> bool,
        now_ms: u64,
    ) -> Finding {
        let (voters, is_damaged) = (state.conf_state().voters, state.store().log().is_damaged());
        // Another voter must be there that may lead and give this member its state.
        if (self.met_damage || is_damaged) && self.reports.sound().any(|it| voters.contains(&it) && is_there(it)) {
            return Finding::Wrong;
        }
        match self.reports.compare(member_id, &voters) {
            Verdict::Equal => self.undecided_since_ms = None,
            Verdict::Wrong => return Finding::Wrong,
            Verdict::Undecided { all_spoke } => {
                let since_ms = *self.undecided_since_ms.get_or_insert(now_ms);
                if all_spoke || now_ms >= since_ms + limits::UNDECIDED_MS_MAX {
                    return Finding::Undecided;
                }
            }
        }
        Finding::Sound
    }

    /// The revision that `member` reported to be compacted to at or before log index `through`, or -1.
    pub(crate) fn compaction_of(&self, member: u64, through: u64) -> i64 {
        self.reports.compaction_of(member, through)
    }

    /// Updates the list of unverified members. Returns whether it changed.
    pub(crate) fn verify(&mut self, is_there: impl Fn(u64) -> bool, now_ms: u64) -> bool {
        let comparable = self.reports.sound().filter(|member| self.trust == Trust::Sound && is_there(*member));
        self.verified.update(comparable.map(|member| (member, self.reports.confirmation(member))), now_ms)
    }

    /// Running members whose state could not be confirmed equal for [`limits::UNVERIFIED_MS`].
    pub(crate) fn unverified(&self) -> Arc<Vec<u64>> {
        self.verified.overdue()
    }

    /// Whether a member said last that it serves nobody.
    pub(crate) fn is_known_fenced(&self, member: u64) -> bool {
        self.reports.fenced().contains(&member)
    }

    /// Members that this one, as leader, is to give its state: all that serve nobody, and those that said so since this was
    /// asked last. `None` while it may be this member whose state is wrong.
    pub(crate) fn take_asking(&mut self) -> Option<(BTreeSet<u64>, Vec<u64>)> {
        if self.undecided_since_ms.is_some() {
            return None;
        }
        let asking = self.reports.take_asking();
        Some((self.reports.fenced().clone(), asking))
    }

    /// Only these are members now.
    pub(crate) fn retain_members(&mut self, is_member: impl Fn(u64) -> bool) {
        self.reports.retain(is_member);
    }
}
