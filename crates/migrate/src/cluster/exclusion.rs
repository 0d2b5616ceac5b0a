//! Finds the listed members that cannot exchange Raft messages with the rest of the cluster.
//!
//! Their lag and hashes are only symptoms, so the commands report the cause instead.

use cetera_interop::support::{UnsupportedPeer, check_peer};
use cetera_proto::cause::Cause;
use cetera_state::version::Version;

use super::member::Exclusion;
use super::{Cluster, Hash, Implementation, Member, Phase, Role};
use crate::findings::Findings;
use crate::findings::Severity::Blocker;

impl Exclusion {
    pub(super) fn report(self, name: &str, findings: &mut Findings) {
        match self {
            Exclusion::History => {
                let message = "It is not in one cluster with the other members, because their cluster histories \
                               differ. This can follow a restore or --force-new-cluster.";
                let remedy = "Delete no data directory: either side may have the only copy, even the one without a \
                              quorum. Compare the members and decide which data to keep. Then replace only the \
                              members with unwanted data, or restore one snapshot on every member and start the same \
                              program on all of them.";
                findings.add(Blocker, "split-cluster", name, message, remedy);
            }
            Exclusion::NotMigrating => {
                let message = "It runs etcd, and the Cetera members refuse it because their cluster is not migrating: \
                               it was finalized, restored from a snapshot or bootstrapped by Cetera.";
                let remedy = "It may have data that the Cetera members lack, so keep its data directory and compare \
                              them first. If they started on empty or wrong directories, stop them and recover from \
                              this member. Only if they have all the data, replace this member with a Cetera member, \
                              or start Cetera there on a restore of their snapshot. To return to etcd, restore a \
                              snapshot on every member.";
                findings.add(Blocker, "etcd-refused", name, message, remedy);
            }
            Exclusion::Version(error) => {
                findings.add(Blocker, "version", name, &format!("{error}."), &format!("{}.", error.remedy()));
            }
        }
    }
}

impl Cluster {
    pub(super) fn find_exclusions(&mut self) {
        let has_cetera = self.running(Implementation::Cetera).next().is_some();
        let is_led_by_etcd = self.running(Implementation::Etcd).any(|member| member.role == Some(Role::Leader));
        // A Cetera member that is not migrating cannot follow an etcd leader.
        let is_cetera_outside = is_led_by_etcd && self.phase() == Phase::Finalized;
        // Both sides of a split report each other. If one side knows that it lacks a quorum, only that side is named.
        let has_isolated = self.members.iter().any(is_isolated);
        for member in &mut self.members {
            let is_outside = if has_isolated { is_isolated(member) } else { member.has_other_history };
            if is_outside || (is_cetera_outside && member.implementation == Some(Implementation::Cetera)) {
                member.exclusion = Some(Exclusion::History);
            }
        }
        let is_finalized = self.phase() == Phase::Finalized;
        for member in self.members.iter_mut().filter(|member| has_cetera && member.is_etcd() && member.is_reachable) {
            let refusal =
                if is_finalized { Some(Exclusion::NotMigrating) } else { unsupported(member).map(Exclusion::Version) };
            member.exclusion = refusal.or(member.exclusion);
        }
        for member in self.members.iter_mut().filter(|member| member.exclusion.is_some()) {
            (member.hash, member.reported_progress) = (Hash::NotCompared, None);
        }
    }

    /// Reports the etcd releases that would explain an unreachable member, because a Cetera member that cannot join
    /// its cluster may not serve clients.
    pub(crate) fn assess_possible_refusals(&self, findings: &mut Findings) {
        if !self.members.iter().any(|member| !member.is_reachable && member.implementation.is_none()) {
            return;
        }
        for member in self.running(Implementation::Etcd).filter(|member| member.exclusion.is_none()) {
            if let Some(error) = unsupported(member) {
                let message = format!("{error}. If an unreachable member runs Cetera, it cannot join.");
                findings.add(Blocker, "version", &member.name, &message, &format!("{}.", error.remedy()));
            }
        }
    }
}

fn is_isolated(member: &Member) -> bool {
    member.status.iter().flat_map(|status| &status.errors).any(|error| Cause::of(error) == Cause::OtherHistory)
}

fn unsupported(member: &Member) -> Option<UnsupportedPeer> {
    check_peer(Version::parse(member.version.as_deref()?)?).err()
}
