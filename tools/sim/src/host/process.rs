//! The in-memory state of a running member.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cetera_node::recovery::Opened;
use cetera_node::shell;
use cetera_services::{LoginOptions, Logins, NodeAccess, RequestIds, Settings, Tokens};
use cetera_storage::datadir::DataDir;
use cetera_storage::vfs::Vfs;

use super::access::{Access, Shared};
use super::archiver::Archiving;
use super::frontend::Frontend;
use super::jobs::Jobs;
use super::log::Log;
use super::publish::Publish;
use super::snapshot::Transfers;
use super::turns::Turns;
use crate::core::Core;
use crate::plan::Options;

/// The server's default limits.
const REQUEST_BYTES_MAX: usize = 1_536 << 10;
const TXN_OPS_MAX: usize = 128;

/// The lowest cost, to keep runs fast.
const BCRYPT_COST: u32 = 4;

/// Returns the login state for one incarnation of a member.
fn logins(index: usize, incarnation: u32, flags: &Options) -> Logins {
    let Some(token_ttl_ms) = flags.token_ttl_ms else { return Logins::default() };
    let mut secret = [0; 32];
    for (bytes, number) in secret.chunks_mut(8).zip([flags.hub.seed, index as u64, u64::from(incarnation)]) {
        bytes.copy_from_slice(&number.to_le_bytes());
    }
    let (tokens, bcrypt_cost) = (Tokens::Simple, BCRYPT_COST);
    Logins::new(LoginOptions { tokens, token_ttl_ms, certificates: false, bcrypt_cost, secret })
}

pub(super) struct Process {
    pub(super) turns: Turns,
    pub(super) access: Access,
    pub(super) settings: Arc<Settings>,
    pub(super) log: Log,
    pub(super) jobs: Jobs,
    pub(super) frontends: Vec<Frontend>,
    pub(super) publish: Publish,
    pub(super) transfers: Transfers,
    pub(super) archiving: Option<Archiving>,
    pub(super) vfs: Arc<dyn Vfs>,
    pub(super) checkpoints: PathBuf,
    /// Holds the directory lock.
    _data_dir: DataDir,
}

impl Process {
    /// `index` identifies the machine, and `now` is the member's clock.
    pub(super) fn new(
        opened: Opened,
        vfs: Arc<dyn Vfs>,
        (index, incarnation): (usize, u32),
        now: Duration,
        flags: &Options,
        core: &mut Core,
    ) -> Self {
        let Opened { mut node, wal, checkpoints, snapshots, data_dir, report, .. } = opened;
        if report.sole_voter {
            node.campaign();
        }
        let published = node.published();
        let shared = Shared {
            published: published.clone(),
            subscribers: BTreeSet::new(),
            disk_low: false,
            events: Vec::new(),
            work: Vec::new(),
            now_ms: 0,
            logins: Arc::new(logins(index, incarnation, flags)),
            response_sizes: flags.response_sizes,
        };
        let access = Access(Rc::new(RefCell::new(shared)));
        let settings = Arc::new(Settings {
            max_request_bytes: REQUEST_BYTES_MAX,
            max_txn_ops: TXN_OPS_MAX,
            quota_bytes: flags.quota_bytes,
            heartbeat_ms: core.options.tick_ms,
            election_ms: flags.election_ms,
            strict_reconfig_check: true,
            max_learners: flags.max_learners,
            ids: Arc::new(RequestIds::new(node.first_request_id())),
        });
        let frontends = (0..core.options.frontends)
            .map(|number| Frontend::new(number as u16, access.clone(), settings.clone(), &published, flags, index))
            .collect();
        let options = shell::Options {
            tick: Duration::from_millis(core.options.tick_ms),
            reserve_bytes: core.options.log_segment_bytes + 2 * core.options.wal_segment_bytes,
        };
        Self {
            turns: Turns::new(node, options, now),
            access,
            settings,
            archiving: Archiving::new(wal.reader(), published, index, core),
            log: Log::new(wal),
            jobs: Jobs::default(),
            frontends,
            publish: Publish::default(),
            transfers: Transfers::new(snapshots),
            vfs,
            checkpoints,
            _data_dir: data_dir,
        }
    }

    /// A member serves clients once it has published its attributes, or a full disk may prevent that.
    pub(super) fn serving(&self) -> bool {
        self.publish.is_done() || self.publish.is_waived
    }

    pub(super) fn log_has_failed(&self) -> bool {
        self.log.has_failed() || self.access.published().log_failed
    }

    pub(super) fn jobs_waiting(&self) -> u64 {
        self.jobs.waiting()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.turns.is_idle() && self.log.is_idle() && self.jobs.is_idle()
    }
}
