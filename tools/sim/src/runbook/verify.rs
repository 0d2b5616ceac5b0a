//! The expected outcomes of operator actions.

use std::path::Path;
use std::sync::Arc;

use cetera_check::history::{Outcome, Request};
use cetera_node::history::History;
use cetera_node::recovery::{self, Start};
use cetera_node::{Published, limits};
use cetera_proto::etcdserverpb as pb;
use cetera_storage::vfs::Vfs;

use super::members::published;
use super::model::Model;
use super::{Cluster, Runbook, Step};
use crate::host::{DATA_DIR, Role, start_of};
use crate::scenario::{Script, ScriptError};

impl Runbook {
    /// Whether all these members serve, follow one of them, and have applied and synced the same log.
    pub(super) fn agree(script: &Script, machines: &[usize]) -> bool {
        let Some(first) = published(script, machines[0]) else { return false };
        let is_current = |&machine: &usize| {
            let checks = &script.world.core.checks;
            let Some(state) = published(script, machine) else { return false };
            let indexes = [state.applied_index, checks.last_index(machine), checks.durable_index(machine)];
            script.world.hosts[machine].is_serving()
                && (state.leader, state.term) == (first.leader, first.term)
                && indexes == [first.applied_index; 3]
                && !state.history.isolated
                && !state.fenced
        };
        machines.iter().any(|machine| script.id(*machine) == first.leader) && machines.iter().all(is_current)
    }

    /// Waits for a condition, and describes the members if it is not reached.
    fn await_members(&mut self, what: &str, machines: &[usize], done: impl FnMut(&mut Script) -> bool) -> Step {
        self.script.until(what, done).map_err(|_| {
            let describe = |&machine: &usize| {
                let history = published(&self.script, machine).map(|state| state.history.clone());
                format!("{} {history:x?}", self.script.world.hosts[machine].describe())
            };
            let members: Vec<String> = machines.iter().map(describe).collect();
            ScriptError(format!("timed out waiting until {what}: {}", members.join("; ")))
        })
    }

    pub(super) fn await_agreement(&mut self) -> Step {
        let machines = self.cluster.machines.clone();
        self.await_members("the members agree", &machines, |script| Self::agree(script, &machines))
    }

    /// Waits until every member holds the model's data again.
    pub(super) fn await_repair(&mut self) -> Step {
        let Cluster { machines, model, .. } = self.cluster.clone();
        self.await_members("the damaged members are repaired", &machines, |script| {
            Self::agree(script, &machines) && machines.iter().all(|machine| check(script, *machine, &model).is_ok())
        })
    }

    /// The `intact` member has kept all data. It has fenced itself or sees the CORRUPT alarm, or else every damaged
    /// member is fenced: those refuse the state of a leader that cannot prove that it has the restored data.
    pub(super) fn verify_divergence_reported(&mut self, intact: usize) -> Step {
        self.script.wait_us(limits::UNDECIDED_MS_MAX * 1_000);
        let Cluster { machines, model, .. } = self.cluster.clone();
        self.await_members("the divergence is reported", &machines, |script| {
            let is_fenced = |machine: &usize| published(script, *machine).is_some_and(|state| state.fenced);
            published(script, intact).is_some_and(|state| state.fenced || !state.alarms.is_empty())
                || machines.iter().any(is_fenced)
                    && machines.iter().all(|machine| is_fenced(machine) || check(script, *machine, &model).is_ok())
        })?;
        self.verify_recoverable(&Cluster { machines: vec![intact], ..self.cluster.clone() })
    }

    pub(super) fn check_members(&self) -> Step {
        self.cluster.machines.iter().try_for_each(|machine| check(&self.script, *machine, &self.cluster.model))
    }

    /// Every member of the cluster has the model's data, the expected member list and the same history.
    pub(super) fn verify(&mut self) -> Step {
        self.await_agreement()?;
        self.check_members()?;
        let Cluster { machines, absent, .. } = &self.cluster;
        let mut ids: Vec<u64> = machines.iter().map(|machine| self.script.id(*machine)).chain(absent.clone()).collect();
        ids.sort_unstable();
        let history = published(&self.script, machines[0]).map(|state| state.history.history).unwrap_or_default();
        self.require(|state| state.members.iter().map(|member| member.id).eq(ids.iter().copied()), "the member list")?;
        let shares_history = |it: History| it.is_decided() && it.conflict_with(history).is_none();
        self.require(|state| shares_history(state.history.history), "the history")?;
        self.require(|state| state.alarms.is_empty(), "the alarm list")
    }

    /// No member of a healthy cluster has an unverified peer or a conflict with one.
    pub(super) fn verify_no_alerts(&mut self) -> Step {
        self.require(|state| state.unverified.is_empty(), "the list of unverified members")?;
        let machines = self.cluster.machines.clone();
        self.await_members("no conflict is reported", &machines, |script| {
            machines.iter().all(|at| published(script, *at).is_some_and(|state| state.history.conflicts.is_empty()))
        })
    }

    fn require(&self, holds: impl Fn(&Published) -> bool, what: &str) -> Step {
        let fails = |machine: &&usize| !published(&self.script, **machine).is_some_and(|state| holds(&state));
        self.cluster
            .machines
            .iter()
            .find(fails)
            .map_or(Ok(()), |at| Err(ScriptError(format!("{what} of m{at} is wrong"))))
    }

    /// Members without a quorum have no leader. Those that can reach another history report it and refuse requests.
    pub(super) fn verify_stranded(&mut self, machines: &[usize], everyone: &[usize]) -> Step {
        let foreign: Vec<usize> = everyone.iter().copied().filter(|machine| !machines.contains(machine)).collect();
        self.await_members("the members without a quorum are isolated", everyone, |script| {
            machines.iter().all(|machine| is_stranded(script, *machine, &foreign))
        })?;
        let read = pb::RangeRequest { key: "key-0".into(), serializable: true, ..Default::default() };
        let machine = self.rng.pick(machines);
        if published(&self.script, machine).is_some_and(|state| state.history.isolated) {
            self.note("isolated", machine);
            if let Outcome::Done(_) = self.script.call(machine, Request::Range(read))? {
                return Err(ScriptError(format!("m{machine} is isolated, but serves a read")));
            }
        }
        Ok(())
    }

    /// Wiped members report the conflict. They may bootstrap an empty cluster instead only if they could not reach an
    /// initial member with data: it was replaced, or the survivors were down (not `were_reachable`).
    pub(super) fn verify_wiped(&mut self, wiped: &[usize], were_reachable: bool) -> Step {
        let survivors = self.cluster.machines.clone();
        self.await_members("the wiped members are isolated", &[wiped, &survivors].concat(), |script| {
            let is_among = |machines: &[usize], id: u64| machines.iter().any(|at| script.id(*at) == id);
            let has_own_cluster = |state: Arc<Published>| {
                let knew_better = were_reachable && state.members.iter().any(|member| is_among(&survivors, member.id));
                is_among(wiped, state.leader) && !knew_better
            };
            wiped
                .iter()
                .all(|&at| is_stranded(script, at, &survivors) || published(script, at).is_some_and(has_own_cluster))
        })
    }

    /// These members have received no data.
    pub(super) fn verify_empty(&mut self, machines: &[usize]) -> Step {
        self.await_members("the wiped members are empty", machines, |script| {
            machines.iter().all(|machine| check(script, *machine, &Model::default()).is_ok())
        })
    }

    /// `--force-new-cluster` on a copy of each member's disk yields all of the side's data.
    pub(super) fn verify_recoverable(&mut self, side: &Cluster) -> Step {
        for &machine in &side.machines {
            let seed = self.rng.bits();
            let vfs: Arc<dyn Vfs> = Arc::new(self.host(machine).disk.crash(seed));
            let start = start_of(&self.script.world.core.options, Role::Joiner, self.script.id(machine), seed, 0);
            let opened = recovery::open(&vfs, Path::new(DATA_DIR), Start { force_new_cluster: true, ..start });
            let checked = opened.map_err(|error| error.to_string()).and_then(|opened| side.model.check(&opened.node));
            checked.map_err(|what| ScriptError(format!("the directory of m{machine} has lost data: {what}")))?;
        }
        Ok(())
    }
}

fn check(script: &Script, machine: usize, model: &Model) -> Step {
    let node = script.world.hosts[machine].node().ok_or_else(|| ScriptError(format!("m{machine} is not running")))?;
    model.check(node).map_err(|what| ScriptError(format!("m{machine} has the wrong data: {what}")))
}

/// Whether a member has no leader, and is isolated if it can learn of a `foreign` member. The transport rejects other
/// cluster IDs, and unknown callers whose history visibly differs. Only the caller learns of the rejection.
fn is_stranded(script: &Script, machine: usize, foreign: &[usize]) -> bool {
    let lists = |one: &Published, other: &Published| one.members.iter().any(|member| member.id == other.member_id);
    published(script, machine).is_some_and(|own| {
        let meets = |other: Arc<Published>| {
            let differs = own.history.history.conflict_with(other.history.history).is_some();
            own.cluster_id == other.cluster_id && if differs { lists(&own, &other) } else { lists(&other, &own) }
        };
        own.leader == 0 && (own.history.isolated || !foreign.iter().filter_map(|at| published(script, *at)).any(meets))
    })
}
