//! Users, roles, and what they may do.

use cetera_etcd::raw::RetryPolicy;
use cetera_etcd::raw::proto::etcdserverpb::{self as pb, request_op::Request as Op};
use cetera_etcd::raw::proto::{authpb, services::MethodId};
use cetera_etcd::{Access, Client, Error, Permission};
use cetera_testbed::etcd::etcd_cluster;
use cetera_testing::{Options, Server};

#[tokio::test]
async fn roles_determine_a_users_permissions() {
    let server = Server::start().expect("a server");
    let endpoints = [server.endpoint().to_string()];
    users_and_roles(&Client::new(&endpoints[..]).expect("an address"), &endpoints).await;
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn etcd_enforces_the_same_roles() {
    let etcd = etcd_cluster(1, &[]);
    users_and_roles(&etcd.full_client(), &etcd.endpoints()).await;
}

/// W-7.
#[tokio::test]
async fn a_watch_with_credentials_continues_when_auth_is_enabled() {
    let server = Server::start().expect("a server");
    let open = Client::new(server.endpoint()).expect("an address");
    let root = Client::builder(server.endpoint()).user("root", "secret").build().expect("a client");
    let (mut nameless, mut permitted) = (open.watch("a").await.expect("open"), root.watch("a").await.expect("open"));
    open.auth().add_user("root", "secret").await.expect("a user");
    open.auth().grant_role("root", "root").await.expect("granted");
    open.auth().enable().await.expect("enabled");
    let written = root.put("a", "1").await.expect("written").revision();
    assert_eq!(permitted.try_next().await.expect("resumed").expect("an event").revision(), written);
    assert_eq!(nameless.try_next().await, Err(Error::UserEmpty));
}

async fn users_and_roles(open: &Client, endpoints: &[String]) {
    let auth = open.auth();
    assert_eq!(auth.enable().await, Err(Error::RootUserNotExist));
    auth.add_role("cron").await.expect("a role");
    assert_eq!(auth.add_role("cron").await, Err(Error::RoleExists));
    auth.grant_permission("cron", Permission::read_write("/cron/").prefix()).await.expect("granted");
    auth.grant_permission("cron", Permission::read("/config")).await.expect("granted");
    auth.add_user("worker", "secret").await.expect("a user");
    auth.add_user_without_password("certified").await.expect("a user");
    auth.grant_role("worker", "cron").await.expect("granted");
    auth.add_user("root", "root's").await.expect("a user");
    auth.add_role("root").await.expect("a role");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");

    assert_eq!(open.get("/cron/x").await, Err(Error::UserEmpty));
    let log_in = |name, password| Client::builder(endpoints).user(name, password).build().expect("a client");
    assert_eq!(log_in("worker", "wrong").get("/cron/x").await, Err(Error::AuthFailed));
    let worker = log_in("worker", "secret");
    worker.put("/cron/x", "1").await.expect("allowed");
    worker.get("/config").await.expect("allowed");
    assert_eq!(worker.put("/config", "1").await, Err(Error::PermissionDenied));
    assert_eq!(worker.get("/other").await, Err(Error::PermissionDenied));

    let root = log_in("root", "root's");
    let auth = root.auth();
    assert!(auth.status().await.expect("a status").enabled);
    assert_eq!(auth.users().await.expect("users"), ["certified", "root", "worker"]);
    assert_eq!(auth.roles().await.expect("roles"), ["cron", "root"]);
    assert_eq!(auth.roles_of("worker").await.expect("roles"), ["cron"]);
    assert_eq!(auth.roles_of("nobody").await, Err(Error::UserNotFound));
    let mut permissions = auth.permissions_of("cron").await.expect("permissions");
    permissions.sort_by_key(Permission::to_string);
    assert_eq!(permissions, [Permission::read("/config"), Permission::read_write("/cron/").prefix()]);
    assert_eq!(permissions[0].access(), Access::Read);

    // What is changed counts for who is logged in.
    auth.revoke_permission("cron", Permission::read("/config")).await.expect("revoked");
    assert_eq!(worker.get("/config").await, Err(Error::PermissionDenied));
    let again = auth.revoke_permission("cron", Permission::read("/config")).await;
    assert_eq!(again, Err(Error::PermissionNotGranted));
    auth.revoke_role("worker", "cron").await.expect("revoked");
    assert_eq!(worker.get("/cron/x").await, Err(Error::PermissionDenied));
    auth.change_password("worker", "new").await.expect("changed");
    assert_eq!(log_in("worker", "secret").get("/cron/x").await, Err(Error::AuthFailed));
    auth.delete_user("worker").await.expect("deleted");
    auth.delete_role("cron").await.expect("deleted");
    assert_eq!(auth.permissions_of("cron").await, Err(Error::RoleNotFound));

    auth.disable().await.expect("disabled");
    assert!(!open.auth().status().await.expect("a status").enabled);
    open.get("/other").await.expect("everybody may do everything");
}

/// Every call that is no stream, for nobody, with a wrong token, for a user without the right, for one with it, and for root:
/// what this server answers a real etcd answers too.
#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn every_rpc_is_denied_as_in_etcd() {
    let server = Server::start().expect("a server");
    let ours = answers(server.endpoint()).await;
    assert!(ours.iter().any(|answer| answer.ends_with("permission denied")), "{ours:#?}");
    let etcd = etcd_cluster(1, &[]);
    let theirs = answers(etcd[0].address()).await;
    let differ: Vec<_> = ours.iter().zip(&theirs).filter(|(ours, theirs)| ours != theirs).collect();
    assert!(differ.is_empty() && ours.len() == theirs.len(), "ours and etcd's: {differ:#?}");
}

async fn answers(endpoint: &str) -> Vec<String> {
    let auth = Client::new(endpoint).expect("an address").auth();
    for (user, role, key) in [("alice", "a", "a"), ("bob", "b", "b")] {
        auth.add_role(role).await.expect("a role");
        auth.grant_permission(role, Permission::read_write(key)).await.expect("granted");
        auth.add_user(user, "secret").await.expect("a user");
        auth.grant_role(user, role).await.expect("granted");
    }
    auth.add_user("root", "secret").await.expect("a user");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");
    let client = || Client::builder(endpoint);
    let callers = [
        ("nobody", client().build().expect("an address")),
        ("a wrong token", client().token("abcdefghijklmnop.1").build().expect("an address")),
        ("bob", client().user("bob", "secret").build().expect("an address")),
        ("alice", client().user("alice", "secret").build().expect("an address")),
        ("root", client().user("root", "secret").build().expect("an address")),
    ];
    let mut answers = Vec::new();
    macro_rules! call {
        ($($method:ident: $request:expr => $response:ident;)+) => {$(
            for (caller, client) in &callers {
                let end = client.call_raw::<_, pb::$response>(MethodId::$method, RetryPolicy::No, &$request).await;
                let end = end.map_or_else(|status| format!("{:?} {}", status.code, status.message), |_| "OK".into());
                answers.push(format!("{} for {caller}: {end}", stringify!($method)));
            }
        )+};
    }
    let range = || pb::RangeRequest { key: "a".into(), ..Default::default() };
    let put = || pb::PutRequest { key: "a".into(), ..Default::default() };
    let op = |request| pb::RequestOp { request: Some(request) };
    let reads = pb::TxnRequest { success: vec![op(Op::RequestRange(range()))], ..Default::default() };
    let writes = pb::TxnRequest { failure: vec![op(Op::RequestPut(put()))], ..Default::default() };
    let name = || "new".to_string();
    let perm = Some(authpb::Permission { key: "k".into(), ..Default::default() });
    call! {
        Range: range() => RangeResponse;
        Range: pb::RangeRequest { serializable: true, ..range() } => RangeResponse;
        Range: pb::RangeRequest { range_end: "b".into(), ..range() } => RangeResponse;
        Put: put() => PutResponse;
        Put: pb::PutRequest::default() => PutResponse;
        DeleteRange: pb::DeleteRangeRequest { key: "a".into(), ..Default::default() } => DeleteRangeResponse;
        Txn: reads => TxnResponse;
        Txn: writes => TxnResponse;
        Txn: pb::TxnRequest::default() => TxnResponse;
        Compact: pb::CompactionRequest { revision: 99, physical: false } => CompactionResponse;
        LeaseGrant: pb::LeaseGrantRequest { id: 0, ttl: 100 } => LeaseGrantResponse;
        LeaseRevoke: pb::LeaseRevokeRequest { id: 99 } => LeaseRevokeResponse;
        LeaseTimeToLive: pb::LeaseTimeToLiveRequest { id: 99, keys: true } => LeaseTimeToLiveResponse;
        LeaseLeases: pb::LeaseLeasesRequest {} => LeaseLeasesResponse;
        MemberList: pb::MemberListRequest { linearizable: true } => MemberListResponse;
        MemberList: pb::MemberListRequest { linearizable: false } => MemberListResponse;
        MemberRemove: pb::MemberRemoveRequest { id: 99 } => MemberRemoveResponse;
        MemberPromote: pb::MemberPromoteRequest { id: 99 } => MemberPromoteResponse;
        Alarm: pb::AlarmRequest::default() => AlarmResponse;
        Alarm: pb::AlarmRequest { action: 2, member_id: 99, alarm: 1 } => AlarmResponse;
        Status: pb::StatusRequest {} => StatusResponse;
        Defragment: pb::DefragmentRequest {} => DefragmentResponse;
        Hash: pb::HashRequest {} => HashResponse;
        HashKv: pb::HashKvRequest::default() => HashKvResponse;
        MoveLeader: pb::MoveLeaderRequest { target_id: 99 } => MoveLeaderResponse;
        Downgrade: pb::DowngradeRequest { action: 0, version: "3.5.0".into() } => DowngradeResponse;
        AuthStatus: pb::AuthStatusRequest {} => AuthStatusResponse;
        AuthEnable: pb::AuthEnableRequest {} => AuthEnableResponse;
        UserAdd: pb::AuthUserAddRequest { name: name(), password: name(), ..Default::default() } => AuthUserAddResponse;
        UserGet: pb::AuthUserGetRequest { name: "alice".into() } => AuthUserGetResponse;
        UserList: pb::AuthUserListRequest {} => AuthUserListResponse;
        UserChangePassword: pb::AuthUserChangePasswordRequest { name: name(), ..Default::default() }
            => AuthUserChangePasswordResponse;
        UserGrantRole: pb::AuthUserGrantRoleRequest { user: name(), role: "b".into() } => AuthUserGrantRoleResponse;
        UserRevokeRole: pb::AuthUserRevokeRoleRequest { name: name(), role: "b".into() } => AuthUserRevokeRoleResponse;
        UserDelete: pb::AuthUserDeleteRequest { name: name() } => AuthUserDeleteResponse;
        RoleAdd: pb::AuthRoleAddRequest { name: name() } => AuthRoleAddResponse;
        RoleGet: pb::AuthRoleGetRequest { role: "a".into() } => AuthRoleGetResponse;
        RoleList: pb::AuthRoleListRequest {} => AuthRoleListResponse;
        RoleGrantPermission: pb::AuthRoleGrantPermissionRequest { name: name(), perm: perm.clone() }
            => AuthRoleGrantPermissionResponse;
        RoleGrantPermission: pb::AuthRoleGrantPermissionRequest { name: name(), perm: None }
            => AuthRoleGrantPermissionResponse;
        RoleRevokePermission:
            pb::AuthRoleRevokePermissionRequest { role: name(), key: "k".into(), ..Default::default() }
            => AuthRoleRevokePermissionResponse;
        RoleDelete: pb::AuthRoleDeleteRequest { role: name() } => AuthRoleDeleteResponse;
        Authenticate: pb::AuthenticateRequest { name: "alice".into(), password: "wrong".into() }
            => AuthenticateResponse;
    }
    answers
}

#[tokio::test]
async fn signed_tokens_reject_forgery_and_expire_on_auth_changes() {
    check_signed_tokens(false).await;
}

/// Two servers with the same key and the same users accept each other's signed tokens.
#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn signed_tokens_are_accepted_by_etcd_and_cetera() {
    check_signed_tokens(true).await;
}

async fn check_signed_tokens(with_etcd: bool) {
    let folder = tempfile::tempdir().expect("a folder");
    let key = folder.path().join("key.pem");
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    std::fs::write(&key, pair.serialize_pem()).expect("written");
    let kind = format!("jwt,sign-method=ES256,priv-key={}", key.display());
    let server = Options::new().flag("auth-token", &kind).start().expect("a server");
    let mut endpoints = vec![server.endpoint().to_string()];
    let etcd = if with_etcd { Some(etcd_cluster(1, &["--auth-token", &kind])) } else { None };
    endpoints.extend(etcd.iter().flat_map(|etcd| etcd.endpoints()));
    let mut tokens = Vec::new();
    for endpoint in &endpoints {
        let open = Client::new(endpoint).expect("an address");
        open.auth().add_user("root", "secret").await.expect("a user");
        open.auth().grant_role("root", "root").await.expect("granted");
        open.auth().enable().await.expect("enabled");
        let log_in = pb::AuthenticateRequest { name: "root".into(), password: "secret".into() };
        let logged_in = open.call_raw::<_, pb::AuthenticateResponse>(MethodId::Authenticate, RetryPolicy::No, &log_in);
        tokens.push(logged_in.await.expect("logged in").token);
    }
    for endpoint in &endpoints {
        for token in &tokens {
            let client = Client::builder(endpoint).token(token).build().expect("an address");
            client.put("a", "1").await.expect("a good token");
            let (text, signature) = token.rsplit_once('.').expect("three parts");
            let other = if signature.starts_with('A') { 'B' } else { 'A' };
            let forged = Client::builder(endpoint).token(format!("{text}.{other}{}", &signature[1..]));
            let refused = forged.build().expect("an address").put("a", "1").await;
            assert!(matches!(refused, Err(Error::InvalidAuthToken)), "{refused:?}");
        }
        // What changes ends them: they say when they were given.
        let root = Client::builder(endpoint).user("root", "secret").build().expect("an address");
        root.auth().add_role("new").await.expect("a role");
        let old = Client::builder(endpoint).token(&tokens[0]).build().expect("an address");
        assert_eq!(old.put("a", "1").await, Err(Error::AuthOldRevision));
        root.put("a", "1").await.expect("it logs in again");
    }
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_member_client_authenticates_too() {
    let etcd = etcd_cluster(1, &[]);
    let auth = etcd.full_client().auth();
    auth.add_user("root", "root's").await.expect("a user");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");
    let root = Client::builder(etcd.endpoints()).user("root", "root's").build().expect("a client");
    let member = root.member_at(etcd[0].address()).expect("an address");
    member.hash_kv(0).await.expect("allowed");
    member.snapshot().await.expect("allowed, on a stream");
}

#[test]
fn permissions_are_formatted_and_cover_their_ranges() {
    let all = Permission::read_write("").prefix();
    assert!(all.covers("") || all.covers("\0"));
    assert!(all.covers("\u{7f}"));
    let from = Permission::write("b").from_key();
    assert!(from.covers("b") && from.covers("c") && !from.covers("a"));
    let range = Permission::read("a").range("c");
    assert!(range.covers("b") && !range.covers("c"));
    let shown = [Permission::read("a"), range, from, Permission::read_write("d/").prefix()].map(|p| p.to_string());
    assert_eq!(shown, ["read a", "read [a, c)", "write [b, )", "read-write [d/, d0)"]);
}

#[tokio::test]
async fn a_stream_that_is_canceled_while_it_logs_in_does_not_block_other_requests() {
    let server = Server::start().expect("a server");
    let client = Client::builder(server.endpoint()).user("root", "secret").build().expect("a client");
    let mut leaders = client.election("e").observe();
    tokio::select! {
        biased;
        _ = leaders.next() => panic!("there is no leader"),
        () = std::future::ready(()) => {}
    }
    let put = tokio::time::timeout(std::time::Duration::from_secs(20), client.put("k", "v").into_future());
    put.await.expect("the stream holds no lock").expect("a write");
}
