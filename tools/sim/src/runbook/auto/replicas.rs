//! Loses every voter's volume while a read replica survives. The cluster must continue from the newer copy.

use super::REPLACEMENT;
use crate::runbook::{Runbook, Step};

impl Runbook {
    /// Keeps the last write from the replica, from the archive or from neither, and then wipes the voters.
    pub(super) fn outlive_voters(&mut self) -> Step {
        let (voters, replica) = (self.cluster.machines.clone(), self.free_machines()[0]);
        self.provision(&[replica]);
        self.auto(replica).plan.is_replica = true;
        if self.refuses_new_urls() {
            self.add_learner(replica)?;
        }
        self.script.start(replica);
        self.await_replica(replica)?;
        self.await_own_timeline()?;
        let is_newer = self.rng.chance(400);
        if is_newer {
            self.note("replica-newer", replica);
            self.backup().begin_outage();
            self.put_key(voters[0])?;
            let everyone = [&voters[..], &[replica]].concat();
            self.script.until("the replica has the write", |script| Self::agree(script, &everyone))?;
        } else {
            self.stop(&[replica]);
            if self.rng.chance(700) {
                self.note("replica-older", replica);
                self.put_key(voters[0])?;
            }
            self.await_own_timeline()?;
        }
        self.wipe(&voters);
        // The replica loses its leader, and uploads in flight end.
        self.wait_elections(REPLACEMENT);
        if self.rng.chance(500) {
            self.stop(&[replica]);
        } else {
            self.script.start(replica);
        }
        self.backup().set_healed(true);
        for &machine in &voters {
            self.update_list(machine);
            self.auto(machine).restores = true;
        }
        self.start(&voters);
        if !self.script.is_alive(replica) {
            self.await_waiting(&voters, "which is unreachable and may have newer data")?;
            self.script.start(replica);
        }
        let advice = format!("continue from {},", self.auto(replica).plan.own.name);
        let waited = is_newer.then(|| self.await_waiting(&voters, &advice));
        // A newer replica may archive the last write itself. Settling checks that the restore then has it.
        if !is_newer || voters.iter().any(|machine| self.script.id(*machine) != 0) {
            self.expect_bump()?;
            return self.settle(&[]);
        }
        waited.transpose()?;
        self.auto(replica).plan.is_replica = false;
        self.cluster.machines.insert(0, replica);
        voters.iter().for_each(|machine| self.update_list(*machine));
        self.force(replica);
        self.admit(&voters, &self.bystanders(&voters))
    }

    /// Checks that these machines stay empty, and give `reason`.
    fn await_waiting(&mut self, machines: &[usize], reason: &str) -> Step {
        self.script.until(&format!("the empty members say {reason:?}"), |script| {
            machines.iter().any(|at| script.id(*at) != 0)
                || machines
                    .iter()
                    .all(|at| script.world.hosts[*at].report().is_some_and(|it| it.problem.contains(reason)))
        })?;
        self.stay_empty(machines, REPLACEMENT)
    }
}
