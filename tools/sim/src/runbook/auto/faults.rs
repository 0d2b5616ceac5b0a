//! Injects overlapping faults while `auto` members bootstrap or join, mostly right after a step of that process.

use crate::network::LinkFaults;
use crate::runbook::{MACHINES, Runbook, Step};
use crate::world::World;

const SLOW_DISK_US: u64 = 700_000;
const FAULTS_MAX: u64 = 6;
/// The longest wait for the next step, in election timeouts, and its polling interval.
const CHANGE_ELECTIONS: u64 = 5;
const POLL_US: u64 = 4_000;

impl Runbook {
    /// Disturbs the cluster while `joiners` join it. With `may_wipe`, the others are a majority without them.
    pub(super) fn disturb(&mut self, joiners: &[usize], may_wipe: bool) -> Step {
        let (redirects, others) = (self.script.world.redirects.clone(), self.bystanders(joiners));
        self.arm_power_loss(joiners);
        for _ in 0..self.rng.within(0, FAULTS_MAX) {
            self.await_moment();
            let members = self.members();
            let stage = match members.iter().find(|member| member.is_learner) {
                Some(it) if !it.peer_urls[0].contains("pending") => "fault-before-promotion",
                Some(_) if members.len() > self.size() => "fault-before-removal",
                Some(_) => "fault-before-url-update",
                None => "fault-without-learner",
            };
            self.note(stage, joiners);
            let joiner = joiners.get(self.rng.index(joiners.len())).copied();
            let leader = self.script.world.hosts.iter().position(|host| host.leads());
            match (self.rng.below(12), joiner, leader) {
                (0 | 1, Some(joiner), _) if may_wipe => {
                    self.note("wipe-joiner", joiner);
                    self.wipe(&[joiner]);
                    self.script.start(joiner);
                }
                (2, Some(joiner), _) => {
                    self.note("crash-joiner", joiner);
                    self.crash(joiner);
                }
                (3 | 4, _, Some(leader)) => {
                    self.note("crash-leader", leader);
                    self.crash(leader);
                }
                (5 | 6, ..) => {
                    self.heal();
                    let (writer, _) = self.rng.pick(&others);
                    self.put_key(writer)?;
                }
                _ => self.any_fault(),
            }
        }
        self.await_moment();
        self.script.world.redirects = redirects;
        self.end_faults();
        Ok(())
    }

    /// Disturbs a bootstrap, and may wipe `victim` once.
    pub(super) fn disturb_bootstrap(&mut self, victim: usize) {
        let machines = self.cluster.machines.clone();
        self.arm_power_loss(&machines);
        let mut may_wipe = machines.len() > 1;
        for _ in 0..self.rng.within(0, FAULTS_MAX) {
            self.await_moment();
            let mut founders = machines.clone();
            founders.retain(|at| self.script.id(*at) == self.auto(*at).plan.own.id);
            // One that is down may not have finished its directory.
            let running = founders.iter().filter(|at| self.script.is_alive(**at)).count();
            // A bare majority may have begun an election, and would be lost with any of its members.
            let is_bare = (running..=founders.len()).contains(&(machines.len() / 2 + 1));
            if may_wipe && !is_bare && self.script.id(victim) != 0 && self.rng.chance(400) {
                self.note("wipe-at-bootstrap", victim);
                self.wipe(&[victim]);
                self.script.start(victim);
                may_wipe = false;
            } else {
                self.any_fault();
            }
        }
        self.await_moment();
        self.script.world.redirects.clear();
    }

    pub(super) fn disturb_without_writes(&mut self) {
        for _ in 0..self.rng.within(0, 3) {
            self.any_fault();
            self.await_moment();
        }
        self.script.world.redirects.clear();
        self.end_faults();
    }

    /// Kills a process or cuts its power. Its supervisor restarts it.
    pub(super) fn crash(&mut self, machine: usize) {
        self.stop(&[machine]);
        let World { core, hosts, .. } = &mut self.script.world;
        hosts[machine].start_blockers = 0;
        hosts[machine].start_later(core);
    }

    pub(super) fn end_faults(&mut self) {
        self.heal();
        for host in &mut self.script.world.hosts {
            host.disk.crash_after(u64::MAX);
            host.crash_next_start = None;
        }
    }

    /// Waits for a limited time until the member list changes or a machine creates a member.
    pub(super) fn await_change(&mut self) {
        let before = (self.members(), self.script.world.core.ids.clone());
        for _ in 0..CHANGE_ELECTIONS * self.script.world.core.options.election_ms * 1_000 / POLL_US {
            self.script.wait_us(POLL_US);
            if self.members() != before.0 || self.script.world.core.ids != before.1 {
                break;
            }
        }
    }

    /// The short delay lets a fault also hit the next change while it is uncommitted.
    fn await_moment(&mut self) {
        let follows_change = self.rng.chance(750);
        if follows_change {
            self.await_change();
        }
        self.script.wait_us(self.rng.skewed(0, if follows_change { 100_000 } else { 3_000_000 }));
    }

    fn arm_power_loss(&mut self, machines: &[usize]) {
        for &machine in machines {
            self.auto(machine).crash_next_creation = self.rng.chance(200).then(|| self.rng.below(30));
        }
    }

    fn any_fault(&mut self) {
        let count = self.rng.within(1, (self.size() as u64).div_ceil(2)) as usize;
        let side = self.some_members(count);
        let (none, blocked) = (LinkFaults::default(), LinkFaults { blocked: 1, ..LinkFaults::default() });
        let (lossy, late) = (LinkFaults { loss: 200, ..none }, LinkFaults { jitter_us: 1_500_000, ..none });
        let (name, outgoing, incoming) = match self.rng.below(11) {
            0 | 1 => ("split", blocked, blocked),
            2 => self.rng.pick(&[("one-way", blocked, none), ("one-way", none, blocked)]),
            3 => ("loss", lossy, lossy),
            4 => ("reorder", late, late),
            5 => {
                let other = self.any_member();
                self.note("stale-address", (side[0], other));
                return self.redirect(side[0], other);
            }
            6 => return self.heal(),
            8 => {
                self.note("slow-disk", &side);
                return side.iter().for_each(|machine| self.script.slow_disk(*machine, SLOW_DISK_US));
            }
            kind => {
                let (name, down) =
                    if kind == 7 { ("blackout", self.cluster.machines.clone()) } else { ("crash", side) };
                self.note(name, &down);
                return down.iter().for_each(|machine| self.crash(*machine));
            }
        };
        self.note(name, &side);
        for other in self.script.others(&side) {
            for &machine in &side {
                *self.script.world.core.network.link(machine, other) = outgoing;
                *self.script.world.core.network.link(other, machine) = incoming;
            }
        }
    }

    fn heal(&mut self) {
        for machine in 0..MACHINES {
            self.script.isolate(machine, false);
            self.script.heal_disk(machine);
        }
    }
}
