//! Checks what a cluster must do while volumes are full. The checks use the real free space, not the members' budgets.

use cetera_check::history::{Outcome, Request};
use cetera_node::conditions::Condition;
use cetera_proto::etcdserverpb as pb;

use super::writes::{LEASED, is_refused_for_space, prefix_end};
use super::{FileSystem, SECOND_US, SEGMENT_BYTES, Step, Volumes, WAL_SEGMENT_BYTES};
use crate::allowances::Allowance;
use crate::scenario::{ScriptError, put};

/// The time in which the members measure their volumes, report their room and choose a leader.
const DETECTION_US: u64 = 4 * SECOND_US;
/// The reserve of an empty store.
const RESERVE_BYTES_MIN: u64 = SEGMENT_BYTES + 2 * WAL_SEGMENT_BYTES;
/// An upper bound on the space that a login takes in the log.
const LOGIN_BYTES: u64 = 384;

impl Volumes {
    /// Checks that every member serves reads, and that the room of a quorum decides on the puts through any member.
    pub(super) fn check_promises(&mut self) -> Step {
        let was_full: Vec<bool> = (0..self.machines).map(|machine| self.is_visibly_full(machine)).collect();
        let had_room = self.is_quorum(|voter| self.has_room(voter));
        self.script.wait_us(DETECTION_US);
        for machine in 0..self.machines {
            let read = pb::RangeRequest { key: "/probe".into(), serializable: true, ..Default::default() };
            if self.script.call_with_retry(machine, &Request::Range(read)).is_err() {
                if self.excuses_login(machine) || self.excuses_catching_up(machine) {
                    continue;
                }
                let error = ScriptError(format!("m{machine} serves no reads"));
                // As in etcd, a member that has space opens its port only once it has committed its attributes.
                return if self.asks_for_space(machine) { Err(error) } else { self.excuse_if_blocked(error) };
            }
            let is_full = |at: usize| was_full[at] && self.is_visibly_full(at);
            if is_full(machine) && !self.asks_for_space(machine) {
                return Err(ScriptError(format!("m{machine} does not report its full disk")));
            }
            let (is_quorum_full, is_current) = (self.is_quorum(is_full), self.is_current(machine));
            let outcome = self.probe(machine)?;
            // This put may be the first entry that the member has no room for.
            let is_current = is_current && self.is_current(machine);
            let is_done = matches!(outcome, Outcome::Done(_));
            if had_room && is_current && !is_done {
                return Err(ScriptError(format!("a quorum has room, but a put at m{machine} ends with {outcome:?}")));
            }
            if is_quorum_full && (is_done || is_current && !is_refused_for_space(&outcome)) {
                return Err(ScriptError(format!("a quorum is full, but a put at m{machine} ends with {outcome:?}")));
            }
            self.note(if is_done { "put-admitted" } else { "put-failed" }, machine);
        }
        Ok(())
    }

    /// Returns whether the client needs a token from a member that says that it lacks the space to follow the log.
    fn excuses_login(&mut self, machine: usize) -> bool {
        let conn = self.script.conn(machine);
        let core = &self.script.world.core;
        core.options.token_ttl_ms.is_some()
            && !core.connections.has_logged_in(conn)
            && self.script.world.hosts[machine].is_serving()
            && self.asks_for_space(machine)
            && (!self.is_current(machine) || self.script.world.hosts[machine].log_lacks(LOGIN_BYTES))
            && self.script.allowances().grant(Allowance::BlockedLogin)
    }

    /// Returns whether a member that has space cannot start to serve, because its leader has none for a snapshot.
    fn excuses_catching_up(&mut self, machine: usize) -> bool {
        let hosts = &self.script.world.hosts;
        let Some(next) = hosts[machine].node().map(|node| node.published().logged_index + 1) else { return false };
        let is_blocked = |at: usize| {
            hosts[at].leads()
                && hosts[at].node().is_some_and(|leader| leader.log_entry(next).is_none())
                && self.asks_for_space(at)
                && self.free_bytes(at) < WAL_SEGMENT_BYTES
        };
        self.is_sudden
            && !hosts[machine].is_serving()
            && !self.asks_for_space(machine)
            && self.conditions(machine).contains(Condition::Stale)
            && (0..self.voters).any(is_blocked)
            && self.script.allowances().grant(Allowance::BlockedSnapshot)
    }

    /// Waits until a quorum has deleted the keys of the abandoned leases.
    pub(super) fn await_expiry(&mut self) -> Step {
        let (voters, end) = (self.voters, prefix_end(LEASED));
        self.script.until("the lease expires", |script| {
            let nodes = script.world.hosts[..voters].iter().filter_map(|host| host.node());
            2 * nodes.filter(|it| it.published().view.live(LEASED.as_bytes(), &end).next().is_none()).count() > voters
        })
    }

    pub(super) fn await_expiry_unless_blocked(&mut self) -> Step {
        self.await_expiry().or_else(|error| self.excuse_if_blocked(error))
    }

    /// Excuses the lack of commits in one case. If space vanishes without notice, a put that is already in the log may
    /// fit on no quorum's disks, and nothing can commit before it.
    fn excuse_if_blocked(&mut self, error: ScriptError) -> Step {
        // With copy-on-write, a new segment needs another block for its header.
        let lacks_segment = |voter| self.free_bytes(voter) < WAL_SEGMENT_BYTES + 4_096;
        let is_blocked = |voter: usize| {
            let conditions = self.conditions(voter);
            let awaits_space =
                self.script.world.hosts[voter].log_awaits_space() || conditions.contains(Condition::DiskBehind);
            awaits_space && lacks_segment(voter)
                || conditions.contains(Condition::SnapshotSpace) && (lacks_segment(voter) || self.lacks_store(voter))
        };
        if !self.is_sudden || !self.is_quorum(is_blocked) || !self.script.allowances().grant(Allowance::QuorumBlocked) {
            return Err(error);
        }
        self.note("quorum-blocked", error.0);
        Ok(())
    }

    /// Returns whether a member has no room for a copy of the leader's store.
    fn lacks_store(&self, machine: usize) -> bool {
        let leaders = self.script.world.hosts.iter().filter(|host| host.leads()).filter_map(|host| host.node());
        leaders.map(|node| node.state().store().log().disk_bytes()).any(|bytes| self.free_bytes(machine) < bytes)
    }

    pub(super) fn probe(&mut self, machine: usize) -> Step<Outcome> {
        let value = self.script.value();
        self.script.call(machine, put(&format!("/probe/{}", self.script.world.core.unique), value, 0))
    }

    /// Returns whether a member has a condition whose remedy is more space.
    pub(super) fn asks_for_space(&self, machine: usize) -> bool {
        use Condition::{DiskBehind, DiskFull, DiskFullAlone, LogFull, SnapshotSpace};
        self.conditions(machine)
            .iter()
            .any(|it| [DiskFull, DiskFullAlone, DiskBehind, SnapshotSpace, LogFull].contains(&it))
    }

    /// Returns whether the free space exceeds any reserve that the member's data could require.
    pub(super) fn has_room(&self, machine: usize) -> bool {
        let most_used = (0..self.machines).map(|at| self.disk(at).used_bytes()).max().unwrap_or(0);
        self.free_bytes(machine) >= RESERVE_BYTES_MIN + 3 * most_used
    }

    fn is_visibly_full(&self, machine: usize) -> bool {
        self.file_system != FileSystem::HiddenQuota && self.free_bytes(machine) <= SEGMENT_BYTES
    }

    /// Returns whether a member must respond to a put. Only one that says why it cannot follow a leader is excused.
    fn is_current(&self, machine: usize) -> bool {
        use Condition::{DiskBehind, LogFull, SnapshotSpace};
        let conditions = self.conditions(machine);
        self.has_room(machine) && self.is_quorum(|voter| self.has_room(voter))
            || conditions.is_current()
                && !conditions.iter().any(|it| [DiskBehind, SnapshotSpace, LogFull].contains(&it))
    }
}
