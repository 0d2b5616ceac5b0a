//! Tests the RPCs that stay open for longer than their tokens live.

use cetera_proto::v3electionpb::{CampaignRequest, LeaderRequest, LeaderResponse};
use cetera_proto::v3lockpb::LockRequest;
use cetera_state::auth::AuthStore;

use super::*;

const LOCK: &str = "/v3lockpb.Lock/Lock";
const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";
const AUTH: &str = "/etcdserverpb.Auth";

/// A cluster with each kind of token, and a migrating one.
fn harnesses() -> [Harness; 3] {
    [Harness::with_users(), Harness::with_users().with_signed_tokens(), Harness::enable_auth(Harness::migrating())]
}

fn failed(error: Error) -> Option<Status> {
    Some(Status { code: 2, message: error.row().1.to_owned() })
}

impl Harness {
    fn root(&mut self) -> CallMetadata {
        if self.node.published().auth.is_enabled() { self.log_in("root") } else { anonymous() }
    }

    fn as_root(&mut self, path: &str, request: &impl Message) {
        let root = self.root();
        self.call_as(&root, path, request);
    }

    /// Grants `lease`, and joins the queue `a` with it.
    fn join(&mut self, caller: &CallMetadata, path: &str, lease: i64) -> CallId {
        self.as_root(GRANT, &LeaseGrantRequest { id: lease, ttl: 1_000_000 });
        let call = self.frontend.open(path, caller.clone());
        match path {
            LOCK => self.frontend.send(call, &LockRequest { name: "a".into(), lease }),
            _ => self.frontend.send(call, &CampaignRequest { name: "a".into(), lease, value: "v".into() }),
        }
        self.turn();
        call
    }

    /// Queues root with lease 1, `standby` with lease 2 and root with lease 3. Returns the two RPCs that wait.
    fn queue_standby(&mut self, standby: &CallMetadata, path: &str) -> [CallId; 2] {
        let root = self.root();
        let calls = [self.join(&root, path, 1), self.join(standby, path, 2), self.join(&root, path, 3)];
        assert_eq!(calls.map(|call| self.status(call)), [Some(ok()), None, None]);
        [calls[1], calls[2]]
    }

    fn release(&mut self, lease: i64) {
        self.as_root("/etcdserverpb.Lease/LeaseRevoke", &LeaseRevokeRequest { id: lease });
    }

    fn status(&self, call: CallId) -> Option<Status> {
        self.frontend.response(call).status.clone()
    }

    fn pass_seconds(&mut self, seconds: u64) {
        self.node.0.borrow_mut().now_ms += seconds * 1_000;
        self.turn();
        self.frontend.tick(self.node.now_ms());
        self.turn();
    }

    fn change_unrelated_role(&mut self) {
        self.as_root(ROLE_ADD, &AuthRoleAddRequest { name: "unrelated".into() });
    }

    fn change_alices_password(&mut self) {
        let change =
            AuthUserChangePasswordRequest { name: "alice".into(), password: "alice's".into(), ..Default::default() };
        self.as_root(&format!("{AUTH}/UserChangePassword"), &change);
    }

    fn delete_alice(&mut self) {
        self.as_root(&format!("{AUTH}/UserDelete"), &AuthUserDeleteRequest { name: "alice".into() });
    }

    fn replace_alice(&mut self) {
        let root = self.root();
        self.unobserved(|other| other.recreate_alice(&root));
    }

    fn limit_alice_to(&mut self, access: permission::Type) {
        let perm = Some(Permission { perm_type: access as i32, key: "a".into(), range_end: "b".into() });
        let grant = AuthRoleGrantPermissionRequest { name: "as".into(), perm };
        self.as_root(&format!("{AUTH}/RoleGrantPermission"), &grant);
    }
}

#[test]
fn a_standby_takes_over_after_its_token_has_expired() {
    for path in [LOCK, CAMPAIGN] {
        for mut harness in harnesses() {
            let alice = harness.log_in("alice");
            let [standby, next] = harness.queue_standby(&alice, path);
            harness.change_unrelated_role();
            harness.pass_seconds(3_600);
            assert_eq!(harness.end(&alice, RANGE, &range("a")), rejected(Error::InvalidAuthToken));
            harness.release(1);
            assert_eq!([standby, next].map(|call| harness.status(call)), [Some(ok()), None]);
            let late = harness.join(&alice, path, 4);
            assert_eq!(harness.status(late), failed(Error::InvalidAuthToken), "a new RPC needs a valid token");
        }
    }
}

#[test]
fn a_signed_token_must_be_current_only_when_it_joins() {
    let mut harness = Harness::with_users().with_signed_tokens();
    let alice = harness.log_in("alice");
    let [standby, _] = harness.queue_standby(&alice, LOCK);
    harness.change_unrelated_role();
    let late = harness.join(&alice, LOCK, 4);
    assert_eq!(harness.status(late), failed(Error::AuthOldRevision));
    harness.release(1);
    assert_eq!(harness.status(standby), Some(ok()));
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_standby_that_loses_its_access_fails_and_leaves_the_queue() {
    type Change = fn(&mut Harness);
    let changes: [(Change, Error); 5] = [
        (Harness::change_alices_password, Error::InvalidAuthToken),
        (Harness::delete_alice, Error::InvalidAuthToken),
        (Harness::replace_alice, Error::InvalidAuthToken),
        (|harness| harness.limit_alice_to(permission::Type::Read), Error::PermissionDenied),
        (|harness| harness.limit_alice_to(permission::Type::Write), Error::PermissionDenied),
    ];
    for (number, (change, error)) in changes.into_iter().enumerate() {
        // A tick ends the RPC, unless the holder goes first.
        for (path, has_ticked) in [(LOCK, true), (CAMPAIGN, false)] {
            for mut harness in harnesses() {
                let alice = harness.log_in("alice");
                let [standby, next] = harness.queue_standby(&alice, path);
                harness.pass_seconds(if has_ticked { 3_600 } else { 0 });
                change(&mut harness);
                if has_ticked {
                    harness.pass_seconds(0);
                    assert_eq!(harness.status(standby), failed(error), "change {number}");
                }
                harness.release(1);
                let ends = [standby, next].map(|call| harness.status(call));
                assert_eq!(ends, [failed(error), Some(ok())], "change {number}");
            }
        }
    }
}

#[test]
fn a_certificate_depends_on_its_user_but_not_on_the_password() {
    type Change = fn(&mut Harness);
    let changes: [(Change, Option<Status>); 4] = [
        (Harness::change_alices_password, Some(ok())),
        (Harness::delete_alice, failed(Error::PermissionDenied)),
        (Harness::replace_alice, failed(Error::PermissionDenied)),
        (|harness| harness.limit_alice_to(permission::Type::Read), failed(Error::PermissionDenied)),
    ];
    for (change, end) in changes {
        let mut harness = Harness::with_users();
        let [standby, next] = harness.queue_standby(&certificate(Some("alice")), LOCK);
        change(&mut harness);
        harness.release(1);
        assert_eq!(harness.status(standby), end);
        assert_eq!(harness.status(next).is_some(), end != Some(ok()));
    }
}

#[test]
fn enabling_auth_keeps_only_the_waiters_that_it_permits() {
    let mut harness = Harness::new();
    let callers = [anonymous(), anonymous(), certificate(Some("bob")), certificate(Some("alice"))];
    let calls = [0, 1, 2, 3].map(|at| harness.join(&callers[at], LOCK, at as i64 + 1));
    let mut harness = Harness::enable_auth(harness);
    harness.release(1);
    // Clients that have a password log in and retry after UserEmpty.
    let ends = [Some(ok()), failed(Error::UserEmpty), failed(Error::PermissionDenied), Some(ok())];
    assert_eq!(calls.map(|call| harness.status(call)), ends);
}

#[test]
fn a_standby_takes_over_after_auth_was_disabled() {
    for is_enabled_again in [false, true] {
        for mut harness in harnesses() {
            let alice = harness.log_in("alice");
            let [standby, _] = harness.queue_standby(&alice, LOCK);
            harness.as_root(&format!("{AUTH}/AuthDisable"), &());
            harness.pass_seconds(0);
            if is_enabled_again {
                harness.as_root(&format!("{AUTH}/AuthEnable"), &());
            }
            harness.release(1);
            assert_eq!(harness.status(standby), Some(ok()));
        }
    }
}

#[test]
fn a_canceled_standby_leaves_the_queue_after_its_token_has_expired() {
    for mut harness in harnesses() {
        let alice = harness.log_in("alice");
        let [standby, next] = harness.queue_standby(&alice, LOCK);
        harness.pass_seconds(3_600);
        harness.frontend.cancel(standby);
        harness.release(1);
        assert_eq!(harness.status(next), Some(ok()));
    }
}

/// A snapshot does not say when a password was set.
#[test]
fn a_password_change_is_noticed_across_a_snapshot() {
    let mut harness = Harness::with_users();
    let accounts = ["alice", "bob"].map(|name| harness.node.published().auth.account(name.into()));
    harness.change_alices_password();
    let auth = &harness.node.published().auth;
    let loaded = AuthStore::import(true, auth.revision(), auth.users(), auth.roles()).expect("valid");
    assert_eq!(accounts.map(|account| loaded.has_same_password(&account)), [false, true]);
}

#[test]
fn an_observer_outlives_its_token() {
    for mut harness in harnesses() {
        let alice = harness.log_in("alice");
        harness.queue_standby(&alice, CAMPAIGN);
        let observer = harness.frontend.open("/v3electionpb.Election/Observe", alice);
        harness.frontend.send(observer, &LeaderRequest { name: "a".into() });
        harness.change_unrelated_role();
        harness.pass_seconds(3_600);
        harness.release(1);
        let leaders = harness.frontend.take_messages(observer).into_iter();
        let leases = leaders.map(|leader| LeaderResponse::decode(leader).expect("a response").kv.expect("a key").lease);
        assert_eq!((leases.collect::<Vec<_>>(), harness.status(observer)), (vec![1, 2], None));
    }
}

#[test]
fn a_keep_alive_stream_outlives_its_token_but_not_its_access() {
    let changes: [fn(&mut Harness); 3] = [Harness::change_alices_password, Harness::replace_alice, |harness| {
        harness.limit_alice_to(permission::Type::Read)
    }];
    for change in changes {
        for mut harness in harnesses() {
            let alice = harness.log_in("alice");
            harness.join(&alice, LOCK, 1);
            let stream = harness.frontend.open(KEEP_ALIVE, alice);
            let renews = |harness: &mut Harness| {
                harness.frontend.send(stream, &LeaseKeepAliveRequest { id: 1 });
                harness.turn();
                harness.frontend.take_messages(stream).len() == 1
            };
            assert!(renews(&mut harness));
            harness.change_unrelated_role();
            harness.pass_seconds(3_600);
            assert!(renews(&mut harness));
            change(&mut harness);
            assert!(!renews(&mut harness) && harness.status(stream).is_some_and(|status| status != ok()));
        }
    }
}

///
#[test]
fn renewals_keep_a_simple_token_valid_for_other_calls() {
    let mut harness = Harness::with_users();
    let alice = harness.log_in("alice");
    let stream = harness.frontend.open(KEEP_ALIVE, alice.clone());
    for _ in 0..3 {
        harness.frontend.send(stream, &LeaseKeepAliveRequest { id: 1 });
        harness.turn();
        harness.pass_seconds(200);
    }
    assert_eq!(harness.end(&alice, RANGE, &range("a")), Some(ok()));
}
