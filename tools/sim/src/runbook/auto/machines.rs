//! Configures `auto` machines, and waits for the outcomes that the operator expects.

use std::sync::Arc;

use cetera_node::auto::{Plan, Policy};
use cetera_state::id;
use cetera_state::member::Member;

use crate::auto::Auto;
use crate::host::Role;
use crate::runbook::machines::TOKEN;
use crate::runbook::members::published;
use crate::runbook::{Runbook, Step};
use crate::scenario::ScriptError;
use crate::task::Task;
use crate::world::operator::{member_id, peer_urls};

/// The election timeouts within which the cluster returns to full strength once the faults have ended.
const RECOVERY_ELECTIONS: u64 = 60;

impl Runbook {
    pub(super) fn auto(&mut self, machine: usize) -> &mut Auto {
        self.script.world.auto(machine)
    }

    pub(super) fn size(&self) -> usize {
        self.cluster.machines.len()
    }

    /// Returns the cluster's other machines with their member IDs.
    pub(super) fn bystanders(&self, affected: &[usize]) -> Vec<(usize, u64)> {
        let others = self.cluster.machines.iter().filter(|machine| !affected.contains(machine));
        others.map(|machine| (*machine, self.script.id(*machine))).collect()
    }

    /// Returns the newest member list of a running member.
    pub(super) fn members(&self) -> Arc<Vec<Member>> {
        let states = self.cluster.machines.iter().filter_map(|machine| published(&self.script, *machine));
        states.max_by_key(|state| state.applied_index).map(|state| state.members.clone()).unwrap_or_default()
    }

    /// Simulated peers have no certificates.
    pub(super) fn refuses_new_urls(&self) -> bool {
        self.cluster.model.auth_enabled
    }

    /// Gives free machines new names, and lists of the whole cluster. Does not start them.
    pub(super) fn provision(&mut self, machines: &[usize]) {
        for &machine in machines {
            let (name, peer_urls) = (format!("m{machine}-{}", self.unique()), peer_urls(machine));
            let own = Member { id: id::member_id(&peer_urls, TOKEN, None), name, peer_urls, ..Member::default() };
            let (token, election_ms) = (Policy::hash_token(TOKEN), self.script.world.core.options.election_ms);
            let (members, may_bootstrap, was_removed) = (Vec::new(), true, false);
            let plan =
                Plan { members, own, cluster_id: 0, token, may_bootstrap, was_removed, election_ms, is_replica: false };
            let max_learners = self.rng.pick(&[1, 1, 2]);
            let policy = Policy { is_auto: true, token, max_learners, ..Policy::default() };
            let restores = self.rng.chance(500);
            self.host(machine).auto = Some(Auto {
                plan,
                policy,
                restores,
                creates: false,
                crash_next_creation: None,
                sole_witness: None,
                shell: None,
            });
        }
        self.wipe(machines);
        machines.iter().for_each(|machine| self.update_list(*machine));
    }

    /// Gives a free machine the name of `original`, and optionally its URL.
    pub(super) fn provision_twin(&mut self, twin: usize, original: usize, shares_url: bool) {
        self.provision(&[twin]);
        let theirs = self.auto(original).plan.own.clone();
        let own = &mut self.auto(twin).plan.own;
        *own = if shares_url { theirs } else { Member { name: theirs.name, ..own.clone() } };
        self.update_list(twin);
    }

    /// Sets `--initial-cluster` to the machine itself and the cluster's machines.
    pub(super) fn update_list(&mut self, machine: usize) {
        let listed = [&[machine], &self.cluster.machines[..]].concat();
        let mut members: Vec<Member> = listed.iter().map(|at| self.auto(*at).plan.own.clone()).collect();
        members.sort_by_key(|member| member.id);
        members.dedup();
        let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
        let plan = &mut self.auto(machine).plan;
        (plan.members, plan.cluster_id) = (members, id::cluster_id(&ids));
    }

    pub(super) fn lists_any(&mut self, machine: usize, others: &[(usize, u64)]) -> bool {
        self.auto(machine).plan.members.iter().any(|it| others.iter().any(|(at, _)| it.peer_urls == peer_urls(*at)))
    }

    /// Keeps an outdated list as long as it leads to the cluster.
    pub(super) fn ensure_lists_any(&mut self, machine: usize, others: &[(usize, u64)]) {
        if !self.lists_any(machine, others) {
            self.update_list(machine);
        } else if self.auto(machine).plan.members.len() != self.size() {
            self.note("outdated-list", machine);
        }
    }

    /// Stops the processes and replaces their disks.
    pub(super) fn wipe(&mut self, machines: &[usize]) {
        self.release(machines);
        for &machine in machines {
            self.host(machine).role = Role::Joiner;
            self.auto(machine).plan.was_removed = false;
        }
    }

    /// Lets the process on machine `to` respond at the URL of machine `from`.
    pub(super) fn redirect(&mut self, from: usize, to: usize) {
        self.script.world.redirects.insert(peer_urls(from).remove(0), to);
    }

    pub(super) fn add_learner(&mut self, machine: usize) -> Step {
        let id = member_id(machine, self.unique());
        self.change(Task::Add { machine, id, learner: true }, |state| {
            state.members.iter().any(|member| member.id == id) || state.removed_members.contains(&id)
        })
    }

    pub(in crate::runbook) fn wait_elections(&mut self, count: u64) {
        self.script.wait_us(count * self.script.world.core.options.election_ms * 1_000);
    }

    pub(super) fn await_set_aside(&mut self, machine: usize) -> Step {
        self.script.until("the removed member has set its data aside", |it| it.id(machine) == 0)
    }

    /// Checks that these machines do not become members.
    pub(super) fn stay_empty(&mut self, machines: &[usize], elections: u64) -> Step {
        for _ in 0..elections {
            self.wait_elections(1);
            if let Some(machine) = machines.iter().find(|machine| self.script.id(**machine) != 0) {
                return Err(ScriptError(format!("m{machine} must wait, but has become a member")));
            }
        }
        Ok(())
    }

    /// Ends the faults, and waits until exactly the cluster's machines are voters. Those in `kept` must have these IDs.
    pub(super) fn settle(&mut self, kept: &[(usize, u64)]) -> Step {
        self.end_faults();
        self.set_store_healed(true);
        for _ in 0..RECOVERY_ELECTIONS {
            if let Some((machine, id)) = kept.iter().find(|(machine, id)| self.script.id(*machine) != *id) {
                return Err(ScriptError(format!("the intact member {id:x} on m{machine} was evicted")));
            }
            let (members, machines) = (self.members(), &self.cluster.machines);
            let votes = |at: &usize| members.iter().any(|it| it.id == self.script.id(*at) && !it.is_learner);
            if members.len() == machines.len() && machines.iter().all(votes) && Self::agree(&self.script, machines) {
                self.set_store_healed(false);
                return self.verify();
            }
            self.wait_elections(1);
        }
        let describe = |machine: &usize| {
            let host = &self.script.world.hosts[*machine];
            format!("{} ({})", host.describe(), host.report().unwrap_or_default().problem)
        };
        let states: Vec<String> = self.cluster.machines.iter().map(describe).collect();
        Err(ScriptError(format!("the cluster does not return to full strength: {}", states.join("; "))))
    }

    fn set_store_healed(&mut self, is_healed: bool) {
        if self.plan.backup {
            self.backup().set_healed(is_healed);
        }
    }
}
