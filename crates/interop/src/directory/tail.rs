//! Selects and checks the log entries that a conversion carries over.
//!
//! These are all entries after the database's applied index, because the member may have acknowledged them, and some
//! earlier ones, so that a member that is slightly behind needs no snapshot.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use cetera_proto::etcdserverpb::InternalRaftRequest;
use cetera_proto::raftpb::{ConfChange, Entry, EntryType};
use cetera_state::StateLimits;
use cetera_state::member::{Member, read_context};
use cetera_state::version::Version;
use cetera_storage::vfs::Vfs;
use prost::Message as _;

use super::Blocker;
use super::membership::{scratch_state, v2_user_write};
use super::snap::V2Store;
use crate::wal::Log;

/// Maximum number of applied entries that are carried over. etcd keeps as many behind a snapshot.
const APPLIED_ENTRIES_MAX: u64 = 5_000;
/// Their maximum total size, which bounds the time and disk space that they cost.
const APPLIED_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of added members that are reported. Clusters are far smaller.
const ADDED_MAX: usize = 256;

pub(super) struct Tail {
    /// Empty only if it starts just after the applied index.
    pub(super) range: RangeInclusive<u64>,
    pub(super) bytes: u64,
    /// The members that unapplied entries add or update.
    pub(super) added: Vec<Member>,
    /// The target of a downgrade that is in progress after the last entry.
    pub(super) downgrade: Option<String>,
    /// The problem with the first entry that Cetera cannot apply.
    pub(super) blocker: Option<Blocker>,
}

impl Tail {
    /// Reads the entries in `available`, which must include or directly follow `applied`.
    pub(super) fn read(
        vfs: &dyn Vfs,
        log: &Log,
        available: RangeInclusive<u64>,
        (applied, applied_term): (u64, u64),
        downgrade: Option<String>,
        limits: StateLimits,
    ) -> Result<Tail, Blocker> {
        let state = scratch_state(V2Store::default(), (0, 0), limits)?;
        let (first, last) = available.into_inner();
        let (mut sizes, mut bytes) = (VecDeque::new(), 0);
        log.each(vfs, first.max(applied.saturating_sub(APPLIED_ENTRIES_MAX) + 1)..=applied, |entry, encoded| {
            sizes.push_back(encoded.len() as u64);
            bytes += encoded.len() as u64;
            let limit = if state.takes(&entry) { APPLIED_BYTES_MAX } else { 0 };
            while bytes > limit {
                bytes -= sizes.pop_front().unwrap_or(bytes);
            }
            Ok::<_, Blocker>(())
        })?;
        let range = applied + 1 - sizes.len() as u64..=last;
        let mut tail = Tail { range, bytes, added: Vec::new(), downgrade, blocker: None };
        let mut term = applied_term;
        log.each(vfs, applied + 1..=last, |entry, encoded| {
            if entry.term < term {
                return Err(Blocker::CorruptWal(format!("the term decreases at entry {}", entry.index)));
            }
            term = entry.term;
            tail.bytes += encoded.len() as u64;
            let found = tail.examine(&entry, entry.index <= log.hard_state.commit, limits.server_version);
            let found = found.or_else(|| (!state.takes(&entry)).then_some(Blocker::UnsupportedEntry(entry.index)));
            tail.blocker = tail.blocker.take().or(found);
            Ok(())
        })?;
        Ok(tail)
    }

    fn examine(&mut self, entry: &Entry, is_committed: bool, own: Version) -> Option<Blocker> {
        if entry.r#type() != EntryType::EntryNormal {
            let context = ConfChange::decode(entry.data.clone()).ok().and_then(|it| read_context(&it.context).ok());
            self.added.extend(context.map(|context| context.member).filter(|_| self.added.len() < ADDED_MAX));
            return None;
        }
        if let Some(path) = v2_user_write(entry) {
            return Some(Blocker::V2Data(path));
        }
        let request = InternalRaftRequest::decode(entry.data.clone()).ok()?;
        // A cancellation that is not committed may never take effect.
        if let Some(downgrade) = request.downgrade_info_set.filter(|it| it.enabled || is_committed) {
            self.downgrade = downgrade.enabled.then_some(downgrade.ver);
        }
        let version = request.cluster_version_set.and_then(|set| Version::parse(&set.ver));
        if let Some(version) = version.filter(|it| (it.major, it.minor) > (own.major, own.minor)) {
            return Some(Blocker::TooNew(version));
        }
        let added = request.auth_user_add.filter(|add| !add.options.as_ref().is_some_and(|it| it.no_password));
        let password = added.map(|it| it.password).or(request.auth_user_change_password.map(|it| it.password));
        password.is_some_and(|password| !password.is_empty()).then_some(Blocker::PlainPassword(entry.index))
    }
}
