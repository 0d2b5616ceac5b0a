//! Membership changes in the operator's cluster.

use std::sync::Arc;

use cetera_node::Published;

use super::{Runbook, Step};
use crate::host::Flags;
use crate::scenario::{Script, ScriptError};
use crate::task::Task;
use crate::world::operator::member_id;

/// Attempts at one change, and the pause between them.
const TRIES: usize = 300;
const RETRY_US: u64 = 100_000;

/// The published state of a running member.
pub(super) fn published(script: &Script, machine: usize) -> Option<Arc<Published>> {
    script.world.hosts[machine].node().map(|node| node.published())
}

impl Runbook {
    /// Waits for a leader of the cluster.
    pub(super) fn leader(&mut self) -> Step<usize> {
        let (machines, mut leader) = (&self.cluster.machines, None);
        self.script.until("the cluster has a leader", |script| {
            let leads = |machine: &usize| published(script, *machine).is_some_and(|it| it.leader == it.member_id);
            leader = machines.iter().copied().find(leads);
            leader.is_some()
        })?;
        Ok(leader.expect("a leader was found"))
    }

    /// Submits a task to the leader until a member of the cluster shows the result.
    pub(super) fn change(&mut self, task: Task, is_done: impl Fn(&Published) -> bool) -> Step {
        self.note(task.name(), format_args!("{task:x?}"));
        let mut last = None;
        for _ in 0..TRIES {
            let (machines, mut leader, mut done) = (&self.cluster.machines, None, false);
            self.script.until("the cluster has a leader", |script| {
                for (machine, state) in machines.iter().filter_map(|at| Some((*at, published(script, *at)?))) {
                    done |= is_done(&state);
                    leader = leader.or((state.leader == state.member_id).then_some(machine));
                }
                done || leader.is_some()
            })?;
            let Some(leader) = leader.filter(|_| !done) else { return Ok(()) };
            if last.replace(self.script.submit_task_once(leader, task)?).is_some() {
                self.script.wait_us(RETRY_US);
            }
        }
        Err(ScriptError(format!("{task:x?} keeps failing: {last:?}")))
    }

    pub(super) fn transfer_leadership(&mut self, machine: usize) -> Step {
        let id = self.script.id(machine);
        self.change(Task::Transfer(id), |state| state.leader == id)
    }

    /// Adds a member on a free machine, as a voter or as a learner that is then promoted. `writer` serves the writes
    /// made while it joins.
    pub(super) fn add_member(&mut self, machine: usize, writer: usize) -> Step {
        self.script.world.core.unique += 1;
        let (id, learner) = (member_id(machine, self.script.world.core.unique), self.rng.chance(500));
        self.join(machine, id, learner, writer)?;
        self.cluster.machines.push(machine);
        if self.rng.chance(500) {
            self.put_key(writer)?;
        }
        if learner {
            let votes = |state: &Published| state.members.iter().any(|member| member.id == id && !member.is_learner);
            self.change(Task::Promote(id), votes)?;
        }
        self.script.until("the new member serves", |script| script.world.hosts[machine].is_serving())
    }

    /// Lists a new member, and starts it with the flags of the one on machine `peer`.
    pub(super) fn join(&mut self, machine: usize, id: u64, learner: bool, peer: usize) -> Step {
        self.change(Task::Add { machine, id, learner }, |state| state.members.iter().any(|member| member.id == id))?;
        let flags = Flags { initial_members: Vec::new(), ..self.flags(peer) };
        let history = self.script.world.core.checks.history_of(peer);
        self.install(machine, id, flags, history);
        self.start(&[machine]);
        Ok(())
    }

    /// Removes a running member, and frees its machine once the others no longer need its vote.
    pub(super) fn remove_member(&mut self, machine: usize, writer: usize) -> Step {
        self.remove_id(self.script.id(machine))?;
        self.cluster.machines.retain(|other| *other != machine);
        // The write makes the removal's commit index durable.
        self.put_key(writer)?;
        self.await_agreement()?;
        self.release(&[machine]);
        Ok(())
    }

    pub(super) fn remove_id(&mut self, id: u64) -> Step {
        self.change(Task::Remove(id), |state| state.removed_members.contains(&id))
    }

    /// Removes the members whose machines are gone.
    pub(super) fn remove_absent(&mut self) -> Step {
        std::mem::take(&mut self.cluster.absent).into_iter().try_for_each(|id| self.remove_id(id))
    }

    /// Adds or removes members until there are `size`.
    pub(super) fn resize_to(&mut self, size: usize) -> Step {
        while self.cluster.machines.len() < size {
            let (machine, writer) = (self.free_machines()[0], self.any_member());
            self.add_member(machine, writer)?;
        }
        while self.cluster.machines.len() > size {
            let pair = self.some_members(2);
            self.remove_member(pair[0], pair[1])?;
        }
        Ok(())
    }

    /// Replaces a member. The new one is added first, or takes over a free machine afterwards.
    pub(super) fn replace(&mut self, old: usize, writer: Option<usize>) -> Step {
        let adds_first = self.cluster.machines.len() == 1 || self.rng.chance(400);
        if adds_first {
            let machine = self.free_machines()[0];
            self.add_member(machine, writer.unwrap_or(old))?;
        }
        let other = self.some_members(2).into_iter().find(|machine| *machine != old);
        let writer = writer.or(other).expect("the cluster has another member");
        self.remove_member(old, writer)?;
        if !adds_first {
            let machine = if self.rng.chance(500) { old } else { self.free_machines()[0] };
            self.add_member(machine, writer)?;
        }
        Ok(())
    }

    /// Takes machines out of the cluster without telling its members.
    pub(super) fn detach(&mut self, machines: &[usize]) {
        self.cluster.machines.retain(|machine| !machines.contains(machine));
        self.cluster.absent.extend(machines.iter().map(|machine| self.script.id(*machine)));
    }
}
