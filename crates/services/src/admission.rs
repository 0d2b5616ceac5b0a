//! Admits or rejects an RPC before its request is decoded, and ends streams that require a leader when the member is
//! stale. The leader serves lease renewals and queries, so those do not depend on how far this member's log lags.
//!
//! Every RPC passes through admission, whichever frontend it comes from, including in-process RPCs made on behalf of a
//! client. Only the RPCs that the process makes for itself skip the checks.

mod clients;

use cetera_bugs::{Bug, is_injected};
use cetera_node::conditions::Condition;
use cetera_proto::services::{Kind, Method, MethodId, ServiceId};

use self::clients::Clients;
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::context::Context;
use crate::lease::Lease;
use crate::status::Error;
use crate::transport::{CallId, CallMetadata};

/// Election timeouts without a leader after which streams that require one are ended (G-6).
const LEADERLESS_POLLS_MAX: u32 = 3;

#[derive(Debug, Default)]
pub(crate) struct Admission {
    clients: Clients,
    /// Streams that asked to be ended when there is no leader (G-6).
    need_leader: Vec<(CallId, MethodId)>,
    /// Consecutive polls without a leader, and those in which this member was at least stale.
    leaderless_polls: u32,
    stale_polls: u32,
    next_leader_poll_ms: u64,
}

impl Admission {
    /// Admits an RPC and returns its caller. An error ends the RPC.
    pub(crate) fn admit<N: NodeAccess>(
        &mut self,
        cx: &Context<N>,
        call: CallId,
        method: &Method,
        metadata: CallMetadata,
    ) -> Result<Caller, Error> {
        if !metadata.is_internal {
            self.check(cx, method, &metadata)?;
        }
        if method.kind != Kind::Unary && requires_leader(&metadata) {
            self.need_leader.push((call, method.id));
        }
        let connection = metadata.peer.as_ref().filter(|_| method.id == MethodId::Watch).cloned();
        let mut caller = Caller::new(metadata);
        caller.connection = connection;
        Ok(caller)
    }

    /// Checks the member's state, the client's API version (G-7) and the leader requirement (G-6).
    fn check<N: NodeAccess>(&mut self, cx: &Context<N>, method: &Method, metadata: &CallMetadata) -> Result<(), Error> {
        check_member(cx, method)?;
        let counted = self.clients.count(metadata.client_api_version.as_ref(), method.kind == Kind::Unary, &cx.node);
        counted.map_err(|_| Error::InvalidClientApiVersion)?;
        if requires_leader(metadata) && lacks_leader(cx, method.id) {
            return Err(Error::NoLeader);
        }
        Ok(())
    }

    /// Returns the streams that must be ended because they require a leader, and for three election timeouts there has
    /// been none or this member has been stale (G-6). A stale member keeps renewing leases while the leader responds.
    pub(crate) fn leaderless<N: NodeAccess>(&mut self, cx: &Context<N>, lease: &Lease, now_ms: u64) -> Vec<CallId> {
        if now_ms < self.next_leader_poll_ms {
            return Vec::new();
        }
        self.next_leader_poll_ms = now_ms + cx.settings.election_ms;
        self.need_leader.retain(|(call, _)| cx.is_open(*call));
        let is_leaderless = cx.published.leader == 0;
        let is_stale = !cx.conditions.is_current();
        self.leaderless_polls = if is_leaderless { self.leaderless_polls + 1 } else { 0 };
        self.stale_polls = if is_stale { self.stale_polls + 1 } else { 0 };
        if self.stale_polls < LEADERLESS_POLLS_MAX {
            return Vec::new();
        }
        let patience_ms = u64::from(LEADERLESS_POLLS_MAX) * cx.settings.election_ms;
        let must_end = |(call, method): &mut (CallId, MethodId)| {
            !is_served_by_leader(*method)
                || self.leaderless_polls >= LEADERLESS_POLLS_MAX
                || lease.waiting_since_ms(*call).is_some_and(|since_ms| now_ms >= since_ms + patience_ms)
        };
        self.need_leader.extract_if(.., must_end).map(|(call, _)| call).collect()
    }
}

fn is_served_by_leader(method: MethodId) -> bool {
    matches!(method, MethodId::LeaseKeepAlive | MethodId::LeaseTimeToLive | MethodId::LeaseLeases)
        && !is_injected(Bug::LaggingMemberRejectsRenewals)
}

/// Returns whether this member is stale, and has had time to catch up with its leader. A client that has just seen the
/// new leader in a status, or had a write acknowledged, must not be told that there is none.
fn lacks_leader<N: NodeAccess>(cx: &Context<N>, method: MethodId) -> bool {
    let (published, now_ms) = (&cx.published, cx.node.now_ms());
    let is_new_leader = published.leader != 0 && now_ms < published.leader_since_ms + cx.settings.election_ms;
    let matters = |it: Condition| it.row().is_stale && !(it == Condition::Stale && is_served_by_leader(method));
    cx.conditions.iter().any(matters) && !is_new_leader
}

/// Checks that this member can serve the method in its current state (G-9, G-10).
pub(crate) fn check_member<N: NodeAccess>(cx: &Context<N>, method: &Method) -> Result<(), Error> {
    if method.id == MethodId::MigrationStatus && !cx.is_removed {
        return Ok(());
    }
    // An isolated member may never learn a cluster version, and its status says why.
    let explains = cx.published.history.isolated && method.id == MethodId::Status;
    if cx.published.cluster_version.is_empty() && !explains {
        return Err(Error::NotCapable);
    }
    // A removed member keeps running only for the sake of its peers. Writes that clients sent to a group of removed
    // members would be lost.
    if cx.is_removed {
        return Err(Error::Stopped);
    }
    // A learner serves only serializable ranges. That is checked once the request has arrived.
    let learners_too = matches!(method.id, MethodId::Range | MethodId::Status | MethodId::Snapshot);
    // Saving the last copy of the data may need a login.
    let may_rescue = method.id == MethodId::Authenticate && cx.published.directory_loss.is_some();
    if cx.conditions.contains(Condition::Learner) && !learners_too && !may_rescue {
        return Err(Error::NotSupportedForLearner);
    }
    let of_state = matches!(
        method.service_id,
        ServiceId::Kv | ServiceId::Watch | ServiceId::Lock | ServiceId::Election | ServiceId::Browse
    );
    // The data of another history is intact, and an operator may need a snapshot of it.
    let exports_damage = cx.published.fenced && method.id == MethodId::Snapshot;
    if cx.conditions.any(|row| row.withholds_keys) && (of_state || exports_damage) {
        return Err(Error::Unhealthy);
    }
    Ok(())
}

fn requires_leader(metadata: &CallMetadata) -> bool {
    metadata.has_leader.as_deref() == Some(b"true")
}
