//! Injects faults. Several lanes run concurrently, and each injects and undoes one bounded fault at a time.

mod disk;
mod membership;
mod network;
mod process;
mod progress;
mod snapshot;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use cetera_rng::Rng;
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::kind::{Kind, Topology};
use crate::links::Links;
use crate::member::{Exit, Member};
use crate::monitor::LeaderMonitor;
use crate::proxy::Proxy;
use crate::sandbox::Sandbox;
use membership::Replacement;

/// The percentage of single-member faults that target the known leader instead of a random member.
const LEADER_PERCENT: u64 = 35;
/// Faults that every round of a mixed cluster includes, because they depend most on both implementations.
const MIXED_KINDS: [Kind; 3] = [Kind::MoveLeader, Kind::Replace, Kind::Snapshot];

/// A cluster, its proxies and the state of its faults.
#[derive(Debug)]
pub struct Harness {
    pub members: Vec<Member>,
    /// The client proxy of each member.
    pub proxies: Vec<Proxy>,
    /// The peer proxy of each member, with one flow per peer. Empty if members connect directly.
    pub peer_proxies: Vec<Proxy>,
    pub sandbox: Rc<Sandbox>,
    pub monitor: Rc<LeaderMonitor>,
    /// The number of injected faults, by kind.
    pub injected: RefCell<BTreeMap<Kind, u64>>,
    /// Violations that the history checkers cannot detect.
    pub findings: RefCell<Vec<String>>,
    /// Counts of notable member behavior that is not a violation.
    pub notes: RefCell<BTreeMap<String, u64>>,
    /// The sum of all monotonic clock jumps.
    pub jumped: Cell<Duration>,
    links: Links,
    replacement: RefCell<Option<Replacement>>,
    /// The last error of a replacement step.
    last_error: RefCell<String>,
    /// The active faults, by member and exclusion group.
    active: RefCell<BTreeSet<(usize, Kind)>>,
}

/// The faults of a round.
#[derive(Clone, Debug)]
pub struct Plan {
    pub kinds: Vec<Kind>,
    /// How many faults may be active at once.
    pub lanes: u64,
    /// Longest pause before a fault.
    pub gap: Duration,
}

impl Plan {
    /// Picks a random subset of the supported faults, or those in `only` if it is not empty.
    pub fn swarm(harness: &Harness, only: &[Kind], rng: &mut Rng) -> Plan {
        let mut all: Vec<Kind> =
            Kind::ALL.iter().map(|(kind, _)| *kind).filter(|kind| harness.supports(*kind)).collect();
        rng.shuffle(&mut all);
        let most = all.len() as u64;
        all.truncate(rng.within(3, most + 1) as usize);
        if harness.is_mixed() {
            all.extend(MIXED_KINDS.into_iter().filter(|kind| !all.contains(kind)).collect::<Vec<_>>());
        }
        if !only.is_empty() {
            all = only.iter().copied().filter(|kind| harness.supports(*kind)).collect();
        }
        let lanes = match harness.members.len() {
            1 => [1, 2, 2, 2],
            _ => [1, 2, 2, 3],
        };
        Plan {
            kinds: all,
            lanes: lanes[rng.within(0, 4) as usize],
            gap: Duration::from_millis([300, 1_000, 3_000][rng.within(0, 3) as usize]),
        }
    }
}

impl Harness {
    pub fn new(members: Vec<Member>, proxies: Vec<Proxy>, peer_proxies: Vec<Proxy>, sandbox: Rc<Sandbox>) -> Harness {
        Harness {
            members,
            proxies,
            peer_proxies,
            sandbox,
            monitor: Rc::default(),
            injected: RefCell::default(),
            findings: RefCell::default(),
            notes: RefCell::default(),
            jumped: Cell::default(),
            links: Links::default(),
            replacement: RefCell::default(),
            last_error: RefCell::default(),
            active: RefCell::default(),
        }
    }

    fn topology(&self) -> Topology {
        if self.peer_proxies.is_empty() { Topology::Direct } else { Topology::Proxied }
    }

    /// Returns whether this round can inject `kind`.
    fn supports(&self, kind: Kind) -> bool {
        let needs = kind.needs();
        self.members.len() >= needs.members
            && !self.unsupported().contains(&kind)
            && needs.links.is_none_or(|topology| topology == self.topology())
            && (!needs.mixed || self.is_mixed())
            && (!needs.disk || self.members.iter().all(|member| member.is_etcd() || member.disk.is_some()))
    }

    fn is_mixed(&self) -> bool {
        self.members.iter().any(Member::is_etcd)
    }

    /// Returns the faults that no round can inject into these members on this machine.
    pub fn unsupported(&self) -> Vec<Kind> {
        let hooks_supported = self.has_hooks();
        let out = |kind: &Kind| {
            let needs = kind.needs();
            let isolated = self.sandbox.isolated || !(needs.disk || needs.filter || needs.links.is_some());
            let supports = isolated && (self.sandbox.filter || !needs.filter) && (hooks_supported || !needs.hooks);
            self.members.len() >= needs.members && !supports
        };
        Kind::ALL.iter().map(|(kind, _)| *kind).filter(out).collect()
    }

    /// Returns whether the servers are Cetera builds with fault hooks. Ignores the etcd members of a mixed cluster.
    pub fn has_hooks(&self) -> bool {
        self.members.iter().all(|member| member.is_etcd() || member.hooks.are_supported())
    }

    /// Returns whether clients must avoid the transactions that make etcd's members diverge.
    pub fn may_diverge(&self) -> bool {
        self.members.len() > 1 && !self.has_hooks()
    }

    /// Records a violation.
    pub fn report(&self, message: String) {
        warn!("{message}");
        self.findings.borrow_mut().push(message);
    }

    /// Counts an event that is not a violation.
    pub fn note(&self, message: String) {
        *self.notes.borrow_mut().entry(message).or_default() += 1;
    }

    /// Injects one fault at a time until the task is dropped. [`Harness::heal`] undoes the fault that is active then.
    pub async fn lane(self: Rc<Harness>, plan: Plan, seed: u64) {
        let mut rng = Rng::new(seed);
        while !plan.kinds.is_empty() {
            sleep(millis(&mut rng, 20, plan.gap.as_millis() as u64 + 21)).await;
            let kind = plan.kinds[rng.within(0, plan.kinds.len() as u64) as usize];
            let member = self.pick_member(&mut rng);
            // etcd has no fault hooks, and it panics on a full disk.
            if self.members[member].is_etcd() && (kind.needs().hooks || kind.needs().disk) {
                continue;
            }
            let slot = (if kind.is_cluster_wide() { 0 } else { member }, kind.slot());
            if !self.active.borrow_mut().insert(slot) {
                continue;
            }
            debug!(fault = kind.name(), member = self.members[member].launch.place.name, "fault started");
            match self.fault(kind, member, &mut rng).await {
                Ok(true) => *self.injected.borrow_mut().entry(kind).or_default() += 1,
                Ok(false) => {}
                Err(message) => self.report(format!("{}: {message}", kind.name())),
            }
            debug!(fault = kind.name(), "fault ended");
            self.active.borrow_mut().remove(&slot);
        }
    }

    /// Picks a random member, with a bias toward the leader.
    fn pick_member(&self, rng: &mut Rng) -> usize {
        let any = rng.within(0, self.members.len() as u64) as usize;
        let leader = self.monitor.leader();
        leader.filter(|_| rng.chance(LEADER_PERCENT)).unwrap_or(any)
    }

    /// Picks between `least` and `most` members, in random order.
    fn pick_members(&self, rng: &mut Rng, least: usize, most: usize) -> Vec<usize> {
        let mut members: Vec<usize> = (0..self.members.len()).collect();
        rng.shuffle(&mut members);
        members.truncate(rng.within(least as u64, most as u64 + 1) as usize);
        members
    }

    /// Injects a fault and undoes it. Returns false if it cannot be injected now.
    async fn fault(&self, kind: Kind, member: usize, rng: &mut Rng) -> Result<bool, String> {
        let count = self.members.len();
        match kind {
            Kind::Kill => self.kill(member, rng, 0).await,
            Kind::KillInStart => {
                let times = rng.within(1, 4);
                self.kill(member, rng, times).await
            }
            Kind::KillSome => {
                let members = self.pick_members(rng, 2, count - 1);
                self.kill_several(&members, rng).await
            }
            Kind::KillAll => {
                let members = self.pick_members(rng, count, count);
                self.kill_several(&members, rng).await
            }
            Kind::Pause => self.pause(member, rng).await,
            Kind::PauseSome => {
                let members = self.pick_members(rng, 2, count);
                self.pause_several(&members, rng).await
            }
            Kind::Terminate => self.terminate(member, rng).await,
            Kind::Rolling => self.rolling_restart(rng).await,
            Kind::MoveLeader => self.move_leader(rng).await,
            Kind::Replace => self.replace(member, rng).await,
            Kind::Snapshot => self.force_snapshot(member, rng).await,
            Kind::Partition | Kind::Loss => self.cut_off(kind, member, rng).await,
            Kind::Delay | Kind::Hold | Kind::Reset | Kind::Refuse => {
                self.disrupt_clients(kind, member, rng).await;
                Ok(true)
            }
            Kind::Split | Kind::IsolateLeader | Kind::Isolate | Kind::OneWay | Kind::Bridge | Kind::LinkLoss => {
                self.cut_links(kind, member, rng).await
            }
            Kind::LinkDelay | Kind::LinkHold | Kind::LinkReset => {
                self.disrupt_links(kind, rng).await;
                Ok(true)
            }
            Kind::FullDisk => self.fill(member, rng).await,
            Kind::SlowDisk | Kind::StalledDisk => self.delay_disks(kind, member, rng).await,
            Kind::NoSpace | Kind::FailedSync | Kind::FailedWrite => self.fail_disk(kind, member, rng).await,
            Kind::WallClock => {
                let offset = rng.within(0, 7_200_000) as i64 - 3_600_000;
                self.members[member].hooks.set(&[("wall_offset_ms", offset)])?;
                self.kill(member, rng, 0).await
            }
            Kind::ClockJump => {
                let jump = millis(rng, 10, 700);
                self.jumped.set(self.jumped.get() + jump);
                let hooks = &self.members[member].hooks;
                hooks.set(&[("clock_jump_ms", hooks.get("clock_jump_ms") + jump.as_millis() as i64)])?;
                Ok(true)
            }
        }
    }

    /// Undoes all faults and starts the stopped members.
    pub fn heal(&self) -> Result<(), String> {
        self.proxies.iter().chain(&self.peer_proxies).for_each(Proxy::heal);
        if self.sandbox.filter {
            self.links.heal(&self.sandbox)?;
        }
        for member in &self.members {
            member.heal_disk()?;
            member.resume();
            if member.needs_restart() {
                self.kill_member(member);
            }
            if !member.is_running() && !member.is_removed.get() {
                member.start()?;
            }
        }
        self.active.borrow_mut().clear();
        Ok(())
    }

    /// Records and restarts members that exit on their own, until the task is dropped.
    pub async fn supervise(self: Rc<Harness>) {
        loop {
            sleep(Duration::from_millis(20)).await;
            for member in &self.members {
                let Some(_lock) = member.try_lock() else { continue };
                if let Some(exit) = member.exited() {
                    self.record_exit(member, &exit);
                }
                if member.is_running() || member.has_disk_fault() || member.is_removed.get() {
                    continue;
                }
                if let Err(message) = member.start() {
                    self.report(message);
                }
            }
        }
    }

    /// Sends SIGKILL. If the process has already exited, records that as a violation or a note.
    pub fn kill_member(&self, member: &Member) {
        if let Err(exit) = member.kill() {
            self.record_exit(member, &exit);
        }
    }

    fn record_exit(&self, member: &Member, exit: &Exit) {
        let status = exit.status;
        if exit.is_expected {
            let reason = match (member.had_disk_fault(), member.in_transition.get()) {
                (true, _) => "after a disk fault",
                (_, true) => "during a membership change",
                _ => "after SIGTERM",
            };
            return self.note(format!("exited {reason}, {status}"));
        }
        self.report(format!(
            "{} exited unexpectedly: {status}\n{}",
            member.launch.place.name,
            member.current_launch().last_lines()
        ));
    }
}

fn millis(rng: &mut Rng, from: u64, to: u64) -> Duration {
    Duration::from_millis(rng.within(from, to))
}
