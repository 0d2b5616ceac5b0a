//! Runs one round: starts a new cluster, applies load and faults, and checks its recovery.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_check::history::History;
use cetera_rng::Rng;
use cetera_testbed::process::Launch;
use tokio::time::sleep;

use crate::auth;
use crate::backup::Archive;
use crate::disk::{self, Disk, Hooks};
use crate::features;
use crate::kind::Kind;
use crate::load::{self, Route, Shared};
use crate::member::{Member, SERVE_TIMEOUT};
use crate::mixed::{self, Exchanges, Mixed};
use crate::nemesis::{self, Harness};
use crate::proxy::Proxy;
use crate::recovery::{self, Recovery};
use crate::sandbox::Sandbox;

/// How long the load runs before the first fault.
const WARM_UP: Duration = Duration::from_millis(500);
/// A round with fewer successful calls per second proves too little.
const SUCCESSES_PER_SECOND_MIN: u64 = 20;
/// A round of at least this length has time to start with [`Harness::check_progress`].
const PROGRESS_ROUND_MIN: Duration = Duration::from_secs(15);
/// The percentage of rounds that enable auth.
const USERS_PERCENT: u64 = 40;
/// Leaves room for the space that any server preallocates.
const SMALL_DISK_BYTES: u64 = 320 << 20;

/// The parameters of a round.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The server to run.
    pub binary: PathBuf,
    /// The etcd members, if the cluster is mixed.
    pub mixed: Option<Mixed>,
    /// The directory to create for its data.
    pub dir: PathBuf,
    /// The cluster size.
    pub members: usize,
    /// How long load and faults last.
    pub duration: Duration,
    /// Seeds all choices of the round.
    pub seed: u64,
    /// The faults to inject, where supported. If empty, the seed picks them.
    pub faults: Vec<Kind>,
    /// Longest pause before a fault. If `None`, the seed picks it.
    pub gap: Option<Duration>,
    /// The file system of the members' small disks.
    pub file_system: Option<String>,
    /// Enables continuous backup, and names the program that restores the archive.
    pub backup: Option<PathBuf>,
    /// Enables self-managing members, limits and compression, and makes the last member a read replica.
    pub features: bool,
}

/// The results of a round.
#[derive(Debug)]
pub struct Round {
    pub history: History,
    /// Violations found outside the history.
    pub findings: Vec<String>,
    /// The number of injected faults, by kind.
    pub faults: Vec<(Kind, u64)>,
    /// The number of successful calls.
    pub succeeded: u64,
    /// Whether the round had enough traffic.
    pub valid: bool,
    /// When the last fault was undone, in the history's time.
    pub faults_end_us: u64,
    /// The sum of all clock jumps.
    pub clock_slack_us: u64,
    /// The drift of the fastest clock.
    pub clock_drift_ppm: u64,
    /// Counts of notable member behavior that is not a violation.
    pub notes: Vec<(String, u64)>,
    pub starts: u64,
    /// The number of terms in which a leader was observed.
    pub leaders: u64,
    /// The leaders and snapshots of each implementation, if the cluster was mixed.
    pub exchanges: Exchanges,
    /// Whether clients omitted the transactions that make etcd's members diverge.
    pub avoids_divergence: bool,
    /// See [`Shared::is_strict`].
    pub is_strict: bool,
    /// `None` if a recovery check failed.
    pub recovery: Option<Recovery>,
    /// The load and fault parameters, for the log.
    pub shape: String,
    /// The stopped members. Dropping them unmounts their small disks.
    pub harness: Rc<Harness>,
}

impl Round {
    /// Copies the data off the small disks, so that it survives their unmounting.
    pub fn keep_disks(&self) -> std::io::Result<()> {
        for member in self.harness.members.iter().filter(|member| member.disk.is_some()) {
            let data = member.data_dir();
            let beside = data.parent().and_then(Path::parent).unwrap_or(&data);
            disk::copy_dir(&data, &beside.join("data"))?;
        }
        Ok(())
    }
}

/// Runs a round, stops its members and keeps their data. Fails only if the round could not run.
pub async fn run_round(plan: &Plan, sandbox: &Rc<Sandbox>) -> Result<Round, String> {
    let mut rng = Rng::new(plan.seed);
    let archive = plan.backup.as_ref().map(|binary| Archive::create(binary, &plan.dir)).transpose()?;
    let (harness, routes) = set_up(plan, archive.as_ref(), sandbox, &mut rng).await?;
    for member in &harness.members {
        member.start()?;
    }
    for member in &harness.members {
        member.await_serving(SERVE_TIMEOUT).await?;
    }
    if let Some(mixed) = &plan.mixed {
        mixed.convert(&harness, &mut rng).await?;
    }
    let avoids_divergence = plan.mixed.as_ref().map_or_else(|| harness.may_diverge(), |mixed| mixed.etcd.diverges);
    let mut shared = Shared::new(routes, avoids_divergence);
    // Only Cetera has fault hooks.
    shared.is_strict = plan.mixed.is_none() && harness.has_hooks();
    let shared = Rc::new(shared);
    let mut load_plan = load::Plan::swarm(&mut rng);
    load_plan.mix.compressible = plan.features;
    let mut fault_plan = nemesis::Plan::swarm(&harness, &plan.faults, &mut rng);
    fault_plan.gap = plan.gap.unwrap_or(fault_plan.gap);
    let shape = format!(
        "{}{} clients, {} watchers, think {:?}, timeout {:?}; {} lanes, gap {:?}, {}",
        if harness.peer_proxies.is_empty() { "" } else { "proxied links, " },
        load_plan.clients,
        load_plan.watchers,
        load_plan.think,
        load_plan.time_limit,
        fault_plan.lanes,
        fault_plan.gap,
        fault_plan.kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", "),
    );
    let users = match rng.chance(USERS_PERCENT) {
        true => Some(auth::enable(&shared, &harness, &mut rng).await?),
        false => None,
    };
    let shape = if users.is_some() { format!("auth, {shape}") } else { shape };
    let mut load = load::start(&shared, &load_plan, &mut rng);
    if let Some(users) = users {
        auth::start(users, &shared, &mut load, load_plan.time_limit, &mut rng);
    }
    let supervisor = tokio::task::spawn_local(Rc::clone(&harness).supervise());
    let mut monitors = tokio::task::JoinSet::new();
    for (n, member) in harness.members.iter().enumerate() {
        monitors.spawn_local(Rc::clone(&harness.monitor).poll(n, member.launch.address()));
    }
    sleep(WARM_UP).await;
    if plan.mixed.is_some() {
        harness.force_snapshots_both_ways(&mut rng).await?;
    }
    let started = Instant::now();
    if shared.is_strict && !shared.has_users.get() && !plan.features && plan.duration >= PROGRESS_ROUND_MIN {
        let mut kinds = fault_plan.kinds.clone();
        rng.shuffle(&mut kinds);
        if let Some(kind) = kinds.into_iter().find(|kind| kind.delays_disks()) {
            Rc::clone(&harness).check_progress(&shared, kind, &mut rng).await?;
        }
    }
    let mut lanes = tokio::task::JoinSet::new();
    for _ in 0..fault_plan.lanes {
        lanes.spawn_local(Rc::clone(&harness).lane(fault_plan.clone(), rng.next_u64()));
    }
    if plan.features {
        lanes.spawn_local(features::change_limits(Rc::clone(&harness), Rng::new(rng.next_u64())));
    }
    sleep(plan.duration.saturating_sub(started.elapsed())).await;
    if plan.features {
        features::note_compression(&harness).await;
    }
    lanes.shutdown().await;
    harness.heal()?;
    let recovery = match recovery::verify(&harness, &shared, load, archive.as_ref(), &mut rng).await {
        Ok(recovery) => Some(recovery),
        Err(message) => {
            harness.report(message);
            None
        }
    };
    // The final restarts count as faults, because each resets the leases' TTLs.
    let faults_end_us = shared.recorder.now_us();
    monitors.shutdown().await;
    supervisor.abort();
    // The error is the requested cancellation.
    let _ = supervisor.await;
    harness.members.iter().for_each(|member| harness.kill_member(member));
    let mut exchanges = Exchanges::default();
    if plan.mixed.is_some() {
        harness.members.iter().for_each(|member| mixed::check_logs(&harness, member));
        exchanges = Exchanges::count(&harness)?;
    }
    let slack = harness.jumped.get().as_micros() as u64;
    let drift = harness.members.iter().map(|member| member.hooks.get("clock_drift_ppm").max(0)).max();
    let succeeded = shared.recorder.acknowledged();
    let mut history = shared.recorder.finish();
    mixed::drop_disregarded_progress(&harness, &mut history);
    features::note_limits(&harness, &history);
    Ok(Round {
        history,
        findings: harness.findings.take(),
        faults: harness.injected.take().into_iter().collect(),
        succeeded,
        valid: succeeded >= SUCCESSES_PER_SECOND_MIN * plan.duration.as_secs(),
        faults_end_us,
        clock_slack_us: slack,
        clock_drift_ppm: drift.unwrap_or(0) as u64,
        notes: harness.notes.take().into_iter().collect(),
        leaders: harness.monitor.leaders(),
        exchanges,
        avoids_divergence,
        is_strict: shared.is_strict,
        recovery,
        starts: harness.members.iter().map(|member| member.starts.get()).sum(),
        shape,
        harness,
    })
}

async fn set_up(
    plan: &Plan,
    archive: Option<&Archive>,
    sandbox: &Rc<Sandbox>,
    rng: &mut Rng,
) -> Result<(Rc<Harness>, Vec<Route>), String> {
    let small_disk = sandbox.isolated && rng.chance(50) || plan.file_system.is_some();
    let drift_ppm = [0, 0, 1_000, 50_000, -50_000][rng.within(0, 5) as usize];
    let (mut proxies, mut routes) = (Vec::new(), Vec::new());
    for place in sandbox.places() {
        let proxy = Proxy::start(sandbox.clients(), &place.client, Vec::new(), rng.next_u64()).await;
        let proxy = proxy.map_err(|error| format!("cannot start a proxy: {error}"))?;
        routes.push(Route { direct: place.client.clone(), proxied: proxy.address().to_owned() });
        proxies.push(proxy);
    }
    let peer_proxies = start_peer_proxies(sandbox, rng).await?;
    let mut places = sandbox.places().to_vec();
    for (place, proxy) in places.iter_mut().zip(&peer_proxies) {
        place.advertised = proxy.address().to_owned();
    }
    let cluster: Vec<String> = places.iter().map(|p| format!("{}=http://{}", p.name, p.advertised)).collect();
    let flags = snapshots(rng);
    let mut members = Vec::new();
    for (n, mut place) in places.into_iter().enumerate() {
        place.cluster = cluster.join(",");
        let dir = plan.dir.join(&place.name);
        let mut launch = Launch::at(&plan.binary, &dir, place).map_err(|e| format!("{}: {e}", dir.display()))?;
        let hooks = Hooks::new(&dir.join("faults"));
        // Each clock drifts independently.
        hooks.set(&[("clock_drift_ppm", if rng.chance(70) { drift_ppm } else { 0 })])?;
        launch.flags.clone_from(&flags);
        launch.flags.extend(auth::FLAGS.map(str::to_owned));
        launch.flags.extend(archive.into_iter().flat_map(Archive::flags));
        // Diagnosing a violation needs this level.
        launch.log_level = "info";
        launch.env = small_files(rng);
        launch.env.push(hooks.variable());
        if plan.mixed.is_some() {
            mixed::configure(&mut launch);
        }
        if plan.features {
            features::configure(&mut launch, n, &cluster);
        }
        let stays_etcd = plan.mixed.as_ref().is_some_and(|mixed| n < mixed.etcd_members);
        let disk = (small_disk && !stays_etcd)
            .then(|| match &plan.file_system {
                Some(file_system) => Disk::format(&dir.join("disk"), SMALL_DISK_BYTES, file_system),
                None => Disk::mount(&dir.join("disk"), SMALL_DISK_BYTES),
            })
            .transpose()?;
        if let Some(disk) = &disk {
            launch.data_dir = disk.dir.join("data");
        }
        let member = Member::new(launch, hooks, disk);
        member.etcd.replace(plan.mixed.as_ref().map(|mixed| mixed.etcd.program.clone()));
        members.push(member);
    }
    Ok((Rc::new(Harness::new(members, proxies, peer_proxies, Rc::clone(sandbox))), routes))
}

/// Starts peer proxies in some rounds. They allow connection faults between members, but rule out packet loss.
async fn start_peer_proxies(sandbox: &Sandbox, rng: &mut Rng) -> Result<Vec<Proxy>, String> {
    let count = sandbox.places().len();
    let mut proxies = Vec::new();
    if count < 2 || !sandbox.isolated || rng.chance(60) {
        return Ok(proxies);
    }
    let hosts: Vec<IpAddr> = (0..count).filter_map(|n| sandbox.host(n).parse().ok()).collect();
    for place in sandbox.places() {
        let proxy = Proxy::start(sandbox.clients(), &place.peer, hosts.clone(), rng.next_u64()).await;
        proxies.push(proxy.map_err(|error| format!("cannot start a proxy: {error}"))?);
    }
    Ok(proxies)
}

/// Picks how often members take snapshots, so that lagging members need one.
fn snapshots(rng: &mut Rng) -> Vec<String> {
    let count = ["100", "1000", "10000", "100000"][rng.within(0, 4) as usize];
    ["--snapshot-count", count].map(str::to_owned).to_vec()
}

/// Returns variables that make Cetera's files small, so that they rotate often. Other servers ignore them.
fn small_files(rng: &mut Rng) -> Vec<(String, String)> {
    let small = [
        ("CETERA_TEST_WAL_SEGMENT_BYTES", [64 << 10, 256 << 10, 1 << 20]),
        ("CETERA_TEST_LOG_SEGMENT_BYTES", [64 << 10, 256 << 10, 1 << 20]),
        ("CETERA_TEST_CHECKPOINT_BYTES", [64 << 10, 512 << 10, 2 << 20]),
    ];
    small.map(|(name, sizes)| (name.to_owned(), sizes[rng.within(0, 3) as usize].to_string())).to_vec()
}

/// Returns the data directory of a round.
pub fn dir_of(dir: &Path, round: u64) -> PathBuf {
    dir.join(format!("round{round}"))
}
