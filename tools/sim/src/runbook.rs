//! Runs a random sequence of operator actions on real members, and compares every member with a model after each one.
//!
//! A valid procedure ([`procedures`]) must end with the model's keys, leases and users on every member, and without a
//! repair. A mistake ([`mistakes`]) splits the machines into sides with different histories: a side with a quorum must
//! keep serving, the others must report the conflict, and no side may lose data. The operator then recovers and
//! continues. With a backup, there are more actions ([`archive`], [`migration`]), and restores are checked after each.
//! Members that manage themselves have their own actions ([`auto`]).

mod archive;
mod auto;
mod data;
mod machines;
mod members;
mod migration;
mod mistakes;
mod model;
mod procedures;
mod verify;

use cetera_node::limits;

use self::model::Model;
use crate::plan::{Options, Plan};
use crate::rng::{SimRng, Stream};
use crate::scenario::{Script, ScriptError};
use crate::world::World;

/// Enough for five members and their replacements.
const MACHINES: usize = 7;
/// Cluster sizes that the operator aims for.
const SIZES: [usize; 5] = [1, 3, 3, 3, 5];
/// Fewest and most actions in a run, besides the writes and faults between them.
const ACTIONS: (u64, u64) = (3, 6);
/// The polling interval of the operator's waits.
const POLL_US: u64 = 5_000;
/// Long enough for members to exchange and compare their state reports.
const COMPARISON_US: u64 = 2 * limits::REPORT_EVERY_MS * 1_000 + 500_000;
/// A checkpoint interval that no run reaches.
const NO_CHECKPOINTS: u64 = 64 << 20;
/// With the `plants` feature, one seed in this many begins with a cluster that an older release has damaged.
const SEEDS_PER_DAMAGED_UPGRADE: u64 = 7;

/// The outcome of an action. The error describes the expectation that failed.
type Step<T = ()> = Result<T, ScriptError>;

/// An operator action, which starts and ends with a healthy cluster.
type Action = fn(&mut Runbook) -> Step;

/// Every action with its name and weight.
const MENU: [(&str, u64, Action); 15] = [
    ("save-snapshot", 2, Runbook::save_snapshot),
    ("restore-all", 3, Runbook::restore_all),
    ("restore-rolling", 3, Runbook::restore_rolling),
    ("restore-one-and-grow", 3, Runbook::restore_one_and_grow),
    ("resize", 2, Runbook::resize),
    ("replace-one", 2, Runbook::replace_one),
    ("replace-all", 2, Runbook::replace_all),
    ("force-new-cluster", 2, Runbook::force_new_cluster),
    ("cold-restore", 1, Runbook::cold_restore),
    ("upgrade", 2, Runbook::upgrade),
    ("mistake-restore-some", 3, Runbook::restore_some),
    ("mistake-mix-snapshots", 2, Runbook::mix_snapshots),
    ("mistake-wipe", 3, Runbook::wipe_some),
    ("mistake-force", 2, Runbook::force_beside_others),
    ("mistake-roll-back", 4, Runbook::roll_back_some),
];

/// The further actions of a run with a backup.
const BACKUP_MENU: [(&str, u64, Action); 8] = [
    ("restore-archive", 5, Runbook::restore_archive),
    ("force-stale", 5, Runbook::force_stale),
    ("cold-restore", 5, Runbook::cold_restore),
    ("pass-days", 4, Runbook::pass_days),
    ("fill-store", 3, Runbook::fill_store),
    ("second-foreign", 3, Runbook::second_foreign),
    ("second-restored", 4, Runbook::second_restored),
    ("second-clone", 6, Runbook::second_clone),
];
/// The share of runs with a backup that begin with a migration.
const MIGRATES_PER_MILLE: u64 = 250;

/// The members of one history, and the data that they must hold.
#[derive(Clone, Debug, Default)]
struct Cluster {
    machines: Vec<usize>,
    /// IDs in the member list whose machines are lost or belong to another history.
    absent: Vec<u64>,
    model: Model,
}

impl Cluster {
    fn has_quorum(&self) -> bool {
        self.machines.len() > self.absent.len()
    }
}

/// A snapshot file and its expected contents.
#[derive(Clone)]
struct Snapshot {
    file: bytes::Bytes,
    model: Model,
}

/// The operator and the world in which it acts.
pub(crate) struct Runbook {
    plan: Plan,
    script: Script,
    rng: SimRng,
    /// The cluster that the operator works on.
    cluster: Cluster,
    snapshots: Vec<Snapshot>,
    /// When a request last ended with an unknown outcome.
    retried_us: Option<u64>,
}

impl Runbook {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut rng = SimRng::new(plan.seed, Stream::Runbook);
        let drawn = Options::draw(plan);
        let options = Options {
            machines: MACHINES,
            tick_ms: 100,
            election_ms: rng.pick(if plan.auto { &[500, 500, 500, 1_000] } else { &[500, 1_000] }),
            checkpoint_log_bytes: rng.pick(&[1 << 10, 8 << 10, NO_CHECKPOINTS, NO_CHECKPOINTS]),
            job_us: rng.pick(&[(100, 5_000), (1_000, 200_000)]),
            frontends: 1,
            pre_vote: drawn.pre_vote || plan.auto,
            token_ttl_ms: Some(300_000),
            ..drawn
        };
        // The runbook assigns the initial members itself.
        let mut script = Script::new(World::with(&Plan { members: 0, ..plan.clone() }, options));
        script.poll_us = POLL_US;
        script.world.core.checks.forbids_repairs = true;
        Self { plan: plan.clone(), script, rng, cluster: Cluster::default(), snapshots: Vec::new(), retried_us: None }
    }

    pub(crate) fn into_world(self) -> World {
        self.script.world
    }

    /// Runs the seed's actions until one fails.
    pub(crate) fn run_actions(&mut self) -> Step {
        if self.plan.auto {
            return self.run_auto();
        }
        let has_backup = self.plan.backup;
        let migrates = has_backup && self.rng.chance(MIGRATES_PER_MILLE);
        if migrates {
            self.backup().runs_etcd = true;
        }
        self.act("bootstrap", Self::bootstrap)?;
        if migrates {
            self.act("migrate", Self::migrate)?;
        }
        if cfg!(feature = "plants") && !has_backup && self.plan.seed.is_multiple_of(SEEDS_PER_DAMAGED_UPGRADE) {
            self.act("upgrade-damaged", Self::upgrade_damaged)?;
        }
        let menu = MENU.iter().chain(BACKUP_MENU.iter().filter(|_| has_backup));
        let menu: Vec<_> = menu.flat_map(|&(name, weight, action)| (0..weight).map(move |_| (name, action))).collect();
        for _ in 0..self.rng.within(ACTIONS.0, ACTIONS.1) {
            let (name, action) = self.rng.pick(&menu);
            let splits = ["mistake-", "second-", "cold-", "upgrade"].iter().any(|kind| name.starts_with(kind));
            if has_backup && splits {
                self.backup().stops_outdated = false;
            }
            self.act(name, action)?;
        }
        self.act("final-restart", Self::finish)?;
        if self.plan.replicas {
            self.act("lose-voters", Self::lose_voters)?;
        }
        Ok(())
    }

    fn act(&mut self, name: &'static str, action: Action) -> Step {
        self.note(name, self.cluster.machines.clone());
        let done = action(self).and_then(|()| self.verify()).and_then(|()| self.interlude());
        done.map_err(|ScriptError(what)| ScriptError(format!("{name}: {what}")))
    }

    /// Writes some data, and sometimes adds a fault that a healthy cluster must survive.
    fn interlude(&mut self) -> Step {
        if self.plan.backup {
            self.write_slowly()?;
            self.audit()?;
        } else {
            self.write_some()?;
        }
        let machine = self.any_member();
        match self.rng.below(12) {
            0 | 1 => self.restart(&[machine]),
            2 => self.restart(&self.cluster.machines.clone()),
            3 => {
                let leader = self.leader()?;
                self.restart(&[leader]);
            }
            4 | 5 => self.transfer_leadership(machine)?,
            6 => {
                self.note("power-loss-at-op", machine);
                let operations = self.rng.below(40);
                self.script.lose_power_after(machine, operations);
            }
            _ => {}
        }
        Ok(())
    }

    /// Gives the members time to compare their states, and restarts them all from their disks.
    fn finish(&mut self) -> Step {
        let waits_for_alert = self.rng.chance(30);
        self.script.wait_us(COMPARISON_US + if waits_for_alert { limits::UNVERIFIED_MS * 1_000 } else { 0 });
        self.verify()?;
        self.verify_no_alerts()?;
        if self.plan.backup {
            self.await_archive(&self.cluster.machines.clone())?;
            self.audit()?;
        }
        self.restart(&self.cluster.machines.clone());
        Ok(())
    }

    fn note(&mut self, name: &'static str, detail: impl std::fmt::Debug) {
        self.script.world.note("RUNBOOK", name, detail);
    }

    fn any_member(&mut self) -> usize {
        self.rng.pick(&self.cluster.machines)
    }

    /// `count` members of the cluster, in random order.
    fn some_members(&mut self, count: usize) -> Vec<usize> {
        let mut machines = self.cluster.machines.clone();
        self.rng.shuffle(&mut machines);
        machines.truncate(count);
        machines
    }
}
