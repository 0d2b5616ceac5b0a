//! Tests logins and the permissions that each RPC requires.

mod in_flight;
mod migrating;
mod revocation;
mod signed;
mod sizes;
mod waiting;

use cetera_proto::authpb::{Permission, UserAddOptions, permission};
use cetera_proto::etcdserverpb::watch_request::RequestUnion;

use super::callers::certificate;
use super::*;

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
const USER_ADD: &str = "/etcdserverpb.Auth/UserAdd";
const ROLE_ADD: &str = "/etcdserverpb.Auth/RoleAdd";
const USER_GET: &str = "/etcdserverpb.Auth/UserGet";
const AUTH_STATUS: &str = "/etcdserverpb.Auth/AuthStatus";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";

fn token(token: &str) -> CallMetadata {
    CallMetadata { token: Some(Bytes::copy_from_slice(token.as_bytes())), ..CallMetadata::default() }
}

fn anonymous() -> CallMetadata {
    CallMetadata::default()
}

fn rejected(error: Error) -> Option<Status> {
    Some(error.into())
}

fn range(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), ..Default::default() }
}

impl Harness {
    /// Makes an RPC with this metadata and returns its final status.
    pub(super) fn end(&mut self, metadata: &CallMetadata, path: &str, request: &impl Message) -> Option<Status> {
        let call = self.frontend.open(path, metadata.clone());
        self.frontend.send(call, request);
        self.turn();
        self.frontend.response(call).status.clone()
    }

    fn add_user(&mut self, name: &str, role: &str) {
        let (name, password) = (name.to_string(), format!("{name}'s"));
        let _: AuthUserAddResponse =
            self.ok(USER_ADD, &AuthUserAddRequest { name: name.clone(), password, ..Default::default() });
        let grant = AuthUserGrantRoleRequest { user: name, role: role.into() };
        let _: AuthUserGrantRoleResponse = self.ok("/etcdserverpb.Auth/UserGrantRole", &grant);
    }

    fn add_role(&mut self, name: &str, key: &'static str, range_end: &'static str) {
        let _: AuthRoleAddResponse = self.ok(ROLE_ADD, &AuthRoleAddRequest { name: name.into() });
        let (perm_type, key, range_end) = (permission::Type::Readwrite as i32, key.into(), range_end.into());
        let perm = Some(Permission { perm_type, key, range_end });
        let grant = AuthRoleGrantPermissionRequest { name: name.into(), perm };
        let _: AuthRoleGrantPermissionResponse = self.ok("/etcdserverpb.Auth/RoleGrantPermission", &grant);
    }

    /// Enables auth with the users `root`, `alice` (keys from `a` to `b`) and `bob` (key `c`).
    pub(super) fn with_users() -> Harness {
        Harness::enable_auth(Harness::new())
    }

    fn enable_auth(mut harness: Harness) -> Harness {
        harness.add_role("as", "a", "b");
        harness.add_role("c", "c", "");
        for (user, role) in [("root", "root"), ("alice", "as"), ("bob", "c")] {
            harness.add_user(user, role);
        }
        let _: AuthEnableResponse = harness.ok("/etcdserverpb.Auth/AuthEnable", &AuthEnableRequest {});
        harness
    }

    pub(super) fn log_in(&mut self, name: &str) -> CallMetadata {
        let request = AuthenticateRequest { name: name.into(), password: format!("{name}'s") };
        token(&self.ok::<AuthenticateResponse>(AUTHENTICATE, &request).token)
    }
}

#[test]
fn a_correct_password_yields_a_token() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    assert_eq!(harness.end(&alice, RANGE, &range("a")), Some(ok()));
    let bearer = [b"Bearer ", alice.token.as_deref().expect("a token")].concat();
    let bearer = CallMetadata { token: Some(bearer.into()), ..CallMetadata::default() };
    assert_eq!(harness.end(&bearer, RANGE, &range("a")), Some(ok()));
    for (name, password) in [("alice", "bob's"), ("carol", "carol's"), ("alice", "")] {
        let request = AuthenticateRequest { name: name.into(), password: password.into() };
        assert_eq!(harness.fails(AUTHENTICATE, &request), Error::AuthFailed.into());
    }
    // The first successful login caches the result for later ones.
    let again = AuthenticateRequest { name: "alice".into(), password: "alice's".into() };
    let call = harness.frontend.call(AUTHENTICATE, &again);
    harness.frontend.turn(&mut Vec::new());
    let mut confirmed = harness.node.settle();
    harness.frontend.turn(&mut confirmed);
    assert!(harness.node.0.borrow().work.is_empty(), "the cached password needs no bcrypt job");
    harness.turn();
    assert_eq!(harness.frontend.response(call).status, Some(ok()));
}

/// A-13, A-14.
#[test]
fn invalid_logins_are_rejected() {
    let mut harness = Harness::new();
    let login = |name: &str| AuthenticateRequest { name: name.into(), password: "x".into() };
    assert_eq!(harness.fails(AUTHENTICATE, &login("alice")), Error::AuthNotEnabled.into());
    let mut harness = Harness::with_users();
    let root = harness.log_in("root");
    let options = Some(UserAddOptions { no_password: true });
    let request = AuthUserAddRequest { name: "machine".into(), password: "x".into(), options, ..Default::default() };
    assert_eq!(harness.end(&root, USER_ADD, &request), Some(ok()));
    assert_eq!(harness.fails(AUTHENTICATE, &login("machine")), Error::NoPasswordUser.into());
    assert_eq!(harness.end(&certificate(Some("machine")), RANGE, &range("a")), rejected(Error::PermissionDenied));
    let long = AuthUserAddRequest { name: "long".into(), password: "x".repeat(73), ..Default::default() };
    assert_eq!(harness.end(&root, USER_ADD, &long).map(|status| status.code), Some(2));
}

/// Tries each RPC anonymously, with an invalid token, without the permission, with it, and as root. In CVE-2026-33413
/// (GHSA-q8m4-xhhv-38mg), some of etcd's RPCs checked no permission.
#[test]
fn every_rpc_checks_its_permission() {
    let mut harness = Harness::with_users();
    let users = ["bob", "alice", "root"].map(|name| harness.log_in(name));
    let put = PutRequest { key: "a".into(), ..Default::default() };
    let delete = DeleteRangeRequest { key: "a".into(), ..Default::default() };
    let read_only = TxnRequest { success: vec![range_op(range("a"))], ..Default::default() };
    let writes = TxnRequest { success: vec![put_op("a")], ..Default::default() };
    let at_once = RangeRequest { serializable: true, ..range("a") };
    let set = AlarmRequest { action: 1, ..Default::default() };
    #[derive(Copy, Clone, PartialEq)]
    enum Right {
        Keys,
        Login,
        Root,
    }
    use Right::{Keys, Login, Root};
    for (path, body, right) in [
        ("KV/Range", range("a").encode_to_vec(), Keys),
        ("KV/Range", at_once.encode_to_vec(), Keys),
        ("KV/RangeStream", at_once.encode_to_vec(), Keys),
        ("KV/RangeStream", range("a").encode_to_vec(), Keys),
        ("KV/Put", put.encode_to_vec(), Keys),
        ("KV/DeleteRange", delete.encode_to_vec(), Keys),
        ("KV/Txn", read_only.encode_to_vec(), Keys),
        ("KV/Txn", writes.encode_to_vec(), Keys),
        ("KV/Compact", Vec::new(), Root),
        ("Lease/LeaseGrant", Vec::new(), Login),
        ("Lease/LeaseTimeToLive", Vec::new(), Login),
        ("Lease/LeaseLeases", Vec::new(), Login),
        ("Cluster/MemberList", Vec::new(), Login),
        ("Cluster/MemberList", MemberListRequest { linearizable: true }.encode_to_vec(), Login),
        ("Cluster/MemberAdd", Vec::new(), Root),
        ("Cluster/MemberRemove", Vec::new(), Root),
        ("Cluster/MemberUpdate", Vec::new(), Root),
        ("Cluster/MemberPromote", Vec::new(), Root),
        ("Maintenance/Alarm", Vec::new(), Login),
        ("Maintenance/Alarm", set.encode_to_vec(), Root),
        ("Maintenance/Status", Vec::new(), Login),
        ("Maintenance/Defragment", Vec::new(), Root),
        ("Maintenance/Hash", Vec::new(), Root),
        ("Maintenance/HashKV", Vec::new(), Root),
        ("Maintenance/Snapshot", Vec::new(), Root),
        ("Maintenance/MoveLeader", Vec::new(), Root),
        ("Maintenance/Downgrade", Vec::new(), Root),
        ("Auth/UserAdd", Vec::new(), Root),
        ("Auth/UserGet", AuthUserGetRequest { name: "root".into() }.encode_to_vec(), Root),
        ("Auth/UserList", Vec::new(), Root),
        ("Auth/UserDelete", Vec::new(), Root),
        ("Auth/UserChangePassword", Vec::new(), Root),
        ("Auth/UserGrantRole", Vec::new(), Root),
        ("Auth/UserRevokeRole", Vec::new(), Root),
        ("Auth/RoleAdd", Vec::new(), Root),
        ("Auth/RoleGet", Vec::new(), Root),
        ("Auth/RoleList", Vec::new(), Root),
        ("Auth/RoleDelete", Vec::new(), Root),
        ("Auth/RoleGrantPermission", Vec::new(), Root),
        ("Auth/RoleRevokePermission", Vec::new(), Root),
        ("Auth/AuthEnable", Vec::new(), Root),
    ] {
        let path = format!("/etcdserverpb.{path}");
        let mut end = |metadata: &CallMetadata| {
            let call = harness.frontend.open(&path, metadata.clone());
            harness.frontend.send_bytes(call, body.clone().into());
            harness.turn();
            harness.frontend.response(call).status.clone()
        };
        assert_eq!(end(&anonymous()), rejected(Error::UserEmpty), "{path}");
        assert_eq!(end(&token("abcdefghijklmnop.1")), rejected(Error::InvalidAuthToken), "{path}");
        let denied = rejected(Error::PermissionDenied);
        let [without, with, root] = users.each_ref().map(end);
        assert_eq!(without == denied, right != Login, "{path}: {without:?}");
        assert_eq!(with == denied, right == Root, "{path}: {with:?}");
        assert!(root.is_some() && root != denied, "{path}: {root:?}");
    }
    // AuthStatus is open to all clients, but a token must be valid if there is one.
    assert_eq!(harness.end(&anonymous(), AUTH_STATUS, &AuthStatusRequest {}), Some(ok()));
    assert_eq!(harness.end(&token("a.1"), AUTH_STATUS, &AuthStatusRequest {}), rejected(Error::InvalidAuthToken));
    // A-21.
    let alice = AuthUserGetRequest { name: "alice".into() };
    let ends = users.each_ref().map(|user| harness.end(user, USER_GET, &alice));
    assert_eq!(ends, [rejected(Error::PermissionDenied), Some(ok()), Some(ok())]);
    // The process's own RPCs are permitted.
    let own = CallMetadata { is_internal: true, ..CallMetadata::default() };
    assert_eq!(harness.end(&own, RANGE, &range("a")), Some(ok()));
}

/// A-11.
#[test]
fn a_certificate_identifies_the_user() {
    let mut harness = Harness::with_users();
    assert_eq!(harness.end(&certificate(Some("alice")), RANGE, &range("a")), Some(ok()));
    assert_eq!(harness.end(&certificate(Some("bob")), RANGE, &range("a")), rejected(Error::PermissionDenied));
    assert_eq!(harness.end(&certificate(Some("")), RANGE, &range("a")), rejected(Error::UserEmpty));
    assert_eq!(harness.end(&certificate(None), RANGE, &range("a")), rejected(Error::UserEmpty));
    let bob = harness.log_in("bob");
    let both = CallMetadata { token: bob.token, ..certificate(Some("alice")) };
    assert_eq!(harness.end(&both, RANGE, &range("a")), rejected(Error::PermissionDenied), "the token takes precedence");
}

/// A-11.
#[test]
fn a_certificate_without_a_common_name_passes_the_health_check() {
    let mut harness = Harness::with_users();
    let (nameless, list) = (certificate(Some("")), AlarmRequest::default());
    assert_eq!(harness.end(&nameless, RANGE, &range("health")), rejected(Error::PermissionDenied));
    assert_eq!(harness.end(&nameless, ALARM, &list), Some(ok()));
    assert_eq!(harness.end(&nameless, ALARM, &AlarmRequest { action: 1, ..list }), rejected(Error::UserEmpty));
    assert_eq!(harness.end(&certificate(None), RANGE, &range("health")), rejected(Error::UserEmpty));
    assert_eq!(harness.end(&certificate(None), ALARM, &list), rejected(Error::UserEmpty));
}

/// A-12: an auth change between proposing and applying a write is invisible to the client.
#[test]
fn a_write_survives_a_concurrent_auth_change() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let change = harness.frontend.open(ROLE_ADD, root);
    harness.frontend.send(change, &AuthRoleAddRequest { name: "new".into() });
    let put = harness.frontend.open(PUT, alice);
    harness.frontend.send(put, &PutRequest { key: "a".into(), value: "1".into(), ..Default::default() });
    harness.turn();
    for call in [change, put] {
        assert_eq!(harness.frontend.response(call).status, Some(ok()));
    }
    let published = harness.node.published();
    assert_eq!(published.view.revision(), 2, "written once");
}

/// A-8.
#[test]
fn a_password_change_revokes_tokens() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let change = AuthUserChangePasswordRequest { name: "alice".into(), password: "new".into(), ..Default::default() };
    assert_eq!(harness.end(&root, "/etcdserverpb.Auth/UserChangePassword", &change), Some(ok()));
    assert_eq!(harness.end(&alice, RANGE, &range("a")), rejected(Error::InvalidAuthToken));
    let old = AuthenticateRequest { name: "alice".into(), password: "alice's".into() };
    assert_eq!(harness.end(&alice, AUTHENTICATE, &old), rejected(Error::AuthFailed), "the old password is rejected");
    let new = AuthenticateRequest { name: "alice".into(), password: "new".into() };
    assert_eq!(harness.end(&alice, AUTHENTICATE, &new), Some(ok()), "a revoked token does not block a login");
}

/// A-9: a client logs in at another member and reaches this one before the token's entry does.
#[test]
fn a_lagging_member_waits_for_the_token() {
    let mut harness = Harness::with_users();
    let before = harness.node.published();
    let alice = harness.log_in("alice");
    harness.node.0.borrow_mut().published = before;
    let read = harness.frontend.open(RANGE, alice.clone());
    harness.frontend.send(read, &range("a"));
    harness.frontend.half_close(read);
    let watch = harness.frontend.open("/etcdserverpb.Watch/Watch", alice);
    let create = WatchCreateRequest { key: "a".into(), ..Default::default() };
    harness.frontend.send(watch, &WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.frontend.response(read).status, None);
    let now = harness.node.0.borrow().node.published();
    harness.node.0.borrow_mut().published = now;
    harness.turn();
    assert_eq!(harness.frontend.response(read).status, Some(ok()));
    let created = harness.frontend.take_messages(watch).pop().expect("an answer");
    assert!(!WatchResponse::decode(created).expect("a response").canceled);
    assert_eq!(harness.end(&token("abcdefghijklmnop.99999"), RANGE, &range("a")), rejected(Error::InvalidAuthToken));
}

/// A-17, W-7.
#[test]
fn a_watch_requires_permission_for_its_whole_range() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    let call = harness.frontend.open("/etcdserverpb.Watch/Watch", alice);
    for (key, range_end) in [("a", "b"), ("a", "c"), ("a", "\0"), ("", "b"), ("c", "")] {
        let create = WatchCreateRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
        harness.frontend.send(call, &WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    }
    harness.turn();
    let received = harness.frontend.take_messages(call).into_iter().map(|message| {
        let response = WatchResponse::decode(message).expect("a response");
        assert!(response.created);
        (response.watch_id, response.canceled, response.cancel_reason)
    });
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied".to_string();
    let mut want = vec![(-1, true, reason); 5];
    want[0] = (0, false, String::new());
    assert_eq!(received.collect::<Vec<_>>(), want);
    assert_eq!(harness.frontend.response(call).status, None, "the stream stays open");
}

/// A-19.
#[test]
fn lease_requests_require_permission_for_the_attached_keys() {
    let mut harness = Harness::with_users();
    let [root, alice, bob] = ["root", "alice", "bob"].map(|name| harness.log_in(name));
    let grant = LeaseGrantRequest { id: 7, ttl: 100 };
    assert_eq!(harness.end(&bob, GRANT, &grant), Some(ok()));
    let renew = |harness: &mut Harness, metadata: &CallMetadata| {
        let call = harness.frontend.open(KEEP_ALIVE, metadata.clone());
        harness.frontend.send(call, &LeaseKeepAliveRequest { id: 7 });
        harness.turn();
        let renewed = harness.frontend.take_messages(call).pop();
        let ttl = renewed.map(|message| LeaseKeepAliveResponse::decode(message).expect("a response").ttl);
        ttl.ok_or_else(|| harness.frontend.response(call).status.clone())
    };
    assert_eq!(renew(&mut harness, &bob), Ok(100), "any user may renew a lease without keys");
    let put = PutRequest { key: "a".into(), lease: 7, ..Default::default() };
    assert_eq!(harness.end(&alice, PUT, &put), Some(ok()));
    let denied = rejected(Error::PermissionDenied);
    assert_eq!(renew(&mut harness, &bob), Err(denied.clone()));
    assert_eq!(renew(&mut harness, &anonymous()), Err(rejected(Error::UserEmpty)));
    assert_eq!((renew(&mut harness, &alice), renew(&mut harness, &root)), (Ok(100), Ok(100)));
    let time = |keys| LeaseTimeToLiveRequest { id: 7, keys };
    const TIME: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
    assert_eq!(harness.end(&bob, TIME, &time(false)), Some(ok()));
    assert_eq!(harness.end(&bob, TIME, &time(true)), denied);
    assert_eq!(harness.end(&alice, TIME, &time(true)), Some(ok()));
    const LEASES: &str = "/etcdserverpb.Lease/LeaseLeases";
    let ends = [&bob, &alice, &root].map(|user| harness.end(user, LEASES, &LeaseLeasesRequest {}));
    assert_eq!(ends, [denied.clone(), Some(ok()), Some(ok())]);
    const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
    assert_eq!(harness.end(&bob, REVOKE, &LeaseRevokeRequest { id: 7 }), denied);
    assert_eq!(harness.end(&alice, REVOKE, &LeaseRevokeRequest { id: 7 }), Some(ok()));
}

/// Lease expiry does not run on behalf of any user.
#[test]
fn leases_expire_while_auth_is_enabled() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    assert_eq!(harness.end(&alice, GRANT, &LeaseGrantRequest { id: 7, ttl: 2 }), Some(ok()));
    let put = PutRequest { key: "a".into(), lease: 7, ..Default::default() };
    assert_eq!(harness.end(&alice, PUT, &put), Some(ok()));
    let revision = harness.revision();
    harness.node.0.borrow_mut().now_ms += 10_000;
    // After a pause, the lessor waits for a while before it expires leases.
    for _ in 0..1_000 {
        harness.turn();
    }
    assert_eq!(harness.revision(), revision + 1);
}

#[test]
fn passwords_do_not_reach_the_raft_log() {
    let mut harness = Harness::new();
    harness.add_role("any", "x", "");
    let add = AuthUserAddRequest { name: "u".into(), password: "in the clear".into(), ..Default::default() };
    let options = Some(UserAddOptions { no_password: true });
    let without = AuthUserAddRequest { options, name: "v".into(), ..add.clone() };
    harness.frontend.call(USER_ADD, &add);
    harness.frontend.call(USER_ADD, &without);
    harness.frontend.turn(&mut Vec::new());
    let mut proposed = 0;
    for _ in 0..3 {
        for event in &harness.node.0.borrow().events {
            if let Event::Propose(proposals) = event {
                proposed += proposals.len();
                let shows = |request: &Bytes| request.windows(12).any(|window| window == b"in the clear");
                assert!(!proposals.iter().any(|proposal| shows(&proposal.request)));
            }
        }
        let mut mail = harness.node.settle();
        harness.frontend.turn(&mut mail);
    }
    assert_eq!(proposed, 2);
}

#[test]
fn auth_changes_are_rejected_until_all_members_support_them() {
    let mut harness = Harness::new();
    harness.node.0.borrow_mut().all_know = false;
    let add = AuthRoleAddRequest { name: "r".into() };
    assert_eq!(harness.fails(ROLE_ADD, &add), Error::NotCapable.into());
    assert_eq!(harness.node.published().feature_level, 0);
    harness.node.0.borrow_mut().all_know = true;
    let _: AuthRoleAddResponse = harness.ok(ROLE_ADD, &add);
    assert_eq!(harness.node.published().feature_level, 2);
}

/// A background read uses the state against which it was authorized.
#[test]
fn a_large_authorized_range_completes_despite_a_concurrent_write() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    for n in 0..600 {
        let put = PutRequest { key: format!("a{n}").into(), value: vec![b'x'; 3_000].into(), ..Default::default() };
        assert_eq!(harness.end(&root, PUT, &put), Some(ok()));
    }
    let all = RangeRequest { range_end: "b".into(), serializable: true, ..range("a") };
    let call = harness.frontend.open(RANGE, alice);
    harness.frontend.send(call, &all);
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.frontend.response(call).status, None, "the range runs in the background");
    let put = PutRequest { key: "a".into(), value: "later".into(), ..Default::default() };
    assert_eq!(harness.end(&root, PUT, &put), Some(ok()));
    assert_eq!(harness.read_to_end(call), ok());
    let response = RangeResponse::decode(harness.frontend.take_messages(call).remove(0)).expect("a response");
    assert_eq!(response.count, 600);
    assert_eq!(harness.end(&anonymous(), RANGE_STREAM, &all), rejected(Error::UserEmpty));
}

/// Locks and elections run with the caller's permissions.
#[test]
fn locks_and_elections_require_permission_for_their_keys() {
    use cetera_proto::{v3electionpb as election, v3lockpb as lock};
    const LOCK: &str = "/v3lockpb.Lock/Lock";
    let mut harness = Harness::with_users();
    let [alice, bob] = ["alice", "bob"].map(|name| harness.log_in(name));
    let request = |name: &'static str, lease| lock::LockRequest { name: name.into(), lease };
    let unknown = |error: Error| Some(Status { code: 2, message: error.row().1.to_owned() });
    assert_eq!(harness.end(&alice, LOCK, &request("a", 0)), Some(ok()));
    assert_eq!(harness.end(&bob, LOCK, &request("a", 0)), unknown(Error::PermissionDenied));
    assert_eq!(harness.end(&anonymous(), LOCK, &request("a", 0)), unknown(Error::UserEmpty));
    assert_eq!(harness.end(&token("x.1"), LOCK, &request("a", 0)), unknown(Error::InvalidAuthToken));
    let leader = Some(election::LeaderKey { key: "a".into(), ..Default::default() });
    let proclaim = election::ProclaimRequest { leader: leader.clone(), value: "b".into() };
    let denied = unknown(Error::PermissionDenied);
    let unlock = lock::UnlockRequest { key: "a".into() };
    assert_eq!(harness.end(&bob, "/v3lockpb.Lock/Unlock", &unlock), denied);
    assert_eq!(harness.end(&bob, "/v3electionpb.Election/Proclaim", &proclaim), denied);
    let resign = election::ResignRequest { leader };
    assert_eq!(harness.end(&bob, "/v3electionpb.Election/Resign", &resign), denied);
    let leader_request = election::LeaderRequest { name: "a".into() };
    assert_eq!(harness.end(&bob, "/v3electionpb.Election/Leader", &leader_request), denied);
    // EL-4: an observer without permission gets the error.
    let call = harness.frontend.open("/v3electionpb.Election/Observe", bob.clone());
    harness.frontend.send(call, &leader_request);
    harness.turn();
    assert_eq!(
        (harness.frontend.response(call).messages.len(), harness.frontend.response(call).status.clone()),
        (0, denied)
    );
    // A canceled waiter leaves the queue even if it has lost its permissions.
    let waiting = harness.frontend.open(LOCK, alice.clone());
    harness.frontend.send(waiting, &request("a", 0));
    harness.turn();
    assert_eq!(harness.frontend.response(waiting).status, None);
    let root = harness.log_in("root");
    let revoke = AuthUserRevokeRoleRequest { name: "alice".into(), role: "as".into() };
    assert_eq!(harness.end(&root, "/etcdserverpb.Auth/UserRevokeRole", &revoke), Some(ok()));
    harness.frontend.cancel(waiting);
    harness.turn();
    let all = RangeRequest { key: "a/".into(), range_end: "a0".into(), count_only: true, ..Default::default() };
    let call = harness.frontend.open(RANGE, root);
    harness.frontend.send(call, &all);
    harness.turn();
    let left = RangeResponse::decode(harness.frontend.response(call).messages[0].clone()).expect("a response");
    assert_eq!(left.count, 1, "only the holder's key remains");
}

/// KV-1. Before 3.7.5, etcd could treat an explicitly empty `range_end` as unbounded, after checking only one key.
#[test]
fn an_explicitly_empty_range_end_selects_one_key() {
    let mut harness = Harness::with_users();
    let (root, alice) = (harness.log_in("root"), harness.log_in("alice"));
    for key in ["a", "z"] {
        assert_eq!(harness.end(&root, PUT, &PutRequest { key: key.into(), ..Default::default() }), Some(ok()));
    }
    let mut send = |path| {
        let call = harness.frontend.open(path, alice.clone());
        harness.frontend.send_bytes(call, Bytes::from_static(b"\x0a\x01a\x12\x00"));
        harness.turn();
        harness.frontend.response(call).messages[0].clone()
    };
    assert_eq!(RangeResponse::decode(send(RANGE)).expect("a response").count, 1);
    assert_eq!(DeleteRangeResponse::decode(send(DELETE)).expect("a response").deleted, 1);
}
