//! Follows the remedies of the members' conditions, as an operator would, and checks that they restore writes.

use cetera_check::history::{Outcome, Request};
use cetera_node::conditions::Condition;
use cetera_proto::etcdserverpb as pb;

use super::writes::{BULK, is_refused_for_space, prefix_end};
use super::{SECOND_US, SEGMENT_BYTES, Step, Volumes};
use crate::allowances::Allowance;
use crate::scenario::{ScriptError, compact};

/// The time in which a remedy must take effect. It includes the retry of a failed checkpoint.
const RECOVERY_US: u64 = 30 * SECOND_US;

impl Volumes {
    /// Lets the lease expire. Then enlarges only the volumes of the members that ask for it, until all accept writes.
    pub(super) fn recover(&mut self) -> Step {
        self.await_expiry_unless_blocked()?;
        self.await_writes_with(|run, machine| {
            if run.asks_for_space(machine) {
                run.enlarge(machine);
            }
        })?;
        self.await_expiry()
    }

    fn enlarge(&mut self, machine: usize) {
        if !self.has_room(machine) {
            self.note("enlarge", machine);
            self.leave_free(machine, 2 * self.free_bytes(machine) + 3 * SEGMENT_BYTES);
        }
    }

    /// Adds exactly the bytes that a member says its snapshot lacks.
    pub(super) fn make_room_for_snapshot(&mut self, machine: usize) -> Step {
        let (bytes, before) = (self.snapshot_lacks_bytes(machine), self.script.applied(machine));
        let needed = self.free_bytes(machine) + bytes;
        self.note("enlarge-for-snapshot", (machine, bytes));
        self.resize(machine, self.capacities[machine] + bytes);
        let caught_up =
            self.script.until("the stated bytes let the snapshot in", |script| script.applied(machine) > before);
        let lacks = self.snapshot_lacks_bytes(machine);
        let has_grown = caught_up.is_err() && lacks > 0 && self.free_bytes(machine) + lacks > needed;
        if has_grown && self.script.allowances().grant(Allowance::GrownSnapshot) {
            self.resize(machine, self.capacities[machine] + lacks);
            return self.script.until("the new figure lets the snapshot in", |script| script.applied(machine) > before);
        }
        caught_up
    }

    fn snapshot_lacks_bytes(&self, machine: usize) -> u64 {
        self.script.world.hosts[machine].node().map_or(0, |node| node.published().facts.snapshot_lacks_bytes)
    }

    /// Deletes the prefix that filled the volumes, which must be enough. The exception is a member that does not
    /// compress while others do: its volume holds less, so it may be full alone and need a larger one.
    pub(super) fn delete_and_compact(&mut self) -> Step {
        self.delete(BULK)?;
        self.await_writes_with(|run, machine| {
            let is_alone = run.asks_for_space(machine) && !run.conditions(machine).contains(Condition::DiskFull);
            if is_alone
                && run.script.world.core.compression.is_some()
                && run.script.allowances().grant(Allowance::FullAlone)
            {
                run.enlarge(machine);
            }
        })
    }

    pub(super) fn clear_store(&mut self) -> Step {
        self.delete("/")
    }

    /// Deletes a prefix, in smaller parts whenever that is refused, and compacts after each part.
    fn delete(&mut self, prefix: &'static str) -> Step {
        let mut keys = self.list()?;
        keys.retain(|key| key.starts_with(prefix.as_bytes()));
        let (mut deleted, mut part, mut progress_us) = (0, keys.len(), self.script.now_us());
        while deleted < keys.len() {
            let range_end = keys.get(deleted + part).cloned().unwrap_or_else(|| prefix_end(prefix));
            let request = pb::DeleteRangeRequest { key: prefix.into(), range_end, ..Default::default() };
            let running: Vec<usize> = (0..self.machines).filter(|at| self.script.is_alive(*at)).collect();
            match self.script.call(self.rng.pick(&running), Request::DeleteRange(request))? {
                Outcome::Done(_) => {
                    (deleted, part, progress_us) = (deleted + part, 2 * part, self.script.now_us());
                    self.compact()?;
                }
                outcome if self.script.now_us() > progress_us + RECOVERY_US => {
                    return Err(ScriptError(format!("a delete of {part} keys keeps ending with {outcome:?}")));
                }
                outcome if is_refused_for_space(&outcome) && part > 1 => {
                    self.note("delete-refused", part);
                    part /= 2;
                }
                _ => self.compact()?,
            }
        }
        self.compact()
    }

    pub(super) fn compact(&mut self) -> Step {
        let leader = self.script.leader()?;
        let view = self.script.world.hosts[leader].node().map(|node| node.published().view.clone());
        if let Some(revision) = view.filter(|it| it.compacted() < it.revision()).map(|it| it.revision()) {
            self.note("compact", revision);
            self.script.call_with_retry(leader, &compact(revision))?;
        }
        self.script.wait_us(SECOND_US);
        Ok(())
    }

    pub(super) fn await_writes(&mut self) -> Step {
        self.await_writes_with(|_, _| {})
    }

    /// Waits until every member accepts a put and none asks for space. Calls `remedy` for each member in each round.
    fn await_writes_with(&mut self, remedy: impl Fn(&mut Self, usize)) -> Step {
        let mut changed_us = self.script.now_us();
        loop {
            let before = self.capacities.clone();
            (0..self.machines).for_each(|machine| remedy(self, machine));
            if before != self.capacities {
                changed_us = self.script.now_us();
            }
            let Some(what) = self.first_complaint()? else { return Ok(()) };
            if self.script.now_us() > changed_us + RECOVERY_US {
                return Err(ScriptError(format!("after the remedy, {what}")));
            }
            self.script.wait_us(2 * SECOND_US);
        }
    }

    fn first_complaint(&mut self) -> Step<Option<String>> {
        if let Some(machine) = (0..self.machines).find(|machine| self.asks_for_space(*machine)) {
            return Ok(Some(format!("m{machine} still lacks space")));
        }
        for machine in 0..self.machines {
            let outcome = self.probe(machine)?;
            if !matches!(outcome, Outcome::Done(_)) {
                return Ok(Some(format!("a put at m{machine} ends with {outcome:?}")));
            }
        }
        Ok(None)
    }
}
