//! Applies committed log entries to the state.
//!
//! An entry is processed in the same order as in etcd (`uberApplier.dispatch` and its wrappers): alarms (CORRUPT before
//! NOSPACE), then the caller's permissions, then the request's own preconditions, and finally the change.
//!
//! Invariants:
//! - Each entry is applied exactly once, in log order.
//! - Apply is total and deterministic. A rejection is an [`ApplyError`], which is the same on all members. Any other
//!   failure is [`Fatal`] and stops the node.
//! - While the cluster is migrating, every entry changes the state exactly as it does in etcd (`rules.rs`). Where etcd
//!   reads a flag, apply reads the entry's annotation ([`EtcdFlags`]).
//! - Apply sees alarms but never a quota, so members with different quotas reach the same state.

mod disputed;
mod outlook;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{CompactionHash, EventRec};
use cetera_proto::ceterapb::Limit;
use cetera_proto::etcdserverpb::{AlarmRequest, LeaseCheckpointRequest, LeaseGrantRequest, alarm_request::AlarmAction};
use cetera_proto::raftpb::{self, ConfChange, ConfChangeType, ConfState, EntryType};
use prost::Message;

pub use self::outlook::{LeaseFate, LeaseOutlook};
use crate::allowances::Allowances;
use crate::auth::{Identity, Requirement, TokenEffect};
use crate::error::{ApplyError, Failure, Fatal, split};
use crate::flags::EtcdFlags;
use crate::kv::{OpResult, WriteContext, compact, delete, put, range, txn};
use crate::member::{Member, MemberChange, Rejection, read_context};
use crate::quota;
use crate::request::{self, Entry, Request};
use crate::response::{Body, Deferred};
use crate::state::State;
use crate::usage_limits;
use crate::version::{ALLOWANCE_FEATURE_LEVEL, LIMITS_FEATURE_LEVEL, Version};
use crate::wire;

#[must_use]
pub struct Outcome {
    /// The request's `header.ID`, which identifies the waiter on the member that proposed it.
    pub request_id: u64,
    /// The request type, as named in etcd's metrics.
    pub op: &'static str,
    /// The reply. It is the same on all members, except that key data is omitted on members where no client is waiting.
    pub result: Result<Applied, ApplyError>,
    /// After a compaction, the job that computes its hash (D-4). It pins the earlier state of the store, so the caller
    /// should run it in the background soon or drop it.
    pub compaction_hash: Option<CompactionHash>,
    /// An update for the member's token table. It must be applied even if no client is waiting.
    pub token_effect: Option<TokenEffect>,
    /// Whether this is a rejected transaction whose writes some etcd members may have performed.
    pub is_disputed: bool,
}

/// The result of a successful request.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Applied {
    /// The store's revision for the response's header.
    pub revision: i64,
    /// The encoded response, without its header (field 1).
    pub body: Bytes,
    /// Replaces `body` if the response is too large to encode during apply.
    pub deferred: Option<Box<Deferred>>,
    /// An update for the lessor.
    pub lease_effect: Option<LeaseEffect>,
}

/// The effect of an entry on leases.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum LeaseEffect {
    Granted {
        id: i64,
        /// The TTL in seconds.
        ttl: i64,
    },
    Revoked {
        id: i64,
    },
    /// Remaining TTLs were recorded, as pairs of lease ID and seconds. 0 clears the record. Only existing leases are
    /// listed.
    Checkpointed(Vec<(i64, i64)>),
}

/// The result of applying a membership entry.
#[derive(Clone, Debug)]
#[must_use = "Raft must be told whether the change was rejected"]
pub struct ConfOutcome {
    /// `ConfChange.id` (D-8).
    pub request_id: u64,
    /// If the change was rejected, the caller must pass it to Raft as a change of node 0, which is a no-op.
    pub result: Result<MemberChange, ApplyError>,
    /// All members after the entry.
    pub members: Arc<Vec<Member>>,
    /// The Raft configuration after the entry.
    pub conf_state: ConfState,
}

/// The side effects of an entry besides its reply. See [`Outcome`].
#[derive(Default)]
struct SideEffects {
    compaction_hash: Option<CompactionHash>,
    token_effect: Option<TokenEffect>,
}

impl State {
    /// Applies one committed entry that contains a request, and appends its changes to `events`. The response includes
    /// the pairs that were read or replaced only if `is_awaited` returns true for the request ID, because one
    /// transaction can read the whole store many times.
    ///
    /// # Panics
    /// Panics if `index` is not the next index or `term` decreases.
    pub fn apply(
        &mut self,
        index: u64,
        term: u64,
        request: &Bytes,
        annotation: &[u8],
        events: &mut Vec<EventRec>,
        is_awaited: impl Fn(u64) -> bool,
    ) -> Result<Outcome, Fatal> {
        self.advance(index, term);
        self.epochs.mark(request);
        let mut entry = self.decode(index, request).or_else(|fatal| self.denied_by_etcd(request).ok_or(fatal))?;
        // L-2. etcd logs the TTL that the client requested, whereas Cetera raises it before proposing.
        if let Request::LeaseGrant(grant) = &mut entry.request
            && let Some(flags) = self.versions.rules.logged_flags(annotation)
        {
            grant.ttl = grant.ttl.max(flags.lease_ttl_min);
        }
        let needs_response = is_awaited(entry.request_id);
        let mut side_effects = SideEffects::default();
        let (caller, op) = (Identity::from(&entry.header), entry.request.op());
        let result = split(self.perform(index, caller, entry.request, needs_response, events, &mut side_effects))?;
        let SideEffects { compaction_hash, token_effect } = side_effects;
        let is_disputed = result.is_err() && self.is_disputed(request);
        Ok(Outcome { request_id: entry.request_id, op, result, compaction_hash, token_effect, is_disputed })
    }

    /// Applies one committed membership entry.
    ///
    /// # Panics
    /// See [`State::apply`].
    pub fn apply_conf_change(
        &mut self,
        index: u64,
        term: u64,
        change: &ConfChange,
        annotation: &[u8],
    ) -> Result<ConfOutcome, Fatal> {
        self.advance(index, term);
        let limit = self.learner_limit(change, annotation);
        let is_disputable = self.versions.rules.has_disputed_outcomes();
        if let Some(alternatives) = &mut self.alternatives {
            alternatives.apply(&self.members, change, limit, is_disputable);
        }
        let result = match self.members.apply(change, limit) {
            Ok(done) => Ok(done),
            Err(Rejection::Rejected(error)) => Err(error),
            Err(Rejection::Malformed(what)) => return Err(Fatal::Malformed { index, what }),
            Err(Rejection::UnknownLimit) => return Err(Fatal::UnknownLearnerLimit { index, learner: change.node_id }),
        };
        if is_disputable
            && change.r#type() == ConfChangeType::ConfChangeAddNode
            && matches!(result, Err(ApplyError::MemberNotFound))
            && !self.members.removed().contains(&change.node_id)
        {
            self.members.disputed_promotion = Some(change.node_id);
        }
        let conf_state = self.members.conf_state();
        Ok(ConfOutcome { request_id: change.id, result, members: self.members.list(), conf_state })
    }

    /// Returns a learner that the log promoted during a migration, although this member does not list it. A leader
    /// promotes only its own learners, so this member must have rejected an addition that the leader accepted.
    pub fn disputed_promotion(&self) -> Option<u64> {
        self.members.disputed_promotion
    }

    /// Returns the learner limit for a change (C-3). Cetera proposes an addition together with its limit, but etcd does
    /// not. Version 0.1.0 ignored the proposed limit during a migration, so a recorded outcome takes precedence.
    fn learner_limit(&self, change: &ConfChange, annotation: &[u8]) -> Option<u64> {
        let proposed = read_context(&change.context).ok().and_then(|context| context.max_learners);
        let logged = self.versions.rules.logged_flags(annotation).unwrap_or(EtcdFlags::DEFAULT);
        if logged.is_decisive() { logged.max_learners } else { proposed.or(logged.max_learners) }
    }

    /// Returns whether members could apply an entry. An entry that cannot be applied stops every member permanently, so
    /// a leader checks the proposals that it receives from peers before appending them.
    pub fn takes(&self, entry: &raftpb::Entry) -> bool {
        match entry.r#type() {
            EntryType::EntryNormal => entry.data.is_empty() || self.decode(entry.index, &entry.data).is_ok(),
            EntryType::EntryConfChange => ConfChange::decode(entry.data.clone()).is_ok_and(|change| {
                match self.members.clone().apply(&change, None) {
                    Err(Rejection::Malformed(_)) => false,
                    Err(Rejection::Rejected(ApplyError::MemberNotEnoughStarted)) => {
                        self.versions.rules.survives_removing_last_voter()
                    }
                    _ => true,
                }
            }),
            EntryType::EntryConfChangeV2 => false,
        }
    }

    /// Applies one committed entry without data, such as the first entry of a new leader's term.
    ///
    /// # Panics
    /// See [`State::apply`].
    pub fn apply_empty(&mut self, index: u64, term: u64) {
        self.advance(index, term);
    }

    /// Skips a committed entry without performing its request, because the state is corrupt.
    ///
    /// # Panics
    /// See [`State::apply`].
    pub fn skip(&mut self, index: u64, term: u64, request: &[u8]) {
        self.advance(index, term);
        if !request.is_empty() {
            self.epochs.mark(request);
        }
    }

    /// Returns the [`Outcome::request_id`] of an entry, unless it is malformed.
    pub fn request_id(&self, index: u64, request: &Bytes) -> Option<u64> {
        self.decode(index, request).ok().map(|entry| entry.request_id)
    }

    fn decode(&self, index: u64, data: &Bytes) -> Result<Entry, Fatal> {
        if self.versions.rules.decodes_as_etcd() {
            request::etcd::decode(index, data)
        } else {
            request::decode(index, data)
        }
    }

    /// Returns a no-op for an auth request that cannot be decoded, if it has no effect because its caller is not root.
    /// etcd logs such a request before it checks the caller, even an anonymous one.
    fn denied_by_etcd(&self, data: &Bytes) -> Option<Entry> {
        let header = request::etcd::auth_header(data).filter(|_| self.versions.rules.decodes_as_etcd())?;
        self.auth.check(Identity::from(&header), Requirement::Root).err()?;
        Some(Entry { request_id: header.id, header, request: Request::NoOp("AuthDenied") })
    }

    fn advance(&mut self, index: u64, term: u64) {
        assert_eq!(index, self.applied_index + 1, "entries must be applied in order, once each");
        assert!(term >= self.applied_term, "entry {index} of term {term} after term {}", self.applied_term);
        if term > self.applied_term {
            self.epochs.begin(term, index);
        }
        self.applied_index = index;
        self.applied_term = term;
    }

    /// Checks the alarms and the caller's permissions.
    fn admit(&self, caller: Identity<'_>, request: &Request) -> Result<(), Failure> {
        self.check_alarms(request)?;
        if self.auth.is_enabled() {
            match self.versions.rules.authorizes_as_etcd() {
                false => self.auth.check_request(caller, request, &self.leases)?,
                true => self.auth.check_as_etcd(caller, request, &self.leases, self.versions.cluster())?,
            }
        }
        Ok(())
    }

    fn perform(
        &mut self,
        index: u64,
        caller: Identity<'_>,
        request: Request,
        needs_response: bool,
        events: &mut Vec<EventRec>,
        side_effects: &mut SideEffects,
    ) -> Result<Applied, Failure> {
        self.admit(caller, &request)?;
        let rules = self.versions.rules;
        match request {
            Request::Range(_) if !needs_response => Ok(self.done()),
            Request::Range(request) => {
                let result = range::apply(&self.write_context(needs_response), &request)?;
                self.applied(result)
            }
            Request::Put(request) => {
                let result = put::apply(self.write_context(needs_response), &request, events)?;
                self.applied(result)
            }
            Request::DeleteRange(request) => {
                let result = delete::apply(self.write_context(needs_response), &request, events)?;
                self.applied(result)
            }
            Request::Txn(request) => {
                let result = txn::apply(self.write_context(needs_response), &request, events)?;
                self.applied(result)
            }
            Request::Compaction(request) => {
                side_effects.compaction_hash = compact::apply(&mut self.store, request.revision)?;
                if rules.records_compaction_boundary() {
                    self.boundaries.record(&mut self.store)?;
                }
                Ok(self.done())
            }
            Request::LeaseGrant(request) => self.lease_grant(&request),
            Request::LeaseRevoke(request) => self.lease_revoke(request.id, events),
            Request::LeaseCheckpoint(request) => Ok(self.lease_checkpoint(&request)),
            Request::Alarm(request) => Ok(self.alarm(&request)),
            Request::ClusterVersionSet(request) => {
                let version = Version::parse(&request.ver).ok_or_else(|| Fatal::Malformed {
                    index,
                    what: format!("invalid cluster version {:?}", request.ver),
                })?;
                self.versions.set_cluster(version, self.limits.server_version)?;
                Ok(self.done())
            }
            Request::ClusterMemberAttrSet(request) => {
                let attributes = request.member_attributes.unwrap_or_default();
                if let Some(alternatives) = &mut self.alternatives {
                    alternatives.set_attributes(request.member_id, &attributes.name, &attributes.client_urls);
                }
                self.members.set_attributes(request.member_id, &attributes.name, &attributes.client_urls)?;
                Ok(self.done())
            }
            Request::DowngradeInfoSet(request) => {
                self.versions.set_downgrade(request.enabled, &request.ver);
                Ok(self.done())
            }
            Request::NoOp(_) => Ok(self.done()),
            Request::FeatureLevelSet(request) => {
                self.versions.raise_feature_level(request.level, self.limits.known_feature_level)?;
                Arc::make_mut(&mut self.auth).set_feature_level(self.versions.feature_level());
                Ok(self.done())
            }
            Request::LimitSet(change) => self.set_limit(&change),
            Request::Auth(request) => {
                let (body, token_effect) = request.apply(&mut self.auth, caller, index, rules)?;
                side_effects.token_effect = token_effect;
                Ok(Applied { body: body.into(), ..self.done() })
            }
        }
    }

    /// Rejects requests that an active alarm forbids. The size of the local store is irrelevant here.
    fn check_alarms(&self, request: &Request) -> Result<(), ApplyError> {
        if self.alarms.corrupt() {
            let stopped = matches!(
                request,
                Request::Range(_)
                    | Request::Put(_)
                    | Request::DeleteRange(_)
                    | Request::Txn(_)
                    | Request::Compaction(_)
                    | Request::LeaseGrant(_)
                    | Request::LeaseRevoke(_)
            );
            if stopped {
                return Err(ApplyError::Corrupt);
            }
        }
        if self.alarms.no_space() {
            let costs = match request {
                Request::Put(_) | Request::LeaseGrant(_) => true,
                Request::Txn(request) => quota::txn(request) > 0,
                _ => false,
            };
            if costs {
                return Err(ApplyError::NoSpace);
            }
        }
        Ok(())
    }

    /// Grants a lease (L-1 to L-3).
    fn lease_grant(&mut self, request: &LeaseGrantRequest) -> Result<Applied, Failure> {
        /// `LeaseGrantResponse.ID`.
        const ID: u32 = 2;
        /// `LeaseGrantResponse.TTL`.
        const TTL: u32 = 3;

        let LeaseGrantRequest { id, ttl, .. } = *request;
        self.leases.grant(id, ttl, self.versions.rules.grants_inexact_leases())?;
        let mut body = BytesMut::new();
        wire::int_field(&mut body, ID, id);
        wire::int_field(&mut body, TTL, ttl);
        Ok(Applied { body: body.freeze(), lease_effect: Some(LeaseEffect::Granted { id, ttl }), ..self.done() })
    }

    /// Revokes a lease (L-4). Its keys are deleted in sorted order (D-5) at one revision. A lease without keys does not
    /// advance the revision.
    fn lease_revoke(&mut self, id: i64, events: &mut Vec<EventRec>) -> Result<Applied, Failure> {
        let lease = self.leases.remove(id).ok_or(ApplyError::LeaseNotFound)?;
        let mut txn = self.store.begin();
        txn.expect(lease.key_count());
        let several = lease.key_count() > 1;
        for (at, key) in lease.keys().enumerate() {
            if is_injected(Bug::RevokeLeavesKey) && several && at + 1 == lease.key_count() {
                break;
            }
            if is_injected(Bug::RevokeTwoRevisions) && at == 1 {
                txn.commit(events);
                txn = self.store.begin();
            }
            let deleted = txn.delete_range(key, &[], &mut |_, _| {});
            assert_eq!(deleted, 1, "a key attached to a lease must exist");
            self.allowances.forget(key);
        }
        let revision = txn.commit(events);
        Ok(Applied { revision, lease_effect: Some(LeaseEffect::Revoked { id }), ..Applied::default() })
    }

    /// Records remaining TTLs (L-13), skipping leases that no longer exist.
    fn lease_checkpoint(&mut self, request: &LeaseCheckpointRequest) -> Applied {
        let mut recorded = Vec::with_capacity(request.checkpoints.len());
        for checkpoint in &request.checkpoints {
            if self.leases.record_remaining(checkpoint.id, checkpoint.remaining_ttl) {
                recorded.push((checkpoint.id, checkpoint.remaining_ttl));
            }
        }
        Applied { lease_effect: Some(LeaseEffect::Checkpointed(recorded)), ..self.done() }
    }

    /// Applies an alarm request and responds with the affected alarms (M-1).
    fn alarm(&mut self, request: &AlarmRequest) -> Applied {
        /// `AlarmResponse.alarms`.
        const ALARMS: u32 = 2;

        let affected = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => self.alarms.of_type(request.alarm),
            Ok(AlarmAction::Activate) => self.alarms.activate(request.member_id, request.alarm).into_iter().collect(),
            Ok(AlarmAction::Deactivate) => {
                self.alarms.deactivate(request.member_id, request.alarm).into_iter().collect()
            }
            Err(_) => Vec::new(),
        };
        let mut body = BytesMut::new();
        for alarm in affected {
            wire::bytes_field(&mut body, ALARMS, &alarm.encode_to_vec());
        }
        Applied { body: body.freeze(), ..self.done() }
    }

    /// Changes or removes a limit. The services raise the feature level and validate the change before proposing it.
    fn set_limit(&mut self, change: &Limit) -> Result<Applied, Failure> {
        /// `LimitSetResponse.limit`.
        const LIMIT: u32 = 2;

        if self.feature_level() < LIMITS_FEATURE_LEVEL || usage_limits::validate(change).is_err() {
            return Err(ApplyError::LimitNotFound.into());
        }
        let has_allowance = change.has_allowance && self.feature_level() >= ALLOWANCE_FEATURE_LEVEL;
        let limits = Arc::make_mut(&mut self.usage_limits);
        let limit = limits.change(&Limit { has_allowance, ..change.clone() })?;
        if has_allowance {
            limits.extend_allowance();
        } else if !limits.has_allowance() {
            self.allowances = Allowances::default();
        }
        let mut body = BytesMut::new();
        wire::bytes_field(&mut body, LIMIT, &limit.encode_to_vec());
        Ok(Applied { body: body.freeze(), ..self.done() })
    }

    /// Returns an empty response at the current revision.
    fn done(&self) -> Applied {
        Applied { revision: self.store.revision(), ..Applied::default() }
    }

    fn write_context(&mut self, needs_response: bool) -> WriteContext<'_> {
        let (compacted, inline_bytes) = (self.store.compacted(), self.limits.inline_response_bytes);
        let (leases, limits, allowances) = (&mut self.leases, &*self.usage_limits, &mut self.allowances);
        WriteContext { txn: self.store.begin(), leases, limits, allowances, compacted, needs_response, inline_bytes }
    }

    /// Converts the result of a committed operation. An outline gets its view now, because the next entry may be a
    /// compaction.
    fn applied(&mut self, OpResult { revision, body }: OpResult) -> Result<Applied, Failure> {
        let (body, deferred) = match body {
            Body::Encoded(body) => (body, None),
            Body::Outlined(outline) => (Bytes::new(), Some(Box::new(Deferred { outline, view: self.store.view()? }))),
        };
        Ok(Applied { revision, body, deferred, lease_effect: None })
    }
}
