//! Actions in which volumes are reverted, arrive late or come back. No member may serve the older data meanwhile.

use cetera_node::standing::Cause;

use super::REPLACEMENT;
use crate::runbook::members::published;
use crate::runbook::{COMPARISON_US, Runbook, Step};
use crate::scenario::ScriptError;

/// Long enough for a starting member to read the archive and to give up on an election.
const DETECTION_US: u64 = 12_000_000;
/// The one-way delay to a store that responds to every request, but needs over five seconds for a member's reads.
const SLOW_STORE_US: (u64, u64) = (300_000, 500_000);

impl Runbook {
    /// Reverts any number of members to snapshots, except all of them unless the archive has the newer writes.
    pub(super) fn revert_some(&mut self) -> Step {
        let (size, has_backup) = (self.size(), self.plan.backup);
        let count = self.rng.within(1, (size - usize::from(!has_backup)).max(1) as u64) as usize;
        if count == size && !has_backup {
            return Ok(());
        }
        let (everyone, victims) = (self.some_members(size), self.some_members(count));
        let kept = self.bystanders(&victims);
        self.await_agreement()?;
        let old = self.copy_volumes(&victims);
        self.put_key(victims[0])?;
        self.await_agreement()?;
        // Until the members have synced the commit index, a newer write looks like an uncommitted entry.
        self.script.wait_us(COMPARISON_US);
        self.script.world.revision_min = self.cluster.model.revision;
        if count == size {
            self.await_own_timeline()?;
            self.backup().set_healed(true);
            let current = self.copy_volumes(&everyone);
            self.mount(old);
            let usual_us = self.backup().delay_us;
            self.backup().delay_us = self.rng.pick(&[usual_us, SLOW_STORE_US]);
            self.start(&everyone);
            self.stay_stopped(&everyone, Cause::Outdated)?;
            self.backup().delay_us = usual_us;
            self.mount(current);
        } else {
            victims.iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
            if self.rng.chance(500) {
                self.note("revert-after-outage", &victims);
                self.stop(&everyone);
            }
            self.mount(old);
        }
        everyone.iter().for_each(|machine| self.script.start(*machine));
        self.settle(&kept)
    }

    /// Starts members before their volumes are mounted. They are replaced, and the volumes then return.
    pub(super) fn mount_late(&mut self) -> Step {
        let count = self.rng.within(1, (self.size() as u64 - 1) / 2) as usize;
        let late = self.some_members(count);
        let kept = self.bystanders(&late);
        late.iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
        let volumes = self.copy_volumes(&late);
        self.wipe(&late);
        self.start(&late);
        self.settle(&kept)?;
        self.put_key(late[0])?;
        self.await_agreement()?;
        self.script.world.revision_min = self.cluster.model.revision;
        self.mount(volumes);
        self.start(&late);
        self.settle(&kept)
    }

    /// Boots every host without its volume, so that the backup is restored, and then with it.
    pub(super) fn return_after_restore(&mut self) -> Step {
        if !self.plan.backup {
            return Ok(());
        }
        let machines = self.cluster.machines.clone();
        self.await_own_timeline()?;
        let old = self.copy_volumes(&machines);
        self.lose_all()?;
        self.put_key(machines[0])?;
        self.await_own_timeline()?;
        self.script.world.revision_min = self.cluster.model.revision;
        let current = self.copy_volumes(&machines);
        self.mount(old);
        self.backup().set_healed(true);
        self.start(&machines);
        self.stay_stopped(&machines, Cause::Superseded)?;
        // The directories remember it.
        self.stop(&machines);
        self.backup().begin_outage();
        self.start(&machines);
        self.stay_stopped(&machines, Cause::Superseded)?;
        self.mount(current);
        self.start(&machines);
        self.settle(&[])
    }

    /// Forces a new cluster after an outage of the majority, whose hosts then boot with their volumes.
    pub(super) fn return_after_force(&mut self) -> Step {
        let machines = self.some_members(self.size());
        let (survivor, dropped) = (machines[0], &machines[1..]);
        self.await_agreement()?;
        self.stop(dropped);
        self.force(survivor);
        self.script.until("the survivor serves", |script| script.world.hosts[survivor].is_serving())?;
        self.put_key(survivor)?;
        self.script.world.revision_min = self.cluster.model.revision;
        if self.plan.backup && self.rng.chance(500) {
            self.await_archive(&[survivor])?;
            self.backup().set_healed(true);
        } else {
            let witness = (survivor, self.host(survivor).starts());
            dropped.iter().for_each(|machine| self.auto(*machine).sole_witness = Some(witness));
        }
        self.start(dropped);
        self.stay_stopped(dropped, Cause::Superseded)?;
        dropped.iter().for_each(|machine| self.auto(*machine).sole_witness = None);
        self.stop(&machines);
        self.start(dropped);
        self.stay_stopped(dropped, Cause::Superseded)?;
        self.start(&[survivor]);
        let kept = self.bystanders(dropped);
        dropped.iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
        self.wipe(dropped);
        self.start(dropped);
        self.admit(dropped, &kept)
    }

    /// Checks that these members report their data as outdated within the detection time, and keep doing so.
    fn stay_stopped(&mut self, machines: &[usize], cause: Cause) -> Step {
        self.end_faults();
        self.script.until("the members run", |script| machines.iter().all(|machine| script.is_alive(*machine)))?;
        let delay_us = if self.plan.backup { 60 * self.backup().delay_max_us() } else { 0 };
        self.script.wait_us(DETECTION_US + delay_us);
        for _ in 0..REPLACEMENT {
            for &machine in machines {
                let stop = published(&self.script, machine).and_then(|state| state.history.stop.clone());
                if stop.as_ref().is_none_or(|stop| stop.cause != cause) {
                    return Err(ScriptError(format!("m{machine} has outdated data, but reports {stop:?}")));
                }
            }
            self.wait_elections(1);
        }
        Ok(())
    }
}
