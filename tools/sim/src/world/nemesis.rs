//! Injects faults. Each seed has its own mix of kinds, durations and gaps, and most faults overlap.
//!
//! The schedule is drawn before the run, but each fault picks its target when it begins. Every fault can be undone. At
//! the end, all are undone and stopped members restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cetera_storage::vfs::Vfs as _;
use cetera_storage::vfs::memory::{Fault as DiskFault, FaultError, MemoryVfs, Op};
use cetera_storage::wal::Wal;

use super::World;
use crate::allowances;
use crate::core::{Core, SimEvent};
use crate::host::{DATA_DIR, Host, Role, STALLED_US, Slowdown};
use crate::network::LinkFaults;
use crate::plan::{FaultKind, Options, Plan, Report};
use crate::rng::{SimRng, Stream};
use crate::trace::Kind;

/// The minimum number of faults in a run.
pub(crate) const FAULTS_MIN: u64 = 5;
/// The minimum number of faults that begin while another is active.
pub(crate) const OVERLAPS_MIN: u64 = 2;
/// The earliest time of the first fault.
const FIRST_US: u64 = 1_500_000;
/// The minimum fault-free time at the end of a run.
const CALM_US: u64 = 10_000_000;
/// A run that has too few faults by this time gets additional kinds.
const MORE_US: u64 = 150_000_000;
/// The share of slow and stalled disks whose machines also lose power.
const POWER_LOSS_PER_MILLE: u64 = 400;

/// The action that ends a fault.
enum Undo {
    Nothing,
    Start(Vec<usize>),
    Resume(usize),
    Links(Vec<(usize, usize, LinkFaults)>),
    Pace(usize),
    Disk(usize),
    Space(usize),
    PowerLossAtOp(usize, MemoryVfs),
}

struct Fault {
    kind: FaultKind,
    begins_us: u64,
    lasts_us: u64,
    /// The machines of a power loss that accompanies a slow disk. Other faults pick their own targets.
    targets: Vec<usize>,
    /// Set while the fault is active.
    undo: Option<Undo>,
}

pub(crate) struct Nemesis {
    rng: SimRng,
    kinds: Vec<FaultKind>,
    /// Kinds to add if the seed's own cannot overlap: for example, a dead member cannot be killed again.
    more: Vec<FaultKind>,
    faults: Vec<Fault>,
    longest_us: u64,
    active: u64,
    /// Whether the run may have [`FaultKind::PowerLoss`].
    pub(crate) cuts_power: bool,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    pub(crate) overlaps: u64,
    pub(crate) ends_us: u64,
}

impl Nemesis {
    pub(crate) fn new(plan: &Plan, options: &Options) -> Self {
        let mut rng = SimRng::new(plan.seed, Stream::Nemesis);
        let moves = options.machines > options.members;
        let fits = |kind: &FaultKind| kind.fits(options.machines) && !(moves && *kind == FaultKind::BitRot);
        let mut possible: Vec<FaultKind> = FaultKind::ALL.iter().copied().filter(fits).collect();
        if plan.disks {
            possible = vec![FaultKind::SlowDisk, FaultKind::SlowDisk, FaultKind::StalledDisk, FaultKind::ColdCache];
            possible.extend(rng.chance(500).then_some(FaultKind::PowerLoss));
        }
        let share = rng.pick(&[150, 300, 500, 800]);
        let mut kinds: Vec<FaultKind> = possible.iter().copied().filter(|_| rng.chance(share)).collect();
        while kinds.len() < 3 {
            kinds.push(rng.pick(&possible));
        }
        // Filter only now, so that `--without` does not change the random draws.
        kinds.retain(|kind| !plan.without.contains(kind));
        let more: Vec<FaultKind> = possible.into_iter().filter(|kind| !plan.without.contains(kind)).collect();
        let cuts_power = more.contains(&FaultKind::PowerLoss);
        // Progress can be checked only if faults and the gaps between them outlast its bounds.
        let (longest_us, gap_us) = match plan.disks {
            true => (rng.pick(&[15_000_000, 60_000_000]), rng.pick(&[4_000_000, 8_000_000])),
            false => {
                (rng.pick(&[500_000, 2_000_000, 6_000_000, 15_000_000]), rng.pick(&[800_000, 2_000_000, 4_000_000]))
            }
        };
        let ends_us = plan.seconds * 1_000_000 - CALM_US;
        let mut nemesis = Self {
            rng,
            kinds,
            more,
            faults: Vec::new(),
            longest_us,
            active: 0,
            cuts_power,
            counts: BTreeMap::new(),
            overlaps: 0,
            ends_us,
        };
        let mut at_us = FIRST_US + options.election_ms * 2_000;
        while at_us < ends_us {
            nemesis.add(at_us);
            at_us += nemesis.rng.within(gap_us / 10, 2 * gap_us);
        }
        nemesis
    }

    fn add(&mut self, begins_us: u64) {
        // Always draw, so that omitting kinds does not shift later draws.
        let kind = self.rng.bits();
        let lasts_us = self.rng.skewed(100_000, self.longest_us);
        if !self.kinds.is_empty() {
            let kind = self.kinds[(kind % self.kinds.len() as u64) as usize];
            self.faults.push(Fault { kind, begins_us, lasts_us, targets: Vec::new(), undo: None });
        }
    }

    /// Often schedules a power loss on machines whose disks are slow for the next `slow_us`: either just before the
    /// disks recover, or earlier, so that the members restart on them.
    fn add_power_loss(&mut self, targets: &[usize], slow_us: u64, core: &mut Core) {
        let rng = &mut self.rng;
        let after_us = if rng.chance(500) { slow_us.saturating_sub(1) } else { rng.below(slow_us) };
        let (begins_us, lasts_us) = (core.now_us + after_us, rng.skewed(100_000, 3_000_000));
        if rng.chance(POWER_LOSS_PER_MILLE) && self.cuts_power {
            core.at(begins_us, SimEvent::FaultBegins { fault: self.faults.len() });
            let (kind, targets) = (FaultKind::PowerLoss, targets.to_vec());
            self.faults.push(Fault { kind, begins_us, lasts_us, targets, undo: None });
        }
    }

    /// Whether the run has had enough faults and overlaps.
    pub(crate) fn is_enough(&self) -> bool {
        // If all kinds are omitted, there is nothing to wait for.
        let count: u64 = self.counts.values().sum();
        self.kinds.is_empty() || (count >= FAULTS_MIN && self.overlaps >= OVERLAPS_MIN)
    }

    pub(crate) fn schedule(&self, core: &mut Core) {
        for (at, fault) in self.faults.iter().enumerate() {
            core.at(fault.begins_us, SimEvent::FaultBegins { fault: at });
        }
    }

    /// Schedules two more overlapping faults.
    pub(crate) fn extend(&mut self, core: &mut Core) {
        self.ends_us = core.now_us + 4_000_000;
        if core.now_us > MORE_US && !self.kinds.is_empty() {
            self.kinds.append(&mut self.more);
        }
        for after_us in [100_000, 110_000] {
            let at = self.faults.len();
            self.add(core.now_us + after_us);
            if self.faults.len() > at {
                core.after(after_us, SimEvent::FaultBegins { fault: at });
            }
        }
    }
}

/// Whether a run had some faults, but fewer than required.
pub(crate) fn is_short(report: &Report) -> bool {
    let count = report.fault_count();
    count > 0 && (count < FAULTS_MIN || report.overlaps < OVERLAPS_MIN)
}

impl World {
    pub(crate) fn fault_begins(&mut self, at: usize) {
        if !self.core.faults_on {
            return;
        }
        let kind = self.nemesis.faults[at].kind;
        let left_us = self.nemesis.ends_us.saturating_sub(self.core.now_us);
        let lasts_us = self.nemesis.faults[at].lasts_us.min(left_us);
        let targets = std::mem::take(&mut self.nemesis.faults[at].targets);
        let Some((undo, what)) = self.inject(kind, lasts_us, targets) else { return };
        self.core.trace.note(self.core.now_us, Kind::Fault, at as u64, kind as u64, 1);
        self.core.trace.say(self.core.now_us, "FAULT", || format!("#{at} {} begins: {what}", kind.name()));
        self.core.checks.allowances.injected(allowances::Fault::Random(kind));
        *self.nemesis.counts.entry(kind.name()).or_default() += 1;
        self.nemesis.overlaps += u64::from(self.nemesis.active > 0);
        self.nemesis.active += 1;
        self.nemesis.faults[at].undo = Some(undo);
        self.core.after(lasts_us, SimEvent::FaultEnds { fault: at });
    }

    pub(crate) fn fault_ends(&mut self, at: usize) {
        let Some(undo) = self.nemesis.faults[at].undo.take() else { return };
        let kind = self.nemesis.faults[at].kind;
        self.core.trace.note(self.core.now_us, Kind::Fault, at as u64, kind as u64, 0);
        self.core.trace.say(self.core.now_us, "FAULT", || format!("#{at} {} ends", kind.name()));
        self.nemesis.active -= 1;
        let World { core, hosts, .. } = self;
        match undo {
            Undo::Nothing => {}
            Undo::Start(members) => {
                for member in members {
                    hosts[member].start_blockers -= 1;
                    let (low, high) = core.options.start_us;
                    let after_us = core.rng.skewed(low, high);
                    core.after(after_us, SimEvent::Start { host: member });
                }
            }
            Undo::Resume(member) => hosts[member].resume(core),
            Undo::Links(links) => {
                for (from, to, faults) in links {
                    let link = core.network.link(from, to);
                    link.blocked -= faults.blocked;
                    link.loss -= faults.loss;
                    link.duplicate -= faults.duplicate;
                    link.jitter_us -= faults.jitter_us;
                    link.delay_us -= faults.delay_us;
                }
            }
            Undo::Pace(member) => hosts[member].clock.set_drift(core.now_us, 0),
            Undo::Disk(member) => {
                let host = &mut hosts[member];
                host.end_disk_fault();
                if host.disk_faults == 0 {
                    host.disk.clear_faults();
                }
                if host.log_has_failed() {
                    host.kill(core);
                    host.start_later(core);
                }
            }
            Undo::Space(member) => hosts[member].free_disk(),
            Undo::PowerLossAtOp(member, disk) => {
                // If the disk is unchanged, it never reached the chosen operation.
                let host = &mut hosts[member];
                if host.disk.is_same(&disk) && host.is_alive() {
                    host.lose_power(core, true);
                }
            }
        }
    }

    /// Ends all faults and starts every member that is down.
    pub(crate) fn heal(&mut self) {
        self.core.faults_on = false;
        self.core.trace.say(self.core.now_us, "FAULT", || "all faults end".to_owned());
        for at in 0..self.nemesis.faults.len() {
            self.fault_ends(at);
        }
        let World { core, hosts, .. } = self;
        for host in hosts {
            host.crash_next_start = None;
            // Cancel a power loss that is still pending from a start.
            host.disk.crash_after(u64::MAX);
            host.heal_disk(core);
            if host.log_has_failed() {
                host.kill(core);
            }
            core.after(0, SimEvent::Start { host: host.index });
        }
    }

    /// Injects a fault, unless it has no valid target.
    fn inject(&mut self, kind: FaultKind, lasts_us: u64, targets: Vec<usize>) -> Option<(Undo, String)> {
        use FaultKind::*;
        let clients = self.clients();
        let World { core, hosts, nemesis, .. } = self;
        let rng = &mut nemesis.rng;
        match kind {
            PowerLoss if !targets.is_empty() => {
                let members: Vec<usize> = targets.into_iter().filter(|at| hosts[*at].is_alive()).collect();
                members.iter().for_each(|member| down(&mut hosts[*member], true, core));
                let what = names(&members);
                (!members.is_empty()).then_some((Undo::Start(members), what))
            }
            Kill | PowerLoss => {
                let member = pick(hosts, rng, |host| host.is_alive())?;
                if rng.chance(300) && nemesis.kinds.contains(&PowerLossAtOp) {
                    hosts[member].crash_next_start = Some(rng.skewed(0, 100));
                }
                down(&mut hosts[member], kind == PowerLoss, core);
                Some((Undo::Start(vec![member]), format!("m{member}")))
            }
            Blackout => {
                let members: Vec<usize> = (0..hosts.len()).filter(|at| hosts[*at].role != Role::Unused).collect();
                members.iter().for_each(|member| down(&mut hosts[*member], true, core));
                Some((Undo::Start(members), "all members".to_owned()))
            }
            PowerLossAtOp => {
                let member = pick(hosts, rng, |host| host.is_alive())?;
                let ops = rng.skewed(0, 400);
                let disk = &hosts[member].disk;
                disk.crash_after(disk.ops() + ops);
                if rng.chance(400) {
                    hosts[member].crash_next_start = Some(rng.skewed(0, 100));
                }
                Some((
                    Undo::PowerLossAtOp(member, hosts[member].disk.clone()),
                    format!("m{member} after {ops} disk operations"),
                ))
            }
            Pause => {
                let member = pick(hosts, rng, |host| host.is_alive() && !host.is_paused())?;
                hosts[member].pause();
                Some((Undo::Resume(member), format!("m{member}")))
            }
            Split | Isolate | OneWay | Loss | Delay | Reorder | Duplicate => {
                let links = links(kind, hosts.len(), rng);
                for (from, to, faults) in &links {
                    let link = core.network.link(*from, *to);
                    link.blocked += faults.blocked;
                    link.loss += faults.loss;
                    link.duplicate += faults.duplicate;
                    link.jitter_us += faults.jitter_us;
                    link.delay_us += faults.delay_us;
                }
                let what = links.iter().map(|(from, to, _)| format!("m{from}->m{to}")).collect::<Vec<_>>().join(" ");
                let what = format!("{what} {:?}", links.first()?.2);
                Some((Undo::Links(links), what))
            }
            ClockPace => {
                let member = rng.index(hosts.len());
                let ppm = rng.within(0, 2 * PPM_MAX) as i64 - PPM_MAX as i64;
                hosts[member].clock.set_drift(core.now_us, ppm);
                Some((Undo::Pace(member), format!("m{member} drifts by {ppm} ppm")))
            }
            ClockJump => {
                let member = rng.index(hosts.len());
                let by_us = rng.skewed(10_000, JUMP_US_MAX);
                hosts[member].clock.jump(core.now_us, by_us);
                core.jumped_us[member] += by_us;
                if let Some(backup) = &mut core.backup {
                    backup.clocks.jump(member, (by_us / 1_000) as i64, core.now_us);
                }
                Some((Undo::Nothing, format!("m{member} by {by_us} us")))
            }
            SlowDisk | StalledDisk => {
                let members = subset(hosts, rng)?;
                let latency_us = if kind == SlowDisk { latency(&core.options, rng) } else { (STALLED_US, STALLED_US) };
                let slowdown = Slowdown { latency_us, until_us: core.now_us + lasts_us };
                members.iter().for_each(|member| hosts[*member].slow_down(slowdown, core.now_us));
                nemesis.add_power_loss(&members, lasts_us, core);
                Some((Undo::Nothing, format!("{}: {slowdown:?}", names(&members))))
            }
            ColdCache => {
                let members = subset(hosts, rng)?;
                // A file system may never report a page as cached.
                let forget = if lasts_us.is_multiple_of(3) {
                    core.checks.allowances.injected(allowances::Fault::HiddenCache);
                    MemoryVfs::hide_cache
                } else {
                    MemoryVfs::evict
                };
                members.iter().for_each(|member| forget(&hosts[*member].disk));
                Some((Undo::Nothing, names(&members)))
            }
            DiskError => {
                let member = rng.index(hosts.len());
                let fault = disk_fault(rng);
                let what = format!("m{member}: {fault:?}");
                hosts[member].begin_disk_fault();
                hosts[member].disk.fail(fault);
                Some((Undo::Disk(member), what))
            }
            FullDisk => {
                let member = rng.index(hosts.len());
                let room = rng.skewed(0, 200_000);
                hosts[member].fill_disk(room);
                Some((Undo::Space(member), format!("m{member}: {room} bytes are left")))
            }
            DiskLost => {
                let member = pick(hosts, rng, |host| host.role != Role::Unused && host.stop_reason.is_none())?;
                if !self.may_lose(member) {
                    return None;
                }
                let World { core, hosts, .. } = self;
                down(&mut hosts[member], true, core);
                hosts[member].wipe_disk(core);
                Some((Undo::Start(vec![member]), format!("m{member}")))
            }
            BitRot => {
                // With membership changes, it is not certain that a quorum would remain.
                if core.options.machines > core.options.members {
                    return None;
                }
                let member = pick(hosts, rng, |host| host.stop_reason.is_none())?;
                if !self.may_lose(member) {
                    return None;
                }
                let World { core, hosts, nemesis, .. } = self;
                let rng = &mut nemesis.rng;
                down(&mut hosts[member], rng.chance(500), core);
                core.checks.corrupted[member] = true;
                let what = corrupt_byte(&hosts[member].disk, rng);
                Some((Undo::Start(vec![member]), format!("m{member}: {}", what.unwrap_or_default())))
            }
            ConnectionsBreak => {
                let member = rng.index(hosts.len());
                for conn in core.connections.open_to(member) {
                    let after_us = rng.skewed(0, 100_000);
                    core.break_connection(conn, after_us);
                }
                Some((Undo::Nothing, format!("m{member}")))
            }
            ConnectionsStall => {
                let member = rng.index(hosts.len());
                core.network.stall_member(member, core.now_us + lasts_us);
                Some((Undo::Nothing, format!("m{member}")))
            }
            SlowClient => {
                let client = rng.index(clients.max(1));
                core.network.stall_client(client, core.now_us + lasts_us);
                Some((Undo::Nothing, format!("client {client}")))
            }
        }
    }
}

/// The largest clock drift, in microseconds per second.
pub(crate) const PPM_MAX: u64 = 20_000;
const JUMP_US_MAX: u64 = 3_000_000;

fn pick(hosts: &[Host], rng: &mut SimRng, fits: impl Fn(&Host) -> bool) -> Option<usize> {
    let fitting: Vec<usize> = hosts.iter().filter(|host| fits(host)).map(|host| host.index).collect();
    // Always draw, so that later draws do not shift.
    let random = rng.bits();
    (!fitting.is_empty()).then(|| fitting[(random % fitting.len() as u64) as usize])
}

/// Picks one member, a majority, all members or any number of them. The leader is among them more often than not.
fn subset(hosts: &[Host], rng: &mut SimRng) -> Option<Vec<usize>> {
    let mut members: Vec<usize> = (0..hosts.len()).filter(|at| hosts[*at].role != Role::Unused).collect();
    rng.shuffle(&mut members);
    if rng.chance(400) {
        members.sort_by_key(|at| !hosts[*at].leads());
    }
    let all = members.len();
    let any = 1 + rng.index(all);
    members.truncate(rng.pick(&[1, 1, 1, all / 2 + 1, all, any]));
    members.sort_unstable();
    (!members.is_empty()).then_some(members)
}

fn names(members: &[usize]) -> String {
    members.iter().map(|member| format!("m{member}")).collect::<Vec<_>>().join(" ")
}

/// Returns the latency range of a slow disk: erratic, or steady and near or above the election timeout.
fn latency(options: &Options, rng: &mut SimRng) -> (u64, u64) {
    if rng.chance(400) {
        return (0, options.sync_us.1 * rng.pick(&[5, 20, 100]));
    }
    let low_us = options.election_ms * rng.pick(&[500, 900, 1_200, 2_500, 5_000]);
    (low_us, low_us + low_us / 10)
}

fn down(host: &mut Host, power: bool, core: &mut Core) {
    host.start_blockers += 1;
    if power {
        host.lose_power(core, false);
    } else {
        host.kill(core);
    }
}

/// Returns the links that a network fault affects, and its effect.
fn links(kind: FaultKind, members: usize, rng: &mut SimRng) -> Vec<(usize, usize, LinkFaults)> {
    let all = (0..members).flat_map(|from| (0..members).map(move |to| (from, to))).filter(|(from, to)| from != to);
    let mut faults = LinkFaults::default();
    match kind {
        FaultKind::Loss => faults.loss = rng.within(10, 500),
        FaultKind::Delay => faults.delay_us = rng.skewed(1_000, 400_000),
        FaultKind::Reorder => faults.jitter_us = rng.skewed(1_000, 300_000),
        FaultKind::Duplicate => faults.duplicate = rng.within(50, 500),
        _ => faults.blocked = 1,
    }
    let one = rng.index(members);
    let side = rng.within(1, (1 << members) - 2);
    let everywhere = rng.chance(500);
    let mut chosen: Vec<(usize, usize, LinkFaults)> = all
        .filter(|(from, to)| match kind {
            FaultKind::Split => (side >> from ^ side >> to) & 1 == 1,
            FaultKind::Isolate => *from == one || *to == one,
            FaultKind::OneWay => rng.chance(300),
            _ => rng.chance(500) || everywhere,
        })
        .map(|(from, to)| (from, to, faults))
        .collect();
    if chosen.is_empty() {
        chosen.push((one, (one + 1) % members, faults));
    }
    chosen
}

fn disk_fault(rng: &mut SimRng) -> DiskFault {
    use Op::{Allocate, Create, Open, Read, Remove, Rename, SetLen, Sync, SyncDir, Write};
    let on = rng.pick(&[Sync, Sync, Sync, Write, Write, Read, Create, Rename, SyncDir, Remove, Open, SetLen, Allocate]);
    let part = rng.pick(&["", "/wal/", "/log/", "/checkpoint/"]);
    let after = rng.skewed(0, 60);
    let fault =
        if rng.chance(500) { DiskFault::once(on, FaultError::Eio) } else { DiskFault::always(on, FaultError::Eio) };
    fault.after(after).path(part)
}

/// Corrupts one byte and describes its location. Spares a last write that the member had no time to seal, in which
/// corruption is indistinguishable from a torn write.
pub(crate) fn corrupt_byte(disk: &MemoryVfs, rng: &mut SimRng) -> Option<String> {
    let mut files = Vec::new();
    for dir in ["wal", "log", "checkpoint"] {
        let dir = Path::new(DATA_DIR).join("member").join(dir);
        let mut names: Vec<PathBuf> =
            disk.list(&dir).unwrap_or_default().into_iter().map(|name| dir.join(name)).collect();
        if dir.ends_with("wal") {
            names.retain(|path| path.extension().is_some_and(|end| end == "wal"));
        }
        files.extend(names);
    }
    let file = files.get(rng.index(files.len().max(1)))?;
    let len = disk.open(file).and_then(|file| file.len()).unwrap_or_default();
    let mut offset = if rng.chance(300) { rng.below(len.min(256)) } else { rng.below(len) };
    if let Ok(sequence) = u64::from_str_radix(file.file_stem()?.to_str()?, 16) {
        let unsealed = Wal::unsealed(disk, file.parent()?).ok()?;
        if sequence == unsealed.start.0 && rng.chance(500) {
            // Aim at the last sealed write, or at its seal.
            offset = (unsealed.start.1 + 64).min(len).saturating_sub(1 + rng.below(256));
        }
        if unsealed.contains(&(sequence, offset)) {
            return None;
        }
    }
    let mask = 1 << rng.below(8);
    disk.flip(file, offset, mask);
    Some(format!("{} at {offset}, bits {mask:02x}", file.display()))
}
