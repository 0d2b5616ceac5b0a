//! Decides, without I/O, which member leaves next, when a rollout must wait and when a member may stop.

#[cfg(test)]
mod tests;

use cetera_node::auto::{Listed, Report};
use cetera_node::conditions::Condition;
use serde_json::{Value, json};

/// While a rollout is held, this annotation has the partition to return to.
const HELD: &str = "cetera/held-from-partition";

/// The names of a release's pods and their peer URLs.
#[derive(Clone, Debug)]
pub(super) struct Names {
    pub(super) set: String,
    /// The text before a pod's name in its peer URL.
    scheme: String,
    /// The text after it.
    suffix: String,
}

impl Names {
    pub(super) fn new(set: String, pod: &str, peer_url: &str) -> Option<Names> {
        let (scheme, rest) = peer_url.split_once("://")?;
        let suffix = rest.strip_prefix(pod).filter(|suffix| suffix.starts_with('.'))?;
        Some(Names { set, scheme: format!("{scheme}://"), suffix: suffix.to_owned() })
    }

    pub(super) fn replica_set(&self) -> String {
        format!("{}-replica", self.set)
    }

    pub(super) fn config_map(&self) -> String {
        format!("{}-members", self.set)
    }

    /// Returns the wildcard that covers the host names of all pods.
    pub(super) fn hosts(&self) -> String {
        format!("*{}", self.suffix.split(':').next().unwrap_or_default())
    }

    /// Returns the ordinal of a pod in the StatefulSet of the voting members.
    pub(super) fn voter(&self, pod: &str) -> Option<usize> {
        ordinal(&self.set, pod)
    }

    /// Returns the ordinal of a pod in the StatefulSet of the read replicas.
    pub(super) fn replica(&self, pod: &str) -> Option<usize> {
        ordinal(&self.replica_set(), pod)
    }

    /// Returns a member's pod. A member outside of this release has none.
    pub(super) fn pod_of<'a>(&self, member: &'a Listed) -> Option<&'a str> {
        member.peer_urls.iter().find_map(|url| url.strip_prefix(&self.scheme)?.strip_suffix(&self.suffix))
    }

    /// Lists `size` voting members, and the pod `own` if it is a read replica.
    pub(super) fn initial_cluster(&self, size: usize, own: &str) -> String {
        let voters = (0..size).map(|ordinal| format!("{}-{ordinal}", self.set));
        let pods = voters.chain(self.voter(own).is_none().then(|| own.to_owned()));
        pods.map(|pod| format!("{pod}={}{pod}{}", self.scheme, self.suffix)).collect::<Vec<_>>().join(",")
    }

    fn ordinal_of(&self, member: &Listed) -> Option<usize> {
        self.voter(self.pod_of(member)?)
    }

    fn is_departing(&self, member: &Listed, size: usize) -> bool {
        self.ordinal_of(member).is_some_and(|ordinal| ordinal >= size)
    }
}

fn ordinal(set: &str, pod: &str) -> Option<usize> {
    pod.strip_prefix(set)?.strip_prefix('-')?.parse().ok()
}

#[derive(Clone, Debug, Default)]
pub(super) struct StatefulSet {
    /// The desired number of pods, which is 0 once the StatefulSet is being deleted.
    pub(super) size: usize,
    pub(super) ready: usize,
    /// The name or alias of the chart that rendered it. Earlier charts do not record this.
    pub(super) chart: Option<String>,
    version: String,
    /// `None` unless the update strategy is `RollingUpdate`.
    partition: Option<usize>,
    held_from: Option<usize>,
    /// The pods that have the latest template.
    updated: usize,
    /// During a rollout, the pods that have the template from before it. Neither count includes terminating pods.
    outdated: Option<usize>,
}

impl StatefulSet {
    pub(super) fn read(object: &Value) -> Option<StatefulSet> {
        let (metadata, strategy, status) = (&object["metadata"], &object["spec"]["updateStrategy"], &object["status"]);
        let count = |value: &Value| value.as_u64().unwrap_or(0) as usize;
        let size = object["spec"]["replicas"].as_u64()? as usize;
        let is_rolling = status["currentRevision"] != status["updateRevision"];
        Some(StatefulSet {
            size: if metadata["deletionTimestamp"].is_null() { size } else { 0 },
            ready: count(&status["readyReplicas"]),
            chart: metadata["annotations"]["cetera/chart"].as_str().map(str::to_owned),
            version: metadata["resourceVersion"].as_str()?.to_owned(),
            partition: (strategy["type"] == "RollingUpdate").then(|| count(&strategy["rollingUpdate"]["partition"])),
            held_from: metadata["annotations"][HELD].as_str().and_then(|text| text.parse().ok()),
            updated: count(&status["updatedReplicas"]),
            outdated: is_rolling.then(|| count(&status["currentReplicas"])),
        })
    }

    pub(super) fn is_held(&self) -> bool {
        self.held_from.is_some() && self.partition.is_some()
    }

    /// Returns whether a pod may lack the latest template.
    pub(super) fn is_updating(&self) -> bool {
        self.outdated.is_some() || self.updated < self.size
    }

    /// Returns the patch that holds the rollout at `partition`, or releases it, unless that would change nothing.
    pub(super) fn hold_at(&self, partition: Option<usize>) -> Option<Value> {
        let (current, own) = (self.partition?, self.held_from.or(self.partition)?);
        let (wanted, held_from) = match partition.filter(|partition| *partition > own) {
            Some(partition) => (partition, Some(own)),
            None => (own, None),
        };
        ((wanted, held_from) != (current, self.held_from)).then(|| {
            json!({
                "metadata": {"resourceVersion": self.version, "annotations": {HELD: held_from.map(|it| it.to_string())}},
                "spec": {"updateStrategy": {"rollingUpdate": {"partition": wanted}}},
            })
        })
    }
}

/// Returns the ordinals below `size` that have no reliable voting member that keeps up with `leader`.
pub(super) fn down(names: &Names, leader: &Report, size: usize) -> Vec<usize> {
    let sound = leader.members.iter().filter(|member| is_sound(member));
    let up: Vec<usize> = sound.filter_map(|member| names.ordinal_of(member)).collect();
    (0..size).filter(|ordinal| !up.contains(ordinal)).collect()
}

/// Returns the partition that keeps a rollout from stopping a member while those in `down` are missing.
///
/// Kubernetes replaces pods from the highest ordinal downward. It waits for an unready pod only once it gets there.
/// `may_be_restarting` says that they have not been down for longer than a restart takes.
pub(super) fn partition(set: &StatefulSet, down: &[usize], may_be_restarting: bool) -> Option<usize> {
    let above_running = (0..set.size).rev().find(|ordinal| !down.contains(ordinal))? + 1;
    let first = *down.first()?;
    if first >= above_running {
        // The rollout is stuck, and a pod that is lost now must not get the template that fails.
        return (set.outdated.is_some() && !may_be_restarting).then_some(above_running);
    }
    // A hold would give the pod that the rollout is replacing its old template again.
    let is_being_replaced = down.len() == 1
        && (set.size - 1 - first..set.size).contains(&set.updated)
        && set.outdated.is_some_and(|outdated| outdated <= first);
    let rollout_waits = may_be_restarting && !set.is_held() && is_being_replaced;
    (!rollout_waits).then_some(above_running)
}

/// The leader's next step toward the desired size.
#[derive(Debug, Eq, PartialEq)]
pub(super) enum Step<'a> {
    HandOver(u64),
    Remove(&'a Listed),
}

/// Returns the next step, if one is due and safe. `replicas` is the desired number of read replicas, if it is known.
/// Read both numbers after taking the report, so that a pod that has just been added is not taken for a departing one.
pub(super) fn shrink<'a>(names: &Names, leader: &'a Report, size: usize, replicas: Option<usize>) -> Option<Step<'a>> {
    // A cluster that is scaled to zero is only stopped.
    if size == 0 || !leader.has_quorum {
        return None;
    }
    let is_spare = |member: &&Listed| {
        let replica = names.pod_of(member).and_then(|pod| names.replica(pod));
        member.is_learner
            && (names.is_departing(member, size) || replica.zip(replicas).is_some_and(|(n, max)| n >= max))
    };
    if let Some(learner) = leader.members.iter().find(is_spare) {
        return Some(Step::Remove(learner));
    }
    let voters = leader.members.iter().filter(|member| !member.is_learner);
    let (departing, kept): (Vec<_>, Vec<_>) = voters.clone().partition(|voter| names.is_departing(voter, size));
    // Full members may remain if those that depart are no better.
    let is_reliable = |voter: &Listed| is_sound(voter) && !voter.conditions().is_unreliable();
    let counts = |voter: &Listed, gone: &Listed| if is_reliable(gone) { is_reliable(voter) } else { is_sound(voter) };
    if let Some(own) = departing.iter().find(|voter| voter.id == leader.member_id) {
        let successor = kept.iter().filter(|voter| counts(voter, own)).min_by_key(|voter| !is_reliable(voter))?;
        return Some(Step::HandOver(successor.id));
    }
    kept.iter().find(|voter| is_sound(voter))?;
    // Members that are down or unreliable go first, because the quorum may need the others until then.
    let next = departing.into_iter().min_by_key(|voter| (is_sound(voter), is_reliable(voter)))?;
    let rest = voters.filter(|voter| voter.id != next.id);
    (2 * rest.clone().filter(|voter| counts(voter, next)).count() > rest.count()).then_some(Step::Remove(next))
}

/// Returns why the member `own` should not stop yet. `size` is `None` if the API server is unreachable.
pub(super) fn reason_to_stay(names: &Names, own: &Report, size: Option<usize>) -> Option<&'static str> {
    let voters = own.members.iter().filter(|member| !member.is_learner);
    voters.clone().find(|voter| voter.id == own.member_id)?;
    if size.is_some_and(|size| voters.clone().any(|voter| names.is_departing(voter, size))) {
        return Some("the cluster must first remove the members whose pods are being deleted");
    }
    let others = voters.clone().filter(|voter| voter.id != own.member_id && !voter.is_disconnected).count();
    let count = voters.count();
    (count > 2 && 2 * others <= count).then_some("the other members would have no quorum")
}

/// A full disk does not count, because the rollout that enlarges the disks must proceed.
fn is_sound(member: &Listed) -> bool {
    !member.is_learner
        && member.is_active
        && member.is_current
        && !member.conditions().without(Condition::DiskFull).is_unreliable()
}
