//! Tests that watches follow the current permissions of their users (W-7).

use cetera_proto::v3electionpb::{CampaignRequest, LeaderRequest};
use cetera_proto::v3lockpb::LockRequest;
use cetera_state::auth::AuthStore;

use super::*;
use crate::status::{Code, other};

const REVOKE_ROLE: &str = "/etcdserverpb.Auth/UserRevokeRole";
const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

fn revoke_role() -> AuthUserRevokeRoleRequest {
    AuthUserRevokeRoleRequest { name: "alice".into(), role: "as".into() }
}

fn clientv3(metadata: CallMetadata) -> CallMetadata {
    let peer = Arc::new(PeerIdentity { address: "client".into(), common_name: None });
    CallMetadata { is_clientv3: true, peer: Some(peer), ..metadata }
}

/// Returns the status after which clients log in again and resume.
fn retry(error: Error) -> Option<Status> {
    Some(other(Code::Unavailable, error.row().1))
}

impl Harness {
    fn status_of(&self, call: CallId) -> Option<Status> {
        self.frontend.response(call).status.clone()
    }

    /// Opens a stream with a watcher for each key and range end.
    fn watch_as(&mut self, metadata: &CallMetadata, ranges: &[(&'static str, &'static str)]) -> CallId {
        let call = self.frontend.open("/etcdserverpb.Watch/Watch", metadata.clone());
        for &(key, range_end) in ranges {
            let create = WatchCreateRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
            self.frontend.send(call, &WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        }
        self.turn();
        assert_eq!(self.news(call).into_iter().map(|(_, what)| what).collect::<Vec<_>>(), vec!["0"; ranges.len()]);
        call
    }

    /// Opens a stream that watches `a` from a revision.
    fn resume_as(&mut self, metadata: &CallMetadata, start_revision: i64) -> CallId {
        let call = self.frontend.open("/etcdserverpb.Watch/Watch", metadata.clone());
        let create = WatchCreateRequest { key: "a".into(), start_revision, ..Default::default() };
        self.frontend.send(call, &WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        self.turn();
        call
    }

    /// Takes a stream's responses, each as its watch ID and its cancel reason or number of events.
    fn news(&mut self, call: CallId) -> Vec<(i64, String)> {
        let news = self.frontend.take_messages(call).into_iter().map(|message| {
            let WatchResponse { watch_id, canceled, cancel_reason, events, .. } =
                WatchResponse::decode(message).expect("a response");
            (watch_id, if canceled { cancel_reason } else { events.len().to_string() })
        });
        news.collect()
    }

    pub(super) fn call_as(&mut self, metadata: &CallMetadata, path: &str, request: &impl Message) {
        assert_eq!(self.end(metadata, path, request), Some(ok()), "{path}");
    }

    /// Makes changes through another frontend, so that this one sees them all at once.
    pub(super) fn unobserved(&mut self, change: impl FnOnce(&mut Harness)) {
        let wants_changes = std::mem::take(&mut self.node.0.borrow_mut().wants_changes);
        change(&mut Harness { frontend: self.node.frontend(4_096, None), node: self.node.clone() });
        self.node.0.borrow_mut().wants_changes = wants_changes;
    }

    /// Replaces `alice` with a user that has the same name, password and role.
    pub(super) fn recreate_alice(&mut self, root: &CallMetadata) {
        self.call_as(root, "/etcdserverpb.Auth/UserDelete", &AuthUserDeleteRequest { name: "alice".into() });
        let add = AuthUserAddRequest { name: "alice".into(), password: "alice's".into(), ..Default::default() };
        self.call_as(root, USER_ADD, &add);
        let grant = AuthUserGrantRoleRequest { user: "alice".into(), role: "as".into() };
        self.call_as(root, "/etcdserverpb.Auth/UserGrantRole", &grant);
    }

    fn put_as(&mut self, metadata: &CallMetadata, key: &'static str) {
        self.call_as(metadata, PUT, &PutRequest { key: key.into(), ..Default::default() });
    }
}

#[test]
fn every_way_to_lose_a_permission_cancels_the_watch() {
    let permission = AuthRoleRevokePermissionRequest { role: "as".into(), key: "a".into(), range_end: "b".into() };
    let perm = Permission { perm_type: permission::Type::Write as i32, key: "a".into(), range_end: "b".into() };
    let write_only = AuthRoleGrantPermissionRequest { name: "as".into(), perm: Some(perm) };
    for (method, request) in [
        ("UserDelete", AuthUserDeleteRequest { name: "alice".into() }.encode_to_vec()),
        ("UserRevokeRole", revoke_role().encode_to_vec()),
        ("RoleDelete", AuthRoleDeleteRequest { role: "as".into() }.encode_to_vec()),
        ("RoleRevokePermission", permission.encode_to_vec()),
        ("RoleGrantPermission", write_only.encode_to_vec()),
    ] {
        let mut harness = Harness::with_users();
        let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
        let of_alice = harness.watch_as(&alice, &[("a", "b"), ("a", "")]);
        let of_root = harness.watch_as(&root, &[("a", "\0")]);
        // The change and the write are applied in one batch.
        let change = harness.frontend.open(&format!("/etcdserverpb.Auth/{method}"), certificate(Some("root")));
        harness.frontend.send_bytes(change, request.into());
        harness.put_as(&root, "a");
        assert_eq!(harness.frontend.response(change).status, Some(ok()), "{method}");
        assert_eq!(harness.news(of_alice), [(0, DENIED.into()), (1, DENIED.into())], "{method}");
        assert_eq!(harness.news(of_root), [(0, "1".into())], "{method}");
    }
}

#[test]
fn a_revocation_cancels_only_the_watches_that_needed_it_even_if_they_lag() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let grant = AuthUserGrantRoleRequest { user: "alice".into(), role: "c".into() };
    harness.call_as(&root, "/etcdserverpb.Auth/UserGrantRole", &grant);
    let call = harness.watch_as(&alice, &[("a", ""), ("c", "")]);
    harness.frontend.services().full(call);
    harness.put_as(&root, "a");
    harness.call_as(&root, REVOKE_ROLE, &revoke_role());
    harness.put_as(&root, "a");
    harness.put_as(&root, "c");
    harness.frontend.drained(call);
    harness.turn();
    harness.frontend.settle();
    assert_eq!(harness.news(call), [(0, DENIED.into()), (1, "1".into())]);
}

#[test]
fn a_watch_outlives_its_token() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    let call = harness.watch_as(&alice, &[("a", "")]);
    harness.node.0.borrow_mut().now_ms += 3_600_000;
    harness.turn();
    assert_eq!(harness.end(&alice, RANGE, &range("a")), rejected(Error::InvalidAuthToken));
    let root = harness.log_in("root");
    harness.call_as(&root, ROLE_ADD, &AuthRoleAddRequest { name: "unrelated".into() });
    harness.put_as(&root, "a");
    assert_eq!(harness.news(call), [(0, "1".into())]);
    harness.call_as(&root, REVOKE_ROLE, &revoke_role());
    assert_eq!(harness.news(call), [(0, DENIED.into())]);
}

#[test]
fn enabling_auth_makes_anonymous_clients_log_in_and_cancels_the_watches_that_it_does_not_permit() {
    let mut harness = Harness::new();
    let calls = [anonymous(), certificate(Some("bob")), certificate(Some("alice"))]
        .map(|who| harness.watch_as(&who, &[("a", "")]));
    let observer = harness.call("/v3electionpb.Election/Observe", &LeaderRequest { name: "a".into() });
    let mut harness = Harness::enable_auth(harness);
    let root = harness.log_in("root");
    harness.put_as(&root, "a");
    assert_eq!(calls.map(|call| harness.news(call)), [vec![], vec![(0, DENIED.into())], vec![(0, "1".into())]]);
    assert_eq!(calls.map(|call| harness.status_of(call)), [retry(Error::UserEmpty), None, None]);
    assert_eq!(harness.status_of(observer), retry(Error::UserEmpty));
}

#[test]
fn clientv3_resumes_after_a_revocation_and_gets_progress_only_where_it_needs_it() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let grant = AuthUserGrantRoleRequest { user: "alice".into(), role: "c".into() };
    harness.call_as(&root, "/etcdserverpb.Auth/UserGrantRole", &grant);
    harness.put_as(&root, "a");
    // The watches that resume right after auth is enabled are a separate case.
    harness.node.0.borrow_mut().now_ms += cetera_proto::watch::resumptions::RESUME_MS;
    harness.frontend.tick(harness.node.now_ms());
    let alice = clientv3(alice);
    let call = harness.watch_as(&alice, &[("c", ""), ("a", ""), ("a1", "")]);
    let unaffected = harness.watch_as(&alice, &[("a", "")]);
    harness.call_as(&root, REVOKE_ROLE, &AuthUserRevokeRoleRequest { name: "alice".into(), role: "c".into() });
    assert_eq!(harness.news(call), []);
    assert_eq!([call, unaffected].map(|call| harness.status_of(call)), [retry(Error::PermissionDenied), None]);

    // The client asks for the put that preceded its watcher. Only its first request resumes that watcher.
    let created = harness.node.published().view.revision();
    harness.put_as(&root, "a");
    harness.put_as(&root, "a");
    for (who, sizes) in
        [(clientv3(alice.clone()), &["0", "3"][..]), (alice.clone(), &["0", "1", "1"]), (alice, &["0", "3"])]
    {
        let call = harness.resume_as(&who, created);
        assert_eq!(harness.news(call).into_iter().map(|(_, size)| size).collect::<Vec<_>>(), sizes);
    }

    harness.call_as(&root, "/etcdserverpb.Auth/UserDelete", &AuthUserDeleteRequest { name: "alice".into() });
    assert_eq!(harness.status_of(unaffected), rejected(Error::PermissionDenied));
}

#[test]
fn only_a_watcher_that_would_resume_at_a_compacted_revision_gets_an_empty_response() {
    let mut harness = Harness::new();
    let call = harness.watch_as(&clientv3(anonymous()), &[("idle", ""), ("busy", "")]);
    harness.put_as(&anonymous(), "busy");
    harness.put_as(&anonymous(), "busy");
    let revision = harness.node.published().view.revision();
    harness.call_as(&anonymous(), "/etcdserverpb.KV/Compact", &CompactionRequest { revision, physical: false });
    harness.news(call);
    assert_eq!(Harness::enable_auth(harness).news(call), [(0, "0".into())]);
}

#[test]
fn clientv3_logs_in_again_if_a_signed_token_is_outdated_while_it_resumes() {
    let mut harness = Harness::with_users().with_signed_tokens();
    let alice = clientv3(harness.log_in("alice"));
    for name in ["first", "second", "third"] {
        let root = harness.log_in("root");
        harness.call_as(&root, ROLE_ADD, &AuthRoleAddRequest { name: name.into() });
    }
    let create = WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
    let resume = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    assert_eq!(harness.end(&alice, "/etcdserverpb.Watch/Watch", &resume), retry(Error::AuthOldRevision));
    // A client that keeps its token must not reconnect forever, so its watcher is rejected instead.
    harness.node.0.borrow_mut().now_ms += cetera_proto::watch::RELOGIN_MS;
    assert_eq!(harness.end(&alice, "/etcdserverpb.Watch/Watch", &resume), None);
}

#[test]
fn an_observer_whose_token_was_revoked_is_told_to_retry() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    let observer = harness.frontend.open("/v3electionpb.Election/Observe", alice);
    harness.frontend.send(observer, &LeaderRequest { name: "a".into() });
    harness.turn();
    let root = harness.log_in("root");
    let change = AuthUserChangePasswordRequest { name: "alice".into(), password: "new".into(), ..Default::default() };
    harness.call_as(&root, "/etcdserverpb.Auth/UserChangePassword", &change);
    harness.put_as(&root, "a/1");
    assert_eq!(harness.status_of(observer), retry(Error::InvalidAuthToken));
}

/// EL-4.
#[test]
fn a_revocation_ends_an_observer() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    harness.call_as(&root, GRANT, &LeaseGrantRequest { id: 1, ttl: 100 });
    let observer = harness.frontend.open("/v3electionpb.Election/Observe", alice);
    harness.frontend.send(observer, &LeaderRequest { name: "a".into() });
    harness.turn();
    assert_eq!(harness.frontend.response(observer).status, None);
    harness.call_as(&root, REVOKE_ROLE, &revoke_role());
    let campaign = CampaignRequest { name: "a".into(), lease: 1, value: "secret".into() };
    harness.call_as(&root, "/v3electionpb.Election/Campaign", &campaign);
    assert_eq!(harness.frontend.take_messages(observer), Vec::<Bytes>::new());
    let status = harness.frontend.response(observer).status.as_ref().expect("the stream has ended");
    assert_eq!(status.message, "etcdserver: permission denied");
}

#[test]
fn a_recreated_user_inherits_no_open_call() {
    for mut harness in [Harness::with_users(), Harness::with_users().with_signed_tokens()] {
        let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
        let lock = |lease| LockRequest { name: "a".into(), lease };
        for id in [1, 2] {
            harness.call_as(&root, GRANT, &LeaseGrantRequest { id, ttl: 100 });
        }
        harness.call_as(&root, "/v3lockpb.Lock/Lock", &lock(1));
        let watch = harness.watch_as(&alice, &[("a", "")]);
        let calls = ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Observe", "/etcdserverpb.Lease/LeaseKeepAlive"]
            .map(|path| harness.frontend.open(path, alice.clone()));
        harness.frontend.send(calls[0], &lock(2));
        harness.frontend.send(calls[1], &LeaderRequest { name: "a".into() });
        harness.frontend.send(calls[2], &LeaseKeepAliveRequest { id: 2 });
        harness.turn();
        assert_eq!(calls.map(|call| harness.frontend.response(call).status.clone()), [None, None, None]);

        harness.unobserved(|other| other.recreate_alice(&root));
        harness.frontend.send(calls[2], &LeaseKeepAliveRequest { id: 2 });
        let root = harness.log_in("root");
        harness.put_as(&root, "a");
        assert_eq!(harness.news(watch), [(0, DENIED.into())]);
        for call in calls {
            assert!(harness.frontend.response(call).status.as_ref().is_some_and(|status| *status != ok()));
        }
        assert_ne!(harness.end(&alice, RANGE, &range("a")), Some(ok()));
    }
}

#[test]
fn a_user_that_was_recreated_while_auth_was_disabled_inherits_no_watch() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let watch = harness.watch_as(&alice, &[("a", "")]);
    harness.call_as(&root, "/etcdserverpb.Auth/AuthDisable", &());
    harness.recreate_alice(&anonymous());
    harness.call_as(&anonymous(), "/etcdserverpb.Auth/AuthEnable", &());
    assert_eq!(harness.news(watch), [(0, DENIED.into())]);
}

#[test]
fn a_watch_outlives_a_password_change() {
    let mut harness = Harness::with_users();
    let [root, alice] = ["root", "alice"].map(|name| harness.log_in(name));
    let watch = harness.watch_as(&alice, &[("a", "")]);
    let change = AuthUserChangePasswordRequest { name: "alice".into(), password: "new".into(), ..Default::default() };
    harness.unobserved(|other| other.call_as(&root, "/etcdserverpb.Auth/UserChangePassword", &change));
    harness.put_as(&root, "a");
    assert_eq!(harness.news(watch), [(0, "1".into())]);
}

/// A snapshot does not say whether a user was recreated or only got a new password.
#[test]
fn a_snapshot_with_another_password_makes_the_client_reconnect() {
    let mut harness = Harness::with_users();
    let [root, alice, bob] = ["root", "alice", "bob"].map(|name| harness.log_in(name));
    let (of_alice, of_bob) = (harness.watch_as(&alice, &[("a", "")]), harness.watch_as(&bob, &[("c", "")]));
    harness.unobserved(|other| other.recreate_alice(&root));
    let mut published = (*harness.node.published()).clone();
    let auth = &published.auth;
    published.auth = Arc::new(AuthStore::import(true, auth.revision(), auth.users(), auth.roles()).expect("valid"));
    harness.node.0.borrow_mut().published = Arc::new(published);
    harness.put_as(&root, "c");
    let status = harness.frontend.response(of_alice).status.as_ref().expect("the stream has ended");
    assert_eq!(status.code, Code::Unavailable as u32);
    assert_eq!(harness.news(of_bob), [(0, "1".into())]);
}
