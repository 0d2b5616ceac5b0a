//! Tests how a complete member handles failures of an in-memory disk.

use std::path::Path;
use std::rc::Rc;
use std::sync::Condvar;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use bytes::Bytes;
use cetera_net::clock;
use cetera_node::event::{Proposal, Reply};
use cetera_node::recovery::{self, Start, StartError};
use cetera_proto::etcdserverpb::*;
use cetera_services::test_frontend::MemoryFrontend;
use cetera_services::transport::{CallId, Mail, Status};
use cetera_state::member::Member;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::memory::{Fault, FaultError, MemoryVfs, Op};
use cetera_storage::wal::WalOptions;
use prost::Message;

use super::*;
use crate::front::http1::Serving;
use crate::front::thread::{Bound, FrontendOptions, Frontends, Handlers};
use crate::http::Endpoints;
use crate::requests::RequestObserver;
use crate::rpc::status::{Error, ok};
use crate::rpc::watch::WatchService;
use crate::rpc::{RequestIds, RpcServices, Settings};

const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";
const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Each restart adds an offset to this.
const FIRST_ID: u64 = 7 << 48 | 1 << 47;

#[derive(Default)]
struct TestBox {
    mail: Mutex<Vec<Mail>>,
    filled: Condvar,
    wants_changes: AtomicBool,
}

impl MailBox for TestBox {
    fn post(&self, mail: &mut Vec<Mail>) {
        lock(&self.mail).append(mail);
        self.filled.notify_one();
    }

    fn subscribe_changes(&self, wanted: bool) {
        self.wants_changes.store(wanted, Ordering::Release);
    }

    fn wants_changes(&self) -> bool {
        self.wants_changes.load(Ordering::Acquire)
    }
}

/// Segment sizes.
#[derive(Copy, Clone)]
struct Sizes {
    wal: u64,
    log: u64,
}

/// Large enough that neither log rolls over.
const LARGE: Sizes = Sizes { wal: 1 << 20, log: 1 << 20 };

fn services(handle: &NodeHandle, front: u16, first_id: u64) -> RpcServices<NodeHandle> {
    let settings = Settings {
        max_request_bytes: 1 << 20,
        max_txn_ops: 128,
        quota_bytes: None,
        heartbeat_ms: 10,
        election_ms: 100,
        strict_reconfig_check: true,
        max_learners: 1,
        ids: Arc::new(RequestIds::new(first_id)),
    };
    let watch = WatchService::new(Default::default(), &handle.published());
    RpcServices::new(front, handle.clone(), Arc::new(settings), watch)
}

struct TestMember {
    handle: NodeHandle,
    threads: NodeThreads,
    front: MemoryFrontend<RpcServices<NodeHandle>>,
    inbox: Arc<TestBox>,
    _data_dir: DataDir,
}

impl TestMember {
    fn start(disk: &MemoryVfs, sizes: Sizes, run: u64) -> Result<TestMember, StartError> {
        Self::start_with_reserve(disk, sizes, run, 0)
    }

    fn start_with_reserve(
        disk: &MemoryVfs,
        sizes: Sizes,
        run: u64,
        reserve_bytes: u64,
    ) -> Result<TestMember, StartError> {
        let vfs: Arc<dyn Vfs> = Arc::new(disk.clone());
        let start = Start {
            initial_members: vec![Member {
                id: 7,
                peer_urls: vec!["http://localhost:2380".into()],
                ..Default::default()
            }],
            member_id: 7,
            cluster_id: 9,
            tick_ms: 10,
            election_ms: 100,
            nonce: run,
            now_ms: clock::now_ms(),
            wal: WalOptions { segment_bytes: sizes.wal, salt: 1, ..WalOptions::default() },
            log: RevLogOptions { segment_bytes: sizes.log },
            ..Start::default()
        };
        let mut opened = recovery::open(&vfs, Path::new("/data"), start)?;
        opened.node.campaign();
        let shell = NodeShell {
            wal: opened.wal,
            vfs,
            checkpoints: opened.checkpoints,
            tick_ms: 10,
            peers: Default::default(),
            sync: true,
            reserve_bytes,
            response_threads: 1,
            logins: Default::default(),
        };
        let (handle, threads) = spawn(opened.node, shell).expect("threads");
        let inbox = Arc::new(TestBox::default());
        handle.register(0, inbox.clone());
        let front = MemoryFrontend::new(services(&handle, 0, FIRST_ID + run * 1_000_000));
        let member = TestMember { handle, threads, front, inbox, _data_dir: opened.data_dir };
        member.publish();
        Ok(member)
    }

    /// Once this entry is applied, so is everything acknowledged before the restart.
    fn publish(&self) {
        let version = cetera_proto::membershippb::ClusterVersionSetRequest { ver: "3.7.0".to_string() };
        let request = InternalRaftRequest {
            header: Some(RequestHeader { id: FIRST_ID - 1, ..Default::default() }),
            cluster_version_set: Some(version.into()),
            ..Default::default()
        };
        let bytes: Bytes = request.encode_to_vec().into();
        while !self.handle.has_ended() {
            let propose = |ticket| Event::Propose(vec![Proposal { ticket, id: FIRST_ID - 1, request: bytes.clone() }]);
            if let Some(Reply::Applied(_)) = self.handle.request(propose, TEST_TIMEOUT) {
                return;
            }
        }
    }

    fn put(&mut self, n: usize, bytes: usize) -> CallId {
        let put = PutRequest { key: key(n), value: vec![n as u8; bytes].into(), ..Default::default() };
        self.front.call(PUT, &put)
    }

    /// Runs the frontend until all `calls` have completed or the node has stopped.
    fn statuses(&mut self, calls: &[CallId]) -> Vec<Option<Status>> {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let mut mail = std::mem::take(&mut *lock(&self.inbox.mail));
            self.front.turn(&mut mail);
            let statuses: Vec<Option<Status>> =
                calls.iter().map(|call| self.front.response(*call).status.clone()).collect();
            if statuses.iter().all(Option::is_some) || self.handle.has_ended() {
                return statuses;
            }
            assert!(Instant::now() < deadline, "unanswered: {statuses:?}");
            let mail = lock(&self.inbox.mail);
            if mail.is_empty() {
                drop(self.inbox.filled.wait_timeout(mail, Duration::from_millis(20)));
            }
        }
    }

    fn status(&mut self, call: CallId) -> Option<Status> {
        self.statuses(&[call]).remove(0)
    }

    #[track_caller]
    fn until(&mut self, condition: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while !holds(self) {
            assert!(Instant::now() < deadline, "timed out waiting for {condition}");
            self.handle.wait_for_change(Duration::from_millis(10));
        }
    }

    /// Waits until the background job has allocated the revision log's first segment.
    fn await_segment(&mut self, disk: &MemoryVfs) {
        let dir = Path::new("/data/member/log");
        let is_allocated =
            |name: &String| disk.open(&dir.join(name)).and_then(|file| file.len()).is_ok_and(|len| len > 0);
        self.until("a segment", |_| disk.list(dir).expect("a revision log").iter().any(is_allocated));
    }

    /// Repeats a put until the member has noticed that the disk has space again.
    fn put_once_there_is_space(&mut self, n: usize, bytes: usize) {
        self.until("free space", |member| {
            let call = member.put(n, bytes);
            let status = member.status(call);
            assert!(status == Some(ok()) || status == rejected(Error::NoSpace), "{status:?}");
            status == Some(ok())
        });
    }

    /// Returns all keys, checking that linearizable and serializable reads agree.
    fn keys(&mut self) -> Vec<Bytes> {
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), keys_only: true, ..Default::default() };
        let calls =
            [false, true].map(|serializable| self.front.call(RANGE, &RangeRequest { serializable, ..all.clone() }));
        assert_eq!(self.statuses(&calls), [Some(ok()), Some(ok())]);
        let keys = calls.map(|call| {
            let body = self.front.response(call).messages[0].clone();
            let response = RangeResponse::decode(body).expect("a response");
            response.kvs.into_iter().map(|kv| kv.key).collect::<Vec<_>>()
        });
        assert_eq!(keys[0], keys[1], "linearizable and serializable");
        let [keys, _] = keys;
        keys
    }

    fn stop(self) {
        self.handle.stop();
        self.threads.join().expect("an orderly end");
    }
}

fn key(n: usize) -> Bytes {
    format!("{n:06}").into()
}

fn rejected(error: Error) -> Option<Status> {
    Some(error.into())
}

/// Checks that all acknowledged keys exist, and that any others are in `unknown`.
fn check_keys(found: &[Bytes], acknowledged: &[usize], unknown: &[usize]) {
    for n in acknowledged {
        assert!(found.contains(&key(*n)), "{n} was acknowledged and is lost");
    }
    for found in found {
        assert!(acknowledged.iter().chain(unknown).any(|n| key(*n) == *found), "{found:?} came from nowhere");
    }
}

/// Matches a new log's first segment but not the preallocated one.
const SEGMENT: &str = "/wal/0000000000000001";

#[test]
fn after_a_failed_sync_nothing_is_acknowledged_and_reads_continue() {
    let disk = MemoryVfs::new();
    let mut member = TestMember::start(&disk, LARGE, 1).expect("an empty disk");
    for n in 0..20 {
        let call = member.put(n, 100);
        assert_eq!(member.status(call), Some(ok()));
    }
    let acknowledged: Vec<usize> = (0..20).collect();
    disk.fail(Fault::once(Op::Sync, FaultError::Eio).path(SEGMENT));
    let in_flight: Vec<CallId> = (20..25).map(|n| member.put(n, 100)).collect();
    // Their outcome is unknown.
    assert!(member.statuses(&in_flight).iter().all(|status| *status == rejected(Error::Timeout)));
    // The disk has recovered, but the log stays failed.
    for n in 25..30 {
        let call = member.put(n, 100);
        assert_eq!(member.status(call), rejected(Error::Unhealthy));
    }
    assert_eq!(member.keys(), acknowledged.iter().map(|n| key(*n)).collect::<Vec<_>>());
    assert!(member.handle.published().log_failed);
    for seed in 0..20 {
        let mut again = TestMember::start(&disk.crash(seed), LARGE, 2).expect("a disk that crashed");
        check_keys(&again.keys(), &acknowledged, &[20, 21, 22, 23, 24]);
        let call = again.put(99, 10);
        assert_eq!(again.status(call), Some(ok()));
        again.stop();
    }
    member.stop();
}

#[test]
fn a_checkpoint_that_finishes_after_a_log_failure_does_not_stop_the_member() {
    let disk = MemoryVfs::new();
    let mut member = TestMember::start(&disk, LARGE, 1).expect("an empty disk");
    disk.fail(Fault::always(Op::Sync, FaultError::Eio).path("/wal/"));
    let call = member.put(0, 100);
    assert_eq!(member.status(call), rejected(Error::Timeout));
    let done = JobDone::Checkpoint { index: 1, bytes: 0, manifest: Default::default(), snapshot: None };
    member.handle.send(Event::Job(done));
    assert_eq!(member.keys(), Vec::<Bytes>::new());
    member.stop();
}

#[test]
fn an_unsubscribed_frontend_receives_no_changes() {
    let disk = MemoryVfs::new();
    let mut member = TestMember::start(&disk, LARGE, 1).expect("an empty disk");
    let (other, sockets) = (Arc::new(TestBox::default()), Frontends::inboxes(1).remove(0));
    member.handle.register(1, other.clone());
    member.handle.register(2, sockets.clone());
    let handle = member.handle.clone();
    let mut put = |n| {
        let call = member.put(n, 10);
        assert_eq!(member.status(call), Some(ok()));
        // Changes are posted before the reply.
        lock(&other.mail).drain(..).filter(|mail| matches!(mail, Mail::Events(_))).count()
    };
    assert_eq!(put(0), 0);
    handle.subscribe_changes(1, true);
    assert_eq!(put(1), 1);
    other.subscribe_changes(false);
    assert_eq!(put(2), 0);
    // Subscriptions are per frontend and start disabled.
    assert!(!sockets.wants_changes());
    member.handle.subscribe_changes(2, true);
    assert_eq!((sockets.wants_changes(), other.wants_changes()), (true, false));
    member.handle.subscribe_changes(2, false);
    assert!(!sockets.wants_changes());
    member.stop();
}

/// The next segment cannot be created. No later write may leave a gap in the log.
#[test]
fn a_failed_segment_creation_ends_the_log_without_a_gap() {
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 64 << 10, log: 8 << 20 };
    let mut member = TestMember::start(&disk, sizes, 1).expect("an empty disk");
    disk.fail(Fault::always(Op::Rename, FaultError::Eio).path("/wal/"));
    let (mut acknowledged, mut unknown) = (Vec::new(), Vec::new());
    let mut stopped = false;
    for batch in 0..100 {
        let numbers = batch * 5..batch * 5 + 5;
        let calls: Vec<CallId> = numbers.clone().map(|n| member.put(n, 1_000)).collect();
        for (n, status) in numbers.zip(member.statuses(&calls)) {
            match status {
                status if status == Some(ok()) => {
                    assert!(!stopped && unknown.is_empty(), "{n} was acknowledged after the end");
                    acknowledged.push(n);
                }
                status if status == rejected(Error::Timeout) => unknown.push(n),
                status => {
                    assert_eq!(status, rejected(Error::Unhealthy));
                    stopped = true;
                }
            }
        }
    }
    assert!(stopped && !unknown.is_empty() && acknowledged.len() > 20, "{} {}", acknowledged.len(), unknown.len());
    // The disk has recovered, but the log stays failed until a restart.
    disk.clear_faults();
    let call = member.put(9_999, 10);
    assert_eq!(member.status(call), rejected(Error::Unhealthy));
    for seed in 0..5 {
        let mut again = TestMember::start(&disk.crash(seed), sizes, 2).expect("there is no hole");
        check_keys(&again.keys(), &acknowledged, &unknown);
        again.stop();
    }
    member.stop();
}

/// Puts values until the disk is full. Returns the acknowledged keys, and the key of any put that was accepted before
/// the member knew that the disk was full. That put waits for space.
fn fill(member: &mut TestMember, from: usize, bytes: usize) -> (Vec<usize>, Option<usize>) {
    let (mut acknowledged, mut waiting) = (Vec::new(), None);
    for n in from.. {
        let call = member.put(n, bytes);
        match member.status(call) {
            status if status == Some(ok()) && waiting.is_none() => acknowledged.push(n),
            status if status == rejected(Error::Timeout) && waiting.is_none() => waiting = Some(n),
            status if status == rejected(Error::NoSpace) => return (acknowledged, waiting),
            status => panic!("put {n}: {status:?}"),
        }
    }
    unreachable!("the disk is not that large")
}

#[test]
fn a_full_disk_rejects_writes_until_space_is_freed() {
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 64 << 10, log: 32 << 20 };
    let mut member = TestMember::start(&disk, sizes, 1).expect("an empty disk");
    let call = member.put(0, 100);
    assert_eq!(member.status(call), Some(ok()));
    // Leave space for only a few more WAL segments.
    disk.set_capacity(800 << 10);
    let (mut acknowledged, waiting) = fill(&mut member, 1, 1_000);
    acknowledged.push(0);
    assert!(acknowledged.len() > 100, "{}", acknowledged.len());
    // The rejection is clean: reads continue.
    assert_eq!(member.keys().len(), acknowledged.len());
    assert!(!member.handle.published().log_failed);
    disk.set_capacity(64 << 20);
    member.put_once_there_is_space(99_999, 1_000);
    acknowledged.extend(waiting.into_iter().chain([99_999]));
    check_keys(&member.keys(), &acknowledged, &[]);
    for seed in 0..5 {
        let mut again = TestMember::start(&disk.crash(seed), sizes, 2).expect("a disk that crashed");
        check_keys(&again.keys(), &acknowledged, &[]);
        again.stop();
    }
    member.stop();
}

/// Below the reserve, puts are rejected and deletes succeed. The member recovers without intervention.
#[test]
fn an_exhausted_reserve_rejects_requests_that_grow_the_store() {
    const RESERVE: u64 = 8 << 20;
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 64 << 10, log: 1 << 20 };
    let mut member = TestMember::start_with_reserve(&disk, sizes, 1, RESERVE).expect("an empty disk");
    let call = member.put(0, 100);
    assert_eq!(member.status(call), Some(ok()));
    member.await_segment(&disk);
    disk.set_capacity(RESERVE);
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !member.handle.disk_low() && Instant::now() < deadline {
        member.handle.wait_for_change(Duration::from_millis(50));
    }
    let call = member.put(1, 100);
    assert_eq!(member.status(call), rejected(Error::NoSpace));
    let delete = DeleteRangeRequest { key: key(0), ..Default::default() };
    let call = member.front.call("/etcdserverpb.KV/DeleteRange", &delete);
    assert_eq!(member.status(call), Some(ok()));
    assert!(member.handle.published().alarms.is_empty());
    disk.set_capacity(4 * RESERVE);
    while member.handle.disk_low() && Instant::now() < deadline {
        member.handle.wait_for_change(Duration::from_millis(50));
    }
    let call = member.put(2, 100);
    assert_eq!(member.status(call), Some(ok()));
    member.stop();
}

/// The node's own entries skip the space check and wait for free space instead.
#[test]
fn a_lease_that_expires_on_a_full_disk_is_revoked_once_space_is_freed() {
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 64 << 10, log: 32 << 20 };
    let mut member = TestMember::start(&disk, sizes, 1).expect("an empty disk");
    let mut calls = vec![member.put(0, 100)];
    // Enough leases that their revocations cannot fit in the rest of a segment.
    for id in 1..=1_000 {
        calls.push(member.front.call("/etcdserverpb.Lease/LeaseGrant", &LeaseGrantRequest { ttl: 1, id }));
    }
    assert!(member.statuses(&calls).iter().all(|status| *status == Some(ok())));
    member.await_segment(&disk);
    disk.set_capacity(0);
    let (acknowledged, waiting) = fill(&mut member, 1, 1_000);
    let leases = |member: &mut TestMember| {
        let call = member.front.call("/etcdserverpb.Lease/LeaseLeases", &LeaseLeasesRequest {});
        assert_eq!(member.status(call), Some(ok()));
        let body = member.front.response(call).messages[0].clone();
        LeaseLeasesResponse::decode(body).expect("a response").leases.len()
    };
    // The leases expire without failing the log.
    let deadline = Instant::now() + Duration::from_millis(2_500);
    while Instant::now() < deadline {
        member.handle.wait_for_change(Duration::from_millis(50));
    }
    assert!(!member.handle.published().log_failed);
    disk.set_capacity(64 << 20);
    let deadline = Instant::now() + TEST_TIMEOUT;
    while leases(&mut member) > 0 {
        assert!(Instant::now() < deadline, "the leases were not revoked");
        member.handle.wait_for_change(Duration::from_millis(50));
    }
    member.put_once_there_is_space(99_999, 10);
    assert_eq!(member.keys().len(), acknowledged.len() + usize::from(waiting.is_some()) + 2);
    member.stop();
}

#[test]
fn a_revision_log_without_space_refuses_puts_restarts_and_loses_nothing() {
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 16 << 20, log: 64 << 10 };
    let mut member = TestMember::start(&disk, sizes, 1).expect("an empty disk");
    // As with a disk quota, the volume seems to have space.
    disk.fail(Fault::always(Op::Write, FaultError::Enospc).path("/log/"));
    let (mut acknowledged, waiting) = fill(&mut member, 0, 1_000);
    assert!(!acknowledged.is_empty() && waiting.is_none());
    member.stop();

    let mut member = TestMember::start(&disk, sizes, 2).expect("the replay stays in memory");
    check_keys(&member.keys(), &acknowledged, &[]);
    disk.clear_faults();
    member.put_once_there_is_space(99_999, 1_000);
    acknowledged.push(99_999);
    for seed in 0..5 {
        let mut again = TestMember::start(&disk.crash(seed), sizes, 3).expect("a disk that crashed");
        check_keys(&again.keys(), &acknowledged, &[]);
        again.stop();
    }
    member.stop();
}

#[test]
fn a_store_sync_without_space_halts_the_member_until_it_can_reopen() {
    let disk = MemoryVfs::new();
    let sizes = Sizes { wal: 64 << 10, log: 64 << 10 };
    disk.set_capacity(2 << 20);
    let mut member = TestMember::start_with_reserve(&disk, sizes, 1, 192 << 10).expect("an empty disk");
    disk.fail(Fault::once(Op::Sync, FaultError::Enospc).path("/log/"));
    let acknowledged: Vec<_> = (0..)
        .take_while(|n| {
            let call = member.put(*n, 4_000);
            member.status(call) == Some(ok())
        })
        .collect();
    member.until("the failure", |member| member.handle.published().awaits_space);
    disk.set_capacity(64 << 20);
    member.until("free space", |member| member.threads.can_reopen_log());
    member.stop();
    let mut again = TestMember::start(&disk.crash(0), sizes, 2).expect("the log has every write");
    check_keys(&again.keys(), &acknowledged, &[acknowledged.len()]);
    again.stop();
}

/// Returns the status and body of an HTTP GET.
fn get(address: std::net::SocketAddr, path: &str) -> (u16, String) {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("a socket");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").expect("sent");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("answered");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    (status, body.to_string())
}

#[test]
fn health_is_reported_after_a_log_failure() {
    let disk = MemoryVfs::new();
    let mut member = TestMember::start(&disk, LARGE, 1).expect("an empty disk");
    let url = cetera_config::Url::parse("http://127.0.0.1:0").expect("valid");
    let listener = Bound::bind(&url, Serving::All).expect("a free port");
    let address = listener.address().expect("TCP");
    let inboxes = Frontends::inboxes(1);
    member.handle.register(1, inboxes[0].clone());
    let handle = member.handle.clone();
    let handlers = move |_| {
        let source = handle.clone();
        Handlers {
            services: Box::new(services(&handle, 1, FIRST_ID + 500_000)),
            observer: RequestObserver::default(),
            memory: Arc::default(),
            http: Rc::new(Endpoints {
                published: Arc::new(move || source.published()),
                quota_bytes: None,
                overview: Arc::default(),
                metrics_options: Arc::default(),
                request_timeout_ms: 7_000,
                command_line: Arc::default(),
                access: Arc::default(),
                gateway: true,
                console: cetera_config::ConsoleMode::Off,
                client_cert_auth: false,
            }),
        }
    };
    let options = FrontendOptions {
        threads: 1,
        max_message_bytes: 1 << 20,
        max_concurrent_streams: 10,
        keepalive_min_time: TEST_TIMEOUT,
        keepalive_interval: None,
        progress_notify_interval: Duration::ZERO,
        keepalive_timeout: TEST_TIMEOUT,
    };
    let frontends = Frontends::start(inboxes, &options, vec![listener], handlers).expect("threads");
    let well = (200, "{\"health\":\"true\",\"reason\":\"\"}".to_string());
    assert_eq!(get(address, "/health"), well);
    assert_eq!(get(address, "/readyz"), (200, "ok\n".to_string()));

    disk.fail(Fault::once(Op::Sync, FaultError::Eio).path(SEGMENT));
    let call = member.put(1, 10);
    assert_eq!(member.status(call), rejected(Error::Timeout));
    let ill = (503, "{\"health\":\"false\",\"reason\":\"WRITE-AHEAD LOG FAILED\"}\n".to_string());
    assert_eq!(get(address, "/health"), ill);
    assert_eq!(get(address, "/health?serializable=true"), ill);
    // Reads still work, and the probe reports that.
    let lines = "[-]write_ahead_log failed: WRITE-AHEAD LOG FAILED\n[+]serializable_read ok\n";
    assert_eq!(get(address, "/livez"), (503, lines.to_string()));
    let (status, lines) = get(address, "/readyz?verbose");
    assert!(status == 503 && lines.contains("[+]linearizable_read ok\n"), "{lines}");
    let (status, metrics) = get(address, "/metrics");
    assert!(status == 200 && metrics.contains("etcd_server_has_leader 1\n"));
    frontends.stop(TEST_TIMEOUT);
    member.stop();
}

/// A state keeps its segments on disk, and the member may need their space before it can publish itself.
#[test]
fn a_member_that_cannot_publish_itself_holds_no_old_state() {
    let disk = MemoryVfs::new();
    let mut member = TestMember::start(&disk, LARGE, 1).expect("a new member");
    let config = cetera_config::Config::read(&[], std::iter::empty(), &mut Vec::new()).expect("the defaults");
    let ids = Arc::new(RequestIds::new(FIRST_ID + 500_000));
    let proposer = crate::proposer::Proposer { node: member.handle.clone(), ids, timeout: TEST_TIMEOUT };
    disk.fail(Fault::once(Op::Sync, FaultError::Eio).path(SEGMENT));
    let old_state = Arc::downgrade(&member.handle.published());
    let publishing = thread::spawn(move || crate::bootstrap::publish(&proposer, &config));
    member.until("a failed attempt", |member| member.handle.published().log_failed);
    member.until("the release of the old state", |member| {
        let call = member.put(1, 10);
        member.status(call);
        old_state.strong_count() == 0
    });
    assert!(!publishing.is_finished());
    member.stop();
    assert!(publishing.join().expect("no panic").is_err());
}
