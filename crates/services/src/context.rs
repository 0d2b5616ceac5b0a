//! Holds what the services of one frontend thread share: the latest published state, the waiting RPCs, and the current
//! batch's output for the node and the frontend.
//!
//! Every handoff between threads carries a batch. A batch loads the published state once and sends the node one event
//! each for its writes, its linearizable reads and its lease renewals. A waiting RPC is one map entry, found by its
//! ticket, whose slot is the RPC's ID.

pub(crate) mod internal;
mod listings;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cetera_mvcc::RESPONSE_BYTES_MAX;
use cetera_node::conditions::Conditions;
use cetera_node::event::{Event, LeaseCheck, Proposal, Renewal, Reply, Ticket};
use cetera_node::published::Published;
use cetera_proto::services::ServiceId;

use self::internal::InternalCalls;
use self::listings::Listings;
use crate::access::NodeAccess;
use crate::budget::Budget;
use crate::calls::wait::Wait;
use crate::calls::{IdMap, State};
use crate::counts::Counts;
use crate::header::Headers;
use crate::log::{Level, LogLine};
use crate::logins::Logins;
use crate::membership::ClusterView;
use crate::settings::{ResponseSizes, Settings};
use crate::status::{Code, malformed, malformed_of_stream, ok, other, too_long};
use crate::transport::{CallId, JobOutput, Outbound, Status};
use crate::usage::Meter;

/// Size of the buffers into which responses and proposals are encoded.
const ARENA_BYTES: usize = 64 << 10;

/// The state shared by the services of one frontend thread.
pub(crate) struct Context<N> {
    pub(crate) frontend: u16,
    pub(crate) node: N,
    pub(crate) settings: Arc<Settings>,
    pub(crate) logins: Arc<Logins>,
    pub(crate) memory: Arc<Budget>,
    pub(crate) sizes: ResponseSizes,
    /// The state that this batch is served from.
    pub(crate) published: Arc<Published>,
    /// The member's conditions at the start of this batch.
    pub(crate) conditions: Conditions,
    /// Whether a peer has reported that this member was removed.
    pub(crate) is_removed: bool,
    pub(crate) headers: Headers,
    pub(crate) calls: IdMap<State>,
    pub(crate) internal: InternalCalls,
    listings: Listings,
    /// This batch's output for the frontend.
    pub(crate) out: Vec<Outbound>,
    /// This batch's output for the node.
    pub(crate) outbox: Outbox,
    pub(crate) counts: Counts,
    pub(crate) meter: Meter,
    /// The revision at the last linearizable read of a single key.
    pub(crate) read_revision: i64,
    /// The time at which this batch started to read its first range.
    pub(crate) range_started_at: Option<Duration>,
    /// Responses are encoded here and split off.
    pub(crate) arena: BytesMut,
    /// Proposals are encoded here and split off. They have their own buffer because they outlive responses.
    pub(crate) proposals_arena: BytesMut,
}

/// The requests that a batch has collected for the node.
#[derive(Default)]
pub(crate) struct Outbox {
    pub(crate) proposals: Vec<Proposal>,
    /// The writes whose clients have canceled them.
    withdrawn: Vec<Ticket>,
    pub(crate) reads: Vec<Ticket>,
    pub(crate) renewals: Vec<Renewal>,
    pub(crate) settling: Vec<Ticket>,
    pub(crate) lease_checks: Vec<LeaseCheck>,
}

impl<N: NodeAccess> Context<N> {
    pub(crate) fn new(frontend: u16, node: N, settings: Arc<Settings>) -> Self {
        let published = node.published();
        Context {
            frontend,
            headers: Headers::new(published.cluster_id, published.member_id),
            conditions: Conditions::of(&published, node.now_ms()),
            published,
            is_removed: false,
            logins: node.logins(),
            memory: node.memory(),
            sizes: node.response_sizes(),
            meter: Meter::new(node.usage(), node.now_ms(), node.unix_ms()),
            node,
            settings,
            calls: IdMap::default(),
            internal: InternalCalls::default(),
            listings: Listings::default(),
            out: Vec::new(),
            outbox: Outbox::default(),
            counts: Counts::default(),
            read_revision: 0,
            range_started_at: None,
            arena: BytesMut::with_capacity(ARENA_BYTES),
            proposals_arena: BytesMut::with_capacity(ARENA_BYTES),
        }
    }

    pub(crate) fn refresh(&mut self) {
        self.published = self.node.published();
        self.conditions = Conditions::of(&self.published, self.node.now_ms());
        self.is_removed = self.node.is_removed();
        self.headers.set_term(self.published.term);
    }

    /// Reports the batch's metrics and sends the outbox to the node, grouped into events by kind.
    pub(crate) fn flush(&mut self) {
        self.counts.proposed = self.outbox.proposals.len() as u64;
        if let Some(from) = self.range_started_at.take() {
            self.counts.inline_range_time = self.node.elapsed().saturating_sub(from);
        }
        if self.counts != Counts::default() {
            self.node.count(&std::mem::take(&mut self.counts));
        }
        if !self.outbox.withdrawn.is_empty() {
            // The node may propose a write before it takes the next event.
            self.outbox.proposals.retain(|proposal| self.calls.contains_key(&CallId(proposal.ticket.slot)));
            self.node.send(Event::Withdraw(std::mem::take(&mut self.outbox.withdrawn)));
        }
        if !self.outbox.proposals.is_empty() {
            let proposals = std::mem::take(&mut self.outbox.proposals);
            let clients: Vec<_> = proposals.iter().map(|it| self.meter.client_number(CallId(it.ticket.slot))).collect();
            self.node.send(match clients.iter().any(|client| *client != 0) {
                true => Event::ProposeFor(proposals, clients),
                false => Event::Propose(proposals),
            });
        }
        if !self.outbox.reads.is_empty() {
            self.node.send(Event::Read(std::mem::take(&mut self.outbox.reads)));
        }
        self.run_listings();
        for ticket in self.outbox.settling.drain(..) {
            self.node.send(Event::Settle(ticket));
        }
        if !self.outbox.lease_checks.is_empty() {
            self.node.send(Event::CheckLeases(std::mem::take(&mut self.outbox.lease_checks)));
        }
        if !self.outbox.renewals.is_empty() {
            self.node.send(Event::Renew(std::mem::take(&mut self.outbox.renewals)));
        }
    }

    /// Calls `f` with this member's view of the cluster.
    pub(crate) fn with_cluster_view<T>(&self, f: impl FnOnce(&ClusterView<'_>) -> T) -> T {
        f(&ClusterView {
            local_id: self.published.member_id,
            members: &self.published.members,
            connected_since_ms: &|member| self.node.connected_since_ms(member),
            now_ms: self.node.now_ms(),
            strict: self.settings.strict_reconfig_check,
        })
    }
}

impl<N: NodeAccess> Context<N> {
    pub(crate) fn ticket(&self, call: CallId) -> Ticket {
        Ticket { frontend: self.frontend, slot: call.0 }
    }

    pub(crate) fn wait(&mut self, call: CallId, wait: impl Into<Wait>) {
        self.calls.insert(call, State::Waiting(wait.into()));
    }

    /// Suspends an RPC until it is confirmed that reads see every previously acknowledged write (KV-8).
    pub(crate) fn confirm(&mut self, call: CallId, wait: impl Into<Wait>) {
        self.outbox.reads.push(self.ticket(call));
        self.wait(call, wait);
    }

    /// Drops the write of a canceled RPC, unless it has been proposed.
    pub(crate) fn withdraw(&mut self, call: CallId) {
        self.outbox.withdrawn.push(self.ticket(call));
    }

    pub(crate) fn stream(&mut self, call: CallId, service: ServiceId) {
        self.calls.insert(call, State::Stream(service));
    }

    pub(crate) fn is_open(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    /// Stops tracking an RPC. Returns false if the client has already canceled it.
    pub(crate) fn forget(&mut self, call: CallId) -> bool {
        self.calls.remove(&call).is_some()
    }
}

impl<N: NodeAccess> Context<N> {
    pub(crate) fn finish(&mut self, call: CallId, status: impl Into<Status>) {
        self.out.push(Outbound::Finish { call, status: status.into() });
    }

    /// Drops the state of an RPC and ends it with `status`.
    pub(crate) fn end(&mut self, call: CallId, status: impl Into<Status>) {
        self.forget(call);
        self.finish(call, status);
    }

    /// Sends one response message and ends the RPC.
    pub(crate) fn respond(&mut self, call: CallId, slices: Vec<Bytes>) {
        respond(call, slices, &mut self.out);
    }

    /// Responds with a message whose header carries the store's revision (G-14).
    pub(crate) fn respond_message(&mut self, call: CallId, body: &impl prost::Message) {
        self.respond_at(self.published.view.revision(), call, body);
    }

    /// Responds with a message whose header carries `revision`. A revision of 0 is omitted (C-8).
    pub(crate) fn respond_at(&mut self, revision: i64, call: CallId, body: &impl prost::Message) {
        self.headers.put(revision, &mut self.arena);
        self.arena.reserve(body.encoded_len());
        body.encode(&mut self.arena).expect("capacity was reserved");
        let response = self.arena.split().freeze();
        self.respond(call, vec![response]);
    }

    /// Responds to an RPC that a service owns and ends it, unless the client has canceled it.
    pub(crate) fn respond_result(&mut self, call: CallId, result: Result<impl prost::Message, Status>) {
        if self.forget(call) {
            match result {
                Ok(message) => self.respond(call, vec![message.encode_to_vec().into()]),
                Err(status) => self.finish(call, status),
            }
        }
    }

    /// Adds a header to a response that was built elsewhere, and sends it.
    pub(crate) fn respond_job_output(&mut self, call: CallId, (revision, body): JobOutput) {
        let header = self.headers.shared(revision);
        self.respond(call, std::iter::once(header).chain(body).collect());
    }

    /// Converts a reply other than the expected one to a status. Anything but a rejection is logged as an internal
    /// error.
    pub(crate) fn reply_to_status(&self, reply: Reply) -> Status {
        match reply {
            Reply::Rejected(rejection) => rejection.into(),
            reply => {
                let line = LogLine::new(Level::Error, "unexpected reply type from the node");
                self.node.log(&line.with("reply", format!("{reply:?}")));
                other(Code::Internal, "unexpected reply type from the node")
            }
        }
    }
}

/// Responds to a unary RPC. A response that exceeds the gRPC size limit becomes an error, as with etcd's
/// `MaxSendMsgSize`.
pub(crate) fn respond(call: CallId, slices: Vec<Bytes>, out: &mut Vec<Outbound>) {
    let len = slices.iter().map(Bytes::len).sum::<usize>();
    if len > RESPONSE_BYTES_MAX {
        out.push(Outbound::Finish { call, status: too_long(len) });
        return;
    }
    out.push(Outbound::Message { call, slices });
    out.push(Outbound::Finish { call, status: ok() });
}

pub(crate) fn decode<M: prost::Message + Default>(body: Bytes) -> Result<M, Status> {
    M::decode(body).map_err(|error| malformed(&error))
}

/// Decodes a request of an RPC that streams in either direction.
pub(crate) fn decode_of_stream<M: prost::Message + Default>(body: Bytes) -> Result<M, Status> {
    M::decode(body).map_err(|error| malformed_of_stream(&error))
}
