//! Tests every service with encoded requests against a real node on an in-memory file system.

mod auth;
mod browse;
mod callers;
mod canceled;
mod cluster;
mod cold;
mod health;
mod limits;
mod line;
mod maintenance;
mod range_model;
mod range_stream;
mod responses;
mod snapshot;
mod txn;
mod watch;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cetera_node::event::{Event, Proposal, Reply, Ticket};
use cetera_node::recovery::{self, Start};
use cetera_node::{Node, Published};
use cetera_proto::etcdserverpb::*;
use cetera_proto::health::{HealthCheckRequest, HealthCheckResponse};
use cetera_proto::{membershippb, mvccpb};
use cetera_state::StateLimits;
use cetera_state::member::Member as StateMember;
use cetera_storage::datadir::DataDir;
use cetera_storage::vfs::{Vfs, memory::MemoryVfs};
use prost::Message;

use crate::budget::Budget;
use crate::context::respond;
use crate::kv::RANGES_PER_TURN_BYTES;
use crate::log::LogLine;
use crate::revision_times::RevisionTimes;
use crate::settings::ResponseSizes;
use crate::status::{Error, ok};
use crate::test_frontend::MemoryFrontend;
use crate::transport::{CallId, CallMetadata, Mail, Outbound, PeerIdentity, Services, Status};
use crate::usage::Usage;
use crate::watch::WatchService;
use crate::{ClientCalls, LoginOptions, Logins, NodeAccess, RequestIds, RpcServices, Settings, Tokens, Work, WorkKind};

const MEMBER: u64 = 0x8e9e_05c5_2164_694d;
const CLUSTER: u64 = 77;

/// A node whose effects are carried out immediately on the current thread.
#[derive(Clone)]
struct TestNode(Rc<RefCell<Inner>>, Arc<Logins>);

struct Inner {
    node: Node,
    events: Vec<Event>,
    work: Vec<(Ticket, Work)>,
    /// Promotions that were forwarded to the leader.
    handed_on: Vec<(Ticket, u64)>,
    published: Arc<Published>,
    /// Whether frontend 0 is subscribed to changes.
    wants_changes: bool,
    /// A state to publish just before the frontend next subscribes to changes.
    published_then: Option<Arc<Published>>,
    now_ms: u64,
    /// Keyed by client API version.
    clients: BTreeMap<String, Arc<ClientCalls>>,
    lines: Vec<LogLine>,
    /// Whether all members support every feature level.
    all_know: bool,
    vfs: Arc<dyn Vfs>,
    checkpoints: PathBuf,
    data_dir: DataDir,
    disk: MemoryVfs,
    memory: Arc<Budget>,
    usage: Arc<Usage>,
    sizes: ResponseSizes,
    revision_times: Arc<RevisionTimes>,
}

impl Inner {
    fn run_work(&mut self) -> Vec<Mail> {
        self.work.drain(..).map(|(ticket, work)| Mail::Work(ticket, work(&self.published.view))).collect()
    }
}

impl NodeAccess for TestNode {
    fn send(&self, event: Event) {
        self.0.borrow_mut().events.push(event);
    }

    fn published(&self) -> Arc<Published> {
        Arc::clone(&self.0.borrow().published)
    }

    fn subscribe_changes(&self, frontend: u16, wanted: bool) {
        let inner = &mut *self.0.borrow_mut();
        assert_eq!((frontend, inner.wants_changes), (0, !wanted), "only subscription changes are reported");
        inner.wants_changes = wanted;
        if let Some(published) = inner.published_then.take() {
            inner.published = published;
        }
    }

    fn disk_low(&self) -> bool {
        false
    }

    fn run_job(&self, _: WorkKind, ticket: Ticket, work: Work) {
        self.0.borrow_mut().work.push((ticket, work));
    }

    fn promote_at_leader(&self, ticket: Ticket, member: u64, _: Option<&str>, _: Duration) {
        self.0.borrow_mut().handed_on.push((ticket, member));
    }

    fn connected_since_ms(&self, _: u64) -> Option<u64> {
        None
    }

    fn now_ms(&self) -> u64 {
        self.0.borrow().now_ms
    }

    fn unix_ms(&self) -> u64 {
        1_700_000_000_000 + self.now_ms()
    }

    fn logins(&self) -> Arc<Logins> {
        Arc::clone(&self.1)
    }

    fn memory(&self) -> Arc<Budget> {
        Arc::clone(&self.0.borrow().memory)
    }

    fn usage(&self) -> Arc<Usage> {
        Arc::clone(&self.0.borrow().usage)
    }

    fn revision_times(&self) -> Arc<RevisionTimes> {
        Arc::clone(&self.0.borrow().revision_times)
    }

    fn response_sizes(&self) -> ResponseSizes {
        self.0.borrow().sizes
    }

    fn check_feature_level(&self, ticket: Ticket, _: u64) {
        let response = if self.0.borrow().all_know { Ok((0, Vec::new())) } else { Err(Error::NotCapable.into()) };
        self.run_job(WorkKind::Hash, ticket, Box::new(|_| response));
    }

    fn log(&self, line: &LogLine) {
        self.0.borrow_mut().lines.push(line.clone());
    }

    fn client_calls(&self, version: &str) -> Arc<ClientCalls> {
        Arc::clone(self.0.borrow_mut().clients.entry(version.to_string()).or_default())
    }
}

impl TestNode {
    fn new() -> TestNode {
        TestNode::with_limits(StateLimits::default())
    }

    fn with_limits(limits: StateLimits) -> TestNode {
        let disk = MemoryVfs::new();
        let vfs: Arc<dyn Vfs> = Arc::new(disk.clone());
        let initial_member = StateMember {
            id: MEMBER,
            peer_urls: vec!["http://localhost:2380".into()],
            name: "m".into(),
            ..Default::default()
        };
        let opened = recovery::open(
            &vfs,
            Path::new("/data"),
            Start {
                initial_members: vec![initial_member],
                member_id: MEMBER,
                cluster_id: CLUSTER,
                nonce: 1,
                limits,
                ..Start::default()
            },
        )
        .expect("an empty disk opens");
        let published = opened.node.published();
        let options = LoginOptions {
            tokens: Tokens::Simple,
            token_ttl_ms: 0,
            certificates: true,
            bcrypt_cost: 4,
            secret: [7; 32],
        };
        let inner = Rc::new(RefCell::new(Inner {
            node: opened.node,
            events: Vec::new(),
            work: Vec::new(),
            handed_on: Vec::new(),
            published,
            wants_changes: false,
            published_then: None,
            now_ms: 0,
            clients: BTreeMap::new(),
            lines: Vec::new(),
            all_know: true,
            vfs,
            checkpoints: opened.checkpoints,
            data_dir: opened.data_dir,
            disk,
            memory: Arc::default(),
            usage: Arc::default(),
            sizes: ResponseSizes::default(),
            revision_times: Arc::default(),
        }));
        TestNode(inner, Arc::new(Logins::new(options)))
    }

    /// Steps the node until it is idle, and returns the mail for frontend 0.
    fn settle(&self) -> Vec<Mail> {
        let inner = &mut *self.0.borrow_mut();
        let mut mail = Vec::new();
        loop {
            inner.now_ms += 10;
            inner.events.push(Event::Tick { now_ms: inner.now_ms });
            let effects = inner.node.step(&mut inner.events).expect("the disk in memory does not fail");
            inner.events.clear();
            self.1.apply(&effects.token_effects, inner.now_ms);
            if let Some(published) = effects.publish {
                inner.published = published;
            }
            mail.extend(effects.events.filter(|_| inner.wants_changes).map(Mail::Events));
            mail.extend(effects.replies.into_iter().map(|(ticket, reply)| Mail::Reply(ticket, reply)));
            let jobs = effects.jobs.len();
            for job in effects.jobs {
                inner.events.push(Event::Job(job.run(&inner.vfs, &inner.checkpoints)));
            }
            if let Some(last) = effects.wal.last() {
                inner.events.push(Event::Persisted(last.number));
            } else if !effects.more && jobs == 0 {
                break;
            }
        }
        mail.extend(inner.run_work());
        mail
    }

    /// Runs the background jobs of the services, without stepping the node.
    fn run_work(&self) -> Vec<Mail> {
        self.0.borrow_mut().run_work()
    }

    fn frontend(&self, max_request_bytes: usize, quota_bytes: Option<u64>) -> MemoryFrontend<RpcServices<TestNode>> {
        let settings = Arc::new(Settings {
            max_request_bytes,
            max_txn_ops: 128,
            quota_bytes,
            heartbeat_ms: 100,
            election_ms: 1_000,
            strict_reconfig_check: true,
            max_learners: 1,
            ids: Arc::new(RequestIds::new(MEMBER << 48 | 1 << 47 | 5)),
        });
        let watch = WatchService::new(crate::hub::HubOptions::default(), &self.published());
        MemoryFrontend::new(RpcServices::new(0, self.clone(), settings, watch))
    }

    /// Becomes the leader and sets the cluster version.
    fn lead(&self) {
        self.0.borrow_mut().node.campaign();
        let request = InternalRaftRequest {
            header: Some(RequestHeader { id: 1, ..Default::default() }),
            cluster_version_set: Some(membershippb::ClusterVersionSetRequest { ver: "3.7.0".to_string() }.into()),
            ..Default::default()
        };
        while self.published().cluster_version.is_empty() {
            let ticket = Ticket { frontend: 9, slot: 0 };
            let request = request.encode_to_vec().into();
            self.send(Event::Propose(vec![Proposal { ticket, id: 1, request }]));
            self.settle();
        }
    }
}

struct Harness {
    node: TestNode,
    frontend: MemoryFrontend<RpcServices<TestNode>>,
}

impl Harness {
    fn with_quota(quota_bytes: Option<u64>) -> Harness {
        let harness = Harness::leaderless(quota_bytes);
        harness.node.lead();
        harness
    }

    fn new() -> Harness {
        Harness::with_quota(None)
    }

    fn leaderless(quota_bytes: Option<u64>) -> Harness {
        let node = TestNode::new();
        Harness { frontend: node.frontend(4_096, quota_bytes), node }
    }

    /// Runs the frontend and the node until both are idle.
    fn turn(&mut self) {
        let mut mail = Vec::new();
        loop {
            self.frontend.turn(&mut mail);
            mail = self.node.settle();
            if mail.is_empty() {
                return;
            }
        }
    }

    fn call(&mut self, path: &str, request: &impl Message) -> CallId {
        let call = self.frontend.call(path, request);
        self.turn();
        call
    }

    /// Makes a unary RPC that must succeed.
    fn ok<R: Message + Default>(&mut self, path: &str, request: &impl Message) -> R {
        let call = self.call(path, request);
        let response = self.frontend.response(call);
        assert_eq!(response.status, Some(ok()), "{path}");
        assert_eq!(response.messages.len(), 1);
        R::decode(response.messages[0].clone()).expect("a response")
    }

    /// Makes an RPC that must fail, and returns its status.
    fn fails(&mut self, path: &str, request: &impl Message) -> Status {
        let call = self.call(path, request);
        let response = self.frontend.response(call);
        assert!(response.messages.is_empty(), "{path} answered");
        response.status.clone().expect("the call ended")
    }

    fn put(&mut self, key: &'static str, value: impl Into<Bytes>) -> PutResponse {
        self.ok(PUT, &PutRequest { key: key.into(), value: value.into(), ..Default::default() })
    }

    fn get(&mut self, key: &'static str) -> RangeResponse {
        self.ok(RANGE, &RangeRequest { key: key.into(), ..Default::default() })
    }

    fn revision(&self) -> i64 {
        self.node.published().view.revision()
    }
}

const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";
const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
const TXN: &str = "/etcdserverpb.KV/Txn";
const COMPACT: &str = "/etcdserverpb.KV/Compact";
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const ALARM: &str = "/etcdserverpb.Maintenance/Alarm";

fn range_op(range: RangeRequest) -> RequestOp {
    RequestOp { request: Some(request_op::Request::RequestRange(range)) }
}

fn put_op(key: &'static str) -> RequestOp {
    let put = PutRequest { key: key.into(), value: "v".into(), ..Default::default() };
    RequestOp { request: Some(request_op::Request::RequestPut(put)) }
}

#[test]
fn keys_are_put_read_deleted_and_compacted() {
    let mut harness = Harness::new();
    let header = harness.put("a", "1").header.expect("a header");
    assert_eq!((header.cluster_id, header.member_id, header.revision), (CLUSTER, MEMBER, 2));
    assert!(header.raft_term > 0);
    let previous = PutRequest { key: "a".into(), value: "2".into(), prev_kv: true, ..Default::default() };
    let response: PutResponse = harness.ok(PUT, &previous);
    assert_eq!(response.prev_kv.expect("the key existed").value, "1");
    let got = harness.get("a");
    let kv = mvccpb::KeyValue {
        key: "a".into(),
        value: "2".into(),
        create_revision: 2,
        mod_revision: 3,
        version: 2,
        lease: 0,
    };
    assert_eq!((got.header.expect("a header").revision, got.kvs, got.count, got.more), (3, vec![kv], 1, false));
    let request = DeleteRangeRequest { key: "a".into(), ..Default::default() };
    let deleted: DeleteRangeResponse = harness.ok(DELETE, &request);
    assert_eq!((deleted.deleted, deleted.header.expect("a header").revision), (1, 4));
    assert_eq!(harness.get("a").count, 0);
    let compacted: CompactionResponse = harness.ok(COMPACT, &CompactionRequest { revision: 4, physical: true });
    assert_eq!(compacted.header.expect("a header").revision, 4);
    let old = RangeRequest { key: "a".into(), revision: 3, ..Default::default() };
    assert_eq!(harness.fails(RANGE, &old), Error::Compacted.into());
    assert_eq!(harness.fails(COMPACT, &CompactionRequest { revision: 9, physical: false }), Error::FutureRev.into());
}

#[test]
fn one_batch_of_many_calls() {
    let mut harness = Harness::new();
    let puts: Vec<CallId> = (0..100)
        .map(|n| harness.frontend.call(PUT, &PutRequest { key: format!("{n:02}").into(), ..Default::default() }))
        .collect();
    let range = RangeRequest { key: "0".into(), range_end: "\0".into(), count_only: true, ..Default::default() };
    let early = harness.frontend.call(RANGE, &RangeRequest { serializable: true, ..range.clone() });
    harness.turn();
    // The puts form one event and are applied in one pass. A serializable read does not wait for them.
    let counted = |frontend: &MemoryFrontend<_>, call| {
        RangeResponse::decode(frontend.response(call).messages[0].clone()).expect("a response").count
    };
    assert_eq!(counted(&harness.frontend, early), 0);
    let revisions: Vec<i64> = puts
        .iter()
        .map(|call| {
            let response =
                PutResponse::decode(harness.frontend.response(*call).messages[0].clone()).expect("a response");
            response.header.expect("a header").revision
        })
        .collect();
    assert_eq!(revisions, (2..102).collect::<Vec<_>>());
    let late = harness.call(RANGE, &range);
    assert_eq!(counted(&harness.frontend, late), 100);
}

#[test]
fn many_large_ranges_take_turns() {
    let mut harness = Harness::new();
    const CALLS: usize = 6;
    let value = vec![b'v'; 3_000];
    for n in 0..CALLS * RANGES_PER_TURN_BYTES / 3_000 / 4 {
        let put = PutRequest { key: format!("k{n:03}").into(), value: value.clone().into(), ..Default::default() };
        let _: PutResponse = harness.ok(PUT, &put);
    }
    let all =
        |serializable| RangeRequest { key: "k".into(), range_end: "l".into(), serializable, ..Default::default() };
    let calls: Vec<CallId> = (0..CALLS).map(|n| harness.frontend.call(RANGE, &all(n % 2 == 0))).collect();
    let responded =
        |harness: &Harness| calls.iter().filter(|call| harness.frontend.response(**call).status.is_some()).count();
    harness.turn();
    assert!((1..CALLS).contains(&responded(&harness)), "all at once, or none");
    assert!(harness.frontend.services().pending());
    // A range that is canceled while queued gets no response.
    let gone =
        *calls.iter().rev().find(|call| harness.frontend.response(**call).status.is_none()).expect("a range is queued");
    harness.frontend.cancel(gone);
    harness.turn();
    harness.frontend.settle();
    assert_eq!(responded(&harness), CALLS - 1);
    let first = harness.frontend.response(calls[0]).messages.clone();
    assert!(calls.iter().all(|call| *call == gone || harness.frontend.response(*call).messages == first));
}

#[test]
fn large_reads_run_in_the_background() {
    let mut harness = Harness::new();
    for n in 0..400 {
        let value = vec![b'v'; 3_000].into();
        let put = PutRequest { key: format!("k{n:03}").into(), value, ..Default::default() };
        let _: PutResponse = harness.ok(PUT, &put);
    }
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), serializable: true, ..Default::default() };
    let within = |harness: &mut Harness, path, request: &dyn Fn() -> Bytes| {
        let call = harness.frontend.open(path, CallMetadata::default());
        harness.frontend.send_bytes(call, request());
        harness.frontend.turn(&mut Vec::new());
        let at_once = harness.frontend.response(call).status.is_some();
        assert_eq!(harness.read_to_end(call), ok());
        (at_once, harness.frontend.response(call).messages[0].clone())
    };
    let few = RangeRequest { limit: 100, ..all.clone() };
    assert!(within(&mut harness, RANGE, &|| few.encode_to_vec().into()).0);
    let (at_once, response) = within(&mut harness, RANGE, &|| all.encode_to_vec().into());
    let response = RangeResponse::decode(response).expect("a response");
    assert_eq!((at_once, response.kvs.len(), response.header.expect("a header").revision), (false, 400, 401));
    let txn = TxnRequest { success: vec![range_op(all.clone())], ..Default::default() };
    let (at_once, response) = within(&mut harness, TXN, &|| txn.encode_to_vec().into());
    let response = TxnResponse::decode(response).expect("a response");
    let Some(response_op::Response::ResponseRange(range)) = &response.responses[0].response else { panic!("no range") };
    assert_eq!((at_once, range.kvs.len(), response.header.expect("a header").revision), (false, 400, 401));
    // A canceled range is not read at all.
    let gone = harness.frontend.call(RANGE, &all);
    harness.frontend.turn(&mut Vec::new());
    harness.frontend.cancel(gone);
    harness.frontend.turn(&mut Vec::new());
    let mail = harness.node.settle();
    assert!(matches!(&mail[..], [Mail::Work(_, Err(status))] if *status == Error::Canceled.into()));
}

#[test]
fn invalid_requests_fail_with_etcds_messages() {
    let mut harness = Harness::new();
    let put = |key: &'static str| PutRequest { key: key.into(), ..Default::default() };
    assert_eq!(harness.fails(PUT, &put("")), Error::EmptyKey.into());
    assert_eq!(harness.fails(RANGE, &RangeRequest::default()), Error::EmptyKey.into());
    assert_eq!(harness.fails(DELETE, &DeleteRangeRequest::default()), Error::EmptyKey.into());
    let sorted = RangeRequest { key: "a".into(), sort_order: 9, ..Default::default() };
    assert_eq!(harness.fails(RANGE, &sorted), Error::InvalidSortOption.into());
    let request = PutRequest { ignore_value: true, value: "x".into(), ..put("a") };
    assert_eq!(harness.fails(PUT, &request), Error::ValueProvided.into());
    assert_eq!(harness.fails(PUT, &PutRequest { ignore_value: true, ..put("a") }), Error::KeyNotFound.into());
    assert_eq!(harness.fails(PUT, &PutRequest { lease: 9, ..put("a") }), Error::LeaseNotFound.into());
    let future = RangeRequest { key: "a".into(), revision: 100, ..Default::default() };
    assert_eq!(harness.fails(RANGE, &future), Error::FutureRev.into());
    let many = TxnRequest { success: vec![put_op("a"); 129], ..Default::default() };
    assert_eq!(harness.fails(TXN, &many), Error::TooManyOps.into());
    let twice = TxnRequest { success: vec![put_op("a"); 2], ..Default::default() };
    assert_eq!(harness.fails(TXN, &twice), Error::DuplicateKey.into());
    // The limit applies to the whole log entry. Try the largest request that fits, and one byte more.
    let large = |len: usize| PutRequest { key: "a".into(), value: vec![0; len].into(), ..Default::default() };
    let overhead = (0..4_096).find(|len| harness.call_status(PUT, &large(4_096 - len)) == Some(ok())).expect("it fits");
    assert!((10..40).contains(&overhead), "{overhead}");
    assert_eq!(harness.fails(PUT, &large(4_096 - overhead + 1)), Error::RequestTooLarge.into());
    assert_eq!(harness.revision(), 2);
    // A malformed message.
    let call = harness.frontend.open(PUT, CallMetadata::default());
    harness.frontend.send_bytes(call, Bytes::from_static(&[0x0a, 0xff]));
    harness.turn();
    let status = harness.frontend.response(call).status.clone().expect("the call ended");
    assert!(status.code == 13 && status.message.starts_with("grpc: error unmarshalling request: "), "{status:?}");
    let call = harness.frontend.open(RANGE, CallMetadata::default());
    harness.frontend.half_close(call);
    harness.turn();
    assert_eq!(harness.frontend.response(call).status.as_ref().map(|status| status.code), Some(13));
}

impl Harness {
    fn call_status(&mut self, path: &str, request: &impl Message) -> Option<Status> {
        let call = self.call(path, request);
        self.frontend.response(call).status.clone()
    }

    /// Runs turns until the RPC has a response, and then marks its stream as full.
    fn respond_until_full(&mut self, call: CallId) {
        let mut mail = Vec::new();
        while self.frontend.response(call).messages.is_empty() {
            self.frontend.turn(&mut mail);
            mail = self.node.settle();
        }
        self.frontend.services().full(call);
        self.frontend.turn(&mut mail);
    }
}

#[test]
fn auth_is_disabled_by_default() {
    let mut harness = Harness::new();
    let status = harness.fails("/etcdserverpb.Auth/Authenticate", &AuthenticateRequest::default());
    assert_eq!(status, Error::AuthNotEnabled.into());
    let status: AuthStatusResponse = harness.ok("/etcdserverpb.Auth/AuthStatus", &AuthStatusRequest::default());
    assert_eq!((status.enabled, status.auth_revision), (false, 1));
}

#[test]
fn read_only_transactions_do_not_enter_the_log() {
    let mut harness = Harness::new();
    harness.put("a", "1");
    let applied = harness.node.published().applied_index;
    let range = RangeRequest { key: "a".into(), ..Default::default() };
    let compare = Compare {
        key: "a".into(),
        target: compare::CompareTarget::Version as i32,
        target_union: Some(compare::TargetUnion::Version(1)),
        ..Default::default()
    };
    let txn = TxnRequest { compare: vec![compare], success: vec![range_op(range)], ..Default::default() };
    let response: TxnResponse = harness.ok(TXN, &txn);
    assert!(response.succeeded);
    assert_eq!(response.header.expect("a header").revision, 2);
    let Some(response_op::Response::ResponseRange(got)) = &response.responses[0].response else { panic!("a range") };
    assert_eq!((got.count, got.kvs[0].value.as_ref()), (1, &b"1"[..]));
    assert_eq!(harness.node.published().applied_index, applied);
    let response: TxnResponse = harness.ok(TXN, &TxnRequest { success: vec![put_op("b")], ..Default::default() });
    assert_eq!(response.header.expect("a header").revision, 3);
    assert_eq!(harness.node.published().applied_index, applied + 1);
}

#[test]
fn leases_are_granted_renewed_and_queried() {
    let mut harness = Harness::new();
    // L-2: raised to one and a half election timeouts.
    let granted: LeaseGrantResponse = harness.ok(GRANT, &LeaseGrantRequest { ttl: -1, id: 0 });
    assert!(granted.id > 0 && granted.ttl == 2, "{granted:?}");
    let granted: LeaseGrantResponse = harness.ok(GRANT, &LeaseGrantRequest { ttl: 100, id: 7 });
    assert_eq!((granted.id, granted.ttl, granted.header.expect("a header").revision), (7, 100, 1));
    assert_eq!(harness.fails(GRANT, &LeaseGrantRequest { ttl: 100, id: 7 }), Error::LeaseExist.into());
    let long = LeaseGrantRequest { ttl: 9_000_000_001, id: 0 };
    assert_eq!(harness.fails(GRANT, &long), Error::LeaseTtlTooLarge.into());
    let put = PutRequest { key: "k".into(), lease: 7, ..Default::default() };
    let _: PutResponse = harness.ok(PUT, &put);
    let path = "/etcdserverpb.Lease/LeaseTimeToLive";
    let received: LeaseTimeToLiveResponse = harness.ok(path, &LeaseTimeToLiveRequest { id: 7, keys: true });
    assert_eq!((received.granted_ttl, received.keys), (100, vec![Bytes::from("k")]));
    assert!(received.ttl == 99 || received.ttl == 100, "{}", received.ttl);
    let received: LeaseTimeToLiveResponse = harness.ok(path, &LeaseTimeToLiveRequest { id: 8, keys: false });
    assert_eq!((received.ttl, received.granted_ttl), (-1, 0));
    let received: LeaseLeasesResponse = harness.ok("/etcdserverpb.Lease/LeaseLeases", &LeaseLeasesRequest {});
    assert_eq!((received.leases.len(), received.leases[1].id), (2, 7));
    let revoke = LeaseRevokeRequest { id: 7 };
    let revoked: LeaseRevokeResponse = harness.ok("/etcdserverpb.Lease/LeaseRevoke", &revoke);
    assert_eq!(revoked.header.expect("a header").revision, 3);
    assert_eq!(harness.fails("/etcdserverpb.Lease/LeaseRevoke", &revoke), Error::LeaseNotFound.into());
}

#[test]
fn keep_alive_responses_are_ordered_and_the_stream_stays_open() {
    let mut harness = Harness::new();
    let _: LeaseGrantResponse = harness.ok(GRANT, &LeaseGrantRequest { ttl: 100, id: 7 });
    let call = harness.frontend.open(KEEP_ALIVE, CallMetadata::default());
    for id in [7, 8, 7] {
        harness.frontend.send(call, &LeaseKeepAliveRequest { id });
    }
    harness.turn();
    let responses = |messages: Vec<Bytes>| -> Vec<(i64, i64)> {
        let decode = |bytes| LeaseKeepAliveResponse::decode(bytes).expect("a response");
        messages.into_iter().map(decode).map(|response| (response.id, response.ttl)).collect()
    };
    assert_eq!(responses(harness.frontend.take_messages(call)), [(7, 100), (8, 0), (7, 100)]);
    assert_eq!(harness.frontend.response(call).status, None);
    // The stream ends after its last response.
    harness.frontend.send(call, &LeaseKeepAliveRequest { id: 7 });
    harness.frontend.half_close(call);
    harness.turn();
    assert_eq!(responses(harness.frontend.take_messages(call)), [(7, 100)]);
    assert_eq!(harness.frontend.response(call).status, Some(ok()));
    // Responses for a canceled stream are dropped.
    let call = harness.frontend.open(KEEP_ALIVE, CallMetadata::default());
    harness.frontend.send(call, &LeaseKeepAliveRequest { id: 7 });
    harness.frontend.turn(&mut Vec::new());
    harness.frontend.cancel(call);
    harness.turn();
    assert!(harness.frontend.take_messages(call).is_empty());
}

#[test]
fn members_status_and_hashes() {
    let mut harness = Harness::new();
    harness.put("a", "1");
    for linearizable in [true, false] {
        let request = MemberListRequest { linearizable };
        let list: MemberListResponse = harness.ok("/etcdserverpb.Cluster/MemberList", &request);
        assert_eq!(list.header.expect("a header").revision, 0);
        assert_eq!((list.members.len(), list.members[0].id), (1, MEMBER));
    }
    let status: StatusResponse = harness.ok("/etcdserverpb.Maintenance/Status", &StatusRequest {});
    assert_eq!((status.version.as_str(), status.storage_version.as_str()), ("3.7.5", "3.7.0"));
    assert_eq!((status.leader, status.header.expect("a header").revision, status.errors.len()), (MEMBER, 2, 0));
    assert_eq!((status.db_size % 4_096, status.db_size_quota), (0, -1));
    assert!(status.raft_index >= status.raft_applied_index && status.raft_applied_index > 0);
    let hash: HashKvResponse = harness.ok("/etcdserverpb.Maintenance/HashKV", &HashKvRequest { revision: 0 });
    assert_eq!((hash.compact_revision, hash.hash_revision), (-1, 2));
    let again: HashKvResponse = harness.ok("/etcdserverpb.Maintenance/HashKV", &HashKvRequest { revision: 2 });
    assert_eq!(hash.hash, again.hash);
    let status = harness.fails("/etcdserverpb.Maintenance/HashKV", &HashKvRequest { revision: 9 });
    assert_eq!(status, Error::FutureRev.into());
    let done: DefragmentResponse = harness.ok("/etcdserverpb.Maintenance/Defragment", &DefragmentRequest {});
    assert_eq!(done.header, None);
    let health: HealthCheckResponse = harness.ok("/grpc.health.v1.Health/Check", &HealthCheckRequest::default());
    assert_eq!(health.status, 1);
}

#[test]
fn over_quota_an_alarm_stops_writes_until_it_is_disarmed() {
    let mut harness = Harness::with_quota(Some(13 * 4_096));
    let mut puts = 0;
    loop {
        let put = PutRequest { key: format!("k{puts}").into(), value: vec![7; 3_000].into(), ..Default::default() };
        match harness.call_status(PUT, &put) {
            Some(status) if status == ok() => puts += 1,
            status => {
                assert_eq!(status, Some(Error::NoSpace.into()));
                break;
            }
        }
        assert!(puts < 100, "the quota was not enforced");
    }
    let list: AlarmResponse = harness.ok(ALARM, &AlarmRequest::default());
    let nospace = AlarmMember { member_id: MEMBER, alarm: AlarmType::Nospace as i32 };
    assert_eq!(list.alarms, [nospace]);
    // requests that free space still work.
    let small = PutRequest { key: "x".into(), ..Default::default() };
    assert_eq!(harness.fails(PUT, &small), Error::NoSpace.into());
    // The quota is checked first.
    assert_eq!(harness.fails(PUT, &PutRequest::default()), Error::NoSpace.into());
    assert_eq!(harness.fails(GRANT, &LeaseGrantRequest { ttl: i64::MAX, id: 0 }), Error::NoSpace.into());
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let deleted: DeleteRangeResponse = harness.ok(DELETE, &all);
    assert_eq!(deleted.deleted, puts);
    let status: StatusResponse = harness.ok("/etcdserverpb.Maintenance/Status", &StatusRequest {});
    assert_eq!(status.errors, [format!("memberID:{MEMBER} alarm:NOSPACE")]);
    let revision = harness.revision();
    let _: CompactionResponse = harness.ok(COMPACT, &CompactionRequest { revision, physical: true });
    let disarm = AlarmRequest { action: 2, member_id: MEMBER, alarm: AlarmType::Nospace as i32 };
    let _: AlarmResponse = harness.ok(ALARM, &disarm);
    assert_eq!(harness.call_status(PUT, &small), Some(ok()));
}

#[test]
fn calls_wait_for_a_version_and_streams_need_a_leader() {
    let mut harness = Harness::leaderless(None);
    assert_eq!(harness.fails(PUT, &PutRequest::default()), Error::NotCapable.into());
    harness.node.lead();
    let metadata = || CallMetadata { has_leader: Some("true".into()), ..Default::default() };
    let call = harness.frontend.open(KEEP_ALIVE, metadata());
    let unary = harness.frontend.open(RANGE, metadata());
    harness.frontend.send(unary, &RangeRequest { key: "a".into(), ..Default::default() });
    harness.turn();
    assert_eq!(harness.frontend.response(unary).status, Some(ok()));
    let mut leaderless = (*harness.node.published()).clone();
    leaderless.leader = 0;
    leaderless.no_leader_since_ms = Some(harness.node.now_ms());
    harness.node.0.borrow_mut().published = Arc::new(leaderless);
    // A new leader may be elected within an election timeout.
    for (passed_ms, status) in [(999, None), (1, Some(Error::NoLeader.into()))] {
        harness.node.0.borrow_mut().now_ms += passed_ms;
        let opened = harness.frontend.open("/etcdserverpb.Watch/Watch", metadata());
        harness.frontend.turn(&mut Vec::new());
        assert_eq!(harness.frontend.response(opened).status, status);
    }
    // The stream ends after three election timeouts, not two.
    for poll in 0..3 {
        assert_eq!(harness.frontend.response(call).status, None, "poll {poll}");
        harness.frontend.tick(10_000 + 1_000 * poll);
    }
    assert_eq!(harness.frontend.response(call).status, Some(Error::NoLeader.into()));
    let odd = CallMetadata { client_api_version: Some(Bytes::from_static(&[0xff])), ..Default::default() };
    let call = harness.frontend.open(RANGE, odd);
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.frontend.response(call).status, Some(Error::InvalidClientApiVersion.into()));
    // Versions are counted (G-7).
    for (path, kind) in [(RANGE, "unary"), (KEEP_ALIVE, "stream")] {
        let with_version = CallMetadata { client_api_version: Some("of-this-test".into()), ..Default::default() };
        harness.frontend.open(path, with_version);
        harness.frontend.turn(&mut Vec::new());
        let calls = harness.node.client_calls("of-this-test");
        let counter = if kind == "unary" { &calls.unary } else { &calls.stream };
        assert_eq!(counter.load(Ordering::Relaxed), 1, "{kind}");
    }
}

#[test]
fn a_cancelled_call_gets_no_response() {
    let mut harness = Harness::new();
    let put = harness.frontend.call(PUT, &PutRequest { key: "a".into(), ..Default::default() });
    let range = harness.frontend.call(RANGE, &RangeRequest { key: "a".into(), ..Default::default() });
    harness.frontend.turn(&mut Vec::new());
    let mut replies = harness.node.settle();
    harness.frontend.cancel(put);
    harness.frontend.cancel(range);
    harness.frontend.turn(&mut replies);
    harness.turn();
    assert!(harness.frontend.response(put).messages.is_empty() && harness.frontend.response(put).status.is_none());
    assert!(harness.frontend.response(range).messages.is_empty() && harness.frontend.response(range).status.is_none());
    // The write itself had already been proposed.
    assert_eq!(harness.get("a").count, 1);
}

#[test]
fn an_oversized_response_is_rejected() {
    let gib = Bytes::from(vec![0; 1 << 30]);
    let mut out = Vec::new();
    respond(CallId(7), vec![gib.clone(), gib.slice(1..)], &mut out);
    assert!(matches!(out[..], [Outbound::Message { .. }, Outbound::Finish { status: Status { code: 0, .. }, .. }]));
    out.clear();
    respond(CallId(7), vec![gib.clone(), gib], &mut out);
    let [Outbound::Finish { status, .. }] = &out[..] else { panic!("{} answers", out.len()) };
    let message = "grpc: trying to send message larger than max (2147483648 vs. 2147483647)";
    assert_eq!((status.code, status.message.as_str()), (8, message));
}
