//! Tests that an etcd member and a Cetera member apply each other's entries alike, and accept each other's tokens.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use cetera_proto::authpb::Permission;
use cetera_proto::etcdserverpb::{self as pb, request_op::Request};
use cetera_rng::Rng;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::{eventually, retry, until};
use cetera_testbed::{Client, Cluster, Member};

use crate::ctl::Ctl as _;
use crate::programs::{Implementation, cetera, etcd_minor};

/// Starts an etcd member that leads, and a Cetera member that joins it.
fn mixed(flags: &[&str]) -> Cluster {
    let flags = [&["--strict-reconfig-check=false"], flags].concat();
    let mut cluster = Cluster::start(Implementation::Etcd, 1, &flags);
    let joiner = cluster.add(true);
    cluster[joiner].start_as(Implementation::Cetera).await_ready();
    cluster.promote(joiner);
    cluster
}

/// Enables auth with the users `root` and `alice`, whose role is `r`. Each password is the user's name.
fn enable_auth(client: &Client) {
    client.call::<()>("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: "r".into() }).expect("a role");
    for (user, role) in [("root", "root"), ("alice", "r")] {
        let add = pb::AuthUserAddRequest { name: user.into(), password: user.into(), ..Default::default() };
        client.call::<()>("Auth/UserAdd", &add).expect("a user");
        let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
        client.call::<()>("Auth/UserGrantRole", &grant).expect("a grant");
    }
    client.call::<()>("Auth/AuthEnable", &()).expect("auth is enabled");
}

/// Logs in on the first member, and returns a client with that token for each member.
fn clients(cluster: &Cluster, first: usize, user: &str) -> [Client; 2] {
    let token = cluster[first].client().login(user, user).expect("a login").token;
    [0, 1].map(|at| {
        let mut client = cluster[at].client();
        // A linearizable read applies the login, which etcd does not wait for. It needs no valid user to do so.
        drop(client.get("ready"));
        client.token.clone_from(&token);
        client
    })
}

fn assert_same_keys(root: &[Client; 2]) {
    let all = pb::RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    let [etcd, cetera] =
        root.each_ref().map(|client| client.call::<pb::RangeResponse>("KV/Range", &all).expect("keys"));
    assert_eq!(etcd.kvs, cetera.kvs);
}

fn put_and_read(key: &str, read: pb::RangeRequest) -> pb::TxnRequest {
    let put = pb::PutRequest { key: key.to_owned().into(), ..Default::default() };
    let ops = [Request::RequestPut(put), Request::RequestRange(read)];
    pb::TxnRequest { success: ops.map(|op| pb::RequestOp { request: Some(op) }).into(), ..Default::default() }
}

/// TX-7, Q-5.
#[test]
#[ignore = "needs etcd"]
fn rewritten_requests_have_the_same_effect_on_etcd() {
    use pb::alarm_request::AlarmAction::{Activate, Deactivate, Get};
    let cluster = mixed(&[]);
    let both = [0, 1].map(|at| cluster[at].client());
    let read = pb::RangeRequest { key: "a".into(), revision: -2, ..Default::default() };
    both[1].call::<()>("KV/Txn", &put_and_read("a", read)).expect("the latest revision is readable");
    assert_eq!(both[0].get("a").expect("a read").as_deref(), Some(""));
    assert_same_keys(&both);

    let alarm = |at: usize, action: pb::alarm_request::AlarmAction, member_id| {
        let request = pb::AlarmRequest { action: action as i32, member_id, alarm: pb::AlarmType::Corrupt as i32 };
        both[at].call::<pb::AlarmResponse>("Maintenance/Alarm", &request).expect("alarms").alarms.len()
    };
    assert_eq!([alarm(0, Activate, 1), alarm(0, Activate, 2)], [1, 1]);
    assert_eq!([alarm(1, Deactivate, 0), alarm(0, Get, 0)], [2, 0]);
}

/// D-4. etcd's corruption check raises an alarm if a peer reports a later compaction than its own hash does.
#[test]
#[ignore = "needs etcd"]
fn only_peers_get_the_hash_of_a_compaction_at_zero() {
    let cluster = mixed(&[]);
    let client = cluster[1].client();
    client.put("a", "1").expect("a write");
    client.call::<()>("KV/Compact", &pb::CompactionRequest { revision: 0, physical: true }).expect("a compaction");
    let peer_hash = |member: &Member| {
        let mut stream = TcpStream::connect(&member.peer_url()["http://".len()..]).expect("the peer port");
        stream.write_all(b"GET /members/hashkv HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}").expect("a request");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        let json: serde_json::Value = serde_json::from_str(response.rsplit("\r\n").next()?).ok()?;
        json["hash_revision"].is_null().then(|| [json["hash"].clone(), json["compact_revision"].clone()])
    };
    let [etcd, cetera] = [0, 1].map(|at| eventually("the recorded hash", || peer_hash(&cluster[at]).ok_or(())));
    assert_eq!(etcd, cetera);
    let latest: pb::HashKvResponse = client.call("Maintenance/HashKV", &()).expect("a hash");
    assert_eq!((latest.hash_revision, latest.compact_revision), (2, 0));
}

/// A-5, A-6, A-9. Roles with many equal keys exercise etcd's unstable sort and the shape of its interval tree.
#[test]
#[ignore = "needs etcd"]
fn random_permissions_and_inverted_ranges() {
    let cluster = mixed(&[]);
    enable_auth(&cluster[1].client());
    let (root, alice) = (clients(&cluster, 0, "root"), clients(&cluster, 1, "alice"));
    let mut rng = Rng::new(1);
    let mut below = |bound: u64| (rng.next_u64() % bound) as u8;
    let key = |number: u8| bytes::Bytes::from(vec![b'A' + number]);
    let grant = |at: usize, perm_type, key, range_end| {
        let perm = Some(Permission { perm_type, key, range_end });
        let request = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm };
        root[at].call::<()>("Auth/RoleGrantPermission", &request).expect("a grant");
    };
    grant(0, 1, "w".into(), "x".into());
    let mut accepted = 0;
    for step in 0..70 {
        let (start, at) = (2 * below(12), step % 2);
        grant(at, below(3).into(), key(start), key(start + 1 + below(6)));
        for attempt in 0..2 {
            let start = below(25);
            let read =
                pb::RangeRequest { key: key(start), range_end: key(below(u64::from(start) + 1)), ..Default::default() };
            // A transaction that etcd 3.6 proposes is checked in full only on that member, which is the only one here.
            let written = alice[at].call::<()>("KV/Txn", &put_and_read(&format!("w{step}.{attempt}"), read));
            accepted += usize::from(written.is_ok());
        }
    }
    assert!((10..130).contains(&accepted), "{accepted}");
    assert_same_keys(&root);
    let role = pb::AuthRoleGetRequest { role: "r".into() };
    let [etcd, cetera] =
        root.map(|it| it.call::<pb::AuthRoleGetResponse>("Auth/RoleGet", &role).expect("the role").perm);
    assert!(etcd.len() > 40, "only long roles are sorted unstably: {}", etcd.len());
    assert_eq!(etcd, cetera);
}

/// A `DeleteRangeRequest` whose range end is encoded even if it is empty.
#[derive(Clone, PartialEq, prost::Message)]
struct ExplicitDelete {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, optional, tag = "2")]
    range_end: Option<String>,
}

/// A-10, A-19, A-20, L-2, TX-1, TX-7.
#[test]
#[ignore = "needs etcd"]
fn signed_tokens_and_unusual_requests() {
    let secret = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&secret, "a secret that both members share").expect("the secret");
    let jwt = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.path().display());
    let cluster = mixed(&[&jwt, "--auto-compaction-mode=periodic", "--auto-compaction-retention=1s"]);
    enable_auth(&cluster[0].client());
    for (issuer, key) in [(0, "a"), (1, "b")] {
        for client in clients(&cluster, issuer, "root") {
            client.put(key, "v").expect("the token is valid on both members");
        }
    }
    let root @ [etcd, cetera] = &clients(&cluster, 0, "root");
    let delete = ExplicitDelete { key: "a".into(), range_end: Some(String::new()) };
    cetera.call::<()>("KV/DeleteRange", &delete).expect("a deletion");
    let future = pb::RangeRequest { key: "a".into(), revision: 99, ..Default::default() };
    let rejected = cetera.call::<()>("KV/Txn", &put_and_read("never", future)).expect_err("a future revision");
    assert!(rejected.message.contains("future revision"), "{rejected:?}");
    let nest = |inner| {
        let success = vec![pb::RequestOp { request: Some(Request::RequestTxn(inner)) }];
        pb::TxnRequest { success, ..Default::default() }
    };
    let deep = put_and_read("deep", pb::RangeRequest { key: "a".into(), ..Default::default() });
    etcd.call::<()>("KV/Txn", &(0..100).fold(deep, |inner, _| nest(inner))).expect("a deep transaction");
    assert_same_keys(root);
    assert_eq!(etcd.get("b").expect("a read").as_deref(), Some("v"));

    let first = pb::RangeRequest { key: "a".into(), revision: 1, ..Default::default() };
    eventually("etcd's anonymous compaction to be applied", || {
        let read = cetera.call::<()>("KV/Range", &first);
        read.as_ref().is_err_and(|status| status.message.contains("compacted")).then_some(()).ok_or(read)
    });
    // Cetera revokes the lease with its own header.
    let target_id = cetera.status().expect("a status").header.expect("a header").member_id;
    etcd.call::<()>("Maintenance/MoveLeader", &pb::MoveLeaderRequest { target_id }).expect("a transfer");
    // The lease has the minimum TTL, so it may expire before the put.
    retry(&[ELECTION, &["lease not found"]].concat(), || {
        let lease = etcd.call::<pb::LeaseGrantResponse>("Lease/LeaseGrant", &())?;
        cetera.call::<()>("KV/Put", &pb::PutRequest { key: "leased".into(), lease: lease.id, ..Default::default() })
    });
    until("the lease to expire on etcd", || matches!(etcd.get("leased"), Ok(None)));
    assert_same_keys(root);
}

/// V-1, M-6.
#[test]
#[ignore = "needs etcd"]
fn the_cluster_version_is_held_and_etcd_restores_a_snapshot() {
    let mut cluster = Cluster::start(Implementation::Etcd, 1, &[]);
    let member = &mut cluster.members[0];
    let held = format!("\"etcdcluster\":\"3.{}.0\"", etcd_minor());
    let has_version = |member: &Member, version: &str| member.http_get("/version").is_ok_and(|it| it.contains(version));
    until("etcd to decide its version", || has_version(member, &held));
    member.restart_as(Implementation::Cetera);
    member.client().put("k", "v").expect("a write");
    let snapshot = cluster.dir.path().join("snapshot.db");
    std::fs::write(&snapshot, member.client().snapshot().expect("a snapshot")).expect("a file");
    let restored = Member::alone(Implementation::Etcd, "m", &[]);
    restored.restore(&mut Implementation::Etcd.restore(snapshot));
    restored.start().await_ready();
    assert_eq!(restored.client().get("k").expect("a read").as_deref(), Some("v"));
    assert!(has_version(member, &held));
    let endpoints = format!("--endpoints={}", member.launch.place.client);
    cetera(&["migrate", "finalize", &endpoints]).expect("finalization");
    until("the version to rise", || has_version(member, "\"etcdcluster\":\"3.7.0\""));
}

/// C-3. etcd decides these additions with a flag that its log does not record.
#[test]
#[ignore = "needs etcd"]
fn a_changed_learner_limit_does_not_change_what_etcd_proposed() {
    let mut cluster = mixed(&["--max-learners=2"]);
    let etcd = cluster[0].client();
    for port in 1..=3 {
        let add = pb::MemberAddRequest { peer_urls: vec![format!("http://127.0.0.1:{port}")], is_learner: true };
        assert_eq!(etcd.call::<pb::MemberAddResponse>("Cluster/MemberAdd", &add).is_ok(), port < 3);
    }
    let learners = |member: &Member| member.ctl(&["member", "list"]).expect("the members").matches(", true").count();
    assert_eq!(learners(&cluster[1]), 2);
    for limit in [1, 3] {
        let member = &mut cluster.members[1];
        member.launch.flags.push(format!("--max-learners={limit}"));
        member.restart_as(Implementation::Cetera);
        assert_eq!(learners(member), 2);
    }
}
