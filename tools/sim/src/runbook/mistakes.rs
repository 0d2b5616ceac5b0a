//! Operator mistakes that leave members of different histories running side by side, and the recovery from them.

use cetera_node::auto::{Status, Survey};

use super::machines::TOKEN;
use super::members::published;
use super::model::Model;
use super::{COMPARISON_US, Cluster, MACHINES, Runbook, SIZES, Snapshot, Step};
use crate::allowances::{Allowance, Fault};
use crate::scenario::Script;

/// Part of the error with which a member stops when the leader knows that its log was longer.
const OLD_COPY: &str = "old copy of the data directory";

/// The share of roll-backs that race with a write or a restart, in runs with mixed features.
const RACES_PER_MILLE: u64 = 400;

/// The last write before a roll-back, which some members may lack.
struct Race {
    /// The data without it.
    before: Model,
    /// The members that are not rolled back, and whose disks show that it was committed.
    witnesses: Vec<usize>,
}

impl Runbook {
    /// Turns a single member into a cluster, waits until all members hold everything, and returns the size.
    pub(super) fn prepare_mistake(&mut self) -> Step<usize> {
        if self.cluster.machines.len() == 1 {
            let size = self.rng.pick(&[3, 3, 5]);
            if self.rng.chance(500) { self.resize_to(size)? } else { self.restore_cluster(size)? }
        }
        self.await_agreement()?;
        Ok(self.cluster.machines.len())
    }

    /// At least one member, but not all.
    fn victims(&mut self, size: usize) -> Vec<usize> {
        let count = self.rng.within(1, size as u64 - 1) as usize;
        self.some_members(count)
    }

    /// Starts the victims. The remaining members keep running, restart with them, or come back later.
    fn start_beside_cluster(&mut self, victims: &[usize]) {
        let others: Vec<usize> = self.cluster.machines.iter().copied().filter(|it| !victims.contains(it)).collect();
        match self.rng.below(4) {
            0 => {
                self.stop(&others);
                self.start(&[victims, &others].concat());
            }
            1 => {
                self.stop(&others);
                self.start(victims);
                let pause_us = self.rng.below(COMPARISON_US);
                self.script.wait_us(pause_us);
                self.start(&others);
            }
            _ => self.start(victims),
        }
    }

    /// Restores a snapshot on only some of the members.
    pub(super) fn restore_some(&mut self) -> Step {
        let (snapshot, token) = (self.choose_snapshot()?, self.any_token());
        let size = self.prepare_mistake()?;
        let restore = self.plan_restore(self.snapshots[snapshot].clone(), &self.cluster.machines.clone(), token);
        let victims = self.victims(size);
        self.detach(&victims);
        self.restore(&restore, &victims)?;
        self.start_beside_cluster(&victims);
        self.recover(vec![self.cluster.clone(), restore.cluster(&victims)], &[])
    }

    /// Restores every member, but from two or three different snapshots.
    pub(super) fn mix_snapshots(&mut self) -> Step {
        let count = self.rng.pick(&[2, 2, 3]);
        // An archive may hold the same data as an earlier snapshot, and members restored from both form one cluster.
        let repeats = |all: &[Snapshot]| (1..all.len()).any(|at| all[..at].iter().any(|it| it.model == all[at].model));
        while self.snapshots.len() < count || repeats(&self.snapshots[self.snapshots.len() - count..]) {
            self.save_snapshot()?;
        }
        self.prepare_mistake()?;
        let machines = self.some_members(MACHINES);
        let mut groups = vec![Vec::new(); count];
        for (at, &machine) in machines.iter().enumerate() {
            groups[if at < count { at } else { self.rng.index(count) }].push(machine);
        }
        let mut sides = Vec::new();
        for (age, group) in groups.iter().enumerate() {
            let restore = self.plan_restore(self.snapshots[self.snapshots.len() - 1 - age].clone(), &machines, TOKEN);
            self.restore(&restore, group)?;
            sides.push(restore.cluster(group));
        }
        self.start(&machines);
        self.recover(sides, &[])
    }

    /// Empties some data directories, and starts those members again with their original flags.
    pub(super) fn wipe_some(&mut self) -> Step {
        let size = self.prepare_mistake()?;
        let victims = self.victims(size);
        self.note("wipe", &victims);
        self.detach(&victims);
        let initial_members =
            victims.iter().map(|machine| self.flags(*machine).initial_members.len()).max().unwrap_or(0);
        let history = self.script.world.core.checks.begin_history(initial_members as u64);
        for &machine in &victims {
            let (id, flags) = (self.script.id(machine), self.flags(machine));
            self.install(machine, id, flags, history);
        }
        let starts = self.survivor_starts();
        self.start_beside_cluster(&victims);
        self.script.wait_us(COMPARISON_US);
        let were_reachable = starts.is_some() && starts == self.survivor_starts();
        self.verify_wiped(&victims, were_reachable)?;
        self.recover(vec![self.cluster.clone()], &victims)
    }

    /// How often each member of the cluster has started, if all are running.
    fn survivor_starts(&self) -> Option<Vec<u32>> {
        self.cluster.machines.iter().map(|&at| self.script.is_alive(at).then(|| self.script.starts(at))).collect()
    }

    /// Forces a new cluster on one or two members while the others keep running.
    pub(super) fn force_beside_others(&mut self) -> Step {
        self.prepare_mistake()?;
        let count = self.rng.pick(&[1, 1, 2]);
        let victims = self.some_members(count);
        self.detach(&victims);
        let mut sides = vec![self.cluster.clone()];
        for machine in victims {
            self.force(machine);
            sides.push(Cluster { machines: vec![machine], absent: Vec::new(), model: self.cluster.model.clone() });
        }
        self.recover(sides, &[])
    }

    /// Puts old copies of their data directories back on some members.
    pub(super) fn roll_back_some(&mut self) -> Step {
        let size = self.prepare_mistake()?;
        let victims = self.victims(size);
        let (backups, old_model) = (self.back_up(&victims), self.cluster.model.clone());
        self.put_key(victims[0])?;
        self.interlude()?;
        self.await_agreement()?;
        // Until the members have synced the commit index, a fork looks like an uncommitted entry.
        self.script.wait_us(COMPARISON_US);
        self.script.allowances().injected(Fault::RollBack);
        let race = self.race(&victims)?;
        let is_majority = victims.len() * 2 > size;
        let checks = &mut self.script.world.core.checks;
        let history = if is_majority {
            checks.begin_history(checks.committed(victims[0]))
        } else {
            checks.history_of(victims[0])
        };
        self.roll_back(backups, history);
        if is_majority && race.is_none() && self.rng.chance(500) {
            return self.fork(&victims, Cluster { model: old_model, ..self.cluster.clone() });
        }
        for &machine in &victims {
            self.host(machine).may_stop_with = Some(OLD_COPY);
        }
        self.start_beside_cluster(&victims);
        if race.is_some() {
            self.start(&self.cluster.machines.clone());
        }
        // Depending on who is elected first, the victims catch up, stop with an error, or fork the log.
        self.script.wait_us(COMPARISON_US);
        let machines = self.cluster.machines.clone();
        let mut failed = false;
        self.script.until("the rolled-back members catch up or a member reports an error", |script| {
            let stopped = victims.iter().any(|machine| script.world.hosts[*machine].stop_reason.is_some());
            let isolated = machines.iter().filter_map(|at| published(script, *at)).any(|it| it.history.isolated);
            failed = stopped || isolated || reports_stalemate(script, &machines);
            failed || Self::agree(script, &machines)
        })?;
        if !failed {
            // They are one history again.
            let checks = &mut self.script.world.core.checks;
            let survivor = machines.iter().find(|machine| !victims.contains(machine)).expect("one member is left");
            let history = checks.history_of(*survivor);
            for &machine in &victims {
                checks.rejoin(machine, history);
                self.script.world.hosts[machine].may_stop_with = None;
            }
            if let Some(Race { before, witnesses }) = race {
                checks.end_race(*survivor);
                if self.check_members().is_err()
                    && witnesses.is_empty()
                    && self.script.allowances().grant(Allowance::ForgottenCommit)
                {
                    self.cluster.model = before;
                }
            }
            return self.verify();
        }
        self.script.wait_us(COMPARISON_US);
        self.detach(&victims);
        if let Some(race) = race {
            return self.recover_from_race(&race, &machines);
        }
        self.verify_recoverable(&self.cluster.clone())?;
        self.rebuild(&victims)
    }

    fn provokes_race(&mut self) -> bool {
        self.script.world.core.mixing.as_mut().is_some_and(|rng| rng.chance(RACES_PER_MILLE))
    }

    /// Sometimes makes one more write, which another member may miss. Returns `None` if all members hold everything.
    fn race(&mut self, victims: &[usize]) -> Step<Option<Race>> {
        let before = self.cluster.model.clone();
        let mut others: Vec<usize> = self.cluster.machines.iter().copied().filter(|it| !victims.contains(it)).collect();
        // The archive's checks cannot follow a history that loses an entry.
        if !self.plan.backup && self.provokes_race() {
            if self.rng.chance(400) {
                self.stop(&others[..1]);
            }
            // Unlike a put, a grant has the same result if it is retried.
            self.grant_lease(victims[0])?;
        } else if Self::agree(&self.script, &self.cluster.machines) {
            return Ok(None);
        }
        let index = self.script.applied(victims[0]).max(self.script.world.core.checks.committed(victims[0]));
        self.script.wait_us(self.rng.pick(&[0, 0, 5_000, 600_000]));
        let checks = &mut self.script.world.core.checks;
        checks.begin_race(others[0]);
        others.retain(|machine| checks.knows_committed(*machine, index));
        self.note("roll-back-race", &others);
        Ok(Some(Race { before, witnesses: others }))
    }

    /// Checks the directories of the members that were not rolled back, and continues with the most complete one.
    fn recover_from_race(&mut self, race: &Race, everyone: &[usize]) -> Step {
        everyone.iter().for_each(|machine| self.script.lose_power(*machine));
        let mut sides = Vec::new();
        for machine in self.cluster.machines.clone() {
            let mut side = Cluster { machines: vec![machine], ..self.cluster.clone() };
            if let Err(error) = self.verify_recoverable(&side) {
                if race.witnesses.contains(&machine) || !self.script.allowances().grant(Allowance::ForgottenCommit) {
                    return Err(error);
                }
                side.model = race.before.clone();
                self.verify_recoverable(&side)?;
            }
            sides.push(side);
        }
        self.cluster = sides.into_iter().max_by_key(|side| side.model != race.before).expect("one member is left");
        let others: Vec<usize> = everyone.iter().copied().filter(|it| !self.cluster.machines.contains(it)).collect();
        self.rebuild(&others)
    }

    /// Lets a rolled-back majority accept writes while the others are down, and then starts those.
    fn fork(&mut self, victims: &[usize], old: Cluster) -> Step {
        self.note("fork", victims);
        self.detach(victims);
        let survivors = std::mem::replace(&mut self.cluster, old);
        self.detach(&survivors.machines);
        self.stop(&survivors.machines);
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
        self.start(victims);
        self.verify()?;
        self.put_key(victims[0])?;
        for _ in 0..self.rng.below(3) {
            self.interlude()?;
        }
        if self.provokes_race() {
            self.restart(victims);
        }
        self.start(&survivors.machines);
        self.recover(vec![survivors, self.cluster.clone()], &[])
    }

    /// Checks the outcome of a mistake, and continues with one of the sides. `wiped` members have no data to keep.
    fn recover(&mut self, mut sides: Vec<Cluster>, wiped: &[usize]) -> Step {
        let mut everyone: Vec<usize> = sides.iter().flat_map(|side| &side.machines).chain(wiped).copied().collect();
        self.script.wait_us(COMPARISON_US);
        for side in &mut sides {
            if side.has_quorum() {
                self.cluster = side.clone();
                self.verify()?;
                self.write_some()?;
                self.verify()?;
                *side = self.cluster.clone();
            }
        }
        for side in sides.iter().filter(|side| !side.has_quorum()) {
            self.verify_stranded(&side.machines, &everyone)?;
            self.verify_recoverable(side)?;
        }
        self.verify_empty(wiped)?;
        self.cluster = sides.swap_remove(self.rng.index(sides.len()));
        everyone.retain(|machine| !self.cluster.machines.contains(machine));
        self.rebuild(&everyone)
    }

    /// Makes a healthy cluster out of the operator's side. The `others` are shut down before or after that.
    fn rebuild(&mut self, others: &[usize]) -> Step {
        if self.rng.chance(500) {
            self.release(others);
        }
        if self.cluster.has_quorum() {
            self.remove_absent()?;
        } else {
            let machines = self.some_members(MACHINES);
            self.release(&machines[1..]);
            self.force(machines[0]);
            self.cluster.machines = vec![machines[0]];
            self.cluster.absent.clear();
        }
        self.verify()?;
        self.release(others);
        let size = self.rng.pick(&SIZES);
        self.resize_to(size)
    }
}

/// Returns whether all of these members run, and report that they cannot elect a leader.
fn reports_stalemate(script: &Script, machines: &[usize]) -> bool {
    let leaderless = |at: &usize| script.world.hosts[*at].node().filter(|node| node.published().leader == 0);
    let Some(reports) = machines.iter().map(|at| Some(leaderless(at)?.report())).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let mut survey = Survey::default();
    reports.iter().for_each(|it| it.peer_urls.iter().for_each(|url| survey.insert(url.clone(), Ok(it.clone()))));
    reports.iter().all(|own| Status::is_majority_lost(own, &survey))
}
