//! Operator actions that use the backup archive or put it at risk, and the wait for it to recover.

use cetera_archive::catalog;
use cetera_archive::restore::Target;
use cetera_archive::status::{FailureCause, Status};
use cetera_archive::store::Faults;

use super::machines::{TOKEN, bootstrap_flags, initial_member_id};
use super::members::published;
use super::{Cluster, Runbook, SIZES, Snapshot, Step};
use crate::backup::clocks::DAY_MS;
use crate::backup::{Backup, Restorer};
use crate::run::ARCHIVE_US;
use crate::scenario::ScriptError;

const POLL_US: u64 = 200_000;
/// The largest cluster that leaves enough machines for a copy.
const COPIED_SIZE_MAX: usize = 3;
/// The network of a second cluster.
const SECOND_SITE: u8 = 1;

impl Runbook {
    pub(super) fn backup(&mut self) -> &mut Backup {
        self.script.world.backup()
    }

    /// Writes over a few seconds, so that the writes have different times and reach the archive in several chunks.
    pub(super) fn write_slowly(&mut self) -> Step {
        for _ in 0..self.rng.within(1, 3) {
            self.write_some()?;
            let pause_us = self.rng.skewed(0, 6_000_000);
            self.script.wait_us(pause_us);
        }
        Ok(())
    }

    pub(super) fn audit(&mut self) -> Step {
        self.backup().audit().map_err(|what| ScriptError(format!("backup: {what}")))
    }

    /// Ends the backup's faults, and waits until every member rightly reports that all its entries are restorable. Only
    /// members without the backup URL or the key are restarted.
    pub(super) fn await_archive(&mut self, machines: &[usize]) -> Step {
        self.note("await-archive", machines);
        self.backup().set_healed(true);
        let mut misconfigured = machines.to_vec();
        misconfigured.retain(|machine| self.backup().is_misconfigured(*machine));
        if !misconfigured.is_empty() {
            self.restart(&misconfigured);
        }
        let are_archived = |this: &mut Self| machines.iter().try_for_each(|machine| this.is_archived(*machine));
        let terms = |this: &Self| -> Vec<_> {
            machines.iter().map(|machine| published(&this.script, *machine).map(|it| it.term)).collect()
        };
        let first_terms = terms(self);
        match self.poll(are_archived) {
            // A new leader logs the TTLs of idle leases, at first more often than the archive is uploaded.
            Err(_) if terms(self) != first_terms => self.poll(are_archived)?,
            result => result?,
        }
        self.backup().set_healed(false);
        Ok(())
    }

    /// Waits until `check` passes.
    fn poll(&mut self, check: impl Fn(&mut Self) -> Result<(), String>) -> Step {
        let end_us = self.script.now_us() + ARCHIVE_US;
        while let Err(what) = check(self) {
            if self.script.now_us() >= end_us {
                return Err(ScriptError(format!("backup: the archive does not recover: {what}")));
            }
            self.script.wait_us(POLL_US);
        }
        Ok(())
    }

    fn is_archived(&mut self, machine: usize) -> Result<(), String> {
        // After an upgrade from a release without histories, only some members may know that the cluster was restored.
        // Those could join another cluster's archive, but the leader decides, and reports its refusal.
        let history_of = |machine| published(&self.script, machine).map(|it| it.history.history);
        let leads = |machine: &usize| published(&self.script, *machine).is_some_and(|it| it.leader == it.member_id);
        if history_of(machine).is_some_and(|it| it.is_legacy() && it.is_restored())
            && let Some(leader) = self.cluster.machines.iter().copied().find(leads)
            && history_of(leader).is_some_and(|it| !it.is_restored())
            && let Some(status) = self.script.world.hosts[leader].backup_status(&mut self.script.world.core)
            && self.is_refusal(leader, &status)
        {
            return Ok(());
        }
        let world = &mut self.script.world;
        let status = world.hosts[machine].backup_status(&mut world.core).ok_or(format!("m{machine} is not running"))?;
        let history = world.core.checks.history_of(machine);
        let applied = self.script.applied(machine);
        if self.is_refusal(machine, &status) {
            return Ok(());
        }
        if status.lag_entries > 0 || !status.head.as_ref().is_some_and(|it| it.restorable && it.mark.index == applied) {
            return Err(format!("m{machine} has applied entry {applied}, and reports {status:?}"));
        }
        let backup = self.backup();
        let checked = backup.check_status(history, &status, true).and_then(|()| backup.check_default(&status));
        checked.map_err(|what| format!("m{machine} {what}"))
    }

    /// Returns whether a member rightly reports that the archive belongs to another cluster.
    fn is_refusal(&mut self, machine: usize, status: &Status) -> bool {
        let cluster_id = self.flags(machine).cluster_id;
        status.failure.as_ref().is_some_and(|failure| failure.cause == FailureCause::Foreign) && {
            let timelines = catalog::timelines(&self.backup().store.fork()).expect("timelines are readable");
            timelines.iter().all(|(_, timeline)| timeline.cluster_id.0 != cluster_id)
        }
    }

    /// Waits for the archive, and returns the cluster's timeline unless the archive belongs to another cluster.
    pub(super) fn await_timeline(&mut self) -> Step<Option<u32>> {
        let machines = self.cluster.machines.clone();
        self.await_agreement()?;
        self.await_archive(&machines)?;
        let world = &mut self.script.world;
        Ok(world.hosts[machines[0]].backup_status(&mut world.core).and_then(|status| status.timeline))
    }

    /// Loses every member, and restores the cluster from the archive.
    pub(super) fn restore_archive(&mut self) -> Step {
        let Some(timeline) = self.await_timeline()? else { return Ok(()) };
        let snapshot = self.archived_snapshot(timeline)?;
        self.snapshots.push(snapshot);
        let size = self.rng.pick(&SIZES);
        self.restore_snapshot(self.snapshots.len() - 1, size)
    }

    /// Returns the latest state of a timeline that has all of the cluster's writes.
    pub(super) fn archived_snapshot(&mut self, timeline: u32) -> Step<Snapshot> {
        let restored = Restorer::new(&self.backup().store).and_then(|it| it.restore(Some(timeline), Target::Latest));
        let restored = restored.map_err(|error| ScriptError(format!("backup: {error}")))?;
        let mut file = Vec::new();
        cetera_archive::snapshot::write(&restored.state, &mut file, &mut |_| Ok(())).expect("the disk has no faults");
        Ok(Snapshot { file: file.into(), model: self.cluster.model.clone() })
    }

    /// Loses the members that have the latest writes, and forces a new cluster on one that was down.
    pub(super) fn force_stale(&mut self) -> Step {
        self.prepare_mistake()?;
        let (survivor, model) = (self.any_member(), self.cluster.model.clone());
        self.detach(&[survivor]);
        self.stop(&[survivor]);
        self.write_slowly()?;
        self.shut_down(&self.cluster.machines.clone());
        self.release(&self.cluster.machines.clone());
        self.force(survivor);
        self.cluster = Cluster { machines: vec![survivor], absent: Vec::new(), model };
        self.verify()?;
        self.write_slowly()?;
        self.audit()?;
        let size = self.rng.pick(&SIZES);
        self.resize_to(size)
    }

    /// Lets days pass in an instant, which expires bases and makes incomplete ones count as abandoned.
    pub(super) fn pass_days(&mut self) -> Step {
        let days = self.rng.pick(&[2, 2, 8]);
        self.backup().clocks.skip(days * DAY_MS);
        self.write_slowly()
    }

    /// Leaves the store full until the leader has deleted a base that has expired.
    pub(super) fn fill_store(&mut self) -> Step {
        let Some(timeline) = self.await_timeline()? else { return Ok(()) };
        let (machines, now_us) = (self.cluster.machines.clone(), self.script.world.core.now_us);
        let backup = self.backup();
        let flags = machines.iter().filter_map(|machine| backup.flags[*machine].as_ref()).chain([&backup.usual]);
        let expires = flags.map(|flags| flags.options.retention_ms).all(|ms| (1..DAY_MS).contains(&ms));
        let bases = |backup: &Backup| backup.catalog(timeline).map(|catalog| catalog.bases).unwrap_or_default();
        // A base that a wrong clock dated in the future has not expired, so the one before it stays.
        let past = bases(backup).into_iter().filter(|it| it.manifest.mark.time_ms <= backup.clocks.true_ms(now_us));
        let newest = past.map(|base| base.name.index).max().unwrap_or(0);
        if !expires || backup.lasting.write_once {
            return Ok(());
        }
        backup.set_healed(true);
        backup.store.set_faults(Faults { capacity: Some(backup.store.bytes()), ..backup.lasting });
        self.write_some()?;
        self.poll(|this| match bases(this.backup()).first().filter(|base| base.name.index < newest) {
            Some(base) => Err(format!("the store is full, and keeps the expired base at entry {}", base.name.index)),
            None => Ok(()),
        })?;
        self.backup().set_healed(false);
        Ok(())
    }

    /// Bootstraps a second cluster with the same backup URL.
    pub(super) fn second_foreign(&mut self) -> Step {
        let (machines, names) = self.second_machines()?;
        let flags = bootstrap_flags(&names, self.any_token());
        let history = self.script.world.core.checks.begin_history(machines.len() as u64);
        for (&machine, &name) in machines.iter().zip(&names) {
            self.install(machine, initial_member_id(&flags, name), flags.clone(), history);
        }
        self.run_beside(Cluster { machines, ..Cluster::default() })
    }

    /// Restores a snapshot as a second cluster with the same backup URL.
    pub(super) fn second_restored(&mut self) -> Step {
        let snapshot = self.choose_snapshot()?;
        let (machines, names) = self.second_machines()?;
        let restore = self.plan_restore(self.snapshots[snapshot].clone(), &names, TOKEN);
        for (&machine, &name) in machines.iter().zip(&names) {
            self.restore_as(&restore, machine, name)?;
        }
        self.run_beside(Cluster { machines, ..restore.cluster(&names) })
    }

    /// Starts a second cluster on copies of the data directories, with the same flags.
    pub(super) fn second_clone(&mut self) -> Step {
        self.resize_to(self.cluster.machines.len().min(COPIED_SIZE_MAX))?;
        self.await_agreement()?;
        let original = self.cluster.clone();
        let committed = self.script.world.core.checks.committed(original.machines[0]);
        let mut copies = self.back_up(&original.machines);
        if self.rng.chance(500) {
            self.write_slowly()?;
        }
        let (history, mut machines) = (self.script.world.core.checks.begin_history(committed), self.free_machines());
        machines.truncate(copies.len());
        for (copy, &machine) in copies.iter_mut().zip(&machines) {
            let (id, flags) = (self.script.id(copy.machine), self.flags(copy.machine));
            self.install(machine, id, flags, history);
            copy.machine = machine;
        }
        self.roll_back(copies, history);
        self.run_beside(Cluster { machines, ..original })
    }

    /// Returns the machines of a second cluster, and the machines whose URLs they use. Those of the first cluster give
    /// it the same IDs, as in a test environment that has the production flags.
    fn second_machines(&mut self) -> Step<(Vec<usize>, Vec<usize>)> {
        self.resize_to(self.cluster.machines.len().min(COPIED_SIZE_MAX))?;
        let mut machines = self.free_machines();
        machines.truncate(self.plan.members.min(COPIED_SIZE_MAX));
        let names = if self.rng.chance(600) { (0..machines.len()).collect() } else { machines.clone() };
        Ok((machines, names))
    }

    /// Runs a second cluster on a network of its own while both accept writes, and then shuts it down.
    fn run_beside(&mut self, mut second: Cluster) -> Step {
        second.machines.iter().for_each(|machine| self.script.world.core.sites[*machine] = SECOND_SITE);
        self.start(&second.machines);
        for _ in 0..self.rng.within(1, 3) {
            if self.rng.chance(700) {
                std::mem::swap(&mut self.cluster, &mut second);
                self.verify()?;
                self.interlude()?;
                std::mem::swap(&mut self.cluster, &mut second);
            }
            if self.rng.chance(700) {
                self.interlude()?;
            }
        }
        if self.rng.chance(500) {
            self.await_archive(&[&self.cluster.machines[..], &second.machines].concat())?;
        }
        self.audit()?;
        self.shut_down(&second.machines);
        self.release(&second.machines);
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
        self.script.world.core.sites.fill(0);
        Ok(())
    }
}
