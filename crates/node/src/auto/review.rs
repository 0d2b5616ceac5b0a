//! Makes the decisions of a member that has data: whether that data still belongs here, and when it is safe to be ready.

use cetera_state::EMPTY_ORIGIN;

use super::report::{Listed, Phase, Report, Silence, Survey, overlap};
use super::status::Status;

/// A learner counts as removed on purpose if it had a leader within this many election timeouts.
const CONTACT_ELECTIONS: u64 = 5;
/// How long a starting member stays unready because of a member that is down. After that, serving clients matters more
/// than holding back a rolling restart.
const READY_GRACE_MS: u64 = 30_000;

#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Verdict {
    Stay,
    /// The cluster no longer needs this data directory. Set it aside, and continue as an applicant.
    SetAside,
    /// Another cluster has a member at this address. The member must not serve its data.
    Foreign(String),
}

/// Checks before a member contacts any peer that its data directory was created for the peer URLs `urls`. Otherwise it
/// could pose as another member.
pub fn check_identity(own: &Report, urls: &[String]) -> Result<(), String> {
    if own.peer_urls.is_empty() || overlap(&own.peer_urls, urls) {
        return Ok(());
    }
    let address = |url: &String| url.split_once("://").map(|(_, address)| address.to_owned());
    let addresses = |urls: &[String]| urls.iter().filter_map(address).collect::<Vec<_>>();
    let remedy = match overlap(&addresses(&own.peer_urls), &addresses(urls)) {
        true => {
            "only the scheme differs. If you have just restored a snapshot, restore it again with this member's scheme \
             in every URL. If you are changing the scheme"
        }
        false => {
            "the volume may be from another member or a different cluster. Mount the right volume, or an empty one to \
             replace this member. If the member has moved"
        }
    };
    Err(format!(
        "the data directory belongs to member {} of cluster {:x} at {}, but this member is at {}; {remedy}, run \
         `etcdctl member update` and start it once with --initial-cluster-state=existing",
        own.label(),
        own.cluster_id,
        own.peer_urls.join(","),
        urls.join(",")
    ))
}

/// Compares the member at `urls` with the clusters in a survey of its members and its `--initial-cluster`. Take
/// `own` after the survey.
pub fn review(own: &Report, urls: &[String], survey: &Survey) -> Verdict {
    let holds_nothing = own.last_index == 0 || own.phase() == Phase::Unstarted && own.origin == EMPTY_ORIGIN;
    for (_, leader) in survey.reports().filter(|(_, report)| report.has_quorum) {
        if leader.shares_history(own) {
            let is_removed =
                leader.removed.contains(&own.member_id) && own.history().accepts_removal_by(leader.history());
            let is_unknown = holds_nothing && leader.member(own.member_id).is_none();
            let is_dispensable = own.needs_replacement && has_quorum_without(own, leader, survey);
            if is_dispensable || (is_removed || is_unknown) && (!own.is_stopped || own.needs_replacement) {
                return Verdict::SetAside;
            }
        } else if leader.lists(urls) && holds_nothing {
            return Verdict::SetAside;
        }
    }
    // Such a member serves nothing, and stays up to explain why.
    if own.is_stopped {
        return Verdict::Stay;
    }
    let contests = |other: &Report| !other.shares_history(own) && other.lists(urls) && !supersedes(own, other);
    // The other cluster may be electing, especially if its leader was at this address.
    match survey.reports().find(|(_, other)| contests(other) && (other.has_quorum || majority_responds(other, survey)))
    {
        Some((_, other)) if !holds_nothing => Verdict::Foreign(format!(
            "Its data ({}) is from a different cluster or history than that of {} ({}), whose cluster \
             has a quorum and a member at this address. Keep both. If this is the right data, stop the other cluster; \
             otherwise, mount the right volume or an empty one.",
            own.position(),
            other.label(),
            other.position()
        )),
        _ => Verdict::Stay,
    }
}

/// Returns whether `peer`, which the member at `urls` has in `--initial-cluster`, serves a second store. A member
/// without `auto` reports that.
pub fn is_rival(own: &Report, urls: &[String], peer: &Report) -> bool {
    // Members that were restored or forced separately do not list each other.
    let are_restored = own.history().is_restored() && peer.history().is_restored();
    let is_sibling =
        peer.cluster_id == own.cluster_id || are_restored && (peer.origin == own.origin || peer.members.len() == 1);
    // The list of a larger cluster may still name a removed host, which is free to run a copy.
    let is_sibling = is_sibling && own.members.len() <= peer.members.len();
    // All directories that etcd's tool restores have the same history.
    let is_twin = peer.member_id == own.member_id && peer.name != own.name;
    peer.leader != 0 && if peer.shares_history(own) { is_twin } else { is_sibling || peer.lists(urls) }
}

/// Returns whether most voters follow `leader` with sound data, not counting `own`.
///
/// They may have lost their directories too, and not noticed yet. Only what they have applied could then be saved, so one
/// of them must have applied as much as a member that has lost its own.
fn has_quorum_without(own: &Report, leader: &Report, survey: &Survey) -> bool {
    let voters = leader.members.iter().filter(|it| !it.is_learner);
    let sound = voters.clone().filter(|voter| voter.id != own.member_id).filter_map(|voter| {
        let report = survey.of(&voter.peer_urls).ok().filter(|it| it.member_id == voter.id && it.shares_history(own));
        report.filter(|it| it.leader == leader.member_id && !it.needs_replacement)
    });
    let is_last_copy = own.is_lost && !own.is_fenced && sound.clone().all(|it| own.has_applied_more_than(it));
    2 * sound.count() > voters.count() && !is_last_copy
}

/// Returns whether most of the voters that `member` lists are running with data of its history.
fn majority_responds(member: &Report, survey: &Survey) -> bool {
    let responds = |voter: &&Listed| {
        let report = survey.of(&voter.peer_urls);
        report.is_ok_and(|it| it.member_id == voter.id && it.phase() == Phase::Member && it.shares_history(member))
    };
    let voters = member.members.iter().filter(|it| !it.is_learner);
    2 * voters.clone().filter(responds).count() > voters.count()
}

/// Returns whether `own` was branched from `other` with `--force-new-cluster`, or has a quorum that includes its address.
fn supersedes(own: &Report, other: &Report) -> bool {
    own.cluster_id == other.cluster_id && other.history().accepts_removal_by(own.history())
        || own.leader != 0 && own.lists(&other.peer_urls)
}

/// The response to the file `force-new-cluster`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ForceRequest {
    Apply,
    /// The members may yet elect a leader.
    Wait,
    /// Discard the request, for this reason.
    Ignore(String),
}

impl ForceRequest {
    /// Decides from a survey that began after `own` was asked. An operator may have asked on every host, and two forced
    /// members would be two clusters.
    pub fn of(own: &Report, survey: &Survey) -> ForceRequest {
        let mut others = survey.reports().map(|(_, report)| report).filter(|it| it.member_id != own.member_id);
        let continues = |other: &&Report| {
            let has_dropped = other.cluster_id == own.cluster_id && own.history().accepts_removal_by(other.history());
            other.leader != 0 && (other.shares_history(own) || has_dropped)
        };
        if own.leader != 0 || others.clone().any(|other| continues(&other)) {
            return ForceRequest::Ignore("the cluster has a quorum".to_owned());
        }
        if own.is_lost {
            return ForceRequest::Ignore("its data directory was lost".to_owned());
        }
        let is_due = own.is_stopped || Status::is_majority_lost(own, survey);
        // The request would otherwise wait, and take effect when the members are stopped for a salvage.
        let is_damaged = |it: &&Report| it.is_fenced && (it.is_stopped || !is_due) && it.shares_history(own);
        if let Some(damaged) = others.clone().chain([own]).find(is_damaged) {
            return ForceRequest::Ignore(format!(
                "{} is damaged, and a salvage may find newer data in it",
                damaged.label()
            ));
        }
        let is_better =
            |it: &&Report| it.is_forcing && it.shares_history(own) && it.can_be_forced() && it.rank() > own.rank();
        match others.find(is_better) {
            Some(other) => ForceRequest::Ignore(format!("{} has the file too, and its log is no older", other.label())),
            None if is_due => ForceRequest::Apply,
            None => ForceRequest::Wait,
        }
    }
}

/// Distinguishes the two kinds of removal. Rejoining would undo an operator's removal of a running member. A member that
/// was removed while it was stopped rejoins, and so does a learner that the leader removed for its silence.
#[derive(Copy, Clone, Debug, Default)]
pub struct Removal {
    /// A removal before this time is deliberate.
    until_ms: u64,
    is_deliberate: Option<bool>,
}

impl Removal {
    /// Call this several times per election timeout.
    pub fn observe(&mut self, has_leader: bool, is_voter: bool, is_removed: bool, election_ms: u64, now_ms: u64) {
        if is_removed {
            self.is_deliberate.get_or_insert(now_ms < self.until_ms);
        } else if has_leader {
            self.until_ms = if is_voter { u64::MAX } else { now_ms + CONTACT_ELECTIONS * election_ms };
        }
    }

    /// Returns whether the process must stay out of the cluster until it is restarted.
    pub fn is_deliberate(&self) -> bool {
        self.is_deliberate == Some(true)
    }
}

/// Returns whether a voter that has had a leader for `waited_ms` may first report ready, which lets a supervisor stop
/// another member. `leader` is the leader's report, and `is_connected` covers both directions.
///
/// Members without `auto` do not wait for a member that is down.
pub fn is_safe_to_be_ready(
    others: &[Listed],
    is_connected: impl Fn(u64) -> bool,
    leader: Result<&Report, Silence>,
    is_auto: bool,
    waited_ms: u64,
) -> bool {
    let voters = others.iter().filter(|member| !member.is_learner);
    let (connected, missing): (Vec<_>, Vec<_>) = voters.partition(|voter| is_connected(voter.id));
    // After the loss of one of them, this member and the rest must be a majority.
    if missing.is_empty() || connected.len() > missing.len() + 1 {
        return true;
    }
    match leader {
        Ok(leader) if missing.iter().any(|it| leader.member(it.id).is_some_and(|it| it.is_active)) => false,
        Ok(_) | Err(Silence::Etcd) if !is_auto => true,
        _ => waited_ms >= READY_GRACE_MS,
    }
}

/// Returns whether the follower `member_id` must stop being ready, because it could not form a quorum without the
/// leader although the leader reaches enough voters. Of two members that cannot reach each other, only one is cut off.
pub fn is_cut_off(member_id: u64, is_connected: impl Fn(u64) -> bool, leader: &Report) -> bool {
    let voters = leader.members.iter().filter(|member| !member.is_learner);
    let followers = voters.clone().filter(|voter| voter.id != leader.member_id && voter.is_active);
    let (connected, missing): (Vec<_>, Vec<_>) = followers.partition(|it| it.id == member_id || is_connected(it.id));
    leader.has_quorum && 2 * connected.len() <= voters.count() && missing.iter().any(|voter| voter.id < member_id)
}
