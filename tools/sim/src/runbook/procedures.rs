//! Valid procedures, as the operations guide describes them.

use cetera_bugs::Bug;
use cetera_rng::member_id::replica_id;

use super::machines::{TOKEN, bootstrap_flags, initial_member_id};
use super::{COMPARISON_US, Cluster, MACHINES, NO_CHECKPOINTS, Runbook, SIZES, Step};
use crate::plan::Plan;
use crate::run::inject_bug;
use crate::world::World;

impl Runbook {
    pub(super) fn bootstrap(&mut self) -> Step {
        let machines: Vec<usize> = (0..self.plan.members).collect();
        let flags = bootstrap_flags(&machines, TOKEN);
        let history = self.script.world.core.checks.begin_history(machines.len() as u64);
        for &machine in &machines {
            self.install(machine, initial_member_id(&flags, machine), flags.clone(), history);
            let World { core, hosts, .. } = &mut self.script.world;
            if core.backup.as_ref().is_some_and(|backup| backup.runs_etcd) {
                hosts[machine].convert_from_etcd(core);
            }
        }
        self.start(&machines);
        self.cluster = Cluster { machines, ..Cluster::default() };
        self.await_agreement()?;
        let machine = self.any_member();
        self.grant_lease(machine)?;
        self.add_user(machine)?;
        for _ in 0..4 {
            self.put_key(machine)?;
        }
        if self.rng.chance(500) { self.enable_auth(machine) } else { Ok(()) }
    }

    /// Mostly the default token, so that member and cluster IDs repeat.
    pub(super) fn any_token(&mut self) -> &'static str {
        if self.rng.chance(850) { TOKEN } else { "restored" }
    }

    pub(super) fn restore_cluster(&mut self, size: usize) -> Step {
        let snapshot = self.choose_snapshot()?;
        self.restore_snapshot(snapshot, size)
    }

    /// Discards the cluster and restores a snapshot on `size` machines. Sometimes a minority starts only after the
    /// others have accepted writes.
    pub(super) fn restore_snapshot(&mut self, snapshot: usize, size: usize) -> Step {
        let token = self.any_token();
        self.release(&self.cluster.machines.clone());
        let mut machines = if self.rng.chance(700) { (0..MACHINES).collect() } else { self.free_machines() };
        machines.truncate(size);
        let restore = self.plan_restore(self.snapshots[snapshot].clone(), &machines, token);
        self.rng.shuffle(&mut machines);
        let (early, late) = machines.split_at(if self.rng.chance(400) { size / 2 + 1 } else { size });
        self.restore(&restore, early)?;
        self.start(early);
        self.cluster = restore.cluster(early);
        self.verify()?;
        if !late.is_empty() {
            self.interlude()?;
            self.restore(&restore, late)?;
            self.start(late);
            self.cluster.machines.extend(late);
            self.cluster.absent.clear();
        }
        Ok(())
    }

    pub(super) fn restore_all(&mut self) -> Step {
        let size = self.rng.pick(&SIZES);
        self.restore_cluster(size)
    }

    pub(super) fn restore_one_and_grow(&mut self) -> Step {
        self.restore_cluster(1)?;
        if self.rng.chance(500) {
            self.interlude()?;
        }
        let size = self.rng.pick(&[3, 3, 5]);
        self.resize_to(size)
    }

    /// Restores the members one after the other, while the rest of the old cluster keeps running.
    pub(super) fn restore_rolling(&mut self) -> Step {
        let (snapshot, token) = (self.choose_snapshot()?, self.any_token());
        self.await_agreement()?;
        let machines = self.some_members(MACHINES);
        let restore = self.plan_restore(self.snapshots[snapshot].clone(), &machines, token);
        for &machine in &machines {
            self.restore(&restore, &[machine])?;
            self.start(&[machine]);
            let pause_us = self.rng.skewed(0, 2 * COMPARISON_US);
            self.script.wait_us(pause_us);
        }
        self.cluster = restore.cluster(&machines);
        Ok(())
    }

    pub(super) fn resize(&mut self) -> Step {
        let sizes: Vec<usize> = SIZES.into_iter().filter(|size| *size != self.cluster.machines.len()).collect();
        let size = self.rng.pick(&sizes);
        self.resize_to(size)
    }

    /// Replaces a running member, or one whose disk was lost.
    pub(super) fn replace_one(&mut self) -> Step {
        let (old, size) = (self.any_member(), self.cluster.machines.len());
        if size == 1 || self.rng.chance(500) {
            return self.replace(old, None);
        }
        self.await_agreement()?;
        self.note("lose-disk", old);
        self.detach(&[old]);
        self.release(&[old]);
        self.write_some()?;
        self.remove_absent()?;
        self.resize_to(size)
    }

    pub(super) fn replace_all(&mut self) -> Step {
        self.some_members(MACHINES).into_iter().try_for_each(|old| self.replace(old, None))
    }

    /// Loses all members but one, forces a new cluster on it, and grows that.
    pub(super) fn force_new_cluster(&mut self) -> Step {
        self.await_agreement()?;
        let machines = self.some_members(MACHINES);
        self.release(&machines[1..]);
        self.force(machines[0]);
        self.cluster.machines = vec![machines[0]];
        self.verify()?;
        let size = self.rng.pick(&SIZES);
        self.resize_to(size)
    }

    /// Adds a read replica, and loses the voters. Then continues from the replica, or restores a snapshot beside it.
    pub(super) fn lose_voters(&mut self) -> Step {
        let (voters, replica) = (self.cluster.machines.clone(), self.free_machines()[0]);
        let id = replica_id(self.rng.bits());
        self.join(replica, id, true, voters[0])?;
        self.cluster.machines.push(replica);
        self.put_key(voters[0])?;
        self.verify()?;
        let survivor = Cluster { machines: vec![replica], ..self.cluster.clone() };
        if self.rng.chance(500) {
            self.release(&voters);
            self.force(replica);
            self.cluster = survivor;
            self.verify()?;
            let size = self.rng.pick(&SIZES);
            return self.resize_to(size);
        }
        self.detach(&[replica]);
        self.stop(&[replica]);
        self.put_key(voters[0])?;
        let snapshot = self.download(voters[0])?;
        let restore = self.plan_restore(snapshot, &voters, TOKEN);
        self.restore(&restore, &voters)?;
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
        self.start(&[&voters[..], &[replica]].concat());
        self.cluster = restore.cluster(&voters);
        self.verify()?;
        self.write_some()?;
        self.verify_recoverable(&survivor)?;
        self.release(&[replica]);
        Ok(())
    }

    /// Rolls every member back to copies that were taken at the same time.
    pub(super) fn cold_restore(&mut self) -> Step {
        self.await_agreement()?;
        let before = self.cluster.clone();
        let committed = self.script.world.core.checks.committed(before.machines[0]);
        let backups = self.back_up(&before.machines);
        self.interlude()?;
        self.shut_down(&before.machines);
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
        let history = self.script.world.core.checks.begin_history(committed);
        self.roll_back(backups, history);
        self.start(&before.machines);
        self.cluster = before;
        Ok(())
    }

    /// Restarts a healthy cluster on directories without a history file.
    pub(super) fn upgrade(&mut self) -> Step {
        self.await_agreement()?;
        self.stop_as_older_release()?;
        self.start(&self.cluster.machines.clone());
        Ok(())
    }

    fn stop_as_older_release(&mut self) -> Step {
        let machines = self.cluster.machines.clone();
        for &machine in &machines {
            // A power loss also cancels one that is still pending, which would hit the removal.
            self.script.lose_power(machine);
            self.remove_history_file(machine)?;
        }
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
        Ok(())
    }

    /// Upgrades a restored cluster whose joiners an older release has left without the snapshot's data. At least one
    /// restored member remains, and the others must be repaired from it. After a checkpoint, they may report the
    /// divergence instead. This is the only action that allows repairs.
    pub(super) fn upgrade_damaged(&mut self) -> Step {
        let machine = self.any_member();
        self.compact(machine)?;
        let snapshot = self.download(machine)?;
        self.release(&self.cluster.machines.clone());
        // The older release offered the restored log, and its members could not compare the resulting states.
        inject_bug(&Plan { bug: Some(Bug::RestoredLogOffered), ..self.plan.clone() });
        self.script.world.core.drops_reports = true;
        let machines: Vec<usize> = (0..self.rng.pick(&[1, 3])).collect();
        let restore = self.plan_restore(snapshot, &machines, TOKEN);
        self.restore(&restore, &machines)?;
        let intact = machines[0];
        self.script.world.core.checks.set_diverged(intact, true);
        self.start(&machines);
        self.cluster = restore.cluster(&machines);
        self.verify()?;
        for &old in &machines[1..self.rng.within(2, 3).min(machines.len() as u64) as usize] {
            self.replace(old, Some(intact))?;
        }
        let size = self.rng.pick(&[3, 3, 5]);
        while self.cluster.machines.len() < size {
            let machine = self.free_machines()[0];
            self.add_member(machine, intact)?;
        }
        self.await_agreement()?;
        if self.check_members().is_err() {
            self.note("found-damaged", ());
        }
        self.stop_as_older_release()?;
        inject_bug(&self.plan);
        self.script.world.core.drops_reports = false;
        self.start(&self.cluster.machines.clone());
        // A checkpoint hides how a member got its state, so the members cannot prove which side is right. With a scarce
        // log, the damaged members may release the entries that the intact one needs before it can lead.
        let options = &self.script.world.core.options;
        let may_need_operator = options.checkpoint_log_bytes < NO_CHECKPOINTS || options.has_scarce_log();
        match self.await_repair() {
            Ok(()) => self.script.world.core.checks.set_diverged(intact, false),
            Err(_) if may_need_operator => {
                self.note("left-to-operator", intact);
                self.verify_divergence_reported(intact)?;
                self.release(&self.cluster.machines.clone());
                self.bootstrap()?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
