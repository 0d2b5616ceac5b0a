//! Runs a cluster on finite volumes, and checks that a full disk only makes writes fail until the operator acts.
//!
//! A run draws its file systems and read replicas, and then a few [`incidents`]. Each fills some volumes, checks the
//! cluster's [`promises`] and applies the [`remedies`]. All sizes are the server's, divided by 512.

mod incidents;
mod promises;
mod remedies;
mod writes;

use std::path::Path;

use cetera_node::Minimums;
use cetera_node::conditions::Conditions;
use cetera_rng::member_id::replica_id;
use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use crate::allowances::Fault;
use crate::host::DATA_DIR;
use crate::plan::{Options, Plan, Report};
use crate::rng::{SimRng, Stream};
use crate::run::{catch_panic, finish, inject_bug};
use crate::scenario::{Script, ScriptError};
use crate::world::World;

type Step<T = ()> = Result<T, ScriptError>;

const SECOND_US: u64 = 1_000_000;
const SEGMENT_BYTES: u64 = 128 << 10;
const WAL_SEGMENT_BYTES: u64 = SEGMENT_BYTES / 4;
/// Corresponds to 220 MiB.
const VOLUME_BYTES_MIN: u64 = SEGMENT_BYTES * 220 / 64;
/// No run fills a volume of this size.
const LARGE_BYTES: u64 = 100 * SEGMENT_BYTES;

pub(crate) fn run(plan: &Plan) -> Report {
    inject_bug(plan);
    let mut run = Volumes::new(plan);
    let ended = catch_panic(|| match run.run_incidents() {
        Ok(()) => run.script.finish(),
        Err(ScriptError(what)) => vec![format!("space: {what}\n{}", run.describe())],
    });
    let mut world = run.script.world;
    world.core.checks.violations.extend(ended.unwrap_or_else(|what| vec![format!("panic: {what}")]));
    let mut report = Report { seed: plan.seed, members: plan.members, ..Report::default() };
    finish(world, &mut report);
    report
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum FileSystem {
    Plain,
    CopyOnWrite,
    /// The reported free space ignores the limit.
    HiddenQuota,
}

struct Volumes {
    script: Script,
    rng: SimRng,
    /// The machines below this number are voters, and the others read replicas.
    voters: usize,
    machines: usize,
    file_system: FileSystem,
    /// The bytes of each volume that other programs leave to its member.
    capacities: Vec<u64>,
    /// Whether the members could not see the present shortage coming.
    is_sudden: bool,
}

impl Volumes {
    fn new(plan: &Plan) -> Self {
        use FileSystem::{CopyOnWrite, HiddenQuota, Plain};
        let mut rng = SimRng::new(plan.seed, Stream::Volumes);
        let (voters, machines) = (plan.members, plan.members + rng.pick(&[0, 0, 1]));
        let options = Options {
            machines,
            log_segment_bytes: SEGMENT_BYTES,
            wal_segment_bytes: WAL_SEGMENT_BYTES,
            checkpoint_log_bytes: 2 * WAL_SEGMENT_BYTES,
            keep: (5_000, WAL_SEGMENT_BYTES as usize),
            backlog_bytes: 4 * SEGMENT_BYTES as usize,
            laggard_log_bytes: rng.pick(&[None, Some(SEGMENT_BYTES)]),
            retention_minimums: Minimums {
                silent_bytes: 4 * SEGMENT_BYTES,
                following_bytes: 32 * SEGMENT_BYTES,
                ..Minimums::default()
            },
            sync_us: rng.pick(&[(100, 300), (500, 10_000)]),
            job_us: rng.pick(&[(1_000, 5_000), (5_000, 200_000)]),
            stream_budget_bytes: 1 << 20,
            token_ttl_ms: plan.lasting_token_ms(),
            ..Options::healthy(voters)
        };
        let mut script = Script::new(World::with(plan, options));
        script.poll_us = 20_000;
        let file_system = rng.pick(&[Plain, Plain, Plain, Plain, CopyOnWrite, HiddenQuota]);
        Self { script, rng, voters, machines, file_system, capacities: vec![LARGE_BYTES; machines], is_sudden: false }
    }

    fn run_incidents(&mut self) -> Step {
        self.script.wait_until_serving()?;
        for machine in self.voters..self.machines {
            self.script.add_as(machine, replica_id(self.rng.bits()), true)?;
        }
        self.script.wait_until_serving()?;
        self.script.enable_drawn_auth()?;
        for machine in 0..self.machines {
            self.resize(machine, LARGE_BYTES);
            match self.file_system {
                FileSystem::Plain => {}
                FileSystem::CopyOnWrite => self.disk(machine).copy_on_write(),
                FileSystem::HiddenQuota => self.disk(machine).hide_capacity(),
            }
        }
        for _ in 0..self.rng.pick(&[1, 1, 2]) {
            let (name, incident) = self.rng.pick(&incidents::MENU);
            self.note(name, self.file_system);
            self.set_sudden(self.file_system == FileSystem::HiddenQuota);
            incident(self).map_err(|ScriptError(what)| ScriptError(format!("{name}: {what}")))?;
            (0..self.machines).for_each(|machine| self.resize(machine, LARGE_BYTES));
            // The history checkers find lost and refused writes in this response.
            self.list()?;
        }
        Ok(())
    }

    fn note(&mut self, name: &'static str, detail: impl std::fmt::Debug) {
        self.script.world.note("VOLUME", name, detail);
    }

    fn set_sudden(&mut self, is_sudden: bool) {
        self.is_sudden = is_sudden;
        if is_sudden {
            self.script.allowances().injected(Fault::VanishedSpace);
        }
    }

    fn disk(&self, machine: usize) -> &MemoryVfs {
        &self.script.world.hosts[machine].disk
    }

    fn resize(&mut self, machine: usize, bytes: u64) {
        self.capacities[machine] = bytes;
        if bytes < LARGE_BYTES {
            self.script.world.hosts[machine].space.is_finite = true;
            self.script.allowances().injected(Fault::SmallVolume);
        }
        self.script.world.hosts[machine].space.is_contested = false;
        self.disk(machine).set_capacity(bytes);
    }

    fn leave_free(&mut self, machine: usize, bytes: u64) {
        self.resize(machine, self.disk(machine).used_bytes() + bytes);
    }

    fn free_bytes(&self, machine: usize) -> u64 {
        let host = &self.script.world.hosts[machine];
        if host.space.is_contested { 0 } else { self.capacities[machine].saturating_sub(host.disk.used_bytes()) }
    }

    fn conditions(&self, machine: usize) -> Conditions {
        self.script.world.hosts[machine].conditions(&self.script.world.core).unwrap_or_default()
    }

    fn is_quorum(&self, counts: impl Fn(usize) -> bool) -> bool {
        2 * (0..self.voters).filter(|voter| counts(*voter)).count() > self.voters
    }

    /// Picks the replica, one machine, all of them, or any number.
    fn some_machines(&mut self) -> Vec<usize> {
        if self.machines > self.voters && self.rng.chance(250) {
            return vec![self.voters];
        }
        let mut machines: Vec<usize> = (0..self.machines).collect();
        self.rng.shuffle(&mut machines);
        let any = 1 + self.rng.index(self.machines);
        machines.truncate(self.rng.pick(&[1, any, self.machines]));
        machines
    }

    /// Describes each member and its volume for a violation message.
    fn describe(&self) -> String {
        let lines = self.script.world.hosts.iter().map(|host| {
            let codes: Vec<&str> = self.conditions(host.index).iter().map(|it| it.code()).collect();
            let (used, capacity) = (host.disk.used_bytes(), self.capacities[host.index]);
            let dirs = ["wal", "log", "checkpoint"].map(|dir| (dir, directory_bytes(&host.disk, dir)));
            format!("    {}; {:?}, {used} of {capacity} bytes, {dirs:?}; {codes:?}", host.describe(), self.file_system)
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn directory_bytes(disk: &MemoryVfs, name: &str) -> u64 {
    let dir = Path::new(DATA_DIR).join("member").join(name);
    disk.list(&dir).unwrap_or_default().iter().filter_map(|file| disk.open(&dir.join(file)).ok()?.len().ok()).sum()
}
