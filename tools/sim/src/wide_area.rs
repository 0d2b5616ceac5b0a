//! Runs a cluster whose members are far apart, and checks its progress and its choice of leader under network faults.
//!
//! A run draws the sites, priorities and read replicas, and then one or two [`faults`]. Before and after each, the best
//! voter must lead in time and keep leading, and every member that reaches it must serve reads and writes.

mod faults;

use cetera_check::history::Outcome;
use cetera_rng::member_id::replica_id;

use crate::client::CallId;
use crate::plan::{Options, Plan, Report};
use crate::rng::{SimRng, Stream};
use crate::run::{catch_panic, finish, inject_bug};
use crate::scenario::{Script, ScriptError, everything_from, get, put};
use crate::world::World;

type Step = Result<(), ScriptError>;

const SECOND_US: u64 = 1_000_000;
/// The interval between two requests to each member.
const CALL_US: u64 = 500_000;
/// The best voter leads within this time of a change.
const PLACEMENT_US: u64 = 30 * SECOND_US;
/// It must then keep leading for this long, which exceeds the time that it takes to notice a reason to hand over.
const QUIET_US: u64 = 17 * SECOND_US;
/// The most leader changes that one change of the network may cause, including an election.
const LEADER_CHANGES_MAX: u64 = 3;
/// The greatest distance between two members.
const DELAYS_US: [u64; 6] = [1_000, 10_000, 40_000, 80_000, 150_000, 300_000];

pub(crate) fn run(plan: &Plan) -> Report {
    inject_bug(plan);
    let mut run = WideArea::new(plan);
    let ended = catch_panic(|| {
        if let Err(ScriptError(what)) = run.run_faults() {
            run.script.check(false, &format!("network: {what}"));
        }
        run.script.finish()
    });
    let mut world = run.script.world;
    world.core.checks.violations.extend(ended.unwrap_or_else(|what| vec![format!("panic: {what}")]));
    let mut report = Report { seed: plan.seed, members: plan.members, ..Report::default() };
    finish(world, &mut report);
    report
}

struct WideArea {
    script: Script,
    rng: SimRng,
    /// The machines below this number are voters, and the others read replicas.
    voters: usize,
    machines: usize,
    delay_max_us: u64,
    /// The position of each machine on a line, in microseconds of delay.
    sites: Vec<u64>,
    /// The calls in progress, with their machine, whether they write, and when they were sent.
    pending: Vec<(CallId, usize, bool, u64)>,
    /// For each machine, when the latest successful read and write were sent.
    served_us: Vec<[u64; 2]>,
    writes: bool,
}

impl WideArea {
    fn new(plan: &Plan) -> Self {
        let mut rng = SimRng::new(plan.seed, Stream::Networks);
        let (voters, delay_max_us) = (plan.members, rng.pick(&DELAYS_US));
        let machines = voters + rng.pick(&[0, 0, 1, 1, 2]);
        let options = Options {
            machines,
            election_ms: rng.pick(&[500, 1_000, 1_000]),
            max_learners: 2,
            // Catching up uses both the memory and the disk, and never a snapshot.
            keep: (5_000, rng.pick(&[256 << 10, 16 << 20])),
            wal_segment_bytes: 1 << 20,
            log_segment_bytes: 1 << 20,
            checkpoint_log_bytes: 1 << 20,
            hub: Default::default(),
            stream_budget_bytes: 1 << 20,
            token_ttl_ms: plan.lasting_token_ms(),
            ..Options::healthy(voters)
        };
        let mut script = Script::new(World::with(plan, options));
        script.poll_us = 20_000;
        let has_priorities = rng.chance(500);
        for host in script.world.hosts[..voters].iter_mut().filter(|_| has_priorities) {
            host.priority = rng.pick(&[-1, 0, 0, 1, 2]);
        }
        let (sites, pending, served_us) = (vec![0; machines], Vec::new(), vec![[0; 2]; machines]);
        let mut run = Self { script, rng, voters, machines, delay_max_us, sites, pending, served_us, writes: false };
        (0..machines).for_each(|machine| run.relocate(machine));
        run
    }

    fn run_faults(&mut self) -> Step {
        self.script.wait_until_serving()?;
        for machine in self.voters..self.machines {
            self.script.add_as(machine, replica_id(self.rng.bits()), true)?;
        }
        self.script.wait_until_serving()?;
        self.script.enable_drawn_auth()?;
        self.script.watch(self.machines - 1, everything_from(1), None);
        self.await_placement()?;
        for _ in 0..self.rng.pick(&[1, 1, 1, 2]) {
            let (name, fault) = self.rng.pick(&faults::MENU);
            self.script.world.note("NETWORK", name, &self.sites);
            fault(self).map_err(|ScriptError(what)| ScriptError(format!("{name}: {what}")))?;
        }
        self.check_isolated_leader()
    }

    /// Checks that a leader without its quorum serves no read, and applies no write even after a restart. Random faults
    /// rarely make either mistake visible to a client.
    fn check_isolated_leader(&mut self) -> Step {
        let script = &mut self.script;
        let (leader, value) = (script.leader()?, script.value());
        script.isolate(leader, true);
        let read = script.send(leader, get("key-0"));
        script.send(leader, put("lost", value, 0));
        script.wait_us(SECOND_US / 10);
        let is_served = matches!(script.outcome(read), Some(Outcome::Done(_)));
        script.check(!is_served, "network: an isolated leader served a linearizable read");
        script.kill(leader);
        script.start(leader);
        script.until("the leader restarts", |script| script.world.hosts[leader].node().is_some())?;
        let node = script.world.hosts[leader].node();
        let is_applied = node.is_some_and(|node| node.published().view.totals_of_prefix(b"lost").keys > 0);
        script.check(!is_applied, "network: an isolated leader applied an uncommitted write");
        script.isolate(leader, false);
        script.wait_until_serving()
    }

    /// Moves a machine, often to the site of another.
    fn relocate(&mut self, machine: usize) {
        let (shared, own) = (self.rng.pick(&self.sites), self.rng.within(0, self.delay_max_us));
        self.sites[machine] = if self.rng.chance(300) { shared } else { own };
        for other in self.script.others(&[machine]) {
            let delay_us = self.delay_us(machine, other);
            self.script.delay(machine, other, delay_us);
            self.script.delay(other, machine, delay_us);
        }
    }

    fn delay_us(&self, one: usize, other: usize) -> u64 {
        self.sites[one].abs_diff(self.sites[other])
    }

    /// Sends one request to each running member, and lets the interval pass.
    fn work(&mut self) {
        self.writes = !self.writes;
        for machine in 0..self.machines {
            if self.script.is_alive(machine) {
                let key = format!("key-{machine}");
                let request = if self.writes { put(&key, self.script.value(), 0) } else { get(&key) };
                self.pending.push((self.script.send(machine, request), machine, self.writes, self.script.now_us()));
            }
        }
        self.script.wait_us(CALL_US);
        self.pending.retain(|&(call, machine, writes, sent_us)| {
            let outcome = self.script.outcome(call);
            if let Some(Outcome::Done(_)) = outcome {
                let served_us = &mut self.served_us[machine][usize::from(writes)];
                *served_us = sent_us.max(*served_us);
            }
            outcome.is_none()
        });
    }

    /// Keeps working until `done` returns true, for at most `us`.
    fn work_until(&mut self, what: &str, us: u64, mut done: impl FnMut(&mut Self) -> bool) -> Step {
        let end_us = self.script.now_us() + us;
        while !done(self) {
            if self.script.now_us() >= end_us {
                return Err(ScriptError(format!("timed out after {} ms waiting until {what}", us / 1_000)));
            }
            self.work();
        }
        Ok(())
    }

    fn has_served_since(&self, machine: usize, since_us: u64) -> bool {
        self.served_us[machine].iter().all(|sent_us| *sent_us >= since_us)
    }

    fn leader(&self) -> Option<usize> {
        let term = |voter: &usize| self.script.world.hosts[*voter].node().map(|node| node.published().term);
        (0..self.voters).filter(|voter| self.script.world.hosts[*voter].leads()).max_by_key(term)
    }

    fn reaches(&mut self, one: usize, other: usize) -> bool {
        let links = [(one, other), (other, one)].map(|(from, to)| *self.script.world.core.network.link(from, to));
        let are_running = self.script.is_alive(one) && self.script.is_alive(other);
        are_running && links.iter().all(|link| link.blocked == 0 && link.bytes_max.is_none())
    }

    /// Returns how many voters `voter` reaches, its priority, and its commit latency.
    fn merit(&mut self, voter: usize) -> ((usize, i64), u64) {
        let reached: Vec<usize> = (0..self.voters).filter(|other| self.reaches(voter, *other)).collect();
        let mut delays_us: Vec<u64> = reached.iter().map(|other| self.delay_us(voter, *other)).collect();
        delays_us.sort_unstable();
        let commit_us = 2 * delays_us.get(self.voters / 2).unwrap_or(&SECOND_US);
        ((reached.len(), self.script.world.hosts[voter].priority), commit_us)
    }

    /// Returns whether no voter is better than the leader. Latencies may differ by 30%, or by a few milliseconds.
    fn is_placed(&mut self) -> bool {
        let Some((standing, commit_us)) = self.leader().map(|leader| self.merit(leader)) else { return false };
        (0..self.voters).all(|voter| {
            let (theirs, their_us) = self.merit(voter);
            standing > theirs || standing == theirs && commit_us <= (their_us * 13 / 10).max(their_us + 6_000)
        })
    }

    /// Checks the placement of the leader after the network has just changed.
    fn await_placement(&mut self) -> Step {
        let (began_us, before) = (self.script.now_us(), self.script.leaders());
        let (mut leaders, mut since_us) = (before, began_us);
        self.work_until("the best voter has led for a while", PLACEMENT_US + QUIET_US, |run| {
            if std::mem::replace(&mut leaders, run.script.leaders()) != leaders || !run.is_placed() {
                since_us = run.script.now_us();
            }
            run.script.now_us() >= since_us + QUIET_US
        })?;
        if leaders - before > LEADER_CHANGES_MAX {
            return Err(ScriptError(format!("the leader changed {} times", leaders - before)));
        }
        let leader = self.script.leader()?;
        let recent_us = self.script.now_us() - 5 * SECOND_US;
        match (0..self.machines).find(|at| self.reaches(leader, *at) && !self.has_served_since(*at, recent_us)) {
            Some(machine) => Err(ScriptError(format!("m{machine} reaches the leader m{leader}, but does not serve"))),
            None => Ok(()),
        }
    }
}
