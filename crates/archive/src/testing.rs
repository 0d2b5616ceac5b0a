//! Provides a cluster for tests: a real state and write-ahead log in memory, with a clock and roles that the test sets.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cetera_node::Published;
use cetera_node::history::{History, HistoryStatus};
use cetera_node::standing::ArchiveEvidence;
use cetera_proto::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest, RequestHeader};
use cetera_proto::raftpb::{self, ConfChange, EntryType};
use cetera_state::member::write_member;
use cetera_state::{EMPTY_ORIGIN, EtcdFlags, State, StateExport, StateLimits};
use cetera_storage::revlog::{RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs};
use cetera_storage::wal::{Wal, WalBatch, WalEntry, WalOptions, WalReader};
use prost::Message as _;

use crate::Source;

/// The time at which every cluster starts.
pub(crate) const START_MS: u64 = 1_800_000_000_000;

/// A cluster whose members share one state and log. Member 1 leads at first. Clones are the same cluster.
#[derive(Clone)]
pub(crate) struct Cluster(Arc<Mutex<Shared>>);

pub(crate) struct Shared {
    pub(crate) state: State,
    pub(crate) wal: Wal,
    pub(crate) term: u64,
    pub(crate) leader: u64,
    pub(crate) cluster_id: u64,
    pub(crate) history: History,
    pub(crate) now_ms: u64,
    elapsed_ms: u64,
    /// The flags with which entries are applied, and whether they are logged, which older releases do not do.
    pub(crate) flags: EtcdFlags,
    pub(crate) annotates: bool,
}

impl Cluster {
    /// Returns a cluster that has applied two entries and is at revision 1.
    pub(crate) fn new() -> Self {
        let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
        let log = RevLog::create(vfs.clone(), Path::new("/log"), RevLogOptions::default()).unwrap();
        let options = WalOptions { segment_bytes: 64 << 10, ..WalOptions::default() };
        let cluster = Self(Arc::new(Mutex::new(Shared {
            state: State::create(cetera_mvcc::Store::create(log), StateLimits::default()),
            wal: Wal::create(vfs, Path::new("/wal"), options, Bytes::new()).unwrap(),
            term: 1,
            leader: 1,
            cluster_id: 0xc1,
            history: History { origin: EMPTY_ORIGIN, id: 7, branch: 0 },
            now_ms: START_MS,
            elapsed_ms: 0,
            flags: EtcdFlags::DEFAULT,
            annotates: false,
        })));
        let (peer_urls, client_urls) = (vec!["http://localhost:2380".to_owned()], Vec::new());
        let member =
            cetera_state::member::Member { id: 1, peer_urls, is_learner: false, name: String::new(), client_urls };
        let change = ConfChange { node_id: 1, context: write_member(&member).into(), ..Default::default() };
        cluster.commit(EntryType::EntryConfChange, change.encode_to_vec().into());
        cluster.elect(1);
        cluster
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap()
    }

    pub(crate) fn member(&self, id: u64) -> Arc<Member> {
        Arc::new(Member { cluster: self.clone(), id, local: Mutex::default() })
    }

    /// Starts a new term with this leader.
    pub(crate) fn elect(&self, leader: u64) {
        let mut shared = self.lock();
        (shared.term, shared.leader) = (shared.term + 1, leader);
        drop(shared);
        self.commit(EntryType::EntryNormal, Bytes::new());
    }

    /// Appends an entry to the log, applies it, and returns the revision after it.
    pub(crate) fn commit(&self, kind: EntryType, data: Bytes) -> i64 {
        let mut shared = self.lock();
        let (index, term) = (shared.state.applied_index() + 1, shared.term);
        let mut entry =
            cetera_raft::Entry::from_wire(raftpb::Entry { index, term, r#type: kind as i32, data }).unwrap();
        let unannotated = entry.encode();
        entry.annotation = shared.flags.annotation();
        let entries = vec![WalEntry { index, term, data: if shared.annotates { entry.encode() } else { unannotated } }];
        shared.wal.append_synced(&WalBatch { entries, ..WalBatch::default() }).unwrap();
        cetera_node::replay::replay_entry(&mut shared.state, &entry).unwrap();
        shared.state.revision()
    }

    /// Commits a request, with a header unless it has one, and returns the revision after it.
    pub(crate) fn request(&self, mut request: InternalRaftRequest) -> i64 {
        request.header.get_or_insert(RequestHeader { id: self.index() + 1, ..Default::default() });
        self.commit(EntryType::EntryNormal, request.encode_to_vec().into())
    }

    pub(crate) fn put(&self, key: &str, value: impl AsRef<[u8]>) -> i64 {
        let put =
            PutRequest { key: key.to_owned().into(), value: value.as_ref().to_vec().into(), ..Default::default() };
        self.request(InternalRaftRequest { put: Some(put.into()), ..Default::default() })
    }

    /// Commits a compaction. Its background pass runs only in [`Cluster::finish_compaction`].
    pub(crate) fn compact(&self, revision: i64) {
        let compaction = CompactionRequest { revision, physical: false };
        self.request(InternalRaftRequest { compaction: Some(compaction.into()), ..Default::default() });
    }

    pub(crate) fn finish_compaction(&self) {
        let mut shared = self.lock();
        while shared.state.store().is_compacting() {
            shared.state.store_mut().compaction_step(1_000).unwrap();
        }
    }

    /// Drops all entries from the write-ahead log.
    pub(crate) fn drop_log(&self) {
        let index = self.index();
        self.lock().wal.restart(index).unwrap();
    }

    /// Returns the applied index.
    pub(crate) fn index(&self) -> u64 {
        self.lock().state.applied_index()
    }

    pub(crate) fn export(&self) -> StateExport {
        self.lock().state.export().unwrap()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.lock().now_ms
    }

    pub(crate) fn advance(&self, ms: u64) {
        let mut shared = self.lock();
        (shared.now_ms, shared.elapsed_ms) = (shared.now_ms + ms, shared.elapsed_ms + ms);
    }
}

/// One member's view of a [`Cluster`].
pub(crate) struct Member {
    cluster: Cluster,
    id: u64,
    local: Mutex<Local>,
}

#[derive(Default)]
pub(crate) struct Local {
    /// The state that the member keeps publishing while it is partitioned.
    pub(crate) partitioned: Option<Arc<Published>>,
    /// Replaces the cluster's log.
    pub(crate) wal: Option<WalReader>,
    pub(crate) fenced: bool,
    pub(crate) repairs: u64,
    pub(crate) overdue_ms: u64,
    /// How long [`Source::confirm`] takes.
    pub(crate) confirm_ms: u64,
    pub(crate) confirmed_index: Option<u64>,
    pub(crate) disputed: bool,
    pub(crate) low_on_space: bool,
    /// Makes the member wait for `evidence`. It counts the reports of progress until then.
    pub(crate) awaits_archive: bool,
    pub(crate) progress: u64,
    pub(crate) evidence: Option<ArchiveEvidence>,
    /// The last argument of [`Source::retain`].
    pub(crate) retained: Option<u64>,
}

impl Member {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Local> {
        self.local.lock().unwrap()
    }

    /// Gives the member a log that starts after the applied index, as if it had installed a snapshot.
    pub(crate) fn forget_log(&self) {
        let vfs = Arc::new(MemoryVfs::new());
        let mut wal = Wal::create(
            vfs,
            Path::new("/wal"),
            WalOptions { segment_bytes: 64 << 10, ..WalOptions::default() },
            Bytes::new(),
        )
        .unwrap();
        wal.restart(self.cluster.index()).unwrap();
        self.lock().wal = Some(wal.reader());
    }

    pub(crate) fn partition(&self) {
        let published = self.published();
        self.lock().partitioned = Some(published);
    }
}

impl Source for Member {
    fn published(&self) -> Arc<Published> {
        let local = self.lock();
        if let Some(published) = &local.partitioned {
            return published.clone();
        }
        let Shared { state, term, leader, cluster_id, history, .. } = &mut *self.cluster.lock();
        Arc::new(Published {
            view: state.view().unwrap(),
            applied_index: state.applied_index(),
            state_hash: state.hash(),
            usage_limits: state.usage_limits(),
            epoch: state.epochs().current(),
            committed_index: state.applied_index(),
            term: *term,
            leader: *leader,
            member_id: self.id,
            cluster_id: *cluster_id,
            leader_since_ms: 0,
            no_leader_since_ms: None,
            logged_index: state.applied_index(),
            freshness: Arc::default(),
            slow_disks: Arc::default(),
            is_learner: false,
            removed: false,
            is_alone: false,
            fenced: local.fenced,
            repairs: local.repairs,
            divergences: 0,
            confirmed_index: local.confirmed_index,
            disputed: local.disputed,
            history: Arc::new(HistoryStatus {
                history: *history,
                awaits_archive: local.awaits_archive,
                ..HistoryStatus::default()
            }),
            unverified: Arc::default(),
            disagreeing: Arc::default(),
            etcd_flags: EtcdFlags::DEFAULT,
            progress: Arc::default(),
            successors: Arc::default(),
            members: state.members(),
            removed_members: state.membership().removed_list(),
            auth: state.auth_view(),
            alarms: state.alarms(),
            cluster_version: "".into(),
            feature_level: state.feature_level(),
            migrating: false,
            migration: Arc::default(),
            downgrade_target: None,
            log_failed: false,
            awaits_space: false,
            directory_loss: None,
            disk_stalled: false,
            facts: Default::default(),
            retained_log_bytes: 0,
            compression: Default::default(),
            db_bytes: 0,
        })
    }

    fn wal(&self) -> WalReader {
        self.lock().wal.clone().unwrap_or_else(|| self.cluster.lock().wal.reader())
    }

    fn confirm(&self) -> bool {
        let local = self.lock();
        self.cluster.advance(local.confirm_ms);
        local.partitioned.is_none()
    }

    fn overdue_ms(&self) -> u64 {
        self.lock().overdue_ms
    }

    fn export(&self) -> Option<StateExport> {
        (!self.lock().fenced).then(|| self.cluster.export())
    }

    fn retain(&self, index: u64) {
        self.lock().retained = Some(index);
    }

    fn testify(&self, evidence: ArchiveEvidence) {
        self.lock().evidence = Some(evidence);
    }

    fn report_progress(&self) {
        self.lock().progress += 1;
    }

    fn is_low_on_space(&self) -> bool {
        self.lock().low_on_space
    }

    fn now_ms(&self) -> u64 {
        self.cluster.now_ms()
    }

    fn elapsed_ms(&self) -> u64 {
        self.cluster.lock().elapsed_ms
    }
}
