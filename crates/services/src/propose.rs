//! Turns writes into Raft proposals: identifies the user, assigns a request ID, and checks the size limit and the
//! quota.
//!
//! The client's message is embedded without re-encoding, unless the cluster is migrating. Invariant: the payload of a
//! log entry is etcd's `InternalRaftRequest`, byte for byte.

mod migrating;

use bytes::{BufMut, Bytes};
use cetera_node::event::Proposal;
use cetera_proto::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use cetera_proto::wire::{bytes_key, int_field_len, int_key, put_int_field, put_varint, raft_request, varint_len};
use cetera_state::auth::{AuthError, Identity};
use cetera_state::{Applied, ApplyError};
use prost::Message as _;

use crate::access::NodeAccess;
use crate::caller::{Caller, User};
use crate::calls::wait::Wait;
use crate::calls::{Call, RetryState, State};
use crate::context::Context;
use crate::service::CallResult;
use crate::status::Error;
use crate::timeout;
use crate::transport::CallId;

/// Maximum number of times that a write is retried with a freshly identified user. On a slow disk, a script that
/// changes users one by one can overtake several retries in a row.
const REAUTH_RETRIES_MAX: u32 = 16;

impl<N: NodeAccess> Context<N> {
    /// Proposes the encoded `message` as field `field` of an `InternalRaftRequest`. The RPC responds with the result of
    /// applying it.
    pub(crate) fn propose(&mut self, call: &Call, field: u32, message: &[u8]) -> CallResult {
        self.propose_for(call, field, message, Wait::Applied(call.caller.client))
    }

    /// Proposes a write like `propose`, but resumes `wait` with the result.
    pub(crate) fn propose_for(&mut self, call: &Call, field: u32, message: &[u8], wait: impl Into<Wait>) -> CallResult {
        let user = if self.published.auth.is_enabled() { Some(self.identify(&call.caller)?) } else { None };
        self.submit((call.id, &call.caller), user.as_ref(), (field, message), wait.into(), REAUTH_RETRIES_MAX)
    }

    /// Retries a write whose identity was stale because users or roles changed, or auth was enabled, while it was in
    /// flight. Fails with `error` if a retry cannot help.
    pub(crate) fn retry_proposal(
        &mut self,
        call: CallId,
        wait: Wait,
        retry: RetryState,
        error: AuthError,
    ) -> CallResult {
        let RetryState { caller, field, message, retries_left } = retry;
        self.attribute(call, &caller);
        let user = if self.published.auth.is_enabled() { Some(self.identify(&caller)?) } else { None };
        // An anonymous caller would fail again, and so would a signed token whose auth revision is old.
        let is_old = error == AuthError::AuthOldRevision;
        let is_fixed = user.as_ref().is_some_and(|user| user.name.is_empty() || is_old && user.auth_revision.is_some());
        match retries_left.checked_sub(1).filter(|_| !is_fixed) {
            Some(retries_left) => self.submit((call, &caller), user.as_ref(), (field, &message), wait, retries_left),
            None => Err(Error::from(error).into()),
        }
    }

    fn submit(
        &mut self,
        (call, caller): (CallId, &Caller),
        user: Option<&User>,
        (field, message): (u32, &[u8]),
        wait: Wait,
        retries_left: u32,
    ) -> CallResult {
        let id = self.settings.ids.next_id();
        let auth = &self.published.auth;
        let identity = user.map_or(Identity::ANONYMOUS, |user| user.identity(auth));
        let prepared =
            self.published.migrating.then(|| migrating::prepare(auth, identity, field, message)).transpose()?;
        let request = self.wrap(id, identity, field, prepared.as_deref().unwrap_or(message));
        if request.len() > self.settings.max_request_bytes {
            return Err(Error::RequestTooLarge.into());
        }
        let retry = caller.has_credentials().then(|| {
            let start = varint_len(message_key(field)) + varint_len(message.len() as u64);
            let message = match prepared {
                Some(_) => Bytes::copy_from_slice(message),
                None => request.slice(start..start + message.len()),
            };
            Box::new(RetryState { caller: caller.clone(), field, message, retries_left })
        });
        self.outbox.proposals.push(Proposal { ticket: self.ticket(call), id, request });
        self.calls.insert(call, State::Proposing(wait, retry));
        Ok(())
    }

    /// Encodes `InternalRaftRequest { <field>: message, header: { id, username, auth_revision } }` without decoding the
    /// message.
    fn wrap(&mut self, id: u64, identity: Identity<'_>, field: u32, message: &[u8]) -> Bytes {
        let out = &mut self.proposals_arena;
        let header_len = 1 + varint_len(id) + name_len(identity.user) + int_field_len(identity.revision);
        out.reserve(message.len() + header_len + 16);
        put_varint(out, message_key(field));
        put_varint(out, message.len() as u64);
        out.put_slice(message);
        put_varint(out, message_key(raft_request::HEADER));
        put_varint(out, header_len as u64);
        out.put_u8(int_key(1));
        put_varint(out, id);
        if !identity.user.is_empty() {
            out.put_u8(bytes_key(2));
            put_varint(out, identity.user.len() as u64);
            out.put_slice(identity.user.as_bytes());
        }
        put_int_field(out, int_key(3), identity.revision);
        out.split().freeze()
    }

    /// Rejects a request that would grow the store by `cost`, if that exceeds this member's quota or the voters'.
    /// Returns `None` if the request may proceed. The leader checks the disk space.
    pub(crate) fn reject_growth(&mut self, call: &Call, cost: u64) -> Option<CallResult> {
        let (published, of_voters) = (&self.published, self.published.facts.voters_quota);
        let own = self.settings.quota_bytes.filter(|_| of_voters.is_none() || !published.is_replica());
        let mut quotas = own.map(|quota| (quota, published.member_id)).into_iter().chain(of_voters);
        let (_, member_id) = quotas.find(|(quota, _)| cost > 0 && published.db_bytes + cost >= *quota)?;
        Some(self.over_quota(call, member_id))
    }

    /// Rejects a write that exceeds a member's quota, after its NOSPACE alarm has been recorded in the log.
    fn over_quota(&mut self, call: &Call, member_id: u64) -> CallResult {
        let alarm = AlarmType::Nospace as i32;
        let is_raised = self.published.alarms.iter().any(|it| it.member_id == member_id && it.alarm == alarm);
        // The alarm stops every member's writes, which a read replica's own quota must not do.
        if is_raised || self.published.is_replica() && member_id == self.published.member_id {
            return Err(Error::NoSpace.into());
        }
        let action = AlarmAction::Activate as i32;
        let request = AlarmRequest { action, member_id, alarm };
        self.propose_for(call, raft_request::ALARM, &request.encode_to_vec(), Wait::OverQuota)
    }

    /// Responds to a write with the result of applying it.
    pub(crate) fn respond_applied(&mut self, call: CallId, result: Result<Applied, ApplyError>) -> CallResult {
        let slices = self.applied(result?);
        self.respond(call, slices);
        Ok(())
    }

    /// Builds the response to an applied write by prepending a header to its body.
    pub(crate) fn applied(&mut self, applied: Applied) -> Vec<Bytes> {
        let revision = if applied.revision == 0 { self.published.view.revision() } else { applied.revision };
        self.headers.put(revision, &mut self.arena);
        let header = self.arena.split().freeze();
        if applied.body.is_empty() { vec![header] } else { vec![header, applied.body] }
    }

    pub(crate) fn timed_out(&self) -> Error {
        let published = &self.published;
        let begun_ms = self.node.now_ms().saturating_sub(self.settings.request_timeout_ms());
        let election_ms = self.settings.election_ms;
        self.with_cluster_view(|cluster| {
            timeout::timeout_error(cluster, published.leader, published.leader_since_ms, election_ms, begun_ms)
        })
    }
}

/// Returns the key of a length-delimited field, to be encoded as a varint.
const fn message_key(field: u32) -> u64 {
    (field as u64) << 3 | 2
}

fn name_len(name: &str) -> usize {
    if name.is_empty() { 0 } else { 1 + varint_len(name.len() as u64) + name.len() }
}
