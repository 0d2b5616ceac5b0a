//! Chooses the migration procedure from the members' versions and the size of the cluster.

use cetera_interop::support::{OLDEST_PEERS, UnsupportedPeer, check_peer};
use cetera_state::version::Version;

use crate::cluster::{Cluster, Implementation, Member, Role};
use crate::findings::Findings;
use crate::findings::Severity::{Blocker, Warning};

/// The oldest release whose data directory Cetera converts.
const OLDEST_DIRECTORY: Version = Version { major: 3, minor: 5, patch: 0 };
/// A smaller cluster loses its quorum when one voter stops.
const VOTERS_MIN: usize = 3;

/// Later variants are more restrictive.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Procedure {
    /// Every member runs Cetera.
    Done,
    Rolling,
    /// The versions allow a rolling migration, but the cluster is too small to stay available.
    Restart,
    /// A member was not checked.
    Unknown,
    StopAll,
    Unsupported,
}

impl Procedure {
    pub(crate) fn of(cluster: &Cluster) -> Procedure {
        let needs = cluster.members.iter().map(Procedure::for_member);
        match needs.chain(cluster.unlisted.iter().map(|_| Procedure::Unknown)).max().unwrap_or(Procedure::Unknown) {
            Procedure::Rolling if voters(cluster).count() < VOTERS_MIN => Procedure::Restart,
            procedure => procedure,
        }
    }

    fn for_member(member: &Member) -> Procedure {
        match (member.implementation, version(member)) {
            (Some(Implementation::Cetera), _) => Procedure::Done,
            (Some(Implementation::Etcd), Some(version)) => match check_peer(version) {
                Ok(()) => Procedure::Rolling,
                Err(UnsupportedPeer::TooOld(_)) if version >= OLDEST_DIRECTORY => Procedure::StopAll,
                Err(_) => Procedure::Unsupported,
            },
            _ => Procedure::Unknown,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Procedure::Done => "none",
            Procedure::Rolling => "rolling",
            Procedure::Restart => "restart",
            Procedure::Unknown => "unknown",
            Procedure::StopAll => "stop_all",
            Procedure::Unsupported => "unsupported",
        }
    }

    pub(super) fn description(self) -> String {
        const SWAP: &str = "Save a snapshot. Then, for each etcd member, the leader last: stop etcd, start Cetera with \
            the same flags and data directory, and run `cetera migrate status --wait`.";
        const FINALIZE: &str = "Run `cetera migrate finalize` when you no longer need a way back.";
        let [six, seven] = OLDEST_PEERS;
        match self {
            Procedure::Done => "None: every member runs Cetera. `cetera migrate status` shows the next step.".into(),
            Procedure::Rolling => format!("Rolling, without downtime. {SWAP} {FINALIZE}"),
            Procedure::Restart => format!("Restart, with downtime while a voter converts. {SWAP} {FINALIZE}"),
            Procedure::Unknown => "Unknown until every member has been checked.".into(),
            Procedure::StopAll => format!(
                "Stop all members, with downtime. Save a snapshot, stop every etcd member, start Cetera on each with \
                 the same flags and data directory, and run `cetera migrate status --wait`. {FINALIZE} To avoid the \
                 downtime, first upgrade etcd to {six}, {seven} or a later patch release."
            ),
            Procedure::Unsupported => "None until every member runs etcd 3.5, 3.6 or 3.7.".into(),
        }
    }
}

fn version(member: &Member) -> Option<Version> {
    Version::parse(member.version.as_deref()?)
}

fn voters(cluster: &Cluster) -> impl Iterator<Item = &Member> {
    cluster.members.iter().filter(|member| member.role != Some(Role::Learner))
}

/// The voters that are up, compared with those needed.
pub(super) struct Tolerance {
    pub(super) voters: usize,
    pub(super) healthy: usize,
    pub(super) quorum: usize,
}

impl Tolerance {
    pub(super) fn of(cluster: &Cluster) -> Option<Tolerance> {
        let healthy = voters(cluster).filter(|member| member.is_up()).count();
        let voters = voters(cluster).count();
        cluster.unlisted.is_none().then_some(Tolerance { voters, healthy, quorum: voters / 2 + 1 })
    }

    pub(super) fn allows_one_down(&self) -> bool {
        self.healthy > self.quorum
    }
}

/// Reports the versions and the cluster size that rule out a migration without downtime.
pub(super) fn assess(cluster: &Cluster, findings: &mut Findings) {
    let is_mixed = cluster.running(Implementation::Cetera).next().is_some();
    for member in cluster.running(Implementation::Etcd) {
        let mut add =
            |severity, text: &str, remedy: &str| findings.add(severity, "version", &member.name, text, remedy);
        match version(member).map(check_peer) {
            Some(Ok(())) => {}
            Some(Err(UnsupportedPeer::TooOld(version))) if version < OLDEST_DIRECTORY => {
                let remedy = "Upgrade to etcd 3.5 or later, one minor version at a time.";
                add(Blocker, &format!("Cetera cannot convert the data of etcd {version}."), remedy);
            }
            Some(Err(error)) => {
                let can_stop_all = matches!(error, UnsupportedPeer::TooOld(_)) && !is_mixed;
                add(
                    if can_stop_all { Warning } else { Blocker },
                    &format!("{error}."),
                    &format!("{}.", error.remedy()),
                );
            }
            None => add(Blocker, "Its version is unknown.", "Check that it runs a release of etcd 3.5, 3.6 or 3.7."),
        }
    }
    let minors = || cluster.running(Implementation::Etcd).filter_map(version).map(|v| (v.major, v.minor));
    if minors().min() != minors().max() {
        let message = "The etcd members run different minor versions.";
        findings.add(Warning, "mixed-versions", "", message, "Finish the upgrade of etcd before migrating.");
    }
    if Procedure::of(cluster) == Procedure::Restart {
        let message = format!("With fewer than {VOTERS_MIN} voters, the cluster is unavailable while one converts.");
        let remedy = format!("Plan for the downtime, or grow the cluster to {VOTERS_MIN} voters first.");
        findings.add(Warning, "no-fault-tolerance", "", &message, &remedy);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An empty version stands for an unreachable member.
    fn cluster(versions: &[&str]) -> Cluster {
        let member = |version: &&str| Member {
            implementation: match *version {
                "" => None,
                "0.1.0" => Some(Implementation::Cetera),
                _ => Some(Implementation::Etcd),
            },
            version: Some((*version).to_owned()),
            is_reachable: !version.is_empty(),
            ..Member::default()
        };
        let mut cluster = Cluster::default();
        cluster.members = versions.iter().map(member).collect();
        cluster
    }

    #[test]
    fn the_most_restrictive_member_decides() {
        for (versions, procedure, is_blocked) in [
            (&["3.6.14", "3.7.1", "0.1.0"][..], Procedure::Rolling, false),
            (&["3.7.4", "3.7.4"], Procedure::Restart, false),
            (&["3.7.4", "3.7.4", ""], Procedure::Unknown, false),
            (&["3.6.14", "3.6.13", ""], Procedure::StopAll, false),
            (&["3.5.33"], Procedure::StopAll, false),
            (&["3.5.33", "0.1.0"], Procedure::StopAll, true),
            (&["3.4.37", "3.5.33"], Procedure::Unsupported, true),
            (&["3.8.0"], Procedure::Unsupported, true),
            (&["0.1.0"], Procedure::Done, false),
        ] {
            let (cluster, mut findings) = (cluster(versions), Findings::default());
            assess(&cluster, &mut findings);
            assert_eq!((Procedure::of(&cluster), findings.is_blocked()), (procedure, is_blocked), "{versions:?}");
        }
    }

    #[test]
    fn learners_and_stopped_voters_do_not_add_tolerance() {
        let tolerates = |cluster: &Cluster| Tolerance::of(cluster).unwrap().allows_one_down();
        let mut three = cluster(&["3.7.4"; 3]);
        assert!(tolerates(&three));
        three.members[0].role = Some(Role::Learner);
        assert!(!tolerates(&three) && !tolerates(&cluster(&["3.7.4", "3.7.4", ""])));
    }
}
