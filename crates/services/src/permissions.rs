//! Determines the permission that an RPC requires and checks that its caller has it. While auth is disabled, everything
//! is permitted and credentials are ignored.
//!
//! As in etcd, a token is validated only at the point where a user is needed. A client whose token has expired must be
//! able to request a new one, and a read is authorized against the same state that serves it. An RPC that stays
//! open indefinitely is bound to its user, so that it outlives its token.

use std::sync::Arc;

use cetera_proto::etcdserverpb::TxnRequest;
use cetera_proto::services::{Method, MethodId};
use cetera_state::auth::{Identity, ROOT, Requirement, tokens};
use cetera_state::lease::LeaseTable;

use crate::access::NodeAccess;
use crate::caller::{Caller, User};
use crate::context::Context;
use crate::status::Error;
use crate::transport::{CallId, Outbound};

/// Returns the permission to check before the request is decoded, or `None` if there is none at this
/// stage. Permissions that depend on the request, mainly on its keys, are checked when it is served or applied.
pub(crate) fn required_permission(method: &Method) -> Option<Requirement<'static>> {
    use MethodId as M;
    match method.id {
        M::Compact
        | M::MemberAdd
        | M::MemberRemove
        | M::MemberUpdate
        | M::MemberPromote
        | M::Defragment
        | M::Hash
        | M::HashKv
        | M::Snapshot
        | M::MoveLeader
        | M::Downgrade
        | M::MigrationFinalize
        | M::Top
        | M::LimitList
        | M::LimitSet
        | M::LimitRemove
        | M::AuthEnable
        | M::AuthDisable
        | M::UserAdd
        | M::UserDelete
        | M::UserChangePassword
        | M::UserGrantRole
        | M::UserRevokeRole
        | M::RoleAdd
        | M::RoleDelete
        | M::RoleGrantPermission
        | M::RoleRevokePermission => Some(Requirement::Root),
        M::Status | M::LeaseTimeToLive | M::LeaseLeases | M::Numbers => Some(Requirement::Login),
        // Checked by key: reads and watchers individually, and writes, grants and revocations when they are applied.
        M::Range | M::RangeStream | M::Put | M::DeleteRange | M::Txn | M::Watch => None,
        M::LeaseGrant | M::LeaseRevoke | M::LeaseKeepAlive => None,
        // Checked after the read confirmation.
        M::MemberList | M::AuthStatus | M::UserGet | M::UserList | M::RoleGet | M::RoleList => None,
        // Depends on the alarm action.
        M::Alarm => None,
        // Checked on the underlying keys.
        M::Lock | M::Unlock | M::Campaign | M::Proclaim | M::Leader | M::Observe | M::Resign => None,
        // Checked on the prefix or the key.
        M::Children | M::Folders | M::Changes | M::Search | M::History => None,
        // Depends on whether the cluster is migrating.
        M::MigrationStatus => None,
        // Open to all clients.
        M::Authenticate | M::HealthCheck | M::HealthList | M::HealthWatch => None,
    }
}

impl<N: NodeAccess> Context<N> {
    /// Identifies the user of an RPC by its token or, if it has none, by its client certificate. Call this only
    /// while auth is enabled.
    pub(crate) fn identify(&self, caller: &Caller) -> Result<User, Error> {
        let just_now = |name: &str| User { name: Arc::from(name), auth_revision: None };
        if let Some(token) = caller.token() {
            let (auth, now_ms) = (&self.published.auth, self.node.now_ms());
            let Some(account) = caller.account().filter(|account| auth.has_same_password(account)) else {
                return self.logins.user_of(token, auth, now_ms, || self.node.unix_ms());
            };
            // The client may use the token for other RPCs too.
            self.logins.touch(token, now_ms);
            return Ok(just_now(account.name()));
        }
        Ok(match caller.common_name() {
            Some(name) if self.logins.certificates && !name.is_empty() => just_now(name),
            _ if caller.is_internal => just_now(ROOT),
            _ => User { name: Arc::default(), auth_revision: Some(Identity::ANONYMOUS.revision) },
        })
    }

    /// Tells the audit log who makes a call. The frontend may have looked before this member knew the token.
    pub(crate) fn attribute(&mut self, call: CallId, caller: &Caller) {
        if self.node.is_audited()
            && self.published.auth.is_enabled()
            && let Ok(User { name: user, .. }) = self.identify(caller)
            && !user.is_empty()
        {
            self.out.push(Outbound::Identified { call, user });
        }
    }

    /// Binds a caller to the user of its token, if that token can access keys now. The caller then has the user's
    /// current permissions until the password changes or the user is deleted, even after the token has expired or its
    /// auth revision has become old.
    pub(crate) fn bind_to_user(&self, caller: &mut Caller) {
        let auth = &self.published.auth;
        if auth.is_enabled()
            && caller.token().is_some()
            && caller.account().is_none()
            && let Ok(user) = self.identify(caller)
            && user.identity(auth).revision == auth.revision()
        {
            caller.set_account(auth.account(user.name));
        }
    }

    /// Returns whether the caller presents only a verified certificate without a common name. Such a caller is
    /// anonymous, except that `etcdctl endpoint health` works for it.
    pub(crate) fn is_nameless(&self, caller: &Caller) -> bool {
        self.logins.certificates && caller.token().is_none() && caller.common_name() == Some("")
    }

    /// Checks a permission against the state that this batch is served from.
    pub(crate) fn check(&self, caller: &Caller, need: Requirement<'_>) -> Result<(), Error> {
        let auth = &self.published.auth;
        if auth.is_enabled() {
            auth.check(self.identify(caller)?.identity(auth), need)?;
        }
        Ok(())
    }

    /// Checks that the caller may read everything that a read-only transaction accesses.
    pub(crate) fn check_txn(&self, caller: &Caller, request: &TxnRequest) -> Result<(), Error> {
        let auth = &self.published.auth;
        if auth.is_enabled() {
            auth.check_txn(self.identify(caller)?.identity(auth), request, &LeaseTable::default())?;
        }
        Ok(())
    }

    /// Returns whether this member must catch up with the leader before it judges the caller's token. The token may
    /// have been issued or revoked by an entry that the member has not applied yet.
    pub(crate) fn is_behind_token(&self, caller: &Caller, method: &Method) -> bool {
        let published = &self.published;
        if !published.auth.is_enabled() {
            // The client may be resuming because auth was enabled, which this member must know to continue its watches.
            let may_resume = method.id == MethodId::Watch && caller.is_clientv3 && caller.token().is_some();
            return may_resume && self.conditions.is_current();
        }
        let token = caller.token().filter(|_| method.id != MethodId::Authenticate);
        let Some(token) = token else { return false };
        if let Some(revision) = self.logins.claimed_revision(token) {
            return revision > published.auth.revision() || self.needs_current_password(method);
        }
        // etcd's tokens end in the index of the preceding entry.
        let is_unapplied =
            |index| index > published.applied_index || published.migrating && index == published.applied_index;
        let is_local = matches!(
            method.id,
            MethodId::Snapshot | MethodId::Hash | MethodId::HashKv | MethodId::Defragment | MethodId::Top
        );
        // Simple tokens are the default, so they skip the wait where it would delay a backup or a frequent request. The
        // leader screens the revocation of a lease.
        let may_be_revoked = !is_local && method.id != MethodId::LeaseRevoke && self.needs_current_password(method);
        tokens::assigned_at(token).is_some_and(|index| is_unapplied(index) || may_be_revoked)
    }

    /// Returns whether `method` grants root privileges whatever the auth revision of the token, and no later step of the
    /// RPC would notice a password change that this member has yet to apply.
    fn needs_current_password(&self, method: &Method) -> bool {
        match method.id {
            // These must work without a quorum. They then reveal only a state in which the token is valid.
            MethodId::Snapshot | MethodId::Hash | MethodId::HashKv | MethodId::Defragment | MethodId::Top => {
                self.published.leader != 0 && !self.published.withholds_state()
            }
            MethodId::Alarm | MethodId::LeaseRevoke => true,
            _ => matches!(required_permission(method), Some(Requirement::Root)),
        }
    }
}
