//! Operator actions on a cluster whose members run with `--initial-cluster-state=auto`.
//!
//! Each action affects some machines, and [`faults`] disturbs the recovery. The cluster must then return to full
//! strength with the model's data, and the members on all other machines must have kept their IDs.

mod faults;
mod machines;
mod promises;
mod replicas;
mod volumes;

use cetera_archive::restore::Target;
use cetera_node::auto::is_replica;

use super::model::Model;
use super::{Action, Cluster, Runbook, Step};
use crate::backup::Restorer;
use crate::scenario::{Script, ScriptError, get};
use crate::task::Task;

const SIZE_MAX: usize = 5;
const ACTIONS: (u64, u64) = (2, 3);
/// Election timeouts after which the leader would have replaced or promoted a member, or displaced one.
const REPLACEMENT: u64 = 6;
const DISPLACEMENT: u64 = 15;

/// Every action with its name, its weight and the cluster sizes that it suits.
const MENU: [(&str, usize, (usize, usize), Action); 18] = [
    ("wipe-minority", 10, (3, 5), Runbook::wipe_minority),
    ("grow", 6, (1, 4), Runbook::grow),
    ("shrink", 3, (2, 5), Runbook::shrink),
    ("remove-and-return", 3, (2, 5), Runbook::remove_and_return),
    ("duplicate-name", 3, (1, 5), Runbook::duplicate_name),
    ("duplicate-url", 2, (2, 5), Runbook::duplicate_url),
    ("operator-learner", 2, (1, 4), Runbook::operator_learner),
    ("read-replica", 3, (1, 4), Runbook::read_replica),
    ("abandon-join", 1, (1, 3), Runbook::abandon_join),
    ("lose-majority", 2, (2, 5), Runbook::lose_majority),
    ("lose-all", 3, (1, 5), Runbook::lose_all),
    ("revert-some", 6, (1, 5), Runbook::revert_some),
    ("mount-late", 3, (3, 5), Runbook::mount_late),
    ("return-after-restore", 3, (1, 5), Runbook::return_after_restore),
    ("return-after-force", 3, (2, 5), Runbook::return_after_force),
    ("trust-status", 3, (1, 5), Runbook::trust_status),
    ("trust-readiness", 3, (3, 5), Runbook::trust_readiness),
    ("trust-advice", 5, (4, 5), Runbook::trust_advice),
];

impl Runbook {
    pub(super) fn run_auto(&mut self) -> Step {
        self.cluster.machines = (0..self.plan.members).collect();
        self.provision(&self.cluster.machines.clone());
        self.act_auto("bootstrap", Self::bootstrap_auto)?;
        if self.rng.chance(300) {
            self.enable_auth(0)?;
        }
        for _ in 0..self.rng.within(ACTIONS.0, ACTIONS.1) {
            let suitable = MENU.iter().filter(|(.., (low, high), _)| (low..=high).contains(&&self.size()));
            let menu: Vec<_> = suitable.flat_map(|&(name, weight, _, action)| vec![(name, action); weight]).collect();
            let (name, action) = self.rng.pick(&menu);
            self.act_auto(name, action)?;
        }
        if self.plan.backup {
            self.await_own_timeline()?;
            self.audit()?;
        }
        self.restart(&self.cluster.machines.clone());
        self.settle(&self.bystanders(&[]))?;
        if self.plan.replicas && self.plan.backup && self.size() < SIZE_MAX {
            self.act_auto("outlive-voters", Self::outlive_voters)?;
        }
        Ok(())
    }

    fn act_auto(&mut self, name: &'static str, action: Action) -> Step {
        self.note(name, self.cluster.machines.clone());
        let done = action(self).and_then(|()| self.put_key(self.cluster.machines[0])).and_then(|()| self.write_some());
        done.and_then(|()| self.verify()).map_err(|ScriptError(what)| ScriptError(format!("{name}: {what}")))?;
        self.script.world.revision_min = self.cluster.model.revision;
        Ok(())
    }

    /// Starts the cluster's empty machines. None may bootstrap while one is missing or describes another cluster.
    fn bootstrap_auto(&mut self) -> Step {
        let machines = self.some_members(SIZE_MAX);
        let (odd, others) = (machines[0], &machines[1..]);
        if !others.is_empty() && self.rng.chance(300) {
            self.start(others);
            if self.rng.chance(500) {
                self.note("bootstrap-other-flags", odd);
                self.auto(odd).plan.cluster_id += 1;
                self.start(&[odd]);
            } else {
                self.note("bootstrap-late-member", odd);
            }
            self.stay_empty(&machines, REPLACEMENT)?;
            self.stop(&[odd]);
            self.update_list(odd);
        }
        self.start(&machines);
        self.disturb_bootstrap(odd);
        self.settle(&[])?;
        for &machine in &machines {
            if self.script.id(machine) != self.auto(machine).plan.own.id {
                self.note("initial-member-replaced", machine);
            }
        }
        Ok(())
    }

    fn wipe_minority(&mut self) -> Step {
        let count = self.rng.within(1, (self.size() as u64 - 1) / 2) as usize;
        // The oldest machines have the shortest lists.
        let wiped =
            if self.rng.chance(300) { self.cluster.machines[..count].to_vec() } else { self.some_members(count) };
        let kept = self.bystanders(&wiped);
        let (odd, usual) = (kept[0].0, self.auto(kept[0].0).policy);
        let has_other_flags = self.rng.chance(150);
        if has_other_flags {
            self.note("leader-other-flags", odd);
            self.auto(odd).policy = Default::default();
            self.restart(&[odd]);
            self.transfer_leadership(odd)?;
            self.settle(&kept)?;
        }
        // Only the calls of the other members lead such a process to its cluster, so they must get through.
        let relies_on_calls = wiped.iter().any(|at| !self.lists_any(*at, &kept)) && self.rng.chance(700);
        if relies_on_calls {
            self.note("list-without-survivor", &wiped);
        } else {
            wiped.iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
        }
        // The other one may be wiped in the middle of the replacement.
        let first = &wiped[..self.rng.pick(&[1, count])];
        self.wipe(first);
        self.start(first);
        if !relies_on_calls {
            self.disturb(&wiped, true)?;
        }
        self.settle(&kept)?;
        if has_other_flags {
            self.auto(odd).policy = usual;
            self.restart(&[odd]);
        }
        self.settle(&kept)
    }

    /// Starts one or two new machines. The old ones keep their shorter lists.
    fn grow(&mut self) -> Step {
        let (kept, mut added) = (self.bystanders(&[]), self.free_machines());
        added.truncate((SIZE_MAX - self.size()).min(self.rng.pick(&[1, 2, 2])));
        self.cluster.machines.extend(&added);
        self.provision(&added);
        self.start(&added);
        self.admit(&added, &kept)
    }

    /// Waits for machines whose URLs no member has, and adds them manually if the leader cannot trust them.
    fn admit(&mut self, added: &[usize], kept: &[(usize, u64)]) -> Step {
        if self.refuses_new_urls() {
            self.note("unverified-refused", added);
            self.stay_empty(added, REPLACEMENT)?;
            for &machine in added {
                self.add_learner(machine)?;
                self.promote_learner(machine)?;
            }
        } else {
            self.disturb(added, kept.len() > added.len())?;
        }
        self.settle(kept)
    }

    /// Removes a running member, which must stay out.
    fn shrink(&mut self) -> Step {
        let machine = self.any_member();
        let kept = self.bystanders(&[machine]);
        self.wait_elections(1);
        self.remove_id(self.script.id(machine))?;
        self.cluster.machines.retain(|other| *other != machine);
        self.await_set_aside(machine)?;
        if self.rng.chance(500) {
            self.crash(kept[0].0);
        }
        self.stay_empty(&[machine], REPLACEMENT)?;
        self.release(&[machine]);
        self.settle(&kept)
    }

    /// Removes a member while it is down or under faults. It must join again after a restart.
    fn remove_and_return(&mut self) -> Step {
        let machine = self.any_member();
        let kept = self.bystanders(&[machine]);
        let id = self.script.id(machine);
        self.ensure_lists_any(machine, &kept);
        let is_down = self.size() > 2 && self.rng.chance(400);
        if is_down {
            self.stop(&[machine]);
        } else {
            let leader = self.leader()?;
            self.script.world.submit_task(leader, Task::Remove(id));
            self.script.wait_us(self.rng.skewed(0, 100_000));
            self.disturb_without_writes();
        }
        self.remove_id(id)?;
        self.script.start(machine);
        self.script.until("the removed member has a new ID or none", |script| script.id(machine) != id)?;
        if !is_down {
            self.crash(machine);
        }
        self.admit(&[machine], &kept)
    }

    /// Starts a process with a member's name at another URL. It displaces only a member that it has never seen running,
    /// and the loser stays out even while the winner is unreachable.
    fn duplicate_name(&mut self) -> Step {
        let (mut winner, mut loser) = (self.any_member(), self.free_machines()[0]);
        self.provision_twin(loser, winner, false);
        if self.size() >= 3 && !self.refuses_new_urls() && self.rng.chance(500) {
            self.note("displace", (winner, loser));
            let kept = self.bystanders(&[winner]);
            (winner, loser) = (loser, winner);
            self.ensure_lists_any(loser, &kept);
            self.take_over(loser, winner)?;
        } else {
            self.script.start(loser);
            self.stay_empty(&[loser], REPLACEMENT)?;
        }
        let kept = self.bystanders(&[]);
        self.script.isolate(winner, true);
        self.stay_empty(&[loser], DISPLACEMENT)?;
        self.settle(&kept)?;
        self.release(&[loser]);
        Ok(())
    }

    /// Moves a member's URL to an empty process with the same flags, and later back. The member keeps its connections.
    fn duplicate_url(&mut self) -> Step {
        let (original, twin) = (self.any_member(), self.free_machines()[0]);
        let (everyone, kept) = (self.bystanders(&[]), self.bystanders(&[original]));
        self.provision_twin(twin, original, true);
        self.redirect(original, twin);
        self.script.start(twin);
        self.stay_empty(&[twin], REPLACEMENT)?;
        if self.size() < 3 || self.rng.chance(400) {
            self.release(&[twin]);
            self.script.world.redirects.clear();
            return self.settle(&everyone);
        }
        self.note("move-url", (original, twin));
        self.ensure_lists_any(original, &kept);
        self.take_over(original, twin)?;
        self.script.world.redirects.clear();
        self.stay_empty(&[original], REPLACEMENT)?;
        self.take_over(twin, original)?;
        self.release(&[twin]);
        Ok(())
    }

    /// Stops `old` until the empty machine `new` has replaced it.
    fn take_over(&mut self, old: usize, new: usize) -> Step {
        let kept = self.bystanders(&[old]);
        self.stop(&[old]);
        self.cluster.machines.retain(|machine| *machine != old);
        self.cluster.machines.push(new);
        self.wait_elections(2);
        self.start(&[new]);
        self.disturb(&[new], true)?;
        self.settle(&kept)?;
        self.script.start(old);
        self.await_set_aside(old)
    }

    /// Adds a learner manually. It must stay a learner, even if it is wiped.
    fn operator_learner(&mut self) -> Step {
        let (kept, machine) = (self.bystanders(&[]), self.free_machines()[0]);
        self.add_learner(machine)?;
        self.cluster.machines.push(machine);
        self.provision(&[machine]);
        self.start(&[machine]);
        self.disturb(&[machine], true)?;
        self.promote_learner(machine)?;
        self.settle(&kept)
    }

    /// Starts a read replica, and wipes it. It must serve the data and never vote. While it is down, a wiped voter must
    /// still be replaced.
    fn read_replica(&mut self) -> Step {
        let (mut kept, machine) = (self.bystanders(&[]), self.free_machines()[0]);
        self.provision(&[machine]);
        if self.refuses_new_urls() {
            self.add_learner(machine)?;
        }
        for _ in 0..self.rng.within(1, 2) {
            self.wipe(&[machine]);
            self.auto(machine).plan.is_replica = true;
            self.script.start(machine);
            self.disturb(&[], false)?;
            self.await_replica(machine)?;
        }
        self.stop(&[machine]);
        if self.size() >= 3 {
            let (voter, id) = kept.pop().expect("the cluster has members");
            self.ensure_lists_any(voter, &kept);
            self.wipe(&[voter]);
            self.start(&[voter]);
            let votes = |script: &mut Script| script.id(voter) != id && script.world.voters().contains(&voter);
            self.script.until("a voter is replaced while a read replica is down", votes)?;
        }
        self.remove_id(self.script.id(machine))?;
        self.release(&[machine]);
        self.settle(&kept)
    }

    fn await_replica(&mut self, machine: usize) -> Step {
        self.end_faults();
        self.wait_elections(DISPLACEMENT);
        let revision = self.cluster.model.revision;
        self.script.until("the read replica has the data", |script| script.revision(machine) >= revision)?;
        self.script.call_with_retry(machine, &get("key"))?;
        self.wait_elections(REPLACEMENT);
        let id = self.script.id(machine);
        let is_listed = self.members().iter().any(|member| member.id == id && is_replica(member));
        is_listed.then_some(()).ok_or_else(|| ScriptError(format!("m{machine} is not a read replica")))
    }

    /// Destroys a new machine as soon as it is listed. The leader must remove its learner.
    fn abandon_join(&mut self) -> Step {
        let (kept, machine) = (self.bystanders(&[]), self.free_machines()[0]);
        self.provision(&[machine]);
        self.script.start(machine);
        self.await_change();
        self.release(&[machine]);
        self.disturb(&[], false)?;
        // Each new leader starts counting the learner's silence again.
        for _ in 0..8 {
            let handovers = self.script.world.core.handovers;
            self.wait_elections(50);
            if self.script.world.core.handovers == handovers {
                break;
            }
        }
        self.settle(&kept)
    }

    /// Wipes too many members. They must wait until the operator forces a new cluster on a survivor.
    fn lose_majority(&mut self) -> Step {
        let (machines, size) = (self.some_members(SIZE_MAX), self.size() as u64);
        let (survivors, wiped) = machines.split_at(self.rng.within(1, size / 2) as usize);
        let (first, kept) = (survivors[0], self.bystanders(&machines[1..]));
        machines[1..].iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
        self.wipe(wiped);
        self.start(wiped);
        self.disturb_without_writes();
        self.stay_empty(wiped, REPLACEMENT)?;
        self.verify_recoverable(&Cluster { machines: survivors.to_vec(), ..self.cluster.clone() })?;
        self.wipe(&survivors[1..]);
        self.force(first);
        self.start(&survivors[1..]);
        self.admit(&machines[1..], &kept)
    }

    /// Wipes every member. They must wait until the operator allows a restore or, without a backup, a new cluster.
    fn lose_all(&mut self) -> Step {
        let (machines, has_backup) = (self.some_members(SIZE_MAX), self.plan.backup);
        has_backup.then(|| self.await_own_timeline()).transpose()?;
        self.wipe(&machines);
        // One member that lacks the permission must hold back the others.
        let barred = &machines[..self.rng.pick(&[0, 1, machines.len()]).max(usize::from(!has_backup))];
        for machine in &machines {
            self.update_list(*machine);
            self.auto(*machine).restores = !barred.contains(machine);
            self.auto(*machine).plan.may_bootstrap =
                if has_backup { self.rng.chance(500) } else { !barred.contains(machine) };
        }
        if !barred.is_empty() {
            self.note(if has_backup { "restore-off" } else { "bootstrap-off" }, barred);
            self.start(&machines);
            self.disturb_without_writes();
            self.stay_empty(&machines, REPLACEMENT)?;
            self.stop(&machines);
        }
        for &machine in barred {
            let auto = self.auto(machine);
            (auto.restores, auto.plan.may_bootstrap) = (true, true);
        }
        if has_backup {
            self.note("restore-on", &machines);
            self.expect_bump()?;
        } else {
            self.cluster.model = Model::default();
        }
        self.script.world.revision_min = self.cluster.model.revision;
        self.bootstrap_auto()
    }

    /// Raises the model's revision as an automatic restore does.
    fn expect_bump(&mut self) -> Step {
        let restored = Restorer::new(&self.backup().store).and_then(|it| it.restore(None, Target::Latest));
        let model = &mut self.cluster.model;
        model.revision += restored.map_err(|error| ScriptError(format!("backup: {error}")))?.bump as i64;
        model.compacted = model.revision;
        Ok(())
    }

    /// Waits until every member promises that a restore without options returns the latest state.
    fn await_own_timeline(&mut self) -> Step {
        self.backup().expects_owner = true;
        self.await_timeline()?
            .map(drop)
            .ok_or_else(|| ScriptError("the cluster does not continue its own backup".to_owned()))
    }

    /// Promotes a learner that the operator has added, after the leader has had the time to do so wrongly.
    fn promote_learner(&mut self, machine: usize) -> Step {
        self.script.until("the learner serves", |script| script.world.hosts[machine].is_serving())?;
        self.wait_elections(REPLACEMENT);
        let id = self.script.id(machine);
        if self.members().iter().any(|member| member.id == id && !member.is_learner) {
            return Err(ScriptError(format!("the leader has promoted the operator's learner on m{machine}")));
        }
        self.change(Task::Promote(id), |state| state.members.iter().any(|it| it.id == id && !it.is_learner))
    }
}
