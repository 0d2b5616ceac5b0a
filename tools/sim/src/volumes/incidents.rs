//! Defines the ways in which volumes fill up. Each incident ends with all members accepting writes.

use cetera_check::history::Request;
use cetera_node::conditions::Condition;
use cetera_proto::etcdserverpb as pb;
use cetera_storage::vfs::memory::{Fault, FaultError, Op};

use super::writes::{BULK, prefix_end};
use super::{FileSystem, SECOND_US, SEGMENT_BYTES, Step, VOLUME_BYTES_MIN, Volumes, WAL_SEGMENT_BYTES};
use crate::scenario::ScriptError;

type Incident = fn(&mut Volumes) -> Step;

pub(super) const MENU: [(&str, Incident); 11] = [
    ("equal-volumes", Volumes::equal_volumes),
    ("equal-volumes", Volumes::equal_volumes),
    ("equal-volumes", Volumes::equal_volumes),
    ("unequal-volumes", Volumes::unequal_volumes),
    ("unequal-volumes", Volumes::unequal_volumes),
    ("other-program", Volumes::other_program),
    ("other-program", Volumes::other_program),
    ("tight-compaction", Volumes::tight_compaction),
    ("tight-snapshot", Volumes::tight_snapshot),
    ("failed-syncs", Volumes::failed_syncs),
    ("unreported-room", Volumes::unreported_room),
];

impl Volumes {
    /// Fills volumes of one size with keys, once or twice, and recovers without more space.
    fn equal_volumes(&mut self) -> Step {
        self.clear_store()?;
        let bytes = VOLUME_BYTES_MIN + self.rng.skewed(0, 6 * SEGMENT_BYTES);
        let used = (0..self.machines).map(|machine| self.disk(machine).used_bytes()).max().unwrap_or(0);
        let bytes = bytes.max(used + 2 * SEGMENT_BYTES);
        (0..self.machines).for_each(|machine| self.resize(machine, bytes));
        for cycle in 0..self.rng.pick(&[1, 1, 2]) {
            if cycle > 0 {
                self.clear_store()?;
            }
            let load = self.draw_load()?;
            // A member may be full only until it has released its log.
            for _ in 0..2 {
                self.script.wait_us(2 * SECOND_US);
                if self.write(load, 10 * bytes)? {
                    return Err(ScriptError("the members accept far more than their volumes hold".to_owned()));
                }
            }
            self.maybe_restart();
            self.check_promises()?;
            // No member can keep a reserve on a volume whose size it does not know.
            if self.file_system == FileSystem::HiddenQuota {
                return self.recover();
            }
            self.await_expiry()?;
            self.delete_and_compact()?;
            if self.capacities.iter().any(|it| *it != bytes) {
                break;
            }
        }
        Ok(())
    }

    /// Writes more than some of the volumes hold.
    fn unequal_volumes(&mut self) -> Step {
        let load = self.draw_load()?;
        for machine in self.some_machines() {
            let bytes = self.rng.within(SEGMENT_BYTES, 4 * SEGMENT_BYTES);
            self.leave_free(machine, bytes);
        }
        self.script.wait_us(2 * SECOND_US);
        for _ in 0..2 {
            self.write(load, 2 * SEGMENT_BYTES)?;
            self.maybe_restart();
            self.check_promises()?;
        }
        self.recover()
    }

    /// Takes the free space in the middle of the writes. A greedy program also takes every byte that is freed later.
    fn other_program(&mut self) -> Step {
        let (load, bytes) = (self.draw_load()?, self.rng.within(0, 2 * SEGMENT_BYTES));
        self.write(load, bytes)?;
        let (victims, is_greedy) = (self.some_machines(), self.rng.chance(400));
        self.note(if is_greedy { "greedy-fill" } else { "fill" }, &victims);
        self.set_sudden(true);
        for machine in victims {
            let bytes = self.rng.pick(&[0, 0, 1_000, WAL_SEGMENT_BYTES, SEGMENT_BYTES]);
            self.leave_free(machine, if is_greedy { 0 } else { bytes });
            self.script.world.hosts[machine].space.is_contested = is_greedy;
        }
        let bytes = self.rng.skewed(0, 2 * SEGMENT_BYTES);
        self.write(load, bytes)?;
        self.maybe_restart();
        self.check_promises()?;
        self.recover()
    }

    /// Compacts with less free space than a segment. Every step of reclamation must fit.
    fn tight_compaction(&mut self) -> Step {
        if self.file_system == FileSystem::HiddenQuota {
            return self.other_program();
        }
        let (load, leader) = (self.draw_load()?, self.script.leader()?);
        self.write(load, 2 * SEGMENT_BYTES)?;
        let delete = pb::DeleteRangeRequest { key: BULK.into(), range_end: prefix_end(BULK), ..Default::default() };
        self.script.call_with_retry(leader, &Request::DeleteRange(delete))?;
        self.await_expiry()?;
        // The second round takes the space that the members have freed after the first.
        let bytes = self.rng.within(SEGMENT_BYTES / 8, SEGMENT_BYTES * 3 / 4);
        for _ in 0..2 {
            (0..self.machines).for_each(|machine| self.leave_free(machine, bytes));
            self.script.wait_us(5 * SECOND_US);
        }
        self.script.world.hosts.iter_mut().for_each(|host| host.space.failed_rewrites = 0);
        self.compact()?;
        self.script.wait_us(3 * SECOND_US);
        if let Some(host) = self.script.world.hosts.iter().find(|host| host.space.failed_rewrites > 0) {
            return Err(ScriptError(format!("a step of reclamation does not fit on m{}", host.index)));
        }
        self.recover()
    }

    /// Replaces the store's contents while a member is down, and leaves it too little space for a snapshot.
    fn tight_snapshot(&mut self) -> Step {
        if self.machines == 1 || self.file_system == FileSystem::HiddenQuota {
            return self.unequal_volumes();
        }
        let victim = if self.voters == 1 { 1 } else { self.rng.index(self.machines) };
        let load = self.draw_load()?;
        self.write(load, SEGMENT_BYTES)?;
        self.script.kill(victim);
        self.script.wait_us(3 * SECOND_US);
        self.clear_store()?;
        self.write(load, 3 * SEGMENT_BYTES)?;
        let bytes = self.rng.within(0, 3 * SEGMENT_BYTES);
        self.leave_free(victim, bytes);
        self.script.start(victim);
        self.check_promises()?;
        self.await_expiry()?;
        if self.conditions(victim).contains(Condition::SnapshotSpace) {
            self.make_room_for_snapshot(victim)?;
        }
        self.recover()
    }

    /// Reports the lack of space only when files are synced, as a network file system does.
    fn failed_syncs(&mut self) -> Step {
        let (load, victims) = (self.draw_load()?, self.some_machines());
        for &machine in &victims {
            let (after, path) = (self.rng.skewed(0, 20), self.rng.pick(&["", "", "/log/"]));
            self.disk(machine).fail(Fault::always(Op::Sync, FaultError::Enospc).after(after).path(path));
        }
        self.write(load, 2 * SEGMENT_BYTES)?;
        self.script.wait_us(3 * SECOND_US);
        victims.iter().for_each(|machine| self.disk(*machine).clear_faults());
        self.await_writes()?;
        self.await_expiry()
    }

    /// Removes the budget from every member's messages, so that the leader knows as little as of etcd members.
    fn unreported_room(&mut self) -> Step {
        self.script.world.core.drops_budgets = true;
        let load = self.draw_load()?;
        self.write(load, WAL_SEGMENT_BYTES)?;
        self.maybe_restart();
        self.check_promises()?;
        self.script.world.core.drops_budgets = false;
        self.recover()
    }

    fn maybe_restart(&mut self) {
        if !self.rng.chance(400) {
            return;
        }
        let machines = self.some_machines();
        self.note("restart", &machines);
        for &machine in &machines {
            if self.rng.chance(500) {
                self.script.kill(machine)
            } else {
                self.script.lose_power(machine)
            }
            // The volume grows if it cannot hold the removed files that a power failure brings back.
            let disk = self.disk(machine);
            self.capacities[machine] = self.capacities[machine].max(disk.capacity().unwrap_or(0));
        }
        self.script.wait_us(self.rng.within(0, SECOND_US));
        machines.iter().for_each(|machine| self.script.start(*machine));
        // Leave time for an election.
        self.script.wait_us(4 * SECOND_US);
    }
}
