//! Polls the release's objects, and carries out the decisions of [`super::plan`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_node::auto::{Listed, Report};
use cetera_node::conditions::Condition;
use cetera_node::event::{Change, Event, Reply};
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_proto::services::MethodId;
use serde_json::json;

use super::api::{Api, Error, Kind};
use super::plan::{self, StatefulSet, Step};
use super::trust::{self, Trust};
use super::{Pod, report};
use crate::bootstrap::PasswordWatch;
use crate::proposer::Proposer;
use crate::requests::audit::Line;
use crate::{conditions, shutdown};

/// The key of the ConfigMap that records the number of voting members.
pub(super) const VOTERS: &str = "CETERA_VOTERS";
/// The key that forbids another bootstrap. Each container reads it as a variable when it starts.
const BOOTSTRAP: &str = "ETCD_INITIAL_CLUSTER_BOOTSTRAP";

/// The leader reads the StatefulSet this often.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval while a rollout is held, so that the hold ends before the member that returns is ready.
const HELD_INTERVAL: Duration = Duration::from_millis(250);
/// Every member reads the ConfigMap and root's password this often.
const SLOW_INTERVAL: Duration = Duration::from_secs(5);
/// The time within which a pod that a rollout has deleted is normally back.
const RESTART: Duration = Duration::from_secs(90);
/// The time without a leader after which a member considers releasing a hold, or starting again.
const LEADERLESS: Duration = Duration::from_secs(15);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Control {
    pod: Arc<Pod>,
    api: Api,
    config: Config,
    trust: Option<Trust>,
    password: PasswordWatch,
    /// The size of the cluster that this process would bootstrap, until it has a member.
    planned_size: Option<usize>,
    /// The number of voters in the ConfigMap, if this member has seen both keys there.
    recorded: Option<usize>,
    /// The pods that have published a CA.
    publishers: Vec<String>,
    /// The ordinals that are down, and since when.
    down: (Vec<usize>, Instant),
    is_holding: bool,
    led_at: Instant,
    problem: Option<Condition>,
}

impl Control {
    pub(super) fn new(
        pod: Arc<Pod>,
        api: Api,
        config: Config,
        trust: Option<Trust>,
        planned: Option<usize>,
    ) -> Control {
        Control {
            pod,
            api,
            config,
            trust,
            password: PasswordWatch::default(),
            planned_size: planned,
            recorded: None,
            publishers: Vec::new(),
            down: (Vec::new(), Instant::now()),
            is_holding: false,
            led_at: Instant::now(),
            problem: None,
        }
    }

    pub(super) fn run(mut self) -> ! {
        let (mut slow_at, mut warn_at, mut has_other_password) = (Instant::now(), Instant::now(), false);
        let mut needs_operator = false;
        loop {
            let (member, mut result) = (self.pod.member(), Ok(()));
            let leader = member.as_ref().map_or(0, |member| member.node.published().leader);
            if leader != 0 {
                self.led_at = Instant::now();
            }
            self.planned_size.take_if(|_| member.is_some());
            (self.problem, self.is_holding) = (None, false);
            match member.as_ref().filter(|member| member.node.published().member_id == leader) {
                Some(member) => result = self.lead(member),
                None => self.down.0.clear(),
            }
            if Instant::now() >= slow_at {
                result = result.and(self.read_config_map()).and(self.tend_leaderless());
                slow_at = Instant::now() + SLOW_INTERVAL;
                needs_operator = result.as_ref().is_err_and(Error::needs_operator);
                if let Some(member) = member.filter(|_| leader != 0) {
                    has_other_password = self.password.check(&self.config, &member);
                }
            }
            let found = [
                self.problem,
                needs_operator.then_some(Condition::StatefulSetUnusable),
                has_other_password.then_some(Condition::PasswordDiffers),
            ];
            conditions::set_of_pod(found.into_iter().flatten().collect());
            if let Some(error) = result.err().filter(|error| !error.is_conflict() && Instant::now() >= warn_at) {
                warn_at = Instant::now() + WARNING_INTERVAL;
                log::warning!(
                    "cannot follow the StatefulSet; do not scale it down or upgrade it meanwhile",
                    "error" = log::Shown(error)
                );
            }
            std::thread::sleep(if self.is_holding { HELD_INTERVAL } else { INTERVAL });
        }
    }

    fn read_config_map(&mut self) -> Result<(), Error> {
        let names = &self.pod.names;
        let map = self.api.get(Kind::ConfigMap, &names.config_map());
        if map.is_err() {
            self.trust.iter_mut().try_for_each(Trust::refresh_own)?;
        }
        let map = map?;
        let voters = map["data"][VOTERS].as_str().and_then(|count| count.parse().ok());
        self.recorded = voters.filter(|_| map["data"][BOOTSTRAP] == "false");
        self.publishers = trust::published(&map).map(|(pod, _)| pod.to_owned()).collect();
        self.trust.iter_mut().try_for_each(|trust| trust.refresh(&mut self.api, names, &map))
    }

    /// Does what the leader would, if the cluster has had none for a while.
    fn tend_leaderless(&mut self) -> Result<(), Error> {
        let Some(ordinal) = self.pod.ordinal.filter(|_| self.led_at.elapsed() > LEADERLESS) else { return Ok(()) };
        let set = self.api.stateful_set(&self.pod.names.set)?;
        // A member that is only cut off must not undo the leader's hold.
        if set.ready > 0 {
            return Ok(());
        }
        if self.planned_size.is_some_and(|planned| planned != set.size) && ordinal < set.size {
            log::warning!("the StatefulSet was scaled before the cluster started; exiting to start with the new size");
            log::flush();
            std::process::exit(0);
        }
        self.hold(&set, None)
    }

    fn lead(&mut self, member: &Proposer) -> Result<(), Error> {
        let pod = Arc::clone(&self.pod);
        while let Some(own) = report(member).filter(|own| own.has_quorum) {
            let recorded = self.record(&own);
            let replicas = self.count_replicas(&own);
            let set = self.api.stateful_set(&pod.names.set)?;
            // Those requests may have been slow, so the members' health may have changed.
            let has_same_members =
                |now: &Report| now.members.iter().map(|it| it.id).eq(own.members.iter().map(|it| it.id));
            let Some(own) = report(member).filter(|now| now.has_quorum && has_same_members(now)) else {
                return recorded;
            };
            let has_progressed = match plan::shrink(&pod.names, &own, set.size, replicas) {
                Some(Step::HandOver(to)) => {
                    log::info!("transferring leadership, because the StatefulSet no longer has this member's pod");
                    shutdown::hand_over(&member.node, to, member.timeout);
                    false
                }
                Some(Step::Remove(departing)) => remove(member, departing),
                None => false,
            };
            if !has_progressed {
                return self.guard_rollout(&own, &set).and(self.withdraw_cas(&own, set.size)).and(recorded);
            }
        }
        Ok(())
    }

    /// Records that the cluster exists, and its size.
    fn record(&mut self, own: &Report) -> Result<(), Error> {
        let voters = own.members.iter().filter(|member| !member.is_learner).count();
        if self.recorded != Some(voters) {
            let patch = json!({"data": {BOOTSTRAP: "false", VOTERS: voters.to_string()}});
            let patched = self.api.patch(Kind::ConfigMap, &self.pod.names.config_map(), &patch);
            if patched.is_err() && self.recorded.is_none() && self.config.flags.bool("initial-cluster-bootstrap") {
                self.problem = Some(Condition::ClusterUnrecorded);
            }
            self.recorded = patched.map(|_| Some(voters))?;
        }
        Ok(())
    }

    /// Returns the desired number of read replicas, if the cluster has any and that number is known.
    fn count_replicas(&mut self, own: &Report) -> Option<usize> {
        let names = &self.pod.names;
        let mut replicas =
            own.members.iter().filter(|it| names.pod_of(it).is_some_and(|pod| names.replica(pod).is_some()));
        replicas.clone().next()?;
        match self.api.stateful_set(&names.replica_set()) {
            Ok(set) => Some(set.size),
            // Pods outlive a StatefulSet that is deleted to enlarge its volumes.
            Err(error) => (error.is_missing() && !replicas.any(|replica| replica.is_active)).then_some(0),
        }
    }

    fn guard_rollout(&mut self, own: &Report, set: &StatefulSet) -> Result<(), Error> {
        let down = plan::down(&self.pod.names, own, set.size);
        if down != self.down.0 {
            self.down = (down, Instant::now());
        }
        let (down, since) = &self.down;
        let partition = plan::partition(set, down, since.elapsed() < RESTART);
        // A new leader has not heard from every member yet.
        if partition.is_some() && !set.is_held() && since.elapsed() < INTERVAL / 2 {
            return Ok(());
        }
        self.is_holding = partition.is_some() && (set.is_updating() || since.elapsed() < RESTART);
        self.problem = self.problem.or((partition.is_some() && set.is_updating()).then_some(Condition::RolloutHeld));
        self.hold(set, partition)
    }

    fn hold(&mut self, set: &StatefulSet, partition: Option<usize>) -> Result<(), Error> {
        let Some(patch) = set.hold_at(partition) else { return Ok(()) };
        self.api.patch(Kind::StatefulSet, &self.pod.names.set, &patch)?;
        match partition {
            Some(_) => log::info!("holding rollouts while a member is down", "ordinals" = format!("{:?}", self.down.0)),
            None => log::info!("no longer holding rollouts"),
        }
        Ok(())
    }

    /// Stops trusting the CAs of pods that are gone for good. A pod that still runs publishes its CA again.
    fn withdraw_cas(&mut self, own: &Report, size: usize) -> Result<(), Error> {
        let names = &self.pod.names;
        for pod in std::mem::take(&mut self.publishers) {
            let is_member = own.members.iter().any(|member| names.pod_of(member) == Some(&pod));
            if !is_member && size > 0 && names.voter(&pod).is_none_or(|ordinal| ordinal >= size) {
                trust::annotate(&mut self.api, names, &pod, None)?;
            }
        }
        Ok(())
    }
}

/// Removes a member, and returns whether that succeeded.
fn remove(member: &Proposer, departing: &Listed) -> bool {
    let (node_id, name) = (departing.id, &departing.name);
    let kind = ConfChangeType::ConfChangeRemoveNode as i32;
    let change = ConfChange { id: member.ids.next_id(), r#type: kind, node_id, ..ConfChange::default() };
    let fields = vec![("member", format!("{node_id:x}")), ("name", name.clone())];
    member.node.audit(|| Line::of_member("statefulset", MethodId::MemberRemove, fields));
    let reply = member.node.request(|ticket| Event::Change(Change { ticket, change, promotes: false }), member.timeout);
    let is_removed = matches!(reply, Some(Reply::Changed { result: Ok(_), .. }));
    if is_removed {
        log::info!("removed a member whose pod the StatefulSet no longer has", "name" = name);
    }
    is_removed
}
