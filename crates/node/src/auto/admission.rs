//! Decides on the leader whether an empty process may join, and which membership change comes next.
//!
//! A replacement takes three changes: add a pending learner, remove the old member, and give the learner its URLs. The
//! peer URL therefore never leaves the member list, and stays trusted if the leader or the applicant dies in between.
//! Each change needs a new request, for which the shell has just fetched the applicant's report from that URL.

use cetera_bugs::{Bug, is_injected};
use cetera_rng::member_id::is_automatic;
use cetera_state::member::{Member, Membership};
use cetera_state::version::LIMITS_FEATURE_LEVEL;

use super::action::{Action, MEMBERS_MAX};
use super::learners::{Attendance, is_replica};
use super::pending::{claimed_urls, is_pending, pending_urls};
use super::protection::{Baseline, Port, are_secure};
use super::report::{Exposure, Listed, Phase, Report, label, overlap};
use crate::published::MemberProgress;

/// The rounds without contact before a member is replaced at its own address. Two span a whole election timeout.
const REPLACEMENT_ROUNDS: u32 = 2;
/// The same for another address, where the applicant's presence does not show that the member is gone.
const DISPLACEMENT_ROUNDS: u32 = 10;
/// Like [`MEMBERS_MAX`], for read replicas. The leader sends each of them the whole log.
const REPLICAS_MAX: usize = 16;

/// The flags that govern joins while this member leads.
#[derive(Copy, Clone, Debug, Default)]
pub struct Policy {
    /// Whether this member runs with `auto`. Otherwise it admits only replacements at a member's own address.
    pub is_auto: bool,
    /// See [`Policy::hash_token`].
    pub token: u64,
    /// Whether every peer connection needs a certificate from a configured CA.
    pub verifies_peers: bool,
    /// How many members may catch up at once. Learners that an operator added do not count.
    pub max_learners: usize,
    /// Whether all advertised client URLs use TLS.
    pub encrypts_clients: bool,
    /// Whether clients need a certificate.
    pub verifies_clients: bool,
    pub peer_exposure: Exposure,
    pub client_exposure: Exposure,
}

impl Policy {
    pub fn hash_token(token: &str) -> u64 {
        cetera_state::id::member_id(&[], token, None)
    }

    /// Records in a process's report how well it protects the data.
    pub(crate) fn describe(self, report: &mut Report) {
        (report.verifies_peers, report.verifies_clients) = (Some(self.verifies_peers), Some(self.verifies_clients));
        report.encrypts_clients = Some(self.encrypts_clients);
        report.set_peer_exposure(self.peer_exposure);
        report.set_client_exposure(self.client_exposure);
    }

    /// Adds each protection that at least half of the voters have, counting the leader, which has this policy.
    fn raised_to(self, voters: &[Report]) -> Policy {
        let voters: Vec<_> =
            voters.iter().filter(|it| it.phase() == Phase::Member && it.verifies_peers.is_some()).collect();
        let are_many = |has: &dyn Fn(&Report) -> bool| 2 * voters.iter().filter(|it| has(it)).count() > voters.len();
        let exposure = |own: Exposure, of: fn(&Report) -> Exposure| {
            let common = voters.iter().map(|it| of(it)).filter(|&limit| are_many(&|it| of(it) <= limit));
            common.fold(own, Exposure::min)
        };
        Policy {
            verifies_peers: self.verifies_peers || are_many(&Report::verifies_peers),
            verifies_clients: self.verifies_clients || are_many(&Report::verifies_clients),
            peer_exposure: exposure(self.peer_exposure, Report::peer_exposure),
            client_exposure: exposure(self.client_exposure, Report::client_exposure),
            ..self
        }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq, prost::Enumeration)]
pub enum Outcome {
    /// The applicant cannot join now.
    Refused = 0,
    /// A change is in progress, so the applicant should ask again soon.
    InProgress = 1,
    /// A running member at another address has the applicant's name.
    Duplicate = 2,
    /// The applicant's ID was removed in the meantime, so it must choose another.
    Expired = 3,
    Accepted = 4,
}

/// The leader's response to an applicant.
#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct JoinReply {
    #[prost(enumeration = "Outcome", tag = "1")]
    pub outcome: i32,
    /// Becomes the applicant's [`Report::problem`].
    #[prost(string, tag = "2")]
    pub reason: String,
    /// The ID in the report that the leader acted on. Another process may be listening at the applicant's URL.
    #[prost(fixed64, tag = "3")]
    pub applicant: u64,
    /// The ID to join under.
    #[prost(fixed64, tag = "4")]
    pub member_id: u64,
    #[prost(message, repeated, tag = "5")]
    pub members: Vec<Listed>,
}

impl JoinReply {
    pub fn refused(reason: impl Into<String>) -> JoinReply {
        JoinReply::new(Outcome::Refused, reason)
    }

    pub(crate) fn in_progress() -> JoinReply {
        JoinReply::new(Outcome::InProgress, "It is joining the cluster.")
    }

    fn new(outcome: Outcome, reason: impl Into<String>) -> JoinReply {
        JoinReply { outcome: outcome.into(), reason: reason.into(), ..JoinReply::default() }
    }
}

/// The view of a leader that has a quorum and no change in progress.
pub(super) struct Admission<'a> {
    pub(super) cluster_id: u64,
    pub(super) policy: Policy,
    pub(super) is_auth_enabled: bool,
    pub(super) feature_level: u64,
    pub(super) membership: &'a Membership,
    /// All members except the leader.
    pub(super) progress: &'a [MemberProgress],
    pub(super) attendance: &'a Attendance,
    /// The reports of other voters. They matter only if these protect the data better than the leader.
    pub(super) voters: &'a [Report],
}

impl Admission<'_> {
    /// Returns the next change for `applicant`, or the response if there is none to make.
    pub(super) fn next_action(&self, applicant: &Report) -> Result<Action, JoinReply> {
        let Report { name, peer_urls: urls, member_id, .. } = applicant;
        let as_replica = applicant.is_replica();
        let has_own_id = as_replica || is_automatic(*member_id);
        if applicant.phase() != Phase::Empty || applicant.joins != self.cluster_id || !has_own_id {
            return Err(JoinReply::refused(OTHER_PROCESS));
        }
        if self.feature_level >= LIMITS_FEATURE_LEVEL && applicant.compression.is_none() {
            return Err(JoinReply::refused(
                "The cluster has used limits or compression, which this member's release lacks. Upgrade the member.",
            ));
        }
        // The second ID is not automatic. It replaces a learner that an operator added, which must stay a learner.
        let ids = [*member_id, member_id ^ u64::from(!as_replica)];
        if ids.iter().any(|id| self.membership.removed().contains(id)) {
            return Err(JoinReply { outcome: Outcome::Expired.into(), ..JoinReply::in_progress() });
        }
        let members = self.membership.list();
        let own = members.iter().find(|member| ids.contains(&member.id));
        // URLs are checked only when the learner is added, and any process can learn its ID.
        if name.is_empty() || urls.is_empty() || own.is_some_and(|own| claimed_urls(own) != *urls) {
            return Err(JoinReply::refused(OTHER_PROCESS));
        }
        let is_predecessor = |it: &&Member| it.name == *name || overlap(&claimed_urls(it), urls);
        let old: Vec<&Member> = members.iter().filter(|it| !ids.contains(&it.id)).filter(is_predecessor).collect();
        let is_unused = |it: &Member| self.progress_of(it.id).is_some_and(|it| it.matched == 0 && !it.is_active);
        match (own, &old[..]) {
            (Some(own), _) if !is_pending(own) => return Err(self.accept(own.id)),
            // An operator has added this learner, and needs its ID to promote it.
            (None, [it])
                if !as_replica && it.is_learner && !is_replica(it) && it.peer_urls == *urls && is_unused(it) =>
            {
                if !it.is_started() {
                    return Ok(Action::Claim { learner: it.id, applicant: *member_id, name: name.clone() });
                }
                if self.attendance.claimant(it.id) == Some(*member_id) {
                    return Err(self.accept(it.id));
                }
            }
            _ => {}
        }
        self.check_protection(applicant, &old)?;
        old.iter().try_for_each(|member| self.check_replaceable(member, applicant))?;
        let learner =
            |id, peer_urls| Member { id, peer_urls, is_learner: true, name: name.clone(), ..Member::default() };
        if let Some(own) = own {
            return Ok(old
                .first()
                .map_or_else(|| Action::Update(learner(own.id, urls.clone())), |it| Action::Remove(it.id)));
        }
        let holds_urls = |it: &Member| urls.iter().all(|url| claimed_urls(it).contains(url));
        if !old.iter().any(|it| holds_urls(it)) {
            self.check_new_address(applicant)?;
        }
        // An applicant that keeps restarting must not accumulate pending learners.
        let is_spare = |it: &Member| is_pending(it) && old.iter().any(|other| other.id != it.id && holds_urls(other));
        if let Some(spare) = old.iter().find(|it| is_spare(it)) {
            return Ok(Action::Remove(spare.id));
        }
        let is_joining = |it: &&Member| {
            it.is_learner && is_automatic(it.id) && self.attendance.silent_rounds(it.id) < DISPLACEMENT_ROUNDS
        };
        let joining = members.iter().filter(is_joining).filter(|it| !old.contains(it));
        if !as_replica && joining.count() >= self.policy.max_learners.max(1) {
            return Err(JoinReply::refused("It will join when the member before it has caught up."));
        }
        let id = ids[usize::from(old.iter().any(|it| it.is_learner && !is_automatic(it.id)))];
        Ok(Action::Add(learner(id, if old.is_empty() { urls.clone() } else { pending_urls(id, urls) })))
    }

    fn check_replaceable(&self, member: &Member, applicant: &Report) -> Result<(), JoinReply> {
        let (id, is_elsewhere) = (member.id, !overlap(&claimed_urls(member), &applicant.peer_urls));
        if member.is_started() && member.name != applicant.name {
            return Err(JoinReply::refused(format!(
                "Its peer URL belongs to the member {}. Correct --name, or run `etcdctl member remove {id:x}`.",
                label(&member.name, id)
            )));
        }
        // An operator can admit a replica's address by adding a learner there.
        if applicant.is_replica() != is_replica(member) && (member.is_started() || !member.is_learner) {
            let (role, remedy) = if is_replica(member) { ("", "Add") } else { ("not ", "Remove") };
            return Err(JoinReply::refused(format!(
                "The member that it would replace is {role}a read replica. {remedy} --read-replica, or run `etcdctl \
                 member remove {id:x}` to change its role."
            )));
        }
        if is_injected(Bug::ActiveMemberReplaced) && self.progress_of(id).is_some() {
            return Ok(());
        }
        let is_active = self.progress_of(id).is_none_or(|progress| progress.is_active);
        if is_elsewhere && (is_active || !applicant.may_displace) {
            let reason = format!(
                "Duplicate name: a member at another address is already called {}. Correct --name, or run `etcdctl \
                 member remove {id:x}` to replace that member.",
                member.name
            );
            return Err(JoinReply::new(Outcome::Duplicate, reason));
        }
        let rounds = if is_elsewhere { DISPLACEMENT_ROUNDS } else { REPLACEMENT_ROUNDS };
        if is_active || self.attendance.silent_rounds(id) < rounds {
            return Err(JoinReply::refused(format!(
                "It will replace member {id:x} once the leader has lost contact with that member."
            )));
        }
        Ok(())
    }

    /// Checks that the applicant would protect the data as well as most voters do. The replacement of a member without
    /// TLS needs none, so that a change of the flags can roll through the cluster.
    fn check_protection(&self, applicant: &Report, old: &[&Member]) -> Result<(), JoinReply> {
        let members = self.membership.list();
        let needs_tls = |urls: fn(&Member) -> Vec<String>| {
            let voters = members.iter().filter(|member| !member.is_learner && !urls(member).is_empty());
            let (secure, plain): (Vec<_>, Vec<_>) = voters.partition(|voter| are_secure(&urls(voter)));
            secure.len() > plain.len() && old.iter().all(|it| urls(it).is_empty() || are_secure(&urls(it)))
        };
        let Policy { verifies_peers, verifies_clients, peer_exposure, client_exposure, .. } =
            self.policy.raised_to(self.voters);
        let has_client_tls = needs_tls(|member| member.client_urls.clone());
        let baseline = Baseline {
            peers: Port {
                has_tls: needs_tls(claimed_urls),
                needs_certificate: verifies_peers,
                exposure: peer_exposure,
            },
            clients: Port { has_tls: has_client_tls, needs_certificate: verifies_clients, exposure: client_exposure },
        };
        let Some((flaw, flags)) = baseline.weakness(applicant) else { return Ok(()) };
        if applicant.is_replica() {
            let reason =
                format!("{flaw}, so it would protect the data less than the other members do. Correct {flags}.");
            return Err(JoinReply::refused(reason));
        }
        let removal: String = old.iter().map(|member| format!("`etcdctl member remove {:x}`, ", member.id)).collect();
        Err(JoinReply::refused(format!(
            "{flaw}, so it would protect the data less than the other members do. Correct {flags}. To admit it anyway, \
             run {removal}`etcdctl member add NAME --learner --peer-urls=URL` and then `etcdctl member promote`."
        )))
    }

    /// Checks an address that no member has. Joining hands over all data.
    fn check_new_address(&self, applicant: &Report) -> Result<(), JoinReply> {
        let is_verified = self.policy.verifies_peers && are_secure(&applicant.peer_urls);
        let (replicas, others): (Vec<_>, Vec<_>) = self.membership.list().iter().cloned().partition(is_replica);
        Err(JoinReply::refused(if !self.policy.is_auto {
            "The leader does not admit new members. Run every member with --initial-cluster-state=auto."
        } else if applicant.token != self.policy.token {
            "Its --initial-cluster-token differs from the leader's. Correct the token, or --initial-cluster if that \
             lists another cluster."
        } else if self.is_auth_enabled && !is_verified && applicant.is_replica() {
            "Authentication is enabled, so a new peer URL needs a verified peer certificate. Use peer TLS with \
             --peer-trusted-ca-file, or admit the URL with `etcdctl member add --learner`."
        } else if self.is_auth_enabled && !is_verified {
            "Authentication is enabled, so a new peer URL needs a verified peer certificate. Use peer TLS with \
             --peer-trusted-ca-file, or run `etcdctl member add --learner` and then `etcdctl member promote`."
        } else if applicant.is_replica() && replicas.len() >= REPLICAS_MAX {
            "The cluster has too many read replicas. Remove those that no longer exist."
        } else if !applicant.is_replica() && others.len() >= MEMBERS_MAX {
            "The cluster has too many members. Remove those that no longer exist."
        } else {
            return Ok(());
        }))
    }

    fn accept(&self, member_id: u64) -> JoinReply {
        let members = self.membership.list().iter().map(Listed::of).collect();
        JoinReply { outcome: Outcome::Accepted.into(), member_id, members, ..JoinReply::in_progress() }
    }

    fn progress_of(&self, member: u64) -> Option<&MemberProgress> {
        self.progress.iter().find(|progress| progress.member == member)
    }
}

pub(super) const OTHER_PROCESS: &str =
    "Another process responds at its peer URL. Check for a duplicate name, a duplicate address or a stale DNS record.";
pub(super) const REPLICA_MIGRATING: &str =
    "A read replica cannot join during a migration from etcd. Finish the migration with `cetera migrate finalize`.";
pub(crate) const MIGRATING: &str = "Members do not join automatically during a migration from etcd. Remove any member \
    that it replaces, add it manually, and start it with --initial-cluster-state=existing.";
