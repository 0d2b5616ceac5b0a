//! Opens storage and starts the node from a configuration.
//!
//! If the data directory holds a member, it determines the member's identity and the initial-cluster flags are ignored
//! (B-5, F-9). Only a first start reads them, and checks them against the other members.

mod discover;
mod etcd;
mod fast_forward;
mod join;
mod layout;
mod publish;
mod root_password;

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cetera_config::{Config, Discovery};
pub use cetera_config::{Founding, wal_dir};
use cetera_config::{found, urls};
use cetera_log as log;
use cetera_net::clock;
use cetera_node::auto::{Exposure, Policy, check_identity};
use cetera_node::nospace::nospace_clear_below;
use cetera_node::recovery::{self, Report, Start};
use cetera_node::snapshot::SnapshotReceiver;
use cetera_node::space::Budget;
use cetera_node::standing::Patience;
use cetera_node::{Published, Unarchived};
use cetera_peer::inquiry::Inquiry;
use cetera_rng::member_id::is_replica_id;
use cetera_services::{LoginOptions, Logins, RequestIds};
use cetera_state::EtcdFlags;
use cetera_state::member::Member;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::{RealVfs, Vfs, list_if_present};
use cetera_storage::wal::{WalOptions, WalReader};
pub use fast_forward::FastForward;
pub use publish::publish;
pub(crate) use root_password::{PasswordWatch, RootPassword};

pub(crate) use self::layout::{REMOVING_LOG, orphaned_log};
use crate::node_thread::{self, NodeHandle, NodeShell, NodeThreads};
use crate::peer::PeersHandle;
use crate::proposer::Proposer;
use crate::token_keys;
use crate::versions;

/// The most log that a member retains while the backup store is unavailable. It covers hours of a typical load, and
/// leaves most of the write-ahead log's size limit for new entries.
const UNARCHIVED_BYTES_MAX: u64 = 1 << 30;

/// The file system and resources that a member runs on.
#[derive(Clone)]
pub struct Machine {
    pub vfs: Arc<dyn Vfs>,
    /// CPU count used to size the thread pools.
    pub cores: usize,
    pub wal_segment_bytes: u64,
    pub log_segment_bytes: u64,
    /// Log bytes between checkpoints. `None` derives the interval from the index size.
    pub checkpoint_log_bytes: Option<u64>,
}

impl Machine {
    /// Returns the real machine. Tests override the sizes through environment variables, so that files roll over often.
    pub fn own() -> Machine {
        Machine::with(RealVfs)
    }

    /// Returns the real machine, with a member's data directory pinned.
    pub(crate) fn pinning(data_dir: &Path) -> Result<Machine, String> {
        cetera_storage::datadir::pin(data_dir)
            .map(Machine::with)
            .map_err(|error| format!("{}: {error}", data_dir.display()))
    }

    fn with(vfs: impl Vfs) -> Machine {
        #[cfg(feature = "fault-hooks")]
        let vfs = crate::faults::FaultyVfs(vfs);
        Machine {
            vfs: Arc::new(vfs),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            wal_segment_bytes: test_override("CETERA_TEST_WAL_SEGMENT_BYTES")
                .unwrap_or_else(|| WalOptions::default().segment_bytes),
            log_segment_bytes: test_override("CETERA_TEST_LOG_SEGMENT_BYTES")
                .unwrap_or_else(|| RevLogOptions::default().segment_bytes),
            checkpoint_log_bytes: test_override("CETERA_TEST_CHECKPOINT_BYTES"),
        }
    }

    pub(crate) fn budget(&self) -> Budget {
        Budget::new(self.log_segment_bytes, self.wal_segment_bytes)
    }
}

pub struct Running {
    pub handle: NodeHandle,
    pub threads: NodeThreads,
    pub member_id: u64,
    pub cluster_id: u64,
    /// Generates request IDs that no other process uses (ID-5).
    pub ids: Arc<RequestIds>,
    /// The other members, if this one is joining. They are not in its log yet.
    pub remotes: Vec<Member>,
    /// The check that an initial member must pass before it first participates.
    pub inquiry: Option<Inquiry>,
    pub snapshots: Arc<Mutex<SnapshotReceiver>>,
    pub wal: WalReader,
    /// Keeps the data directory locked.
    pub data_dir: DataDir,
}

impl Running {
    pub(crate) fn proposer(&self, config: &Config) -> Proposer {
        Proposer {
            node: self.handle.clone(),
            ids: Arc::clone(&self.ids),
            timeout: Duration::from_millis(config.request_timeout_ms()),
        }
    }
}

/// Opens the data directory and starts the node, which may not have a leader yet. Outgoing messages go to `peers`.
pub fn start(config: &Config, machine: &Machine, peers: PeersHandle) -> Result<Running, String> {
    if config.is_auto() {
        return Err("--initial-cluster-state=auto needs the peer listeners; use Member::start".to_owned());
    }
    start_with(config, machine, peers, None)
}

/// Finds the place of an empty `auto` member. Returns `None` if it has restored a member into the directory.
type Apply<'a> = &'a dyn Fn(&Path, &Start) -> Result<Option<FirstStart>, String>;

pub(crate) fn start_with(
    config: &Config,
    machine: &Machine,
    peers: PeersHandle,
    apply: Option<Apply<'_>>,
) -> Result<Running, String> {
    let vfs = &machine.vfs;
    let dir: PathBuf = std::path::absolute(&config.data_dir).map_err(|error| error.to_string())?;
    // Members can share a clock reading and, in containers, a process ID.
    let nonce = u64::from_le_bytes(random()?);
    let mut start = Start {
        etcd_flags: EtcdFlags {
            max_learners: Some(config.max_learners as u64),
            lease_ttl_min: cetera_state::lease::lease_ttl_min(config.heartbeat_ms, config.election_ms),
        },
        max_learners_before_upgrade: config.max_learners_before_upgrade,
        force_new_cluster: config.force_new_cluster,
        tick_ms: config.heartbeat_ms,
        election_ms: config.election_ms,
        pre_vote: config.pre_vote,
        yields_on_stall: config.stalled_leader_steps_down,
        leader_priority: config.leader_priority(),
        duties: cetera_node::Duties { backup: config.backup.is_some(), compaction: config.auto_compaction.is_some() },
        strict_reconfig_check: config.strict_reconfig_check,
        joins: Policy {
            is_auto: config.is_auto(),
            token: Policy::hash_token(&config.initial_cluster_token),
            verifies_peers: config.verifies_peers(),
            encrypts_clients: cetera_node::auto::are_secure(&config.advertise_client),
            verifies_clients: config.verifies_clients(),
            peer_exposure: exposure(&config.listen_peer),
            client_exposure: exposure(config.listen_client.iter().chain(&config.listen_client_http)),
            max_learners: config.max_learners,
        },
        backlog_bytes: crate::memory::backlog_bytes(config.memory_limit),
        nonce,
        now_ms: clock::now_ms(),
        checkpoint_log_bytes: machine.checkpoint_log_bytes,
        wal: WalOptions { segment_bytes: machine.wal_segment_bytes, salt: nonce, max_bytes: wal_bytes_max() },
        log: RevLogOptions { segment_bytes: machine.log_segment_bytes },
        nospace_clear_below: config.nospace_alarm_clears.then(|| nospace_clear_below(config.quota_bytes)),
        unarchived: config.backup.is_some().then(unarchived_at_start),
        patience: Patience::usual(config.election_ms, awaited_redials(config), config.backup.is_some()),
        quota_bytes: config.quota_bytes,
        compression: config.compresses(),
        ..Start::default()
    };
    if let Some(entries) = test_override("CETERA_TEST_CATCH_UP_ENTRIES") {
        // An inactive member then needs a snapshot as soon as it misses a checkpoint.
        (start.keep.entries, start.silent_log_bytes) = (entries as usize, Some(0));
    }
    // Settings that can be wrong are read before a conversion, after which etcd could not start on the directory.
    let tokens = token_keys::tokens(&config.tokens)?;
    // A refused join leaves an empty directory untouched, because an etcd member may use it instead.
    let is_empty = |dir: &Path| list_if_present(vfs.as_ref(), dir).is_ok_and(|names| names.is_empty());
    let joins = config.join_existing && is_empty(&dir) && config.wal_dir.as_deref().is_none_or(is_empty);
    let joined = joins.then(|| first_start(config)).transpose()?;
    etcd::convert(config, vfs, &dir, &start)?;
    // An orphaned log stays untouched until this member is admitted, because its data volume may only be late.
    let has_orphan = config.is_auto() && orphaned_log(config, vfs.as_ref(), &dir)?.is_some();
    wal_dir::settle(vfs, &dir, config.wal_dir.as_deref().filter(|_| !has_orphan))?;
    let text = |error: recovery::StartError| error.to_string();
    let (opened, remotes) = match recovery::reopen(vfs, &dir, start.clone()).map_err(text)? {
        Some(opened) => {
            discover::warn_if_ignored(config);
            if config.is_auto() && !config.force_new_cluster {
                check_identity(&opened.node.report(), &own_urls(config))?;
            }
            check_role(config, &opened.node.published())?;
            (opened, Vec::new())
        }
        None => {
            layout::check_unmanaged(config, vfs.as_ref(), &dir)
                .map_err(|error| format!("cannot create a member in {}: {error}", dir.display()))?;
            let first = match apply.map(|apply| apply(&dir, &start)).transpose()? {
                Some(Some(first)) => first,
                Some(None) => {
                    let mut config = config.clone();
                    config.force_new_cluster = false;
                    return start_with(&config, machine, peers, apply);
                }
                None if config.join_existing => joined.map_or_else(|| first_start(config), Ok)?,
                None => layout::check_neighbors(vfs.as_ref(), &dir).and_then(|()| first_start(config))?,
            };
            if has_orphan {
                wal_dir::settle(vfs, &dir, config.wal_dir.as_deref())?;
            }
            let start = Start {
                initial_members: first.initial_members,
                member_id: first.member_id,
                cluster_id: first.cluster_id,
                now_ms: clock::now_ms(),
                ..start
            };
            (recovery::open(vfs, &dir, start).map_err(text)?, first.remotes)
        }
    };
    log_recovery(&opened.report, &dir);
    layout::complete(vfs.as_ref(), &dir, opened.report.first_start && !config.is_auto());
    let (member_id, cluster_id) = opened.ids;
    log::info!(
        "starting local member",
        "local-member-id" = log::Hex(member_id),
        "cluster-id" = log::Hex(cluster_id),
        "history" = log::Shown(opened.node.published().history.history),
        "joins" = !remotes.is_empty(),
    );
    let mut node = opened.node;
    node_thread::notices::log_stop(&node.published());
    let inquiry = Inquiry::of_newborn(&node, config.has_token());
    if inquiry.is_some() {
        found::compare(config, cluster_id);
    }
    let inquiry = inquiry.or_else(|| Inquiry::of_sole_member(&node));
    let inquiry = inquiry.map(|it| it.replacing(config.replaced_cluster_id()));
    if opened.report.sole_voter {
        node.campaign();
    }
    let (wal, ids) = (opened.wal.reader(), Arc::new(RequestIds::new(node.first_request_id())));
    let shell = NodeShell {
        wal: opened.wal,
        vfs: Arc::clone(vfs),
        checkpoints: opened.checkpoints,
        tick_ms: config.heartbeat_ms,
        peers,
        sync: !config.unsafe_no_fsync,
        reserve_bytes: machine.budget().base,
        response_threads: machine.cores,
        logins: Arc::new(Logins::new(LoginOptions {
            tokens,
            token_ttl_ms: config.token_ttl.as_millis().try_into().unwrap_or(u64::MAX),
            certificates: config.client_tls.client_cert_auth,
            bcrypt_cost: config.bcrypt_cost,
            secret: random()?,
        })),
    };
    let (handle, threads) = node_thread::spawn(node, shell).map_err(|error| error.to_string())?;
    Ok(Running {
        handle,
        threads,
        member_id,
        cluster_id,
        ids,
        remotes,
        inquiry,
        snapshots: Arc::new(Mutex::new(opened.snapshots)),
        wal,
        data_dir: opened.data_dir,
    })
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], String> {
    const RANDOM: &str = "/dev/urandom";
    let mut bytes = [0; N];
    let read = File::open(RANDOM).and_then(|mut random| random.read_exact(&mut bytes));
    read.map(|()| bytes).map_err(|error| format!("{RANDOM}: {error}"))
}

/// The identity of a member with an empty data directory.
pub(crate) struct FirstStart {
    pub(crate) initial_members: Vec<Member>,
    pub(crate) member_id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) remotes: Vec<Member>,
}

/// Compares `--read-replica` with the role in which this member joined, which a flag cannot change.
fn check_role(config: &Config, published: &Published) -> Result<(), String> {
    let (id, has_flag) = (published.member_id, config.is_read_replica());
    let is_removed = published.removed;
    match (is_replica_id(id), published.is_voter()) {
        (false, _) if has_flag && !is_removed => {
            return Err(format!(
                "--read-replica is set, but the data directory belongs to member {id:x}, which is not a read replica; \
                 remove the flag or, to change the member's role, run `etcdctl member remove {id:x}` and start it \
                 with an empty data directory"
            ));
        }
        (true, true) if has_flag => {
            log::warning!("this member votes, because a new cluster was forced on it; remove --read-replica")
        }
        (true, false) if !has_flag && !is_removed => {
            log::warning!("this member joined as a read replica, and remains one although --read-replica is not set")
        }
        _ => {}
    }
    Ok(())
}

/// Returns this member's peer URLs as advertised and as listed, which may spell the same address differently.
pub(crate) fn own_urls(config: &Config) -> Vec<String> {
    let map = urls::read_map(&config.initial_cluster).unwrap_or_default();
    let listed = found::own_urls(&config.name, &map).unwrap_or_default();
    let mut urls = config.advertise_peer.clone();
    if config.is_auto() && urls != listed && urls::same(&urls, listed, &mut urls::resolver()).is_ok() {
        urls.extend_from_slice(listed);
    }
    urls
}

/// Bootstraps or joins a cluster according to the flags, after checking with the other members.
fn first_start(config: &Config) -> Result<FirstStart, String> {
    found::check_offline(config)?;
    let mut resolve = urls::resolver();
    let map = match &config.discovery {
        Discovery::Flag => urls::read_map(&config.initial_cluster),
        Discovery::Names { domain, suffix } => discover::from_dns(config, domain, suffix, &mut resolve),
        Discovery::Registry(options) => discover::from_registry(config, options),
    };
    let map = map.map_err(|error| format!("error setting up initial cluster: {error}"))?;
    if config.join_existing {
        let (existing, member_id) = join::join(config, &map, &mut resolve)?;
        let remotes = existing.members.into_iter().filter(|member| member.id != member_id).collect();
        return Ok(FirstStart { initial_members: Vec::new(), member_id, cluster_id: existing.cluster_id, remotes });
    }
    let founding = found::founding(config, &map, &mut resolve)?;
    let Founding { mut members, member_id, cluster_id } = founding;
    if matches!(config.discovery, Discovery::Names { .. }) {
        // DNS has no member names, and the initial state must be identical on all members. Each publishes its name
        // later.
        members.iter_mut().for_each(|member| member.name.clear());
    }
    let inquiry = Inquiry::new(member_id, cluster_id, &members, config.has_token());
    inquiry.replacing(config.replaced_cluster_id()).ask_first()?;
    Ok(FirstStart { initial_members: members, member_id, cluster_id, remotes: Vec::new() })
}

fn test_override(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// Returns the write-ahead log's size limit, within which retention follows the store, the writes and the disk. Each
/// segment holds a descriptor, and a quarter of those are withheld from clients, so a low open-file limit lowers it.
fn wal_bytes_max() -> u64 {
    let WalOptions { segment_bytes, max_bytes, .. } = WalOptions::default();
    let segments = crate::metrics::process::fd_limit().unwrap_or(u64::MAX) / 4;
    segments.saturating_mul(segment_bytes).clamp(max_bytes / 4, max_bytes * 4)
}

/// Returns how many redials a sole voter waits for. With `auto`, its cluster may have grown without an operator.
fn awaited_redials(config: &Config) -> u64 {
    if config.is_auto() { 4 } else { u64::from(!config.listen_peer.is_empty()) }
}

/// Returns the log to retain for the backup until the archive's position and the free disk space are known.
pub(crate) fn unarchived_at_start() -> Unarchived {
    Unarchived { after: 0, max_bytes: test_override("CETERA_TEST_BACKUP_LOG_BYTES").unwrap_or(UNARCHIVED_BYTES_MAX) }
}

/// Returns the feature level to request at startup. Only tests override the default.
pub(crate) fn feature_level_wanted() -> u64 {
    test_override("CETERA_TEST_FEATURE_LEVEL").unwrap_or(versions::FEATURE_LEVEL_WANTED)
}

fn log_recovery(report: &Report, dir: &Path) {
    if let Some(torn) = &report.torn {
        log::warning!(
            "truncated a torn write at the end of the write-ahead log",
            "file" = log::Shown(torn.file.display()),
            "offset" = torn.offset,
            "bytes" = torn.bytes,
        );
    }
    for error in &report.corrupt_checkpoints {
        log::warning!("skipped a corrupt checkpoint; using another one", "error" = error);
    }
    if let Some(damage) = &report.corruption {
        log::error!(
            "this member's data is corrupt; it rejects requests until it is repaired from the leader",
            "error" = damage,
            "hint" = "if no intact member can become the leader, stop all members, run `cetera util snapshot salvage` \
                      on each data directory, and restore the highest revision, or a backup if that is as new"
        );
    }
    if let Some(forced) = &report.forced {
        log::warning!(
            "forcing restart member",
            "wal-commit-index" = forced.commit_before,
            "commit-index" = forced.commit,
            "discarded-entries" = forced.discarded,
            "removed-members" = forced.removed.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>(),
        );
    }
    log::info!(
        "opened data directory",
        "data-dir" = log::Shown(dir.display()),
        "first-start" = report.first_start,
        "checkpoint-index" = report.checkpoint.unwrap_or(0),
        "replayed-entries" = report.replayed,
        "last-term" = report.last.0,
        "last-index" = report.last.1,
    );
}

fn exposure<'a>(listeners: impl IntoIterator<Item = &'a cetera_config::Url>) -> Exposure {
    let plain = listeners.into_iter().filter(|url| !url.is_secure());
    plain
        .map(|url| if url.is_unix() || url.is_loopback() { Exposure::Host } else { Exposure::Network })
        .max()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn config(flags: &[&str]) -> Config {
        let arguments: Vec<std::ffi::OsString> = flags.iter().map(std::ffi::OsString::from).collect();
        Config::read(&arguments, std::iter::empty(), &mut Vec::new()).expect("valid flags")
    }
}
