//! Users and roles: what each request needs, what it is told, and what stays secret.

use std::sync::Arc;

use bytes::Bytes;
use cetera_proto::authpb::{Permission, UserAddOptions, permission::Type};
use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest, PutRequest, RequestHeader, TxnRequest};
use cetera_state::auth::{AuthError, AuthStore, Identity, Requirement, TokenEffect, system_header};
use cetera_state::{Applied, ApplyError};
use prost::Message;

use crate::harness::{Machine, bytes, op_delete, op_put, op_range, op_txn, put, range, request_put, then, typed};

pub(crate) type ApplyResult = Result<Applied, ApplyError>;

impl Machine {
    /// Applies a request in somebody's name, identified just now; "" is nobody.
    pub(crate) fn apply_as(&mut self, user: &str, request: InternalRaftRequest) -> ApplyResult {
        let revision = if user.is_empty() { 0 } else { self.state.auth_view().revision() };
        self.apply_with(RequestHeader { id: 0, username: user.into(), auth_revision: revision }, request)
    }

    pub(crate) fn apply_with(&mut self, header: RequestHeader, request: InternalRaftRequest) -> ApplyResult {
        let entry = InternalRaftRequest { header: Some(header), ..request };
        self.entry(&entry.encode_to_vec().into()).unwrap().result
    }

    /// As root, which must work.
    pub(crate) fn root(&mut self, request: InternalRaftRequest) {
        self.apply_as("root", request).unwrap();
    }

    /// Whether this is refused for want of rights.
    fn is_denied(&mut self, user: &str, request: InternalRaftRequest) -> bool {
        match self.apply_as(user, request) {
            Ok(_) => false,
            Err(ApplyError::Auth(AuthError::PermissionDenied)) => true,
            other => panic!("{other:?}"),
        }
    }
}

macro_rules! request {
    ($field:ident, $request:expr) => {
        InternalRaftRequest { $field: Some($request), ..Default::default() }
    };
}
pub(crate) use request;

pub(crate) fn user_add(name: &str) -> InternalRaftRequest {
    let add = pb::AuthUserAddRequest { name: name.into(), hashed_password: "aGFzaA==".into(), ..Default::default() };
    request!(auth_user_add, add.into())
}

pub(crate) fn grant_role(user: &str, role: &str) -> InternalRaftRequest {
    request!(auth_user_grant_role, pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }.into())
}

pub(crate) fn role_add(name: &str) -> InternalRaftRequest {
    request!(auth_role_add, pb::AuthRoleAddRequest { name: name.into() }.into())
}

pub(crate) fn grant(role: &str, perm_type: Type, key: &str, end: &str) -> InternalRaftRequest {
    let perm = Some(Permission { perm_type: perm_type as i32, key: bytes(key), range_end: bytes(end) });
    request!(auth_role_grant_permission, pb::AuthRoleGrantPermissionRequest { name: role.into(), perm }.into())
}

pub(crate) fn enable() -> InternalRaftRequest {
    request!(auth_enable, pb::AuthEnableRequest {})
}

fn authenticate(name: &str) -> InternalRaftRequest {
    let login = pb::InternalAuthenticateRequest {
        name: name.into(),
        simple_token: "abcdefghijklmnop".into(),
        ..Default::default()
    };
    request!(authenticate, login.into())
}

fn txn(txn: TxnRequest) -> InternalRaftRequest {
    request!(txn, txn.into())
}

fn delete(key: &str, end: &str, prev_kv: bool) -> InternalRaftRequest {
    let delete = pb::DeleteRangeRequest { key: bytes(key), range_end: bytes(end), prev_kv };
    request!(delete_range, delete.into())
}

fn get(key: &str, end: &str) -> InternalRaftRequest {
    request!(range, pb::RangeRequest { range_end: bytes(end), ..range(key) }.into())
}

/// On, with root, and with alice, who reads from b to d, and writes c alone and from x on.
fn guarded() -> Machine {
    let mut m = Machine::new();
    for request in [
        user_add("root"),
        grant_role("root", "root"),
        user_add("alice"),
        role_add("reader"),
        grant("reader", Type::Read, "b", "c"),
        grant("reader", Type::Read, "c", "d"),
        role_add("writer"),
        grant("writer", Type::Write, "c", ""),
        grant("writer", Type::Readwrite, "x", "\0"),
        grant_role("alice", "writer"),
        grant_role("alice", "reader"),
        enable(),
    ] {
        m.apply_as("", request).unwrap();
    }
    m.state.check_invariants();
    m
}

///
#[test]
fn auth_is_enabled_and_disabled() {
    let mut m = Machine::new();
    let rejected = |m: &mut Machine, user: &str, request| match m.apply_as(user, request) {
        Err(ApplyError::Auth(error)) => error,
        other => panic!("{other:?}"),
    };
    assert_eq!(rejected(&mut m, "", enable()), AuthError::RootUserNotExist);
    m.apply_as("", user_add("root")).unwrap();
    assert_eq!(rejected(&mut m, "", enable()), AuthError::RootRoleNotExist);
    m.apply_as("", grant_role("root", "root")).unwrap();
    let revision = m.state.auth_view().revision();
    m.apply_as("", enable()).unwrap();
    assert_eq!(m.state.auth_view().revision(), revision, "no change of users or roles");
    assert_eq!(rejected(&mut m, "", enable()), AuthError::UserEmpty);
    m.root(enable());
    m.root(role_add("root"));

    let user_delete = request!(auth_user_delete, pb::AuthUserDeleteRequest { name: "root".into() }.into());
    let role_delete = request!(auth_role_delete, pb::AuthRoleDeleteRequest { role: "root".into() }.into());
    let revoke = pb::AuthUserRevokeRoleRequest { name: "root".into(), role: "root".into() };
    let revoke = request!(auth_user_revoke_role, revoke.into());
    for request in [user_delete, role_delete, revoke.clone()] {
        assert_eq!(rejected(&mut m, "root", request), AuthError::InvalidAuthMgmt);
    }
    m.root(request!(auth_disable, pb::AuthDisableRequest {}));
    assert_eq!(m.state.auth_view().revision(), revision + 2, "the role, and turning it off");
    m.apply_as("", revoke).unwrap();
    m.state.check_invariants();
}

///
#[test]
fn puts_and_deletes_require_permission() {
    let mut m = guarded();
    let with_previous = |key| request_put(PutRequest { prev_kv: true, ..put(key, "v") });
    assert!(!m.is_denied("alice", request_put(put("c", "v"))));
    assert!(m.is_denied("alice", request_put(put("b", "v"))), "she only reads it");
    assert!(!m.is_denied("alice", with_previous("c")));
    m.root(grant("writer", Type::Write, "w", ""));
    assert!(!m.is_denied("alice", request_put(put("w", "v"))));
    assert!(m.is_denied("alice", with_previous("w")), "she does not read it");

    assert!(!m.is_denied("alice", delete("x", "\0", true)));
    assert!(m.is_denied("alice", delete("w", "\0", false)));
    assert!(!m.is_denied("alice", delete("w", "", false)));
    assert!(m.is_denied("alice", delete("w", "", true)));
    assert!(!m.is_denied("alice", get("b", "d")), "two permissions together");
    assert!(m.is_denied("alice", get("b", "d\0")));
    m.root(request_put(put("b", "v")));
    assert_eq!(m.apply_as("", get("x", "")).unwrap_err(), ApplyError::Auth(AuthError::UserEmpty));
    assert!(m.is_denied("gone", get("x", "")));
}

/// A-18; CVE-2026-33343 (GHSA-rfx7-8w68-q57q), CVE-2026-44283 (GHSA-x35m-3gp4-4fh5): nothing in a transaction escapes the
/// checks, however deep it is, and whichever branch it is in.
#[test]
fn transactions_do_not_bypass_permissions() {
    let mut m = guarded();
    m.root(request_put(put("secret", "v")));
    m.root(request!(lease_grant, pb::LeaseGrantRequest { id: 7, ttl: 60 }.into()));
    m.root(request_put(PutRequest { lease: 7, ..put("secret", "v") }));
    let leaks = [
        op_range(range("secret")),
        op_put(put("secret", "w")),
        op_put(PutRequest { lease: 7, ..put("c", "v") }),
        op_delete("a", "z"),
        op_put(PutRequest { prev_kv: true, ..put("w", "v") }),
    ];
    m.root(grant("writer", Type::Write, "w", ""));
    for leak in leaks {
        for depth in 0..3 {
            for succeeds in [true, false] {
                let one = |op| match succeeds {
                    true => then(vec![op]),
                    false => TxnRequest { failure: vec![op], ..Default::default() },
                };
                let nested = (0..depth).fold(one(leak.clone()), |inner, _| one(op_txn(inner)));
                assert!(m.is_denied("alice", txn(nested)), "{leak:?} at depth {depth}");
            }
        }
    }
    let compare = pb::Compare { key: bytes("secret"), ..Default::default() };
    assert!(m.is_denied("alice", txn(TxnRequest { compare: vec![compare], ..Default::default() })));
    let allowed = then(vec![op_range(range("b")), op_put(PutRequest { prev_kv: true, ..put("c", "v") })]);
    assert!(!m.is_denied("alice", txn(then(vec![op_txn(allowed)]))));
}

///
#[test]
fn lease_requests_require_permission_for_the_attached_keys() {
    let mut m = guarded();
    let lease = |id| request!(lease_grant, pb::LeaseGrantRequest { id, ttl: 60 }.into());
    let revoke = |id| request!(lease_revoke, pb::LeaseRevokeRequest { id }.into());
    let leased = |key, lease| request_put(PutRequest { lease, ..put(key, "v") });
    assert_eq!(m.apply_as("", lease(1)).unwrap_err(), ApplyError::Auth(AuthError::UserEmpty));
    assert!(!m.is_denied("alice", lease(1)) && !m.is_denied("alice", lease(2)));
    m.root(leased("c", 1));
    assert!(!m.is_denied("alice", leased("x", 1)));
    m.root(leased("b", 1));
    assert!(m.is_denied("alice", leased("y", 1)), "b hangs on it");
    assert!(m.is_denied("alice", revoke(1)));
    assert_eq!(m.apply_as("", revoke(2)).unwrap_err(), ApplyError::Auth(AuthError::UserEmpty));
    assert!(!m.is_denied("alice", revoke(2)), "nothing hangs on it");
    assert_eq!(m.apply_as("alice", revoke(2)).unwrap_err(), ApplyError::LeaseNotFound);

    let auth = m.state.auth_view();
    let alice = Identity { user: "alice", revision: auth.revision() };
    let lease = m.state.leases().get(1).unwrap();
    assert_eq!(auth.check(alice, Requirement::ReadAll(lease)), Ok(()), "she reads b, c and x");
    assert_eq!(auth.check(alice, Requirement::WriteAll(lease)), Err(AuthError::PermissionDenied));
    assert_eq!(auth.check(alice, Requirement::ReadAll(m.state.leases())), Ok(()));
    // A lease whose time is over ends in the name of the member.
    m.apply_with(system_header(9), revoke(1)).unwrap();
}

///
#[test]
fn key_requests_with_an_old_auth_revision_are_rejected() {
    let mut m = guarded();
    let auth = m.state.auth_view();
    let header = |revision| RequestHeader { id: 1, username: "alice".into(), auth_revision: revision };
    m.apply_with(header(auth.revision()), request_put(put("c", "v"))).unwrap();
    m.root(role_add("other"));
    let old = ApplyError::Auth(AuthError::AuthOldRevision);
    assert_eq!(m.apply_with(header(auth.revision()), request_put(put("c", "v"))).unwrap_err(), old);
    assert_eq!(m.apply_with(header(auth.revision() + 2), request_put(put("c", "v"))).unwrap_err(), old);
    m.apply_with(header(auth.revision() + 1), request_put(put("c", "v"))).unwrap();
    // What a reader holds has not moved.
    let before = Identity { user: "alice", revision: auth.revision() };
    assert_eq!(auth.check(before, Requirement::Read { key: b"b", range_end: b"" }), Ok(()));
    // Etcd asks for the role of an administrator, not for the age of its login.
    let compact = pb::CompactionRequest { revision: 2, physical: false };
    m.apply_with(RequestHeader { username: "root".into(), ..header(1) }, request!(compaction, compact.into())).unwrap();
    assert!(m.is_denied("alice", request!(compaction, compact.into())));
}

///
#[test]
fn reading_users_and_roles_requires_permission() {
    let mut m = guarded();
    let user_get = |name: &str| request!(auth_user_get, pb::AuthUserGetRequest { name: name.into() }.into());
    let role_get = |role: &str| request!(auth_role_get, pb::AuthRoleGetRequest { role: role.into() }.into());
    let (_, alice): (_, pb::AuthUserGetResponse) = typed(m.apply_as("alice", user_get("alice")).unwrap());
    assert_eq!(alice.roles, ["reader", "writer"], "sorted");
    assert!(m.is_denied("alice", user_get("root")) && m.is_denied("alice", user_get("nobody")));
    assert!(m.is_denied("alice", role_get("root")) && m.is_denied("alice", role_get("nothing")));
    let (_, reader): (_, pb::AuthRoleGetResponse) = typed(m.apply_as("alice", role_get("reader")).unwrap());
    assert_eq!(reader.perm.iter().map(|perm| &perm.key[..]).collect::<Vec<_>>(), [b"b", b"c"]);
    assert!(m.is_denied("alice", request!(auth_user_list, pb::AuthUserListRequest {})));
    assert!(m.is_denied("alice", request!(auth_role_list, pb::AuthRoleListRequest {})));
    assert!(m.is_denied("alice", user_add("friend")));
    let absent = ApplyError::Auth(AuthError::RoleNotFound);
    assert_eq!(m.apply_as("root", role_get("root")).unwrap_err(), absent, "the role need not exist to be had");
    m.root(role_add("root"));
    let (_, root): (_, pb::AuthRoleGetResponse) = typed(m.apply_as("root", role_get("root")).unwrap());
    let everything = Permission { perm_type: 2, key: Bytes::new(), range_end: Bytes::from_static(b"\0") };
    assert_eq!(root.perm, [everything]);
}

/// granted again, a range has the new right only, also where others of the role begin at the same key.
#[test]
fn a_permission_granted_again_is_replaced() {
    let mut m = guarded();
    for (right, end) in [(Type::Read, ""), (Type::Readwrite, "n"), (Type::Read, "n")] {
        m.root(grant("reader", right, "m", end));
    }
    assert!(m.is_denied("alice", request_put(put("m", "v"))));
    assert!(!m.is_denied("alice", get("m", "n")));
    let perm = m.state.auth_view().roles().next().unwrap().key_permission;
    assert_eq!(perm.iter().filter(|perm| &perm.key[..] == b"m").count(), 2);
}

/// what a login leaves behind, and what ends it.
#[test]
fn log_entries_issue_and_revoke_tokens() {
    fn effect(m: &mut Machine, request: InternalRaftRequest) -> Option<TokenEffect> {
        let revision = m.state.auth_view().revision();
        let header = Some(RequestHeader { id: 1, username: "root".into(), auth_revision: revision });
        let outcome = m.entry(&InternalRaftRequest { header, ..request }.encode_to_vec().into()).unwrap();
        outcome.result.unwrap();
        outcome.token_effect
    }
    let mut m = Machine::new();
    let off = ApplyError::Auth(AuthError::AuthNotEnabled);
    assert_eq!(m.apply_as("", authenticate("alice")).unwrap_err(), off);
    m = guarded();
    let (_, response): (_, pb::AuthenticateResponse) = typed(m.apply_as("", authenticate("alice")).unwrap());
    assert_eq!(response.token, format!("abcdefghijklmnop.{}", m.state.applied_index()));
    let token = format!("abcdefghijklmnop.{}", m.state.applied_index() + 1);
    assert_eq!(effect(&mut m, authenticate("alice")), Some(TokenEffect::Assigned { token, user: "alice".into() }));

    let options = Some(UserAddOptions { no_password: true });
    let add = pb::AuthUserAddRequest { name: "cert".into(), options, ..Default::default() };
    assert_eq!(effect(&mut m, request!(auth_user_add, add.into())), None);
    let failed = ApplyError::Auth(AuthError::AuthFailed);
    for name in ["cert", "nobody", ""] {
        assert_eq!(m.apply_as("", authenticate(name)).unwrap_err(), failed, "{name}");
    }
    assert_eq!(m.state.auth_view().credentials("cert"), Err(AuthError::NoPasswordUser));

    let change =
        pb::AuthUserChangePasswordRequest { name: "alice".into(), hashed_password: "bmV3".into(), password: "".into() };
    let revoked = Some(TokenEffect::Revoked { user: "alice".into() });
    assert_eq!(effect(&mut m, request!(auth_user_change_password, change.into())), revoked);
    assert_eq!(&m.state.auth_view().credentials("alice").unwrap().password_hash[..], b"new");
    let delete = pb::AuthUserDeleteRequest { name: "alice".into() };
    assert_eq!(effect(&mut m, request!(auth_user_delete, delete.into())), revoked);
    assert_eq!(effect(&mut m, request!(auth_disable, pb::AuthDisableRequest {})), Some(TokenEffect::AllRevoked));
}

/// a password that nobody hashed is never stored.
#[test]
fn passwords_arrive_hashed() {
    let mut m = Machine::new();
    for (password, hashed_password) in [("plain", ""), ("", "no base64!")] {
        let add = pb::AuthUserAddRequest {
            name: "alice".into(),
            password: password.into(),
            hashed_password: hashed_password.into(),
            ..Default::default()
        };
        let rejected = m.apply_as("", request!(auth_user_add, add.into())).unwrap_err();
        assert_eq!(rejected, ApplyError::Auth(AuthError::NoPasswordUser));
    }
    assert_eq!(m.state.auth_view().users().count(), 0);
}

/// CVE-2026-73499 (GHSA-xg4h-6gfc-h4m8): the right to one key is none to watch all that follow it. A watch asks with the
/// range of its request.
#[test]
fn a_single_key_permission_does_not_cover_later_keys() {
    let mut m = guarded();
    m.root(grant("reader", Type::Read, "k", ""));
    let auth = m.state.auth_view();
    let alice = Identity { user: "alice", revision: auth.revision() };
    let read = |key: &[u8], range_end: &[u8]| auth.check(alice, Requirement::Read { key, range_end });
    assert_eq!(read(b"k", b""), Ok(()));
    assert_eq!(read(b"k", b"\0"), Err(AuthError::PermissionDenied));
    assert_eq!(read(b"k", b"k\0"), Ok(()));
    assert_eq!(read(b"\0", b"\0"), Err(AuthError::PermissionDenied));
    assert_eq!(read(b"x", b"\0"), Ok(()));
}

/// Whether a key, a lease or a revision is there shows in no answer to somebody without rights.
#[test]
fn permission_errors_reveal_nothing_about_keys() {
    let mut there = guarded();
    there.root(request!(lease_grant, pb::LeaseGrantRequest { id: 7, ttl: 60 }.into()));
    there.root(request_put(PutRequest { lease: 7, ..put("secret", "v") }));
    let mut absent = guarded();
    let requests = [
        request_put(PutRequest { ignore_value: true, ..put("secret", "") }),
        request_put(PutRequest { lease: 7, ..put("secret", "") }),
        delete("secret", "", true),
        get("secret", ""),
        request!(range, pb::RangeRequest { revision: 99, ..range("secret") }.into()),
        txn(then(vec![op_put(PutRequest { ignore_lease: true, ..put("secret", "") })])),
        request!(compaction, pb::CompactionRequest { revision: 99, physical: false }.into()),
    ];
    for request in requests {
        assert!(there.is_denied("alice", request.clone()), "{request:?}");
        assert!(absent.is_denied("alice", request.clone()), "{request:?}");
    }
}

/// users and roles are in a checkpoint, and in the hash; a state that never had any writes what it always wrote.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn checkpoints_carry_users_and_roles() {
    const AUTH: u8 = 0x22;
    let mut m = Machine::new();
    m.put("k", "v");
    assert!(m.checkpoint().iter().all(|(kind, _)| *kind != AUTH));
    assert!(m.apply(enable()).is_err());
    assert!(m.checkpoint().iter().all(|(kind, _)| *kind != AUTH));

    let mut m = guarded();
    let long = "x".repeat(1000);
    for n in 0..600 {
        m.root(grant("reader", Type::Read, &format!("{n:04}{long}"), ""));
        m.root(role_add(&format!("{n:04}{long}")));
        m.root(grant_role("alice", &format!("{n:04}{long}")));
    }
    let chunks = m.checkpoint();
    assert!(chunks.iter().filter(|(kind, _)| *kind == AUTH).count() > 1);
    let mut again = m.restored(&chunks, 1);
    assert_eq!(again.state.hash(), m.state.hash());
    again.state.check_invariants();
    assert_eq!(again.checkpoint(), chunks);
    assert!(again.is_denied("alice", request_put(put("b", "v"))));

    for at in (0..chunks.len()).filter(|at| chunks[*at].0 == AUTH) {
        let mut without = chunks.clone();
        without.remove(at);
        assert!(m.try_restored(&without, 1, Default::default()).is_err());
    }
}

/// What a backup of etcd holds becomes the same store, and the other way round.
#[test]
fn etcds_auth_records_round_trip() {
    let auth = guarded().state.auth_view();
    let again = AuthStore::import(auth.is_enabled(), auth.revision(), auth.users(), auth.roles()).unwrap();
    assert!(again.users().eq(auth.users()) && again.roles().eq(auth.roles()));
    assert_eq!((again.is_enabled(), again.revision()), (true, auth.revision()));
    let user = auth.users().next().unwrap();
    assert!(AuthStore::import(true, 1, [user.clone(), user], []).is_err());
}

/// A reader's view costs a reference count, and shares the rights that were worked out.
#[test]
fn a_view_is_shared() {
    let m = guarded();
    assert!(Arc::ptr_eq(&m.state.auth_view(), &m.state.auth_view()));
}
