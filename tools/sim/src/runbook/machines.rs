//! Operations on machines and data directories: start, stop, wipe, copy and restore.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use cetera_bolt::file::Database;
use cetera_bolt::import;
use cetera_bolt::schema::Tables;
use cetera_bolt::snapshot::check_sum;
use cetera_node::recovery::{self, Start};
use cetera_state::id;
use cetera_state::member::Member;
use cetera_storage::vfs::{Vfs, memory::MemoryVfs};

use super::model::Model;
use super::{Cluster, MACHINES, POLL_US, Runbook, Snapshot, Step};
use crate::backup::truth::Position;
use crate::checks::Mirror;
use crate::host::{DATA_DIR, Flags, Host, Role, start_of};
use crate::scenario::ScriptError;
use crate::world::World;
use crate::world::operator::peer_urls;

/// The default `--initial-cluster-token`.
pub(super) const TOKEN: &str = "etcd-cluster";
/// The time that a server allows for its final upload.
const FLUSH_US: u64 = 2_000_000;

/// A copy of a member's disk.
pub(super) struct Backup {
    pub(super) machine: usize,
    disk: MemoryVfs,
    mirror: Mirror,
    position: Position,
}

/// A copy of a disk, with the identity of the member on it.
pub(super) struct Volume {
    copy: Backup,
    id: u64,
    flags: Option<Flags>,
    history: usize,
}

/// The arguments that all members of a restored cluster share.
pub(super) struct Restore {
    snapshot: Snapshot,
    flags: Flags,
    bump: u64,
    /// The history's number in the checks.
    history: usize,
}

impl Restore {
    /// The cluster that these machines form once they are restored.
    pub(super) fn cluster(&self, machines: &[usize]) -> Cluster {
        let present: Vec<u64> = machines.iter().map(|machine| initial_member_id(&self.flags, *machine)).collect();
        let absent =
            self.flags.initial_members.iter().map(|member| member.id).filter(|id| !present.contains(id)).collect();
        let mut model: Model = self.snapshot.model.clone();
        if self.bump > 0 {
            model.revision += self.bump as i64;
            model.compacted = model.revision;
        }
        Cluster { machines: machines.to_vec(), absent, model }
    }

    /// Returns the snapshot's term.
    fn write(&self, disk: &MemoryVfs, start: &Start) -> Result<u64, Box<dyn Error>> {
        let file = &self.snapshot.file[..];
        if !check_sum(file)? {
            return Err("the snapshot has no checksum".into());
        }
        let database = Database::open(file)?;
        let tables = Tables::read(&database)?;
        let vfs: Arc<dyn Vfs> = Arc::new(disk.clone());
        let term = tables.meta.term;
        let start = &Start { previous_term: Some(term), ..start.clone() };
        recovery::create_restored(&vfs, Path::new(DATA_DIR), start, |log| {
            Ok(import::read(log, &database, tables, start.initial_members.clone(), self.bump)?)
        })
        .map(|()| term)
    }
}

/// Returns the flags that bootstrap a cluster on these machines.
pub(super) fn bootstrap_flags(machines: &[usize], token: &str) -> Flags {
    let member_on = |machine: &usize| {
        let peer_urls = peer_urls(*machine);
        Member { id: id::member_id(&peer_urls, token, None), peer_urls, ..Member::default() }
    };
    let mut initial_members: Vec<Member> = machines.iter().map(member_on).collect();
    initial_members.sort_by_key(|member| member.id);
    let ids: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
    Flags { initial_members, cluster_id: id::cluster_id(&ids) }
}

pub(super) fn initial_member_id(flags: &Flags, machine: usize) -> u64 {
    let member = flags.initial_members.iter().find(|member| member.peer_urls == peer_urls(machine));
    member.expect("the machine is an initial member").id
}

impl Runbook {
    pub(super) fn host(&mut self, machine: usize) -> &mut Host {
        &mut self.script.world.hosts[machine]
    }

    pub(super) fn flags(&mut self, machine: usize) -> Flags {
        self.host(machine).flags.clone().expect("the machine has a member")
    }

    /// Machines without a member, in random order.
    pub(super) fn free_machines(&mut self) -> Vec<usize> {
        let mut free: Vec<usize> = (0..MACHINES).filter(|machine| self.script.id(*machine) == 0).collect();
        self.rng.shuffle(&mut free);
        free
    }

    /// Kills the processes or cuts their power.
    pub(super) fn stop(&mut self, machines: &[usize]) {
        for &machine in machines {
            if self.rng.chance(500) {
                self.script.kill(machine);
            } else {
                self.script.lose_power(machine);
            }
        }
    }

    /// Like [`Runbook::stop`], but with a backup, the members sometimes make a final upload first.
    pub(super) fn shut_down(&mut self, machines: &[usize]) {
        if self.plan.backup && self.rng.chance(300) {
            let World { core, hosts, .. } = &mut self.script.world;
            machines.iter().for_each(|machine| hosts[*machine].begin_flush(core));
            let end_us = self.script.now_us() + FLUSH_US;
            while self.script.now_us() < end_us && machines.iter().any(|machine| self.host(*machine).is_flushing()) {
                self.script.wait_us(POLL_US);
            }
        }
        self.stop(machines);
    }

    /// Starts members in random order: simultaneously, in quick succession or several election timeouts apart. Some
    /// starts are interrupted by a power loss.
    pub(super) fn start(&mut self, machines: &[usize]) {
        let mut order = machines.to_vec();
        self.rng.shuffle(&mut order);
        let gap_us = self.rng.pick(&[0, 0, 20_000, 300_000, 4_000_000]);
        for machine in order {
            let delay_us = self.rng.skewed(0, gap_us);
            self.script.wait_us(delay_us);
            if self.rng.chance(60) {
                self.note("power-loss-at-start", machine);
                self.host(machine).crash_next_start = Some(self.rng.below(60));
            }
            self.script.start(machine);
        }
    }

    pub(super) fn restart(&mut self, machines: &[usize]) {
        self.note("restart", machines);
        self.shut_down(machines);
        self.start(machines);
    }

    /// Stops the members and frees their machines.
    pub(super) fn release(&mut self, machines: &[usize]) {
        self.stop(machines);
        let World { core, hosts, .. } = &mut self.script.world;
        for &machine in machines {
            hosts[machine].vacate(core);
            core.ids[machine] = 0;
            core.checks.assign(machine, 0);
        }
    }

    /// Replaces whatever is on a machine with a member that has an empty disk. Does not start it.
    pub(super) fn install(&mut self, machine: usize, id: u64, flags: Flags, history: usize) {
        self.release(&[machine]);
        let World { core, hosts, .. } = &mut self.script.world;
        hosts[machine].role = if flags.initial_members.is_empty() { Role::Joiner } else { Role::Initial };
        hosts[machine].flags = Some(flags);
        core.ids[machine] = id;
        core.checks.enter(machine, id, history, Mirror::default());
    }

    /// Chooses the arguments for restoring a snapshot as a cluster on these machines.
    pub(super) fn plan_restore(&mut self, snapshot: Snapshot, machines: &[usize], token: &str) -> Restore {
        let bump = if self.rng.chance(100) { 1_000 } else { 0 };
        let history = self.script.world.core.checks.begin_history(machines.len() as u64);
        Restore { snapshot, flags: bootstrap_flags(machines, token), bump, history }
    }

    /// Stops the members on these machines and replaces their data directories, as `etcdutl snapshot restore` does.
    pub(super) fn restore(&mut self, restore: &Restore, machines: &[usize]) -> Step {
        let Model { revision, compacted, auth_enabled, .. } = restore.snapshot.model;
        let (initial_members, bump) = (restore.flags.initial_members.len(), restore.bump);
        let detail = format_args!(
            "{machines:?} of {initial_members}: revision {revision}+{bump}, compacted {compacted}, auth {auth_enabled}"
        );
        self.note("restore", detail);
        machines.iter().try_for_each(|&machine| self.restore_as(restore, machine, machine))
    }

    /// Restores the member that has the URL of machine `name`.
    pub(super) fn restore_as(&mut self, restore: &Restore, machine: usize, name: usize) -> Step {
        let id = initial_member_id(&restore.flags, name);
        self.install(machine, id, restore.flags.clone(), restore.history);
        let Flags { initial_members, cluster_id } = restore.flags.clone();
        let start = start_of(&self.script.world.core.options, Role::Joiner, id, self.rng.bits(), 0);
        let written = restore.write(&self.host(machine).disk, &Start { initial_members, cluster_id, ..start });
        let term = written.map_err(|error| ScriptError(format!("the restore on m{machine} failed: {error}")))?;
        self.script.world.core.checks.continue_after_term(machine, term);
        Ok(())
    }

    /// Copies the disks of these machines, as a block device snapshot does.
    pub(super) fn back_up(&mut self, machines: &[usize]) -> Vec<Backup> {
        let copy = |&machine: &usize| Backup {
            machine,
            disk: self.script.world.hosts[machine].disk.crash(self.rng.bits()),
            mirror: self.script.world.core.checks.mirror(machine).clone(),
            position: self.position(machine),
        };
        machines.iter().map(copy).collect()
    }

    pub(super) fn copy_volumes(&mut self, machines: &[usize]) -> Vec<Volume> {
        let volume = |copy: Backup, this: &Self| Volume {
            id: this.script.id(copy.machine),
            flags: this.script.world.hosts[copy.machine].flags.clone(),
            history: this.script.world.core.checks.history_of(copy.machine),
            copy,
        };
        self.back_up(machines).into_iter().map(|copy| volume(copy, self)).collect()
    }

    /// Stops the members, and gives their machines these volumes.
    pub(super) fn mount(&mut self, volumes: Vec<Volume>) {
        for Volume { copy: Backup { machine, disk, mirror, .. }, id, flags, history } in volumes {
            self.note("mount", machine);
            self.stop(&[machine]);
            let World { core, hosts, .. } = &mut self.script.world;
            (hosts[machine].disk, hosts[machine].flags, core.ids[machine]) = (disk, flags, id);
            core.checks.enter(machine, id, history, mirror);
        }
        // Messages in flight die with their connections.
        self.script.wait_us(100_000);
    }

    /// Returns the last applied entry that is certainly on a machine's disk, if the run has a backup.
    fn position(&self, machine: usize) -> Position {
        let core = &self.script.world.core;
        let applied = core.backup.as_ref().and_then(|backup| backup.truth.positions.get(&machine).copied());
        applied.map_or_else(Position::default, |it| Position {
            index: it.index.min(core.checks.durable_index(machine)),
            ..it
        })
    }

    /// Moves a stopped member to a history that continues from its data directory.
    fn branch(&mut self, machine: usize, history: usize, mirror: Mirror, from: Position) {
        let (id, is_forced) = (self.script.id(machine), self.host(machine).force_new_cluster);
        let core = &mut self.script.world.core;
        core.checks.enter(machine, id, history, mirror);
        if let Some(backup) = &mut core.backup {
            backup.truth.branch(history, from, is_forced, backup.clocks.true_ms(core.now_us));
        }
    }

    /// Stops the members and puts the copies back. They continue in `history`.
    pub(super) fn roll_back(&mut self, backups: Vec<Backup>, history: usize) {
        for Backup { machine, disk, mirror, position } in backups {
            self.note("roll-back", machine);
            self.stop(&[machine]);
            self.host(machine).disk = disk;
            self.branch(machine, history, mirror, position);
        }
    }

    /// Restarts a member with `--force-new-cluster`.
    pub(super) fn force(&mut self, machine: usize) {
        self.note("force", machine);
        self.stop(&[machine]);
        let checks = &mut self.script.world.core.checks;
        let (history, mirror) = (checks.begin_history(checks.last_index(machine)), checks.mirror(machine).clone());
        let term = checks.last_term(machine);
        self.host(machine).force_new_cluster = true;
        self.branch(machine, history, mirror, self.position(machine));
        self.script.world.core.checks.continue_after_term(machine, term);
        self.start(&[machine]);
    }

    /// Makes the directory of a stopped member look as if a release without history files had written it.
    pub(super) fn remove_history_file(&mut self, machine: usize) -> Step {
        let (disk, dir) = (&self.host(machine).disk, Path::new(DATA_DIR).join("member"));
        let removed = disk.remove(&dir.join("history")).and_then(|()| disk.sync_dir(&dir));
        removed.map_err(|error| ScriptError(format!("the history file of m{machine} cannot be removed: {error}")))
    }
}
