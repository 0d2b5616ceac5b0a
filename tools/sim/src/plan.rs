//! Defines the parameters of a run and its report.

use std::collections::BTreeMap;

use cetera_bugs::Bug;
use cetera_node::{Minimums, limits};
use cetera_services::ResponseSizes;
use cetera_services::hub::HubOptions;

use crate::rng::{SimRng, Stream};

/// The parameters of a run. The seed determines everything else.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// The cluster size, 1 to 5.
    pub members: usize,
    /// The bug to inject. Requires the `plants` feature.
    pub bug: Option<Bug>,
    /// The minimum simulated duration.
    pub seconds: u64,
    /// The minimum number of client operations.
    pub operations: u64,
    /// Fault kinds to omit, for shrinking.
    pub without: Vec<FaultKind>,
    /// The most clients, for shrinking.
    pub clients: Option<usize>,
    /// Whether to record a readable trace.
    pub trace: bool,
    /// Whether clients log in and permissions change during the faults.
    pub users: bool,
    /// Whether members have a quota that is occasionally exhausted.
    pub quota: bool,
    /// Whether the only faults are slow disks, cold caches and power loss. See [`Plan::checks_progress`].
    pub disks: bool,
    /// Whether the run is a sequence of operator actions (restores, replacements, mistakes) instead of random faults.
    pub runbook: bool,
    /// Whether the members of a runbook manage themselves, with `--initial-cluster-state=auto`.
    pub auto: bool,
    /// Whether the members are far apart, and the run checks the placement of the leader under network faults.
    pub networks: bool,
    /// Whether the volumes are finite and fill up, and the run checks the admission of writes and the recovery.
    pub volumes: bool,
    /// Whether the members archive to a faulty object store, from which the run finally restores.
    pub backup: bool,
    /// Whether prefixes have limits, and the members tell clients apart.
    pub limits: bool,
    /// Whether every start of a member draws `--compression`, and values are compressible.
    pub compression: bool,
    /// Whether the operator also adds a read replica, if it changes the membership.
    pub replicas: bool,
    /// Whether every start of a member draws a `--leader-priority`, also in a scripted run.
    pub priorities: bool,
    /// Whether the retained log follows the size of the store and the recent writes, as it does in a large cluster.
    pub scaled_retention: bool,
    /// Whether the plan comes from [`Plan::mixed`]. Members then differ in more of their flags.
    pub is_mixed: bool,
}

/// In each group of this many consecutive seeds, one has users, one has a quota and one has only disk faults.
const SEEDS_PER_KIND: u64 = 8;
const SEED_WITH_USERS: u64 = 6;
const SEED_WITH_QUOTA: u64 = 3;
const SEED_WITH_DISKS: u64 = 7;

impl Plan {
    pub fn new(seed: u64, members: usize) -> Self {
        let (seconds, operations) = (60, 500);
        let kind = seed % SEEDS_PER_KIND;
        Self {
            seed,
            members,
            bug: None,
            seconds,
            operations,
            without: Vec::new(),
            clients: None,
            trace: false,
            users: kind == SEED_WITH_USERS,
            quota: kind == SEED_WITH_QUOTA,
            disks: kind == SEED_WITH_DISKS,
            runbook: false,
            auto: false,
            networks: false,
            volumes: false,
            backup: false,
            limits: false,
            compression: false,
            replicas: false,
            priorities: false,
            scaled_retention: seed % 4 == 3,
            is_mixed: false,
        }
    }

    /// Adds the features that the seed draws, each independently of the others.
    pub fn mixed(self) -> Self {
        let mut rng = SimRng::new(self.seed, Stream::Features);
        let [compression, limits, backup, users, replicas, priorities, scaled_retention] =
            [250, 300, 250, 150, 500, 300, 300].map(|per_mille| rng.chance(per_mille));
        Self {
            compression: self.compression || compression,
            limits: self.limits || limits,
            backup: self.backup || backup,
            users: self.users || users,
            replicas,
            // A wide-area run assigns the priorities that it checks.
            priorities: priorities && !self.networks,
            scaled_retention,
            is_mixed: true,
            ..self
        }
    }

    /// Whether a script drives the run, instead of random clients and faults.
    pub(crate) fn is_scripted(&self) -> bool {
        self.runbook || self.networks || self.volumes
    }

    /// The token TTL of a scripted run with auth. Its checks expect single requests to succeed, so no token expires.
    pub(crate) fn lasting_token_ms(&self) -> Option<u64> {
        self.users.then_some(3_600_000)
    }

    /// The runbook of a seed. The seed also selects the size of the first cluster.
    pub fn runbook(seed: u64) -> Self {
        let members = [3, 1, 3, 5][(seed % 4) as usize];
        Self { runbook: true, users: true, quota: false, disks: false, ..Self::new(seed, members) }
    }

    /// The runbook of a seed for `auto` members. The seed also selects the first size, and whether there is a backup.
    pub fn auto(seed: u64) -> Self {
        let members = [3, 1, 3, 5, 2][(seed % 5) as usize];
        Self { auto: true, members, backup: seed % 3 == 2, ..Self::runbook(seed) }
    }

    /// The wide-area run of a seed. The seed also selects the number of voters.
    pub fn networks(seed: u64) -> Self {
        let members = [3, 3, 3, 5][(seed % 4) as usize];
        Self { networks: true, users: false, quota: false, disks: false, ..Self::new(seed, members) }
    }

    /// The run of a seed with finite volumes. The seed also selects the number of voters, and compression.
    pub fn volumes(seed: u64) -> Self {
        let (members, compression) = ([3, 1, 3, 5, 3][(seed % 5) as usize], seed % 4 == 3);
        Self { volumes: true, compression, users: false, quota: false, disks: false, ..Self::new(seed, members) }
    }

    /// Whether writes, leadership and leases are checked during the faults. Logins and quotas cause their own outages.
    pub fn checks_progress(&self) -> bool {
        self.disks && !self.users && !self.quota
    }
}

macro_rules! faults {
    ($($(#[doc = $doc:literal])* $variant:ident = $name:literal,)+) => {
        #[derive(Copy, Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum FaultKind {
            $($(#[doc = $doc])* $variant,)+
        }

        impl FaultKind {
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|kind| kind.name() == name)
            }
        }
    };
}

faults! {
    /// A process is killed, and its disk keeps all writes.
    Kill = "kill",
    /// A machine loses power; unsynced writes are lost, kept or torn.
    PowerLoss = "power-loss",
    /// A machine loses power at a chosen disk operation, possibly during a start.
    PowerLossAtOp = "power-loss-at-op",
    /// All machines lose power at once.
    Blackout = "blackout",
    /// A process pauses, and receives its queued input at once when it resumes.
    Pause = "pause",
    /// The members are partitioned into two sides.
    Split = "split",
    /// One member is partitioned from all others.
    Isolate = "isolate",
    /// Some directed links are blocked.
    OneWay = "one-way",
    Loss = "loss",
    Delay = "delay",
    Reorder = "reorder",
    Duplicate = "duplicate",
    /// A member's clock runs fast or slow.
    ClockPace = "clock-pace",
    /// A member's clock jumps forward.
    ClockJump = "clock-jump",
    /// Syncs, reads and jobs are slow on some members.
    SlowDisk = "slow-disk",
    /// Syncs, reads and jobs hang on some members.
    StalledDisk = "stalled-disk",
    /// Some members lose their page cache.
    ColdCache = "cold-cache",
    /// A disk operation fails.
    DiskError = "disk-error",
    FullDisk = "full-disk",
    /// A disk is wiped. Its member must not rejoin, and is replaced.
    DiskLost = "disk-lost",
    /// A stored byte changes while a member is down.
    BitRot = "bit-rot",
    /// A member's client connections break.
    ConnectionsBreak = "connections-break",
    /// A member's client connections stall.
    ConnectionsStall = "connections-stall",
    /// A client neither sends nor receives.
    SlowClient = "slow-client",
}

impl FaultKind {
    /// Whether the fault applies to a cluster of this size.
    pub fn fits(self, members: usize) -> bool {
        use FaultKind::*;
        match self {
            Split | Isolate | OneWay | Loss | Delay | Reorder | Duplicate => members > 1,
            // The cluster must survive the loss of a member. Smaller ones are corrupted only at the end of the run.
            BitRot | DiskLost => members > 2,
            _ => true,
        }
    }
}

/// The share of runs with membership changes.
const MOVES_PER_MILLE: u64 = 500;

/// The share of runs that start as a migration from etcd.
const MIGRATES_PER_MILLE: u64 = 300;
/// The share of runs whose member IDs have the same low bits.
const SIMILAR_IDS_PER_MILLE: u64 = 300;

/// The share of runs whose members have leader priorities.
const PRIORITIES_PER_MILLE: u64 = 300;

/// The bytes that a quota leaves for data, which a few seconds of writes exhaust.
const QUOTAS: [u64; 2] = [12 << 10, 16 << 10];

/// The configuration of a run's cluster, drawn from its seed.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of initial members.
    pub members: usize,
    /// The number of machines, including spares.
    pub machines: usize,
    pub tick_ms: u64,
    pub election_ms: u64,
    pub pre_vote: bool,
    pub wal_segment_bytes: u64,
    pub wal_max_bytes: u64,
    /// Overrides the log bytes retained for lagging members. A small value forces snapshots.
    pub laggard_log_bytes: Option<u64>,
    /// Small values make retention follow the size of the store and the recent writes.
    pub retention_minimums: Minimums,
    /// The applied entries and bytes kept in memory for lagging members.
    pub keep: (usize, usize),
    /// The most data that may wait for a member's disk.
    pub backlog_bytes: usize,
    /// The segment size of the revision log.
    pub log_segment_bytes: u64,
    /// Log bytes between checkpoints.
    pub checkpoint_log_bytes: u64,
    /// Frontend threads per member.
    pub frontends: usize,
    pub hub: HubOptions,
    /// The unsent bytes at which a watch stream is full.
    pub stream_budget_bytes: usize,
    /// The sizes at which responses are produced in parts.
    pub response_sizes: ResponseSizes,
    /// The range of a sync's duration, skewed low.
    pub sync_us: (u64, u64),
    /// The range of a job's duration, skewed low.
    pub job_us: (u64, u64),
    /// The latency between members.
    pub delay_us: (u64, u64),
    /// The latency between members and clients.
    pub client_delay_us: (u64, u64),
    /// The share of snapshot frames at which the transfer breaks.
    pub transfer_breaks_per_mille: u64,
    /// The range of the delay before a start.
    pub start_us: (u64, u64),
    /// `--quota-backend-bytes`, if there is one.
    pub quota_bytes: Option<u64>,
    /// The idle lifetime of a token, or `None` if clients do not log in.
    pub token_ttl_ms: Option<u64>,
    /// `--max-learners`.
    pub max_learners: usize,
    /// Whether every start of a member draws its own flags. See [`Options::vary`].
    pub mixed_flags: bool,
    /// Whether every start of a member draws a `--leader-priority`.
    pub mixed_priorities: bool,
    /// Whether the cluster starts under etcd's apply rules, until the operator finalizes the migration.
    pub migrates: bool,
    /// Whether all member IDs have the same low 16 bits.
    pub similar_ids: bool,
}

impl Options {
    pub fn draw(plan: &Plan) -> Self {
        let rng = &mut SimRng::new(plan.seed, Stream::Options);
        let tick_ms = rng.pick(&[20, 50, 100, 100, 100]);
        let far = rng.chance(200);
        let spare = rng.pick(&[2, 3, 4]);
        let migrates = rng.chance(MIGRATES_PER_MILLE) && !plan.runbook;
        let moves = rng.chance(MOVES_PER_MILLE) || migrates;
        // The log must be large enough for the retained entries, or it stays full. With little retention, even a brief
        // partition forces a snapshot.
        let (keep, wal_max_bytes, laggard_log_bytes) = rng.pick(&[
            ((5, 1 << 10), 2 << 20, Some(0)),
            ((5, 1 << 10), 2 << 20, Some(4 << 10)),
            ((30, 8 << 10), 2 << 20, Some(16 << 10)),
            ((30, 8 << 10), 2 << 20, None),
            ((200, 64 << 10), 4 << 20, None),
            ((200, 64 << 10), 1 << 30, None),
            ((5_000, 16 << 20), 1 << 30, None),
        ]);
        let options = Self {
            members: plan.members,
            machines: plan.members + if moves { spare + usize::from(plan.replicas) } else { 0 },
            tick_ms,
            election_ms: tick_ms * rng.pick(&[5, 10, 10, 10, 20]),
            pre_vote: rng.chance(900),
            wal_segment_bytes: rng.pick(&[8 << 10, 16 << 10, 64 << 10, 256 << 10]),
            wal_max_bytes,
            laggard_log_bytes,
            retention_minimums: match plan.scaled_retention {
                true => Minimums { silent_bytes: 4 << 10, following_bytes: 32 << 10, recent_ms: 2_000 },
                false => Minimums::default(),
            },
            keep,
            backlog_bytes: limits::backlog_bytes(usize::MAX),
            log_segment_bytes: rng.pick(&[8 << 10, 32 << 10, 128 << 10]),
            checkpoint_log_bytes: rng.pick(&[8 << 10, 16 << 10, 32 << 10, 128 << 10]),
            frontends: rng.pick(&[1, 1, 2, 3]),
            hub: with_parts(HubOptions {
                ring_bytes: rng.pick(&[1 << 10, 16 << 10, 1 << 20]),
                ring_batches: rng.pick(&[2, 16, 1_000]),
                slice_bytes: rng.pick(&[256, 4 << 10, 64 << 10]),
                response_bytes: rng.pick(&[512, 4 << 10, 64 << 10]),
                stream_turn_bytes: rng.pick(&[512, 16 << 10, 1 << 20]),
                fragment_bytes: rng.pick(&[600, 4 << 10, 2 << 20]),
                notify_ms: rng.pick(&[500, 2_000, 10_000]),
                seed: rng.bits(),
                ..HubOptions::default()
            }),
            stream_budget_bytes: rng.pick(&[512, 4 << 10, 1 << 20]),
            response_sizes: match plan.seed % 3 {
                0 => ResponseSizes { inline_bytes: 64, part_bytes: 2 << 10 },
                _ => ResponseSizes::default(),
            },
            sync_us: rng.pick(&[(20, 200), (100, 5_000), (500, 30_000)]),
            job_us: rng.pick(&[(100, 5_000), (1_000, 200_000), (10_000, 3_000_000)]),
            delay_us: if far { (10_000, 25_000) } else { rng.pick(&[(50, 200), (100, 1_000), (200, 3_000)]) },
            client_delay_us: rng.pick(&[(20, 100), (50, 1_000), (1_000, 20_000)]),
            transfer_breaks_per_mille: rng.pick(&[0, 0, 10, 50]),
            start_us: rng.pick(&[(1_000, 50_000), (50_000, 500_000)]),
            quota_bytes: plan.quota.then(|| limits::DB_EMPTY_BYTES + rng.pick(&QUOTAS)),
            token_ttl_ms: plan.users.then(|| rng.pick(&[300, 1_000, 5_000, 300_000])),
            max_learners: 1,
            mixed_flags: true,
            migrates,
            similar_ids: rng.chance(SIMILAR_IDS_PER_MILLE) && !plan.runbook,
            mixed_priorities: rng.chance(PRIORITIES_PER_MILLE) && !plan.runbook,
        };
        if plan.disks { options.for_disk_faults() } else { options }
    }

    /// Removes the other causes of outages, and shortens timeouts and jobs so that faults outlast the progress bounds.
    fn for_disk_faults(self) -> Self {
        let tick_ms = self.tick_ms.max(50);
        Self {
            machines: self.members,
            migrates: false,
            tick_ms,
            election_ms: 5 * tick_ms,
            pre_vote: true,
            job_us: (self.job_us.0, self.job_us.1.min(200_000)),
            transfer_breaks_per_mille: 0,
            ..self
        }
    }

    /// Returns the flags for one start of one member. Timeouts and sizes never exceed the run's, from which the checks
    /// derive their bounds.
    pub(crate) fn vary(&self, rng: &mut SimRng) -> Self {
        if !self.mixed_flags {
            return self.clone();
        }
        let election_ticks = (self.election_ms / self.tick_ms / rng.pick(&[1, 1, 2])).max(5);
        Self {
            max_learners: rng.pick(&[1, 1, 2, 3]),
            election_ms: election_ticks * self.tick_ms,
            pre_vote: self.pre_vote || rng.chance(500),
            quota_bytes: self.quota_bytes.map(|quota| quota + rng.pick(&[0, 0, 4 << 10])),
            checkpoint_log_bytes: self.checkpoint_log_bytes / rng.pick(&[1, 1, 2]),
            backlog_bytes: self.backlog_bytes.min(rng.pick(&[64 << 10, 256 << 10, usize::MAX])),
            keep: (self.keep.0 / rng.pick(&[1, 1, 2]), self.keep.1),
            response_sizes: rng.pick(&[self.response_sizes, self.response_sizes, ResponseSizes::default()]),
            ..self.clone()
        }
    }

    /// Draws the further flags in which the members of a run with mixed features differ.
    pub(crate) fn mix(&mut self, rng: &mut SimRng) {
        if self.mixed_flags {
            self.token_ttl_ms = self.token_ttl_ms.map(|ms| ms * rng.pick(&[1, 1, 4]));
            self.hub.notify_ms /= rng.pick(&[1, 1, 2]);
        }
    }

    /// Whether members retain only kilobytes of log for each other.
    pub(crate) fn has_scarce_log(&self) -> bool {
        self.laggard_log_bytes.is_some() || self.retention_minimums != Minimums::default()
    }

    /// Returns a generated member ID as this run uses it.
    pub(crate) fn member_id(&self, generated: u64) -> u64 {
        if self.similar_ids { generated | 0xffff } else { generated }
    }

    /// Returns the most log that a member retains for a member that is catching up, or for the backup archive.
    pub(crate) fn following_log_bytes(&self) -> u64 {
        self.laggard_log_bytes.unwrap_or(self.wal_max_bytes / limits::FOLLOWING_LOG_SHARE)
    }
}

/// Makes ordinary revisions count as large in most runs, so that watchers receive them in parts.
fn with_parts(hub: HubOptions) -> HubOptions {
    HubOptions { part_bytes: [32, 256, hub.part_bytes][(hub.seed % 3) as usize], ..hub }
}

/// The statistics and violations of a run.
#[derive(Clone, Debug, Default)]
pub struct Report {
    pub seed: u64,
    pub members: usize,
    /// Equal for the same seed and build.
    pub trace_hash: u64,
    /// The number of events in the trace hash.
    pub trace_events: u64,
    pub simulated_us: u64,
    /// Client calls.
    pub operations: u64,
    /// Calls with an unknown outcome.
    pub unknown: u64,
    /// Calls that were rejected.
    pub rejected: u64,
    pub watchers: u64,
    /// Events that watchers received.
    pub watch_events: u64,
    /// Revisions whose order the checkers reconstructed.
    pub revisions: u64,
    /// Checks that exceeded their time budget.
    pub undecided: u64,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// The faults of the backup's store and the checks of its archive, by kind.
    pub backup: BTreeMap<&'static str, u64>,
    /// The starts of members, by what they compressed.
    pub compression: BTreeMap<&'static str, u64>,
    /// The allowances that the checks made, each counted once.
    pub allowances: BTreeMap<&'static str, u64>,
    /// Faults that began while another was active.
    pub overlaps: u64,
    pub starts: u64,
    /// Members that stayed down, for example because they found corruption.
    pub refused_starts: u64,
    /// Terms that had a leader.
    pub leaders: u64,
    /// Entries compared across members.
    pub entries: u64,
    /// Comparisons of state hashes at equal applied index.
    pub hashes: u64,
    /// The time from the end of the faults until every live member had served a write and a linearizable read.
    pub recovered_us: u64,
    /// The recovery time in thousandths of an election timeout.
    pub recovered_elections: u64,
    pub violations: Vec<String>,
    /// The readable trace, if the plan asked for it.
    pub text: Vec<String>,
}

impl Report {
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    pub fn fault_count(&self) -> u64 {
        self.faults.values().sum()
    }
}
