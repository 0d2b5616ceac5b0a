//! Runs a cluster in one process, with in-memory disks and loopback sockets.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cetera_net::clock;
use cetera_net::socket::Listener;
use cetera_node::Published;
use cetera_node::event::{Event, Proposal, Reply};
use cetera_node::recovery::{self, Start};
use cetera_proto::etcdserverpb as pb;
use cetera_raft::log::Keep;
use cetera_state::member::Member as Founder;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::Vfs;
use cetera_storage::vfs::memory::MemoryVfs;
use cetera_storage::wal::WalOptions;
use cetera_tls::Tls;
use prost::Message as _;

use super::fake::{HISTORY, LEVEL};
use super::{TEST_TIMEOUT, wait_for};
use crate::http::peer::PeerEndpoints;
use crate::node_thread::{NodeHandle, NodeShell, NodeThreads, spawn};
use crate::peer::Kind;
use crate::peer::PATH;
use crate::peer::{PeerListener, PeerOptions, Peers, PeersHandle};
use crate::rpc::{RequestIds, Settings};

pub(super) const CLUSTER_ID: u64 = 0x4d;

#[derive(Copy, Clone)]
pub(super) enum Timing {
    Quick,
    /// The election timeout never expires during a test.
    Slow,
}

struct Running {
    handle: NodeHandle,
    threads: NodeThreads,
    peers: Peers,
    _data_dir: DataDir,
}

pub(super) struct Group {
    addresses: Vec<SocketAddr>,
    listeners: Vec<TcpListener>,
    disks: Vec<MemoryVfs>,
    members: Vec<Option<Running>>,
    timing: Timing,
    tls: Option<Tls>,
    /// Retain almost no log for lagging members.
    forgetful: bool,
    lives: u64,
}

/// The number of deleted keys at which a step counts as slow.
pub(super) const LONG_DELETIONS: u64 = 3;

impl Group {
    /// Starts a cluster in which a lagging member soon needs a snapshot.
    pub(super) fn forgetful(count: usize) -> Group {
        let mut group = Self { forgetful: true, ..Self::bound(count, Timing::Quick) };
        for at in 0..count {
            group.restart(at);
        }
        group
    }

    pub(super) fn start(count: usize, timing: Timing) -> Group {
        Self::start_with(count, timing, None)
    }

    pub(super) fn start_with(count: usize, timing: Timing, tls: Option<Tls>) -> Group {
        let mut group = Self { tls, ..Self::bound(count, timing) };
        for at in 0..count {
            group.restart(at);
        }
        group
    }

    /// Starts only the first of `count` members.
    pub(super) fn alone(count: usize, timing: Timing) -> Group {
        let mut group = Self::bound(count, timing);
        group.restart(0);
        group
    }

    fn bound(count: usize, timing: Timing) -> Group {
        let listeners: Vec<TcpListener> =
            (0..count).map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port")).collect();
        Group {
            addresses: listeners.iter().map(|listener| listener.local_addr().expect("bound")).collect(),
            listeners,
            disks: (0..count).map(|_| MemoryVfs::new()).collect(),
            members: (0..count).map(|_| None).collect(),
            timing,
            tls: None,
            forgetful: false,
            lives: 0,
        }
    }

    /// Starts a stopped member from its disk.
    pub(super) fn restart(&mut self, at: usize) {
        self.lives += 1;
        let id = at as u64 + 1;
        let vfs: Arc<dyn Vfs> = Arc::new(self.disks[at].clone());
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let url = |at: usize| format!("{scheme}://{}", self.addresses[at]);
        let founder = |at: usize| Founder { id: at as u64 + 1, peer_urls: vec![url(at)], ..Default::default() };
        let (tick_ms, election_ms) = match self.timing {
            Timing::Quick => (20, 200),
            Timing::Slow => (100, 3_600_000),
        };
        let usual = WalOptions { segment_bytes: 1 << 20, salt: self.lives, ..WalOptions::default() };
        let small = WalOptions { segment_bytes: 32 << 10, ..usual.clone() };
        let start = Start {
            initial_members: (0..self.addresses.len()).map(founder).collect(),
            member_id: id,
            cluster_id: CLUSTER_ID,
            tick_ms,
            election_ms,
            nonce: self.lives,
            now_ms: clock::now_ms(),
            checkpoint_log_bytes: self.forgetful.then_some(16 << 10),
            long_deletions: LONG_DELETIONS,
            laggard_log_bytes: self.forgetful.then_some(0),
            keep: if self.forgetful { Keep { entries: 20, bytes: 4 << 10 } } else { Keep::default() },
            wal: if self.forgetful { small } else { usual },
            log: RevLogOptions { segment_bytes: 1 << 20 },
            ..Start::default()
        };
        let mut opened = recovery::open(&vfs, Path::new("/data"), start).expect("a good disk");
        if opened.report.sole_voter {
            opened.node.campaign();
        }
        let peers = PeersHandle::default();
        let shell = NodeShell {
            wal: opened.wal,
            vfs,
            checkpoints: opened.checkpoints,
            tick_ms,
            peers: peers.clone(),
            sync: true,
            reserve_bytes: 0,
            response_threads: 1,
            logins: Default::default(),
        };
        let (handle, threads) = spawn(opened.node, shell).expect("threads");
        let options = PeerOptions {
            backlog_bytes: usize::MAX,
            member_id: id,
            cluster_id: CLUSTER_ID,
            advertise_peer: vec![url(at)],
            remotes: Vec::new(),
            inquiry: None,
            snapshots: Arc::new(Mutex::new(opened.snapshots)),
            tls: self.tls.clone(),
            dial_timeout: Duration::from_secs(1),
            read_timeout: TEST_TIMEOUT,
            write_timeout: TEST_TIMEOUT,
        };
        let listener = self.listeners[at].try_clone().expect("a descriptor");
        listener.set_nonblocking(true).expect("nonblocking");
        let settings = Settings {
            max_request_bytes: 1 << 20,
            max_txn_ops: 128,
            quota_bytes: None,
            heartbeat_ms: tick_ms,
            election_ms,
            strict_reconfig_check: true,
            max_learners: 1,
            ids: Arc::new(RequestIds::new(id << 48 | 1 << 47)),
        };
        let http = Arc::new(PeerEndpoints::new(handle.clone(), Arc::new(settings), false));
        let peers = Peers::start(
            peers,
            options,
            vec![PeerListener { listener: Listener::Tcp(listener), secure: self.tls.is_some() }],
            Arc::new(handle.clone()),
            http,
        )
        .expect("a thread");
        self.members[at] = Some(Running { handle, threads, peers, _data_dir: opened.data_dir });
    }

    /// Lists a member's data directory.
    pub(super) fn names(&self, at: usize) -> Vec<String> {
        self.disks[at].list(Path::new("/data/member")).expect("it was started once")
    }

    fn member(&self, at: usize) -> &Running {
        self.members[at].as_ref().expect("it runs")
    }

    pub(super) fn peers(&self, at: usize) -> &PeersHandle {
        self.member(at).peers.handle()
    }

    pub(super) fn published(&self, at: usize) -> Arc<Published> {
        self.member(at).handle.published()
    }

    pub(super) fn address(&self, at: usize) -> SocketAddr {
        self.addresses[at]
    }

    /// Returns the listener of a stopped member.
    pub(super) fn listener(&self, at: usize) -> TcpListener {
        self.listeners[at].try_clone().expect("a descriptor")
    }

    /// Closes the port of a stopped member.
    #[cfg(target_os = "linux")]
    pub(super) fn abandon(&mut self, at: usize) {
        self.listeners[at] = TcpListener::bind("127.0.0.1:0").expect("a free port");
    }

    /// Waits until all running members agree on a leader.
    pub(super) fn leader(&self) -> usize {
        wait_for("leader", || {
            let leaders: Vec<u64> =
                self.members.iter().flatten().map(|member| member.handle.published().leader).collect();
            let leader = leaders[0];
            let runs = leader != 0 && self.members[leader as usize - 1].is_some();
            (runs && leaders.iter().all(|leaders| *leaders == leader)).then(|| leader as usize - 1)
        })
    }

    pub(super) fn put(&mut self, at: usize, key: &str) {
        let put = pb::PutRequest { key: key.to_owned().into(), value: "x".into(), ..Default::default() };
        self.write(at, &pb::InternalRaftRequest { put: Some(put.into()), ..Default::default() });
    }

    pub(super) fn delete(&mut self, at: usize, key: &str, end: &str) {
        let range =
            pb::DeleteRangeRequest { key: key.to_owned().into(), range_end: end.to_owned().into(), prev_kv: false };
        self.write(at, &pb::InternalRaftRequest { delete_range: Some(range.into()), ..Default::default() });
    }

    /// Proposes a request, retrying until it is applied.
    fn write(&mut self, at: usize, request: &pb::InternalRaftRequest) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            self.lives += 1;
            let id = (at as u64 + 1) << 48 | 1 << 47 | self.lives;
            let header = Some(pb::RequestHeader { id, ..Default::default() });
            let entry = pb::InternalRaftRequest { header, ..request.clone() }.encode_to_vec().into();
            let propose = |ticket| Event::Propose(vec![Proposal { ticket, id, request: entry }]);
            match self.member(at).handle.request(propose, Duration::from_secs(5)) {
                Some(Reply::Applied(Ok(_))) => return,
                other => assert!(Instant::now() < deadline, "{request:?} through {at}: {other:?}"),
            }
        }
    }

    /// Returns the upgrade request from member `from` to the first member.
    pub(super) fn hello(&self, from: u64) -> String {
        self.hello_of(from, Kind::Other)
    }

    pub(super) fn hello_of(&self, from: u64, kind: Kind) -> String {
        format!(
            "GET {PATH} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: cetera-peer/1\r\nX-Cetera-Stream: {}\r\n\
             X-Server-From: {from:x}\r\nX-Server-Version: 3.7.1\r\nX-Min-Cluster-Version: 3.0.0\r\n\
             X-Etcd-Cluster-ID: {CLUSTER_ID:x}\r\nX-Raft-To: 1\r\nX-PeerURLs: http://127.0.0.1:1\r\n\
             {HISTORY}{LEVEL}\r\n",
            kind.name()
        )
    }

    pub(super) fn stop(&mut self, at: usize) {
        let member = self.members[at].take().expect("it runs");
        member.handle.stop();
        member.threads.join().expect("an orderly end");
        member.peers.stop();
    }

    pub(super) fn stop_all(mut self) {
        for at in 0..self.members.len() {
            if self.members[at].is_some() {
                self.stop(at);
            }
        }
    }
}
