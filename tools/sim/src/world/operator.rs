//! Simulates an operator who changes the membership during the faults.
//!
//! One task at a time, the operator adds voters and learners on spare machines, promotes, removes (including the
//! leader), updates and replaces members, and transfers leadership. Its target size changes over time. It resolves an
//! unknown outcome by reading the member list. A machine is reserved before its member is added, and wiped only after
//! the removal is final, so no member restarts without its data.

mod pending;

use std::collections::{BTreeMap, BTreeSet};

use cetera_node::auto::is_replica;
use cetera_node::event::{Change, Event, MigrationEvent, Ticket};
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_rng::member_id::{is_replica_id, replica_id};
use cetera_services::transport::INTERNAL_FRONTEND;
use cetera_state::id;
use cetera_state::member::{Member, write_addition, write_member, write_promotion};

use self::pending::PendingChanges;
use super::World;
use crate::core::{Core, SimEvent};
use crate::host::Role;
use crate::plan::{Options, Plan};
use crate::rng::{SimRng, Stream};
use crate::task::{OPERATOR_SLOTS, Task, TaskOutcome};

const POLL_US: u64 = 20_000;
/// The timeout of a task.
const TIMEOUT_US: u64 = 8_000_000;
/// The longest time that a removed member keeps running, unless it exits.
const ZOMBIE_US_MAX: u64 = 6_000_000;
/// The earliest time of the first task.
const FIRST_US: u64 = 1_000_000;
/// The target numbers of voters.
const TARGETS: [usize; 4] = [1, 3, 3, 5];
const VOTERS_MAX: usize = 5;

#[derive(Debug)]
struct InFlight {
    task: Task,
    /// The member that received the task.
    recipient: u64,
    slot: u64,
    until_us: u64,
    /// That member's durable index at the time, against which a leader measures a learner's progress.
    last: u64,
}

pub(crate) struct Operator {
    rng: SimRng,
    /// Whether it starts tasks on its own.
    works: bool,
    /// Whether it keeps a read replica in the cluster.
    wants_replica: bool,
    slots: u64,
    in_flight: Option<InFlight>,
    /// The target number of voters.
    target: usize,
    next_us: u64,
    until_us: u64,
    /// When it first tries to finalize a migration.
    finalizes_us: u64,
    /// The machines of requested members that are not in the member list yet.
    pub(crate) reserved: BTreeMap<u64, usize>,
    pending: PendingChanges,
    /// For each removed member: the earliest time to reclaim its machine, and an index that includes the removal.
    leaving: BTreeMap<u64, (u64, u64)>,
    /// For each removed member: the other member that confirmed the removal.
    removal_confirmed_by: BTreeMap<u64, u64>,
    /// Completed tasks by name.
    pub(crate) counts: BTreeMap<&'static str, u64>,
}

impl Operator {
    pub(crate) fn new(plan: &Plan, options: &Options) -> Self {
        let mut rng = SimRng::new(plan.seed, Stream::Operator);
        let works = options.machines > options.members;
        Self {
            works,
            wants_replica: plan.replicas,
            slots: OPERATOR_SLOTS,
            in_flight: None,
            target: rng.pick(&TARGETS),
            next_us: FIRST_US + rng.skewed(0, 10_000_000),
            until_us: plan.seconds * 1_000_000,
            finalizes_us: rng.within(plan.seconds * 300_000, plan.seconds * 1_200_000),
            reserved: BTreeMap::new(),
            pending: PendingChanges::default(),
            leaving: BTreeMap::new(),
            removal_confirmed_by: BTreeMap::new(),
            counts: BTreeMap::new(),
            rng,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_none() && self.reserved.is_empty()
    }

    pub(crate) fn schedule(&self, core: &mut Core) {
        if self.works {
            core.after(POLL_US, SimEvent::Operate);
        }
    }
}

/// The membership according to the running member with the highest applied index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Membership {
    pub(crate) members: Vec<Member>,
    removed: BTreeSet<u64>,
    applied: u64,
}

impl Membership {
    fn voters(&self) -> Vec<u64> {
        self.members.iter().filter(|member| !member.is_learner).map(|member| member.id).collect()
    }
}

impl World {
    pub(crate) fn membership(&self) -> Membership {
        let nodes = self.hosts.iter().filter_map(|host| host.node());
        let newest = nodes.max_by_key(|node| node.state().applied_index());
        newest.map_or_else(Membership::default, |node| {
            let membership = node.state().membership();
            let applied = node.state().applied_index();
            Membership { members: membership.list().to_vec(), removed: membership.removed().clone(), applied }
        })
    }

    pub(crate) fn operate(&mut self) {
        self.core.after(POLL_US, SimEvent::Operate);
        self.reconcile_machines();
        for (slot, done) in std::mem::take(&mut self.core.task_replies) {
            if self.operator.in_flight.as_ref().is_some_and(|in_flight| in_flight.slot == slot) {
                let in_flight = self.operator.in_flight.take().expect("checked above");
                self.finish_task(&in_flight, done);
            }
        }
        if let Some(in_flight) = self.operator.in_flight.take_if(|task| task.until_us <= self.core.now_us) {
            self.finish_task(&in_flight, TaskOutcome::Unknown);
        }
        let now_us = self.core.now_us;
        if self.operator.in_flight.is_some() || now_us < self.operator.next_us {
            return;
        }
        let working = self.core.faults_on && self.operator.works && now_us < self.operator.until_us;
        let finalizes = (now_us >= self.operator.finalizes_us || !self.core.faults_on) && self.is_migrating();
        let task = match (working || self.has_reserved(), finalizes) {
            (false, false) => return,
            (true, true) if self.operator.rng.chance(500) => Some(Task::Finalize),
            (true, _) => self.next_task(),
            // A lost member blocks the finalization until it is removed.
            (false, true) => self.remove_lost(&self.membership()).or(Some(Task::Finalize)),
        };
        self.operator.next_us = now_us + self.operator.rng.skewed(20_000, 4_000_000);
        if let Some(task) = task {
            self.start_task(task);
        }
    }

    /// Returns whether the most advanced running member still follows etcd's rules.
    pub(crate) fn is_migrating(&self) -> bool {
        let nodes = self.hosts.iter().filter_map(|host| host.node());
        nodes.max_by_key(|node| node.state().applied_index()).is_some_and(|node| node.state().is_migrating())
    }

    /// Returns the removal of a member that is permanently lost, if the others can continue without it.
    fn remove_lost(&self, current: &Membership) -> Option<Task> {
        let id = current.members.iter().map(|member| member.id).find(|id| !self.is_available(*id))?;
        let rest: Vec<u64> = current.voters().into_iter().filter(|voter| *voter != id).collect();
        (!rest.is_empty() && self.keeps_quorum(&rest)).then_some(Task::Remove(id))
    }

    fn has_reserved(&self) -> bool {
        !self.operator.reserved.is_empty()
    }

    /// Starts the machines of added members, and reclaims those of removed members.
    pub(crate) fn reconcile_machines(&mut self) {
        let current = self.membership();
        self.operator.pending.settle(&current);
        for member in &current.members {
            if let Some(machine) = self.operator.reserved.remove(&member.id) {
                let host = &mut self.hosts[machine];
                host.role = Role::Joiner;
                self.core.ids[machine] = member.id;
                self.core.checks.assign(machine, member.id);
                self.core.trace.say(self.core.now_us, "OPERATOR", || format!("m{machine} is {:x}", member.id));
                let (low, high) = self.core.options.start_us;
                let after_us = self.operator.rng.skewed(low, high);
                self.core.after(after_us, SimEvent::Start { host: machine });
            }
        }
        for machine in 0..self.hosts.len() {
            let id = self.core.ids[machine];
            if id == 0 || !current.removed.contains(&id) {
                continue;
            }
            let now_us = self.core.now_us;
            let zombie_us = self.operator.rng.skewed(0, ZOMBIE_US_MAX);
            let leaves = (now_us + zombie_us, current.applied);
            let (leaves_us, index) = *self.operator.leaving.entry(id).or_insert(leaves);
            // The others may need its vote until a majority of them durably knows that the removal is committed.
            let knows = |voter: &u64| self.knows_committed(*voter, index);
            let voters = current.voters();
            let known = voters.iter().filter(|voter| knows(voter)).count();
            // With at most two voters, a quorum needs all of them, so one confirmation is enough.
            let confirmed = self.operator.removal_confirmed_by.get(&id).is_some_and(|witness| voters.contains(witness));
            let is_known = known * 2 > voters.len() || voters.len() <= 2 && confirmed;
            if is_known && (now_us >= leaves_us || !self.core.faults_on) {
                self.operator.leaving.remove(&id);
                self.vacate(machine);
            }
        }
    }

    pub(crate) fn is_member(&self, id: u64) -> bool {
        self.membership().members.iter().any(|member| member.id == id)
    }

    /// Whether no machine hosts a removed member.
    pub(crate) fn no_zombies(&self) -> bool {
        let removed = self.membership().removed;
        self.core.ids.iter().all(|id| *id == 0 || !removed.contains(id))
    }

    /// Whether a member would still know after a power loss that `index` is committed.
    fn knows_committed(&self, voter: u64, index: u64) -> bool {
        let position = self.core.ids.iter().position(|assigned| *assigned == voter);
        position.is_some_and(|at| self.core.checks.knows_committed(at, index))
    }

    /// Returns the machines of the read replicas.
    pub(crate) fn replicas(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|at| is_replica_id(self.core.ids[*at])).collect()
    }

    /// Returns the machines of the voters that can run.
    pub(crate) fn voters(&self) -> Vec<usize> {
        let voters = self.membership().voters();
        let can_run = |at: &usize| self.hosts[*at].stop_reason.is_none() && voters.contains(&self.core.ids[*at]);
        (0..self.hosts.len()).filter(can_run).collect()
    }

    /// Reclaims a machine: stops its process and wipes its disk.
    fn vacate(&mut self, machine: usize) {
        let World { core, hosts, .. } = self;
        core.trace.say(core.now_us, "OPERATOR", || format!("m{machine} is free"));
        hosts[machine].vacate(core);
        core.ids[machine] = 0;
        core.checks.assign(machine, 0);
    }

    /// Whether the member will be available once the faults end.
    fn is_available(&self, id: u64) -> bool {
        let reserved = self.operator.reserved.contains_key(&id);
        let position = self.core.ids.iter().position(|assigned| *assigned == id);
        reserved || position.is_some_and(|at| !self.hosts[at].is_lost() && !self.core.checks.corrupted[at])
    }

    /// Whether these voters will have a quorum once the faults end.
    fn keeps_quorum(&self, voters: &[u64]) -> bool {
        voters.iter().filter(|id| self.is_available(**id)).count() * 2 > voters.len()
    }

    /// Whether the cluster keeps a quorum without this machine, whatever pending changes take effect. Returns false
    /// while the running members lag behind the commit index, because there may be a voter that they do not know.
    pub(crate) fn may_lose(&self, machine: usize) -> bool {
        let current = self.membership();
        if current.applied < self.core.checks.committed(machine) {
            return false;
        }
        let id = self.core.ids[machine];
        // Removed, but not vacated: the others may need its log to learn that.
        if current.removed.contains(&id) {
            return false;
        }
        let is_enough = |voters: &[u64]| {
            let left = voters.iter().filter(|voter| **voter != id && self.is_available(**voter)).count();
            left * 2 > voters.len()
        };
        self.operator.is_idle() && self.operator.pending.holds_for_all_outcomes(&current.voters(), is_enough)
    }

    fn add_replica(&mut self, current: &Membership) -> Option<Task> {
        let is_missing = !current.members.is_empty() && !current.members.iter().any(is_replica);
        if !self.operator.wants_replica || !is_missing || self.is_migrating() {
            return None;
        }
        let machine = self.hosts.iter().position(|host| host.role == Role::Unused)?;
        let id = replica_id(self.operator.rng.bits());
        self.operator.reserved.insert(id, machine);
        Some(Task::Add { machine, id, learner: true })
    }

    fn next_task(&mut self) -> Option<Task> {
        let current = self.membership();
        if let Some((&id, &machine)) = self.operator.reserved.iter().next() {
            // The addition may be in some log, so retry until the member is listed.
            return Some(Task::Add { machine, id, learner: self.operator.rng.chance(700) || is_replica_id(id) });
        }
        let voters = current.voters();
        // Remove permanently lost members first.
        if current.members.iter().any(|member| !self.is_available(member.id)) {
            return self.remove_lost(&current);
        }
        if let Some(task) = self.add_replica(&current) {
            return Some(task);
        }
        let learner =
            current.members.iter().find(|member| member.is_learner && !is_replica(member)).map(|member| member.id);
        let rng = &mut self.operator.rng;
        let chosen = rng.below(100);
        let (first, second) = (rng.bits(), rng.bits());
        if voters.len() == self.operator.target && chosen < 30 {
            self.operator.target = rng.pick(&TARGETS);
        }
        let target = self.operator.target;
        let leader = self.hosts.iter().filter_map(|host| host.node()).map(|node| node.published());
        let leader = leader.max_by_key(|seen| seen.term).map(|seen| seen.leader).filter(|leader| *leader != 0);
        let any = |of: &[u64], bits: u64| of.get((bits % of.len().max(1) as u64) as usize).copied();
        let victim = if chosen.is_multiple_of(2) { leader } else { None }.or_else(|| any(&voters, first));
        match chosen {
            0..10 => return any(&voters, first).map(Task::Transfer),
            10..15 => return any(&voters, first).map(Task::Move),
            15..20 => {
                if let Some(id) = learner {
                    return Some(Task::Remove(id));
                }
            }
            _ => {}
        }
        // Whether another learner is accepted depends on `--max-learners`.
        let adds_learner = learner.is_some() && (20..50).contains(&chosen);
        let replaces = voters.len() == target && voters.len() > 1 && chosen >= 60;
        if !adds_learner && (voters.len() > target || replaces) {
            let victim = victim.filter(|id| voters.contains(id))?;
            let rest: Vec<u64> = voters.iter().copied().filter(|id| *id != victim).collect();
            return self.keeps_quorum(&rest).then_some(Task::Remove(victim));
        }
        if let Some(id) = learner.filter(|_| !adds_learner) {
            let grown = [voters, vec![id]].concat();
            return self.keeps_quorum(&grown).then_some(Task::Promote(id));
        }
        if adds_learner || voters.len() < target.min(VOTERS_MAX) || chosen >= 80 {
            let free: Vec<usize> = (0..self.hosts.len()).filter(|at| self.hosts[*at].role == Role::Unused).collect();
            let machine = *free.get((second % free.len().max(1) as u64) as usize)?;
            let learner = adds_learner || voters.len() >= target || chosen % 10 < 7;
            self.core.unique += 1;
            let id = self.core.options.member_id(member_id(machine, self.core.unique));
            self.operator.reserved.insert(id, machine);
            // The new voter raises the quorum before it has started.
            let grown = [voters, vec![id]].concat();
            if learner || self.keeps_quorum(&grown) {
                return Some(Task::Add { machine, id, learner });
            }
            self.operator.reserved.remove(&id);
        }
        None
    }

    /// Submits a task to the leader if it requires one and there is one, and otherwise to any serving member.
    pub(crate) fn start_task(&mut self, task: Task) {
        let running: Vec<usize> = self.hosts.iter().filter(|host| host.is_serving()).map(|host| host.index).collect();
        let leader = running.iter().copied().find(|at| {
            self.hosts[*at].node().map(|node| node.published()).is_some_and(|seen| seen.leader == seen.member_id)
        });
        let random = self.operator.rng.bits();
        let any = running.get((random % running.len().max(1) as u64) as usize).copied();
        let needs_leader = matches!(task, Task::Promote(_) | Task::Transfer(_) | Task::Finalize);
        let Some(at) = leader.filter(|_| needs_leader).or(any) else { return };
        let slot = self.submit_task(at, task);
        let (recipient, last) = (self.core.ids[at], self.core.checks.durable_index(at));
        let until_us = self.core.now_us + TIMEOUT_US;
        self.operator.in_flight = Some(InFlight { task, recipient, slot, until_us, last });
    }

    /// Submits a task to a member, and returns the ticket slot of the reply.
    pub(crate) fn submit_task(&mut self, at: usize, task: Task) -> u64 {
        self.operator.slots += 1;
        let slot = self.operator.slots;
        let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot };
        self.core.trace.say(self.core.now_us, "OPERATOR", || format!("submits to m{at}: {task:?}"));
        let (kind, node_id, context) = match task {
            Task::Transfer(to) => {
                let World { core, hosts, .. } = self;
                hosts[at].send(Event::Transfer { ticket: Some(ticket), to }, core);
                return slot;
            }
            Task::Finalize => {
                let members = self.membership().members.iter().map(|member| member.id).collect();
                let World { core, hosts, .. } = self;
                hosts[at].send(Event::Migration(MigrationEvent::Finalize { ticket, members }), core);
                return slot;
            }
            Task::Add { machine, id, learner } => {
                let member = Member { id, peer_urls: peer_urls(machine), is_learner: learner, ..Member::default() };
                let kind =
                    if learner { ConfChangeType::ConfChangeAddLearnerNode } else { ConfChangeType::ConfChangeAddNode };
                // Read replicas neither count toward the learner limit nor are subject to it.
                let members = self.membership().members;
                let exempt = members.iter().filter(|it| is_replica(it) || it.is_learner && is_replica_id(id)).count();
                // An etcd member proposes an addition without its learner limit.
                let context = match self.is_migrating() && self.operator.rng.chance(700) {
                    true => write_member(&member),
                    false => write_addition(&member, self.hosts[at].max_learners() + exempt),
                };
                (kind, id, context)
            }
            Task::Promote(id) => (ConfChangeType::ConfChangeAddNode, id, write_promotion(id)),
            Task::Remove(id) => (ConfChangeType::ConfChangeRemoveNode, id, Vec::new()),
            Task::Move(id) => {
                self.core.unique += 1;
                let peer_urls = vec![format!("http://moved-{}:2380", self.core.unique)];
                let member = Member { id, peer_urls, ..Member::default() };
                (ConfChangeType::ConfChangeUpdateNode, id, write_member(&member))
            }
        };
        let World { core, hosts, .. } = self;
        let id = hosts[at].next_request_id();
        let change = ConfChange { id, r#type: kind as i32, node_id, context: context.into() };
        let promotes = matches!(task, Task::Promote(_));
        hosts[at].send(Event::Change(Change { ticket, change, promotes }), core);
        slot
    }

    fn finish_task(&mut self, in_flight: &InFlight, done: TaskOutcome) {
        let task = in_flight.task;
        self.core.trace.say(self.core.now_us, "OPERATOR", || format!("{task:?}: {done:?}"));
        if let (TaskOutcome::Succeeded, Task::Remove(id)) = (&done, task)
            && id != in_flight.recipient
        {
            self.operator.removal_confirmed_by.insert(id, in_flight.recipient);
        }
        match (&done, task) {
            (TaskOutcome::Succeeded, Task::Promote(id)) => {
                *self.operator.counts.entry(task.name()).or_default() += 1;
                let position = self.core.ids.iter().position(|assigned| *assigned == id);
                let has = position.map_or(0, |at| self.core.checks.last_index(at));
                if position.is_some() && has * 100 < in_flight.last * READY_PERCENT {
                    self.core.checks.violated(format!(
                        "a learner was promoted with {has} entries, when its leader had {}",
                        in_flight.last
                    ));
                }
            }
            (TaskOutcome::Succeeded, _) => *self.operator.counts.entry(task.name()).or_default() += 1,
            (TaskOutcome::Unknown, _) => self.operator.pending.add(task),
            (TaskOutcome::Rejected(_), _) => {}
        }
    }
}

/// The share of the leader's log that a learner needs for a promotion.
const READY_PERCENT: u64 = 90;

/// Returns the ID of a new member on a machine.
pub(crate) fn member_id(machine: usize, unique: u64) -> u64 {
    id::member_id(&peer_urls(machine), "", Some(unique as i64))
}

pub(crate) fn peer_urls(machine: usize) -> Vec<String> {
    vec![format!("http://member-{machine}:2380")]
}
