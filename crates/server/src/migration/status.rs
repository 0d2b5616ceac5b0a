//! Collects the status of every member, and lists the reasons why the migration cannot be finalized yet.
//!
//! Each Cetera member describes itself on its peer port. An etcd member is described by its version and by this
//! member's last comparison with it.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use cetera_node::Published;
use cetera_node::conditions::Condition;
use cetera_node::migration::Agreement;
use cetera_peer::remote;
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::migration_member::{Agreement as Verdict, Implementation};
use cetera_proto::ceterapb::{MigrationMember, MigrationStatusResponse};
use cetera_state::member::Member;
use prost::Message as _;

use crate::node_thread::NodeHandle;

/// The peer endpoint that returns [`own_status`].
pub(crate) const STATUS_PATH: &str = "/cetera/migration";
/// The time that the other members have to respond, including DNS lookups.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Ends the problem of a member that the responding member ignores. `cetera migrate` recognizes this text.
const OTHER_HISTORY: &str = "belongs to a different cluster history";

/// Queries the other members. Blocks for up to [`QUERY_TIMEOUT`].
pub(super) fn collect(node: &NodeHandle) -> MigrationStatusResponse {
    let mut responses = query_members(&node.published());
    let published = node.published();
    responses.insert(published.member_id, own_status(&published));
    let describe = |member: &Member| {
        let response = responses.remove(&member.id).unwrap_or_default();
        let response = match response.implementation() {
            Implementation::Cetera => response,
            Implementation::Etcd | Implementation::Unknown => with_last_comparison(response, member.id, &published),
        };
        let conflict = conflict(&published, member.id).map(|how| Agreement::Differs(how.to_owned()));
        MigrationMember {
            id: member.id,
            name: member.name.clone(),
            is_leader: member.id == published.leader,
            is_learner: member.is_learner,
            ..with_agreement(response, conflict.map(|it| attribute(it, published.member_id)))
        }
    };
    let mut members: Vec<_> = published.members.iter().map(describe).collect();
    let is_live = |member: &MigrationMember| member.reachable && member.implementation() == Implementation::Cetera;
    let newest = members.iter().filter(|it| is_live(it) && !it.fenced).map(|it| it.revision).max().unwrap_or(0);
    for member in members.iter_mut().filter(|it| is_live(it)) {
        member.lag = (newest - member.revision).max(0);
    }
    let blockers = if published.migrating { blockers(&members) } else { Vec::new() };
    MigrationStatusResponse { header: None, migrating: published.migrating, members, blockers }
}

/// Describes this member. It agrees if it agrees with another member and differs from none that is healthy and has
/// the same cluster history.
pub(crate) fn own_status(published: &Published) -> MigrationMember {
    let revision = published.view.revision();
    let healthy = published.migration.peers.iter().filter(|(id, peer)| !peer.is_fenced && !is_foreign(published, **id));
    let (mut agreed, mut problem) = (published.is_alone.then_some(revision), None);
    for (id, peer) in healthy {
        match &peer.agreement {
            Some(Agreement::Agrees(at)) => agreed = agreed.max(Some(*at)),
            Some(Agreement::Differs(how)) => problem = Some(format!("member {id:x} {how}")),
            None => {}
        }
    }
    if published.fenced {
        let native = || "its state is corrupt or differs from that of a majority".to_owned();
        problem = Some(published.migration.fence_reason.clone().unwrap_or_else(native));
    }
    let member = MigrationMember {
        id: published.member_id,
        implementation: Implementation::Cetera.into(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        reachable: true,
        revision,
        fenced: published.fenced,
        errors: published.timeless_conditions().iter().filter_map(|it| it.row().error).map(str::to_owned).collect(),
        ..MigrationMember::default()
    };
    with_agreement(member, problem.map(Agreement::Differs).or(agreed.map(Agreement::Agrees)))
}

/// Adds what this member last knew about an etcd member or an unreachable member.
fn with_last_comparison(mut member: MigrationMember, id: u64, published: &Published) -> MigrationMember {
    let Some(peer) = published.migration.peers.get(&id) else { return member };
    if !member.reachable {
        member.set_implementation(match peer.implementation {
            Some(cetera_node::event::Implementation::Etcd) => Implementation::Etcd,
            Some(cetera_node::event::Implementation::Cetera) => Implementation::Cetera,
            None => Implementation::Unknown,
        });
    }
    let member = MigrationMember { revision: peer.revision, lag: peer.lag, fenced: peer.is_fenced, ..member };
    with_agreement(member, peer.agreement.clone().map(|it| attribute(it, published.member_id)))
}

fn is_foreign(published: &Published, id: u64) -> bool {
    published.history.conflicts.iter().any(|(member, _)| *member == id)
}

/// Returns why the state of the member `id` cannot be compared with this member's, if it cannot.
fn conflict(published: &Published, id: u64) -> Option<&'static str> {
    let membership = published.disagreeing.contains(&id).then_some("disagrees about the membership");
    is_foreign(published, id).then_some(OTHER_HISTORY).or(membership)
}

/// Completes the sentence about a difference that the member `observer` found in another member.
fn attribute(agreement: Agreement, observer: u64) -> Agreement {
    match agreement {
        Agreement::Differs(how) => {
            let observer = format!("member {observer:x}");
            Agreement::Differs(format!("according to {observer}, it {}", how.replace("this member", &observer)))
        }
        Agreement::Agrees(_) => agreement,
    }
}

fn with_agreement(member: MigrationMember, agreement: Option<Agreement>) -> MigrationMember {
    match agreement {
        Some(Agreement::Agrees(at)) => {
            MigrationMember { agreement: Verdict::Agrees.into(), agreed_revision: at, ..member }
        }
        Some(Agreement::Differs(problem)) => MigrationMember { agreement: Verdict::Differs.into(), problem, ..member },
        None => member,
    }
}

/// Queries every peer URL. The threads are detached, because the DNS lookup for a missing member can hang.
fn query_members(published: &Published) -> BTreeMap<u64, MigrationMember> {
    let (sender, receiver) = mpsc::channel();
    let others: Vec<_> = published.members.iter().filter(|member| member.id != published.member_id).collect();
    for member in &others {
        for url in &member.peer_urls {
            let (sender, id, url, cluster_id) = (sender.clone(), member.id, url.clone(), published.cluster_id);
            // The caller may have stopped waiting.
            let ask = move || query(&url, id, cluster_id).map(|response| drop(sender.send((id, response))));
            // If the thread cannot start, the member counts as unreachable.
            drop(std::thread::Builder::new().name("migration-query".into()).spawn(ask));
        }
    }
    drop(sender);
    let (mut responses, deadline) = (BTreeMap::new(), Instant::now() + QUERY_TIMEOUT);
    while responses.len() < others.len()
        && let Ok((id, response)) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        responses.insert(id, response);
    }
    responses
}

fn query(url: &str, id: u64, cluster_id: u64) -> Option<MigrationMember> {
    let versions = remote::versions_at(url, QUERY_TIMEOUT).ok()?;
    if versions.feature_level.is_none() {
        let implementation = Implementation::Etcd.into();
        return Some(MigrationMember {
            implementation,
            version: versions.server,
            reachable: true,
            ..Default::default()
        });
    }
    let response = remote::get(url, STATUS_PATH, QUERY_TIMEOUT).ok()?;
    let is_ours = response.header("X-Etcd-Cluster-ID")? == format!("{cluster_id:x}");
    // Another member may have taken over the URL.
    MigrationMember::decode(&response.body[..]).ok().filter(|member| is_ours && member.id == id)
}

/// A reason why a member prevents finalizing.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Blocker {
    Etcd,
    NeverStarted,
    Unreachable,
    DirectoryLost,
    Fenced,
    OtherHistory,
    Differs,
    NotCompared,
}

impl Blocker {
    pub(super) fn of(member: &MigrationMember) -> Option<Blocker> {
        let blockers = [
            (member.implementation() == Implementation::Etcd, Blocker::Etcd),
            (!member.reachable && member.name.is_empty(), Blocker::NeverStarted),
            (!member.reachable, Blocker::Unreachable),
            (Condition::of_errors(&member.errors).contains(Condition::DirectoryLost), Blocker::DirectoryLost),
            (member.fenced, Blocker::Fenced),
            (Cause::of(&member.problem) == Cause::OtherHistory, Blocker::OtherHistory),
            (member.agreement() == Verdict::Differs, Blocker::Differs),
            (member.agreement() == Verdict::NotCompared, Blocker::NotCompared),
        ];
        blockers.into_iter().find_map(|(applies, blocker)| applies.then_some(blocker))
    }

    fn problem_and_remedy(self) -> (&'static str, &'static str) {
        match self {
            Blocker::Etcd => ("still running etcd", "restart with Cetera, or run member remove"),
            Blocker::NeverStarted => ("never started, and may be etcd", "start with Cetera, or run member remove"),
            Blocker::Unreachable => ("unreachable, and may be etcd", "start with Cetera, or run member remove"),
            Blocker::DirectoryLost => ("has lost its data directory", "follow the remedy in the member's log"),
            Blocker::Fenced => ("fenced", "follow the remedy in the member's log"),
            Blocker::OtherHistory => ("has a different cluster history", "follow the remedy in the member's log"),
            Blocker::Differs => ("states differ", "snapshot each member, then replace those with the wrong data"),
            Blocker::NotCompared => ("not compared yet", "retry once the member has caught up"),
        }
    }
}

/// Returns one line for each kind of blocker, with the affected members.
fn blockers(members: &[MigrationMember]) -> Vec<String> {
    let mut affected = BTreeMap::<Blocker, Vec<String>>::new();
    for member in members {
        if let Some(blocker) = Blocker::of(member) {
            let id = format!("{:x}", member.id);
            let name = if member.name.is_empty() { id } else { format!("{} ({id})", member.name) };
            affected.entry(blocker).or_default().push(name);
        }
    }
    let line = |(blocker, names): (Blocker, Vec<String>)| {
        let (problem, remedy) = blocker.problem_and_remedy();
        format!("{}: {problem}; {remedy}", names.join(", "))
    };
    affected.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_member_that_may_be_etcd_or_differs_is_named() {
        let member = |id, name: &str, implementation: Implementation, agreement: Verdict| MigrationMember {
            id,
            name: name.into(),
            implementation: implementation.into(),
            reachable: implementation != Implementation::Unknown,
            agreement: agreement.into(),
            ..MigrationMember::default()
        };
        let healthy = member(1, "a", Implementation::Cetera, Verdict::Agrees);
        assert!(blockers(std::slice::from_ref(&healthy)).is_empty());
        let members = [
            member(2, "b", Implementation::Etcd, Verdict::Agrees),
            MigrationMember { is_learner: true, ..member(3, "c", Implementation::Etcd, Verdict::Agrees) },
            member(0xd, "", Implementation::Unknown, Verdict::NotCompared),
            MigrationMember { reachable: false, ..member(5, "e", Implementation::Cetera, Verdict::Agrees) },
            MigrationMember { fenced: true, ..member(6, "f", Implementation::Cetera, Verdict::Differs) },
            member(7, "g", Implementation::Cetera, Verdict::Differs),
            member(8, "h", Implementation::Cetera, Verdict::NotCompared),
            MigrationMember {
                problem: OTHER_HISTORY.into(),
                ..member(9, "i", Implementation::Cetera, Verdict::Differs)
            },
            healthy,
        ];
        let lines = blockers(&members);
        let problems: Vec<_> = lines.iter().map(|line| line.split_once(';').unwrap().0).collect();
        let expected = [
            "b (2), c (3): still running etcd",
            "d: never started, and may be etcd",
            "e (5): unreachable, and may be etcd",
            "f (6): fenced",
            "i (9): has a different cluster history",
            "g (7): states differ",
            "h (8): not compared yet",
        ];
        assert_eq!(problems, expected);
    }

    #[test]
    fn a_difference_names_the_member_that_found_it() {
        let found = attribute(Agreement::Differs("has revision 2 where this member has 3".into()), 0xa);
        assert_eq!(found, Agreement::Differs("according to member a, it has revision 2 where member a has 3".into()));
    }
}
