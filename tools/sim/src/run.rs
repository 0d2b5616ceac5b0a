//! Drives one run through its phases.
//!
//! 1. Clients work under faults until the plan's duration, operations and faults are reached. With only disk
//!    faults, the cluster must also make progress.
//! 2. All faults end. Every live member must serve a write and a linearizable read within a time bound.
//! 3. Clients become idle, and all members reach the same applied index and state.
//! 4. Every member restarts, some after a power loss, and must recover its state.
//! 5. With a backup, the archive catches up, and restores match what the cluster had.
//! 6. The checkers validate the clients' history.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use cetera_check::history::{Outcome, WatchPayload};
use cetera_node::limits;
use cetera_node::standing::Patience;

use crate::actors::PAUSE_US_MAX;
use crate::allowances::Allowance;
use crate::client::Client;
use crate::core::SimEvent;
use crate::corruption;
use crate::plan::{Plan, Report};
use crate::probe::Probe;
use crate::progress::Progress;
use crate::rng::{SimRng, Stream};
use crate::world::{World, nemesis};

const POLL_US: u64 = 50_000;
/// After the faults, every live member must serve within this many election timeouts, plus `RECOVERY_US` for starts.
pub const RECOVERY_ELECTIONS: u64 = 12;
const RECOVERY_US: u64 = 2_000_000;
/// The minimum duration of the workload after the faults.
const CALM_US: u64 = 4_000_000;
/// A migration can be finalized within this time once the cluster has recovered.
const FINALIZE_US: u64 = 60_000_000;
/// Clients must become idle within this time.
const WIND_DOWN_US: u64 = 60_000_000;
/// Members must converge within this time, plus the duration of their background jobs.
const SETTLE_US: u64 = 30_000_000;
/// The jobs in a snapshot transfer: two create the snapshot, and one verifies it.
const SNAPSHOT_JOBS: u64 = 3;
/// The jobs that queued jobs may trigger: rewrites, and the checkpoints that release their files.
const FOLLOW_UP_JOBS: u64 = 16;
/// Events in flight reach their watchers within this time.
const DRAIN_US: u64 = 1_500_000;
/// The archive advances within this time after its store heals, including the archiver's backoff.
pub(crate) const ARCHIVE_US: u64 = 120_000_000;
/// A starting member needs at most this many responses to read the archive.
const RENEWALS_MAX: u64 = 9;
/// A run that exceeds this duration has failed.
const RUN_US_MAX: u64 = 1_200_000_000;

/// Creates the clients of a run.
pub type ClientFactory<'a> = &'a mut dyn FnMut(&Plan, &mut SimRng) -> Vec<Box<dyn Client>>;

/// Runs the plan with these clients.
pub fn run_with(plan: &Plan, make_clients: ClientFactory<'_>) -> Report {
    inject_bug(plan);
    let mut world = World::new(plan);
    let mut report = Report { seed: plan.seed, members: plan.members, ..Report::default() };
    if let Err(what) = catch_panic(|| run_and_check(plan, make_clients, &mut world, &mut report)) {
        world.core.checks.violated(format!("panic: {what}"));
    }
    finish(world, &mut report);
    if report.is_clean() && nemesis::is_short(&report) {
        report.violations.push("the run had too few faults".to_owned());
    }
    report
}

#[cfg(feature = "plants")]
pub(crate) fn inject_bug(plan: &Plan) {
    cetera_bugs::inject(plan.bug);
}

#[cfg(not(feature = "plants"))]
pub(crate) fn inject_bug(plan: &Plan) {
    assert!(plan.bug.is_none(), "this build has no injected bugs; enable the `plants` feature");
}

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
    static IN_RUN: RefCell<bool> = const { RefCell::new(false) };
}

/// Records panics inside a run for the report. Other panics are printed as usual.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if IN_RUN.with_borrow(|inside| *inside) {
                LAST_PANIC.set(info.to_string());
            } else {
                before(info);
            }
        }));
    });
    IN_RUN.set(true);
}

/// Runs `body`, and returns the message if it panics.
pub(crate) fn catch_panic<T>(body: impl FnOnce() -> T) -> Result<T, String> {
    install_panic_hook();
    let ended = panic::catch_unwind(AssertUnwindSafe(body));
    IN_RUN.set(false);
    ended.map_err(|_| LAST_PANIC.with_borrow_mut(std::mem::take))
}

/// Ends a scenario: waits for the members to settle, compares and restarts them, and checks the history. Returns the
/// violations.
pub(crate) fn settle_and_check(world: &mut World) -> Vec<String> {
    let settled = settle(world, SETTLE_US);
    if settled.is_some() {
        world.compare_stores();
    } else {
        let hosts: Vec<String> = world.hosts.iter().map(|host| host.describe()).collect();
        world.core.checks.violated(format!("liveness: the members do not settle: {}", hosts.join("; ")));
    }
    world.core.connections.finish(world.core.now_us, settled);
    if settled.is_some() {
        restart(world);
    }
    let history = std::mem::take(&mut world.core.connections.history);
    // A scenario is small and fixed, so an undecided check needs investigation.
    let undecided = world.check_history(&history).undecided;
    if undecided > 0 {
        world.core.checks.violated(format!("{undecided} history checks are undecided"));
    }
    std::mem::take(&mut world.core.checks.violations)
}

fn run_and_check(plan: &Plan, make_clients: ClientFactory<'_>, world: &mut World, report: &mut Report) {
    let clients = make_clients(plan, &mut SimRng::new(plan.seed, Stream::Clients));
    for client in clients.into_iter().take(plan.clients.unwrap_or(usize::MAX)) {
        world.join(client);
    }
    world.nemesis.schedule(&mut world.core);
    world.operator.schedule(&mut world.core);
    let settled = run_phases(plan, world, report);
    world.core.connections.finish(world.core.now_us, settled);
    if settled.is_some() {
        check_backup(world, heal_backup);
        restart(world);
        check_backup(world, |world| catch_up(world).and_then(|()| world.check_restores()));
        corruption::check(world);
    }
    let history = std::mem::take(&mut world.core.connections.history);
    let summary = world.check_history(&history);
    report.revisions = summary.revisions as u64;
    report.undecided = summary.undecided;
    world.core.connections.history = history;
}

/// Runs phases 1 to 3. Returns the final revision if the cluster settled.
fn run_phases(plan: &Plan, world: &mut World, report: &mut Report) -> Option<i64> {
    // 1. Faults.
    let mut progress = plan.checks_progress().then(|| Progress::new(world));
    let mut check_progress = |world: &mut World| {
        if let Some(progress) = &mut progress {
            let snapshot_us = jobs_us(world, SNAPSHOT_JOBS);
            progress.check(world, snapshot_us);
        }
    };
    let enough = until(world, RUN_US_MAX, |world| {
        check_progress(world);
        let now_us = world.core.now_us;
        if now_us < world.nemesis.ends_us {
            return false;
        }
        let operations = world.core.connections.history.calls.len() as u64;
        if world.nemesis.is_enough() && operations * 5 >= plan.operations * 4 {
            return true;
        }
        world.nemesis.extend(&mut world.core);
        false
    });
    if !enough {
        world.core.checks.violated("the run does not reach its minimum faults and operations".to_owned());
        return None;
    }
    // 2. Recovery.
    world.heal();
    let healed_us = world.core.now_us;
    world.nemesis.ends_us = healed_us;
    let reorganized = until(world, RUN_US_MAX / 20, |world| world.operator.is_idle());
    if !reorganized {
        world.core.checks.violated("liveness: a membership change does not complete".to_owned());
        return None;
    }
    let living = [world.voters(), world.replicas()].concat();
    let ids = world.core.ids.clone();
    let probes: Vec<(usize, usize)> =
        living.iter().map(|member| (*member, world.join(Box::new(Probe::new(*member))))).collect();
    let election_us = world.core.options.election_ms * 1_000;
    let snapshot_us = jobs_us(world, SNAPSHOT_JOBS);
    let mut deadline = Deadline::after(world, RECOVERY_ELECTIONS * election_us + RECOVERY_US + snapshot_us)
        .or(Allowance::SlowVotes, limits::VOTE_ELECTIONS_MAX * election_us)
        .or(Allowance::RepeatedSnapshots, 2 * snapshot_us)
        .or(Allowance::LastingAlarm, 2 * (PAUSE_US_MAX + 2 * limits::NOSPACE_CLEAR_DELAY_MS * 1_000))
        .or(Allowance::ArchiveReading, world.core.backup.as_ref().map_or(0, |backup| backup.reading_us()));
    let timeout_us = Patience::usual(world.core.options.election_ms, 1, true).archive_ms.unwrap_or(0) * 1_000;
    let store_has_failed = |world: &World| world.core.backup.as_ref().is_some_and(|it| it.faulty_until_us > healed_us);
    // Exempt members that found corruption at startup, that await a repair (which peers provide only when it delays
    // nothing else), or that were being removed.
    let serves = |world: &World, (member, probe): (usize, usize)| {
        world.hosts[member].stop_reason.is_some()
            || world.waits_for_state(member)
            || world.is_client_idle(probe)
            || !world.is_member(ids[member])
    };
    let all_serve = |world: &mut World| probes.iter().all(|probe| serves(world, *probe));
    let renewals = |world: &World| world.core.backup.as_ref().map_or(0, |backup| backup.renewals);
    let renewals_before = renewals(world);
    let (mut served, mut timeouts) = (deadline.wait(world, all_serve), 0);
    while !served && store_has_failed(world) && timeouts <= (renewals(world) - renewals_before).min(RENEWALS_MAX) {
        served = Deadline::after(world, 0).or(Allowance::ArchiveTimeout, timeout_us).wait(world, all_serve);
        timeouts += 1;
    }
    report.recovered_us = world.core.now_us - healed_us;
    // Leases do not expire while there is no leader.
    world.nemesis.ends_us = world.core.now_us;
    report.recovered_elections = report.recovered_us * 1_000 / election_us;
    if !served {
        let late: Vec<String> = probes
            .iter()
            .filter(|probe| !serves(world, **probe))
            .map(|(member, _)| format!("member {member}"))
            .collect();
        world.core.checks.violated(format!(
            "liveness: {} s after the last fault (election timeout {} ms) no write and linearizable read through {}",
            report.recovered_us as f64 / 1e6,
            world.core.options.election_ms,
            late.join(", ")
        ));
        return None;
    }
    let worked = until(world, RUN_US_MAX, |world| {
        // A lease that expired during a stall is revoked only now.
        check_progress(world);
        let now_us = world.core.now_us;
        now_us >= healed_us + CALM_US
            && now_us >= plan.seconds * 1_000_000
            && world.core.connections.history.calls.len() as u64 >= plan.operations
    });
    if !worked {
        world.core.checks.violated("the clients do not reach the minimum number of operations".to_owned());
        return None;
    }
    if !until(world, FINALIZE_US, |world| !world.is_migrating() && world.operator.is_idle()) {
        world.core.checks.violated("liveness: the migration cannot be finalized".to_owned());
        return None;
    }
    // 3. Wind down.
    world.wind_down();
    if !until(world, WIND_DOWN_US, |world| world.busy_client().is_none()) {
        let who = world.busy_client().unwrap_or_default().to_owned();
        world.core.checks.violated(format!("liveness: {who} does not become idle"));
        return None;
    }
    let at_most_us = DRAIN_US + SETTLE_US + jobs_us(world, FOLLOW_UP_JOBS);
    let drained = settle(world, at_most_us);
    if drained.is_none() {
        let applied: Vec<String> = world.hosts.iter().map(|host| format!("{:?}", host.applied())).collect();
        world
            .core
            .checks
            .violated(format!("liveness: the members or watchers do not settle; applied: {}", applied.join(", ")));
        return None;
    }
    world.compare_stores();
    drained
}

/// Runs until the members have settled and watchers have received every event, and returns the revision, or `None` on
/// timeout. It loops because a lease may expire while events are in flight.
fn settle(world: &mut World, at_most_us: u64) -> Option<i64> {
    let mut deadline = Deadline::after(world, at_most_us).or(Allowance::UncachedWatchers, SETTLE_US);
    let mut drained = None;
    while deadline.wait(world, World::is_settled) {
        let revision =
            world.hosts.iter().filter_map(|host| host.node()).map(|node| node.published().view.revision()).max();
        if revision.is_some() && drained == revision {
            return drained;
        }
        drained = revision;
        if !deadline.wait(world, |world| world.hosts.iter().all(|host| !host.is_sending() && host.jobs_waiting() == 0))
        {
            break;
        }
        until(world, DRAIN_US, |_| false);
    }
    None
}

/// A time limit that only allowances extend.
struct Deadline {
    ends_us: u64,
    /// The unused allowances, and the time that each adds.
    extensions: Vec<(Allowance, u64)>,
}

impl Deadline {
    fn after(world: &World, us: u64) -> Self {
        Self { ends_us: world.core.now_us + us, extensions: Vec::new() }
    }

    fn or(mut self, allowance: Allowance, us: u64) -> Self {
        self.extensions.push((allowance, us));
        self
    }

    /// Runs until `done` returns true. Returns false on timeout.
    fn wait(&mut self, world: &mut World, mut done: impl FnMut(&mut World) -> bool) -> bool {
        while !until(world, self.ends_us.saturating_sub(world.core.now_us), &mut done) {
            let granted = self.extensions.iter().position(|(it, _)| world.core.checks.allowances.grant(*it));
            let Some(at) = granted else { return false };
            self.ends_us += self.extensions.remove(at).1;
        }
        true
    }
}

/// Returns an upper bound on the duration of the queued jobs and `more` that follow them.
fn jobs_us(world: &World, more: u64) -> u64 {
    let waiting = world.hosts.iter().map(|host| host.jobs_waiting()).max().unwrap_or(0);
    (waiting + more) * world.core.options.job_us.1
}

/// Runs until `done` returns true. Returns false on timeout.
pub(crate) fn until(world: &mut World, at_most_us: u64, mut done: impl FnMut(&mut World) -> bool) -> bool {
    let begun_us = world.core.now_us;
    world.core.after(0, SimEvent::Poll);
    loop {
        while !world.step() {}
        if done(world) {
            return true;
        }
        if world.core.now_us >= begun_us + at_most_us {
            return false;
        }
        world.core.after(POLL_US, SimEvent::Poll);
    }
}

/// Restarts every member, and checks that it recovers its state.
fn restart(world: &mut World) {
    let before: Vec<Option<u64>> = world.hosts.iter().map(|host| host.applied()).collect();
    for member in 0..world.hosts.len() {
        if world.hosts[member].is_alive() {
            let World { core, hosts, .. } = &mut *world;
            if core.rng.chance(700) {
                hosts[member].lose_power(core, false);
            } else {
                hosts[member].kill(core);
            }
            core.after(0, SimEvent::Start { host: member });
        }
    }
    let back = until(world, SETTLE_US, |world| {
        world.is_settled() && world.hosts.iter().zip(&before).all(|(host, before)| host.applied() >= *before)
    });
    if !back {
        let applied: Vec<String> = world.hosts.iter().map(|host| format!("{:?}", host.applied())).collect();
        world.core.checks.violated(format!(
            "after the final restart, the members do not reach their applied indexes: {before:?}, now {}",
            applied.join(", ")
        ));
        return;
    }
    world.compare_stores();
}

/// Checks that the retained log is within its limit even if the store is still down. Then heals the store, gives
/// every member a backup, and checks that the members release their logs.
fn heal_backup(world: &mut World) -> Result<(), String> {
    // A snapshot that is kept for reuse also holds the log, until it expires.
    let shrinks = |world: &mut World, retained| {
        until(world, ARCHIVE_US, |world| world.oversized_log(retained).is_none());
        world.oversized_log(retained).map_or(Ok(()), Err)
    };
    let log_bytes = world.backup().log_bytes;
    shrinks(world, log_bytes)?;
    world.backup().set_healed(true);
    for machine in 0..world.hosts.len() {
        if world.backup().is_misconfigured(machine) {
            world.hosts[machine].kill(&mut world.core);
            world.hosts[machine].start(&mut world.core);
        }
    }
    catch_up(world)?;
    shrinks(world, 0).map_err(|what| format!("after the archive caught up, {what}"))
}

fn catch_up(world: &mut World) -> Result<(), String> {
    let mut reached = [None; 3];
    while !until(world, ARCHIVE_US, World::is_archived) {
        // A base can be ahead of the log, whose progress then shows only in its chunks and the head.
        let end = world.backup().last_catalog().map_or([None; 3], |it| {
            let log = it.chunks.last().map(|(name, _)| name.last);
            [it.windows().last().map(|window| window.to.index), log, it.head.map(|head| head.mark.index)]
        });
        // Retention may delete the chunks that followers have uploaded ahead of the leader's.
        if std::iter::zip(end, reached).all(|(end, reached)| end <= reached)
            || world.core.now_us > RUN_US_MAX
            || !world.core.checks.allowances.grant(Allowance::UploadBacklog)
        {
            return Err(format!("the archive does not catch up; its last window, log and head end at entries {end:?}"));
        }
        reached = end;
    }
    Ok(())
}

/// Runs a check if the members archive.
fn check_backup(world: &mut World, check: impl FnOnce(&mut World) -> Result<(), String>) {
    if let Some(Err(what)) = world.core.backup.is_some().then(|| check(world)) {
        world.core.checks.violated(format!("backup: {what}"));
    }
}

pub(crate) fn finish(world: World, report: &mut Report) {
    let World { core, hosts, nemesis, operator, .. } = world;
    let history = &core.connections.history;
    report.trace_hash = core.trace.hash();
    report.trace_events = core.trace.events();
    report.simulated_us = core.now_us;
    report.operations = history.calls.len() as u64;
    report.unknown = history.calls.iter().filter(|call| matches!(call.outcome, Outcome::Unknown(_))).count() as u64;
    report.rejected = history.calls.iter().filter(|call| matches!(call.outcome, Outcome::Refused(_))).count() as u64;
    report.watchers = history.watchers.len() as u64;
    let responses = history.watchers.iter().flat_map(|watcher| &watcher.messages);
    report.watch_events = responses
        .map(|response| match &response.payload {
            WatchPayload::Events { events, .. } => events.len() as u64,
            _ => 0,
        })
        .sum();
    report.faults = nemesis.counts;
    report.faults.extend(operator.counts);
    if core.snapshots > 0 {
        report.faults.insert("snapshot", core.snapshots);
    }
    report.backup = core.backup.map(|backup| backup.counts).unwrap_or_default();
    report.compression = core.compression.map(|starts| starts.counts()).unwrap_or_default();
    report.allowances = core.checks.allowances.counts();
    report.overlaps = nemesis.overlaps;
    report.starts = core.starts;
    report.refused_starts = hosts.iter().filter(|host| host.stop_reason.is_some()).count() as u64;
    report.leaders = core.checks.leaders();
    report.entries = core.checks.entries_compared;
    report.hashes = core.checks.compared;
    report.violations = core.checks.violations;
    report.text = core.trace.into_text();
}
