//! Checks that the other members run releases that support an automatic membership change.

use cetera_rng::member_id::is_replica_id;
use cetera_state::State;

use super::admission::{JoinReply, REPLICA_UNSUPPORTED};
use super::report::Report;
use crate::contacts::Contacts;
use crate::links::Links;
use crate::published::MemberProgress;

/// The leader's evidence of the release that each member runs.
pub(crate) struct Releases<'a> {
    pub(crate) member_id: u64,
    pub(crate) state: &'a State,
    pub(crate) progress: Vec<MemberProgress>,
    pub(crate) contacts: &'a Contacts,
    pub(crate) links: &'a Links,
    pub(crate) election_ms: u64,
    pub(crate) now_ms: u64,
}

impl Releases<'_> {
    pub(crate) fn check_join(&self, applicant: &Report) -> Result<(), JoinReply> {
        if is_replica_id(applicant.member_id) {
            self.check_replica_support()?;
        }
        let is_new = !self.state.members().iter().any(|member| member.name == applicant.name);
        if !self.allow_change(is_new) {
            return Err(JoinReply::refused(
                "Members do not join automatically while a member runs etcd or an older release. Finish the upgrade.",
            ));
        }
        Ok(())
    }

    /// Returns whether a change is allowed. An older member that is down blocks only one that `grows` the cluster,
    /// because it may be the member that needs a replacement.
    pub(crate) fn allow_change(&self, grows: bool) -> bool {
        let blocks = |it: &MemberProgress| (grows || it.is_active) && self.contacts.older.contains(&it.member);
        !self.state.is_migrating() && !self.progress.iter().any(blocks)
    }

    /// Checks that every voter runs a release with read replicas, which is one that answers pings.
    fn check_replica_support(&self) -> Result<(), JoinReply> {
        let is_recent = |member| self.contacts.is_recent(member, self.election_ms, self.now_ms);
        let is_doubtful = |id| !self.links.answers(id) && (is_recent(id) || self.links.last_pong(id).is_none());
        let members = self.state.members();
        let mut others = members.iter().filter(|it| !it.is_learner && it.id != self.member_id);
        match others.find(|voter| is_doubtful(voter.id)) {
            _ if self.state.is_migrating() => Err(JoinReply::refused(REPLICA_UNSUPPORTED)),
            Some(voter) if is_recent(voter.id) => Err(JoinReply::refused(REPLICA_UNSUPPORTED)),
            Some(voter) => Err(JoinReply::refused(format!(
                "A read replica cannot join until the leader knows which release member {:x} runs. Start that \
                 member, or remove it.",
                voter.id
            ))),
            None => Ok(()),
        }
    }
}
