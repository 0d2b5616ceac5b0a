//! Tests the peer endpoints of a single member on an in-memory disk, against responses from real etcd.

use std::path::Path;

use cetera_net::clock;
use cetera_node::event::Proposal;
use cetera_node::recovery::{self, Start};
use cetera_proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest, PutRequest, RequestHeader};
use cetera_storage::datadir::DataDir;
use cetera_storage::vfs::{Vfs, memory::MemoryVfs};
use http::header::CONTENT_TYPE;

use super::*;
use crate::node_thread::{self, NodeShell, NodeThreads};
use crate::rpc::RequestIds;

const TEST_TIMEOUT: Duration = Duration::from_secs(20);
const MEMBER: u64 = 7;
const CLUSTER: u64 = 0x48276a8f75b6a87;
const JSON: &str = "application/json";

struct TestMember {
    endpoints: PeerEndpoints,
    threads: NodeThreads,
    _data_dir: DataDir,
}

/// The parts of a response that etcd members inspect.
#[derive(Debug, Eq, PartialEq)]
struct Got {
    status: u16,
    content_type: String,
    body: Vec<u8>,
}

impl Got {
    fn text(&self) -> (u16, &str) {
        (self.status, std::str::from_utf8(&self.body).expect("text"))
    }
}

impl TestMember {
    /// Starts a member and waits until it leads.
    fn start() -> TestMember {
        let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
        let founder = Member {
            id: MEMBER,
            peer_urls: vec!["http://127.0.0.1:23800".into()],
            name: "default".into(),
            ..Member::default()
        };
        let start = Start {
            initial_members: vec![founder],
            member_id: MEMBER,
            cluster_id: CLUSTER,
            tick_ms: 10,
            election_ms: 100,
            nonce: 1,
            now_ms: clock::now_ms(),
            ..Start::default()
        };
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
        let (node, threads) = node_thread::spawn(opened.node, shell).expect("threads");
        while node.published().leader == 0 {
            node.wait_for_change(TEST_TIMEOUT);
        }
        let settings = Settings {
            max_request_bytes: 1 << 20,
            max_txn_ops: 128,
            quota_bytes: None,
            heartbeat_ms: 10,
            election_ms: 100,
            strict_reconfig_check: true,
            max_learners: 1,
            ids: Arc::new(RequestIds::new(MEMBER << 48 | 1 << 47 | 1_000)),
        };
        let endpoints = PeerEndpoints::new(node, Arc::new(settings), false);
        TestMember { endpoints, threads, _data_dir: opened.data_dir }
    }

    fn propose(&self, id: u64, mut request: InternalRaftRequest) {
        request.header = Some(RequestHeader { id, ..Default::default() });
        let request = request.encode_to_vec().into();
        let reply =
            self.endpoints.node.request(|ticket| Event::Propose(vec![Proposal { ticket, id, request }]), TEST_TIMEOUT);
        assert!(matches!(reply, Some(Reply::Applied(Ok(_)))), "{reply:?}");
    }

    fn send(&self, request: &Request<Bytes>) -> Got {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        let response = match self.endpoints.respond_async(request) {
            Some(pending) => runtime.block_on(pending),
            None => self.endpoints.respond(request),
        };
        let header =
            |name: &HeaderName| response.headers().get(name).map(|value| value.to_str().expect("text").to_owned());
        Got {
            status: response.status().as_u16(),
            content_type: header(&CONTENT_TYPE).unwrap_or_default(),
            body: response.body().to_vec(),
        }
    }

    fn request(&self, method: &str, path: &str, body: impl Into<Bytes>) -> Got {
        self.send(&Request::builder().method(method).uri(path).body(body.into()).expect("a request"))
    }

    fn stop(self) {
        self.endpoints.node.stop();
        self.threads.join().expect("a good end");
    }
}

/// P-8, P-9, P-13.
#[test]
fn members_and_version_are_served_to_joiners() {
    let member = TestMember::start();
    let members = member.request("GET", "/members", "");
    assert_eq!(members.text(), (200, "[{\"id\":7,\"peerURLs\":[\"http://127.0.0.1:23800\"],\"name\":\"default\"}]\n"));
    assert_eq!(members.content_type, JSON);
    let version = member.request("GET", "/version", "");
    assert_eq!((version.status, version.content_type.as_str()), (200, JSON));
    assert!(version.text().1.starts_with("{\"etcdserver\":\"3.7.5\",\"etcdcluster\":\"not_decided\""), "{version:?}");
    let response = member.endpoints.respond(&Request::builder().uri("/version").body(Bytes::new()).expect("a request"));
    assert!(response.headers().contains_key(cetera_peer::FEATURE_LEVEL_HEADER));
    let downgrade = member.request("GET", "/downgrade/enabled", "");
    assert_eq!((downgrade.text(), downgrade.content_type.as_str()), ((200, "false"), "text/plain"));
    for (method, path) in
        [("POST", "/members"), ("HEAD", "/version"), ("PUT", "/downgrade/enabled"), ("GET", "/leases")]
    {
        assert_eq!(member.request(method, path, "").text(), (405, "Method Not Allowed\n"), "{method} {path}");
    }
    for path in ["/", "/members/", "/health", "/leases/other"] {
        assert_eq!(member.request("GET", path, "").text(), (404, "404 page not found\n"), "{path}");
    }
    member.stop();
}

/// P-11.
#[test]
fn invalid_promotions_are_rejected() {
    let member = TestMember::start();
    for (path, expected) in [
        ("/members/promote/12", (404, "membership: ID not found\n")),
        ("/members/promote/x", (404, "member x not found in cluster\n")),
        ("/members/promote/+7", (404, "member +7 not found in cluster\n")),
        ("/members/promote/7", (412, "membership: can only promote a learner member\n")),
    ] {
        let got = member.request("POST", path, "");
        assert_eq!(got.text(), expected, "{path}");
    }
    assert_eq!(member.request("GET", "/members/promote/12", "").status, 405);
    member.stop();
}

/// P-12.
#[test]
fn hashes_are_served_to_peers() {
    let member = TestMember::start();
    let empty = member.request("GET", "/members/hashkv", "{\"revision\":0}");
    assert_eq!(
        empty.text(),
        (200, "{\"header\":{\"revision\":1},\"hash\":1084519789,\"compact_revision\":-1,\"hash_revision\":1}")
    );
    assert_eq!(empty.content_type, JSON);
    assert_eq!(member.request("GET", "/members/hashkv", "{}"), empty);
    let put = PutRequest { key: "a".into(), value: "1".into(), ..Default::default() };
    member.propose(1, InternalRaftRequest { put: Some(put.into()), ..Default::default() });
    assert!(
        member
            .request("GET", "/members/hashkv", "{\"revision\":2}")
            .text()
            .1
            .starts_with("{\"header\":{\"revision\":2}")
    );
    for (body, expected) in [
        ("{\"revision\":99}", (400, "mvcc: required revision is a future revision\n")),
        ("", (400, "error unmarshalling request\n")),
        ("{\"revision\":\"2\"}", (400, "error unmarshalling request\n")),
        ("[]", (400, "error unmarshalling request\n")),
    ] {
        assert_eq!(member.request("GET", "/members/hashkv", body).text(), expected, "{body}");
    }
    let of = |id: &str| {
        let request = Request::builder().uri("/members/hashkv").header("X-Etcd-Cluster-ID", id);
        member.send(&request.body("{}".into()).expect("a request")).status
    };
    assert_eq!((of("12"), of("48276a8f75b6a87"), of("")), (412, 200, 200));
    member.stop();
}

/// P-10.
#[test]
fn lease_requests_are_served_to_followers() {
    let member = TestMember::start();
    let renew = |id| LeaseKeepAliveRequest { id }.encode_to_vec();
    let left = |id, keys| {
        let query = Some(LeaseTimeToLiveRequest { id, keys });
        LeaseInternalRequest { lease_time_to_live_request: query }.encode_to_vec()
    };
    assert_eq!(member.request("POST", "/leases", renew(5)).text(), (404, "lease not found\n"));
    assert_eq!(member.request("POST", "/leases", "").text(), (404, "lease not found\n"));
    assert_eq!(member.request("POST", "/leases/internal", left(5, false)).text(), (404, "lease not found\n"));
    assert_eq!(member.request("POST", "/leases", vec![0xff]).text(), (400, "error unmarshalling request\n"));

    let grant = LeaseGrantRequest { id: 5, ttl: 1_000 };
    member.propose(1, InternalRaftRequest { lease_grant: Some(grant.into()), ..Default::default() });
    let put = PutRequest { key: "a".into(), lease: 5, ..Default::default() };
    member.propose(2, InternalRaftRequest { put: Some(put.into()), ..Default::default() });
    let renewed = member.request("POST", "/leases", renew(5));
    assert_eq!((renewed.status, renewed.content_type.as_str()), (200, PROTOBUF));
    let renewed = LeaseKeepAliveResponse::decode(&renewed.body[..]).expect("a response");
    assert_eq!((renewed.id, renewed.ttl), (5, 1_000));
    let found = member.request("POST", "/leases/internal", left(5, true));
    let found = LeaseInternalResponse::decode(&found.body[..]).expect("a response").lease_time_to_live_response;
    let found = found.expect("what was asked for");
    assert_eq!((found.id, found.granted_ttl, &found.keys[..]), (5, 1_000, &[Bytes::from("a")][..]));
    assert!((900..=1_000).contains(&found.ttl), "{}", found.ttl);
    member.stop();
}
