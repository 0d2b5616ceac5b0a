//! Tests local calls against the real services and a node on an in-memory disk.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cetera_config::Url;
use cetera_node::event::{Event, Proposal, Reply};
use cetera_node::recovery::{self, Start};
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::*;
use cetera_proto::services::MethodId;
use cetera_services::transport::STREAM_BUDGET_BYTES;
use cetera_state::member::Member;
use cetera_storage::vfs::{Vfs, memory::MemoryVfs};
use http::{Request, Response};
use prost::Message;

use super::*;
use crate::front::http1::{HttpFuture, HttpService, RequestBody, Serving, full};
use crate::front::thread::{Bound, FrontendOptions, Frontends, Handlers};
use crate::node_thread::{self, MailBox, NodeHandle, NodeShell};
use crate::requests::RequestObserver;
use crate::rpc::watch::WatchService;
use crate::rpc::{RequestIds, RpcServices, Settings};

const TEST_TIMEOUT: Duration = Duration::from_secs(20);
const TIMEOUT_MS: u64 = 10_000;
const FIRST_ID: u64 = 7 << 48;

/// Runs the tests on a frontend thread when any HTTP request arrives.
struct Tests;

impl HttpService for Tests {
    fn respond(&self, frontend: Rc<Frontend>, _: Serving, _: Request<RequestBody>) -> HttpFuture {
        Box::pin(async move {
            watch(&frontend).await;
            keep_alive(&frontend).await;
            rejections(&frontend).await;
            Response::new(full("passed"))
        })
    }
}

async fn unary<T: Message + Default>(frontend: &Rc<Frontend>, method: MethodId, request: impl Message) -> T {
    let (method, request) = (method.method(), request.encode_to_vec().into());
    let response = frontend.call_local(method, CallMetadata::default(), request, TIMEOUT_MS).await;
    T::decode(response.expect("it is carried out")).expect("a response")
}

async fn receive<T: Message + Default>(call: &LocalCall) -> T {
    T::decode(call.next().await.expect("an answer")).expect("a response")
}

async fn put(frontend: &Rc<Frontend>, value: Vec<u8>) {
    let put = PutRequest { key: "k".into(), value: value.into(), ..Default::default() };
    unary::<PutResponse>(frontend, MethodId::Put, put).await;
}

async fn watch(frontend: &Rc<Frontend>) {
    let call = frontend.open_local(MethodId::Watch.method(), CallMetadata::default(), None);
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    call.send(create.encode_to_vec().into()).await.expect("open");
    assert!(receive::<WatchResponse>(&call).await.created);
    // Exceed the budget: the services resume once the events are read.
    const PUTS: usize = 40;
    for n in 0..PUTS {
        put(frontend, vec![n as u8; 100_000]).await;
        let waiting = call.responses.borrow().bytes;
        assert!(waiting <= STREAM_BUDGET_BYTES + 200_000, "{waiting} bytes wait for the reader");
    }
    let mut values = Vec::new();
    while values.len() < PUTS {
        let events = receive::<WatchResponse>(&call).await.events;
        values.extend(events.into_iter().map(|event| event.kv.expect("a put has one").value[0]));
    }
    assert_eq!(values, (0..PUTS as u8).collect::<Vec<_>>());
    let id = call.call;
    drop(call);
    assert!(frontend.with(id, |_| ()).is_none(), "it is canceled");
}

async fn keep_alive(frontend: &Rc<Frontend>) {
    let lease = LeaseGrantRequest { ttl: 60, id: 7 };
    unary::<LeaseGrantResponse>(frontend, MethodId::LeaseGrant, lease).await;
    let call = frontend.open_local(MethodId::LeaseKeepAlive.method(), CallMetadata::default(), None);
    for _ in 0..3 {
        call.send(LeaseKeepAliveRequest { id: 7 }.encode_to_vec().into()).await.expect("open");
        assert_eq!(receive::<LeaseKeepAliveResponse>(&call).await.ttl, 60);
    }
    call.half_close();
    assert_eq!(call.next().await, None);
    assert_eq!(call.status().await.code, 0);
    assert!(call.send(Bytes::new()).await.is_err(), "it has ended");
}

/// Local calls pass the same checks as client calls.
async fn rejections(frontend: &Rc<Frontend>) {
    let range: Bytes = RangeRequest { key: "k".into(), ..Default::default() }.encode_to_vec().into();
    let no_text = CallMetadata { client_api_version: Some(Bytes::from_static(b"\xff")), ..Default::default() };
    let rejected = frontend.call_local(MethodId::Range.method(), no_text.clone(), range.clone(), TIMEOUT_MS).await;
    assert_eq!(rejected.expect_err("refused").message, "etcdserver: invalid client api version");
    let own = CallMetadata { is_internal: true, ..no_text };
    assert!(frontend.call_local(MethodId::Range.method(), own, range, TIMEOUT_MS).await.is_ok());
    let long = vec![0; frontend.max_message_bytes + 1].into();
    let rejected = frontend.call_local(MethodId::Put.method(), CallMetadata::default(), long, TIMEOUT_MS).await;
    assert_eq!(rejected.expect_err("too long").message, "grpc: received message larger than max (2097153 vs. 2097152)");
}

/// Requests are rejected until the cluster has a version.
fn set_version(handle: &NodeHandle) {
    let version = cetera_proto::membershippb::ClusterVersionSetRequest { ver: "3.7.0".to_string() };
    let request = InternalRaftRequest {
        header: Some(RequestHeader { id: FIRST_ID - 1, ..Default::default() }),
        cluster_version_set: Some(version.into()),
        ..Default::default()
    };
    let request: Bytes = request.encode_to_vec().into();
    let propose = |ticket| Event::Propose(vec![Proposal { ticket, id: FIRST_ID - 1, request: request.clone() }]);
    while !matches!(handle.request(propose, TEST_TIMEOUT), Some(Reply::Applied(_))) {}
}

#[test]
fn local_calls_behave_like_client_calls() {
    let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
    let founder = Member { id: 7, peer_urls: vec!["http://localhost:2380".into()], ..Default::default() };
    let start = Start { initial_members: vec![founder], member_id: 7, cluster_id: 9, nonce: 1, ..Start::default() };
    let start = Start { tick_ms: 10, election_ms: 100, now_ms: clock::now_ms(), ..start };
    let mut opened = recovery::open(&vfs, Path::new("/data"), start).expect("an empty disk");
    opened.node.campaign();
    let shell = NodeShell {
        wal: opened.wal,
        vfs,
        checkpoints: opened.checkpoints,
        tick_ms: 10,
        peers: Default::default(),
        sync: true,
        reserve_bytes: 0,
        response_threads: 1,
        logins: Default::default(),
    };
    let (handle, threads) = node_thread::spawn(opened.node, shell).expect("threads");
    set_version(&handle);
    let settings = Arc::new(Settings {
        max_request_bytes: 1 << 20,
        max_txn_ops: 128,
        quota_bytes: None,
        heartbeat_ms: 10,
        election_ms: 100,
        strict_reconfig_check: true,
        max_learners: 1,
        ids: Arc::new(RequestIds::new(FIRST_ID)),
    });
    let options = FrontendOptions {
        threads: 1,
        max_message_bytes: 2 << 20,
        max_concurrent_streams: 0,
        keepalive_min_time: Duration::from_secs(5),
        keepalive_interval: None,
        progress_notify_interval: Duration::ZERO,
        keepalive_timeout: Duration::from_secs(20),
    };
    let inboxes = Frontends::inboxes(1);
    handle.register(0, Arc::clone(&inboxes[0]) as Arc<dyn MailBox>);
    let bound = Bound::bind(&Url::parse("http://localhost:0").expect("valid"), Serving::All).expect("a free port");
    let address = bound.address().expect("TCP");
    let node = handle.clone();
    let handlers = move |frontend| {
        let watch = WatchService::new(Default::default(), &node.published());
        let services = Box::new(RpcServices::new(frontend, node.clone(), Arc::clone(&settings), watch));
        Handlers { services, http: Rc::new(Tests), observer: RequestObserver::default(), memory: Arc::default() }
    };
    let frontends = Frontends::start(inboxes, &options, vec![bound], handlers).expect("threads start");

    let mut stream = TcpStream::connect(address).expect("connects");
    stream.set_read_timeout(Some(3 * TEST_TIMEOUT)).expect("valid");
    stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").expect("open");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the test ends in time");
    assert!(response.ends_with("passed"), "{response:?}");
    frontends.stop(TEST_TIMEOUT);
    handle.stop();
    threads.join().expect("an orderly end");
}
