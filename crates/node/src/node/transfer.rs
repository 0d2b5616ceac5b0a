//! Starts leadership transfers (M-7, R-4) and reports the other members' progress.

use std::sync::Arc;

use super::{Mode, Node};
use crate::event::{Effects, Rejection, Ticket};
use crate::published::MemberProgress;
use crate::replies::reject_all;

impl Node {
    pub(super) fn begin_transfer(&mut self, ticket: Option<Ticket>, to: u64, effects: &mut Effects) {
        let result = match self.try_transfer(to) {
            Err(Rejection::BadLeaderTransferee) if ticket.is_none() => self.try_transfer(0),
            result => result,
        };
        if let Ok(to) = result {
            (self.as_leader.transfer_streak, self.as_leader.chosen) = (0, ticket.is_some().then_some(to));
        }
        match (result, ticket) {
            (Ok(to), Some(ticket)) => {
                if to == self.config.member_id {
                    self.pin_leadership();
                }
                self.transfers.wait(ticket, to, self.now_ms + self.config.request_timeout_ms());
            }
            (Ok(_), None) => {}
            (Err(rejection), ticket) => reject_all(ticket, rejection, &mut effects.replies),
        }
    }

    fn try_transfer(&mut self, to: u64) -> Result<u64, Rejection> {
        if self.mode == Mode::Stopped {
            return Err(Rejection::Stopped);
        }
        if !self.leads() {
            return Err(Rejection::NotLeader);
        }
        let to = if to == 0 { self.successor().ok_or(Rejection::BadLeaderTransferee)? } else { to };
        let is_voter = self.state.membership().get(to).is_some_and(|member| !member.is_learner);
        if !is_voter || self.health.is_known_fenced(to) {
            return Err(Rejection::BadLeaderTransferee);
        }
        if to != self.config.member_id {
            self.group.transfer_leader(to);
        }
        Ok(to)
    }

    /// Returns the most up-to-date of the best voters that are active and not fenced. The lowest ID wins a tie.
    fn successor(&self) -> Option<u64> {
        let progress = self.progress();
        let is_able = |it: &&MemberProgress| it.is_active && !it.is_learner && !self.health.is_known_fenced(it.member);
        let able = progress.iter().filter(is_able);
        let is_best = |member| self.as_leader.successors.contains(&member);
        able.rev().max_by_key(|progress| (is_best(progress.member), progress.matched)).map(|progress| progress.member)
    }

    /// Returns the progress of the other members. Empty unless this member leads.
    pub(super) fn progress(&self) -> Vec<MemberProgress> {
        if !self.leads() {
            return Vec::new();
        }
        let others = self.group.progress().into_iter().filter(|progress| progress.member != self.config.member_id);
        others
            .map(|progress| MemberProgress {
                member: progress.member,
                matched: progress.matched,
                is_active: self.contacts.is_recent(progress.member, self.config.election_ms, self.now_ms),
                is_learner: progress.is_learner,
                in_snapshot: progress.in_snapshot,
            })
            .collect()
    }

    /// Refreshes the published progress if it changed. Called on every tick.
    pub(super) fn refresh_progress(&mut self) {
        let progress = self.progress();
        if *self.as_leader.progress != progress {
            self.as_leader.progress = Arc::new(progress);
            self.dirty = true;
        }
    }
}
