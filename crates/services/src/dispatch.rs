//! Routes frontend events and node replies to the service that owns the RPC.

use std::sync::Arc;

use bytes::Bytes;
use cetera_node::event::{Rejection, Reply, Ticket};
use cetera_proto::services::{Kind, Method, MethodId, ServiceId};
use cetera_state::ApplyError;
use cetera_state::auth::AuthError;

use crate::access::NodeAccess;
use crate::admission::{Admission, check_member};
use crate::auth::{self, Auth};
use crate::browse::Browse;
use crate::calls::wait::{Wait, cluster};
use crate::calls::{Call, Held, State};
use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::internal::{FIRST_INTERNAL_CALL, Step};
use crate::election::Election;
use crate::health::Health;
use crate::kv::{self, Kv};
use crate::lease::{self, Lease};
use crate::lock::Lock;
use crate::maintenance::Maintenance;
use crate::migration::Migration;
use crate::permissions::required_permission;
use crate::service::{CallResult, Service};
use crate::settings::Settings;
use crate::status::{Code, Error, other};
use crate::traffic::{self, Traffic};
use crate::transport::{CallId, CallMetadata, Inbound, JobOutput, Mail, Outbound, Services, Status};
use crate::watch::{LOAD_CALL, WatchService};

/// Limits on the input that an RPC may buffer while this member has not applied its token: the number of messages, and
/// their total size excluding the last one.
const HELD_MESSAGES_MAX: usize = 64;
const HELD_BYTES_MAX: usize = 64 << 10;

/// The most entries between two turns at which a thread may keep its view for a slow tick.
const QUIET_ENTRIES_MAX: u64 = 100;

pub struct RpcServices<N> {
    cx: Context<N>,
    admission: Admission,
    /// The most recently opened RPC. It stays out of the map because its request is usually the next event.
    opened: Option<Call>,
    kv: Kv,
    lease: Lease,
    pub(crate) watch: WatchService,
    /// Whether the member was applying many writes at the last tick. They copy what an old view still uses.
    is_member_busy: bool,
    cluster: Cluster,
    maintenance: Maintenance,
    auth: Auth,
    lock: Lock,
    election: Election,
    health: Health,
    browse: Browse,
    migration: Migration,
    traffic: Traffic,
    /// The length of the frontend's output before this batch.
    out_before: usize,
}

impl Held {
    fn is_full(&self) -> bool {
        let bytes = self.messages.iter().map(Bytes::len).sum::<usize>();
        self.messages.len() >= HELD_MESSAGES_MAX || bytes > HELD_BYTES_MAX
    }
}

/// Evaluates an expression with the service that has this ID.
macro_rules! with {
    ($all:ident, $id:expr, $service:ident => $do:expr) => {
        match $id {
            ServiceId::Kv => with!(@ &mut $all.kv, $service => $do),
            ServiceId::Lease => with!(@ &mut $all.lease, $service => $do),
            ServiceId::Watch => with!(@ &mut $all.watch, $service => $do),
            ServiceId::Cluster => with!(@ &mut $all.cluster, $service => $do),
            ServiceId::Maintenance => with!(@ &mut $all.maintenance, $service => $do),
            ServiceId::Auth => with!(@ &mut $all.auth, $service => $do),
            ServiceId::Health => with!(@ &mut $all.health, $service => $do),
            ServiceId::Lock => with!(@ &mut $all.lock, $service => $do),
            ServiceId::Election => with!(@ &mut $all.election, $service => $do),
            ServiceId::Browse => with!(@ &mut $all.browse, $service => $do),
            ServiceId::Migration => with!(@ &mut $all.migration, $service => $do),
            ServiceId::Traffic => with!(@ &mut $all.traffic, $service => $do),
        }
    };
    (@ $place:expr, $service:ident => $do:expr) => {{
        let $service = $place;
        $do
    }};
}

impl<N: NodeAccess> RpcServices<N> {
    pub fn new(frontend: u16, node: N, settings: Arc<Settings>, watch: WatchService) -> Self {
        RpcServices {
            cx: Context::new(frontend, node, settings),
            admission: Admission::default(),
            opened: None,
            kv: Kv::default(),
            lease: Lease::default(),
            watch,
            is_member_busy: false,
            cluster: Cluster::default(),
            maintenance: Maintenance::default(),
            auth: Auth,
            lock: Lock::default(),
            election: Election::default(),
            health: Health::default(),
            browse: Browse::default(),
            migration: Migration,
            traffic: Traffic,
            out_before: 0,
        }
    }

    fn open(&mut self, call: CallId, method: &'static Method, metadata: CallMetadata) {
        self.keep_opened();
        let Context { meter, logins, node, published, .. } = &mut self.cx;
        let user_of = |token: &[u8]| logins.name_of(Some(token), None, node.now_ms(), || node.unix_ms());
        meter.open((call, method), &metadata, published.auth.is_enabled().then_some(user_of));
        let caller = match self.admission.admit(&self.cx, call, method, metadata) {
            Ok(caller) => caller,
            Err(error) if self.cx.is_removed => {
                return self.cx.out.push(Outbound::Refused { call, status: error.into() });
            }
            Err(error) => return self.cx.finish(call, error),
        };
        let call = Call { id: call, method, caller };
        if self.cx.is_behind_token(&call.caller, method) {
            // A confirmed read sees everything acknowledged earlier by any member, including the token if it exists.
            self.cx.outbox.reads.push(self.cx.ticket(call.id));
            let held = Held { call, messages: Vec::new(), is_half_closed: false };
            self.cx.calls.insert(held.call.id, State::Held(Box::new(held)));
            return;
        }
        self.begin_call(call);
    }

    fn begin_call(&mut self, call: Call) {
        let method = call.method;
        self.cx.attribute(call.id, &call.caller);
        if method.kind == Kind::Bidi {
            with!(self, method.service_id, service => service.open(&mut self.cx, call));
        } else {
            self.opened = Some(call);
        }
    }

    /// Moves the most recently opened RPC into the map when another event arrives before its request.
    fn keep_opened(&mut self) {
        if let Some(call) = self.opened.take() {
            self.cx.calls.insert(call.id, State::Opened(call));
        }
    }

    /// Starts a held RPC and replays its input. This member now knows every token that existed when the RPC arrived.
    fn release(&mut self, Held { call, messages, is_half_closed }: Held) {
        let id = call.id;
        self.keep_opened();
        self.begin_call(call);
        for body in messages {
            self.message(id, body);
        }
        if is_half_closed {
            self.half_close(id);
        }
        self.keep_opened();
    }

    fn message(&mut self, call: CallId, body: Bytes) {
        if let Some(opened) = self.opened.take_if(|opened| opened.id == call) {
            return self.request(opened, body);
        }
        match self.cx.calls.get_mut(&call) {
            Some(State::Stream(service)) => {
                with!(self, *service, service => service.message(&mut self.cx, call, body));
            }
            Some(State::Opened(_)) => {
                if let Some(State::Opened(opened)) = self.cx.calls.remove(&call) {
                    self.request(opened, body);
                }
            }
            Some(State::Held(held)) if held.is_full() => {
                self.cx.forget(call);
                self.cx.finish(call, Error::RequestTooManyRequests);
            }
            Some(State::Held(held)) => held.messages.push(body),
            // Ignore a second request on an RPC that takes only one, and messages for an RPC that has ended.
            Some(State::Waiting(_) | State::Proposing(..)) | None => {}
        }
    }

    fn request(&mut self, call: Call, body: Bytes) {
        let id = call.id;
        let progress = match self.authorize(&call) {
            Ok(()) if self.cx.defer_throttle(&call, &body) => Ok(()),
            Ok(()) => self.serve(call, body),
            Err(error) => Err(error.into()),
        };
        if let Err(status) = progress {
            self.cx.finish(id, status);
        }
    }

    fn serve(&mut self, call: Call, body: Bytes) -> CallResult {
        self.cx.throttle_encoded(&call, &body)?;
        with!(self, call.method.service_id, service => service.request(&mut self.cx, call, body))
    }

    fn authorize(&self, call: &Call) -> Result<(), Error> {
        required_permission(call.method).map_or(Ok(()), |need| self.cx.check(&call.caller, need))
    }

    /// Ends an RPC whose request cannot be decoded for lack of memory. An error that a retry would not cure comes
    /// first.
    fn refuse(&mut self, id: CallId, body: &Bytes, bytes: usize) {
        self.keep_opened();
        let call = match self.cx.calls.get(&id) {
            Some(State::Opened(call)) => Some(call.clone()),
            Some(State::Held(_) | State::Stream(_)) => None,
            Some(State::Waiting(_) | State::Proposing(..)) | None => return,
        };
        self.cancel(id);
        let result = call.and_then(|call| match self.authorize(&call) {
            Ok(()) => (call.method.id == MethodId::Txn).then(|| kv::screen(&mut self.cx, &call, body))?,
            Err(error) => Some(Err(error.into())),
        });
        if let Err(status) = result.unwrap_or_else(|| Err(self.cx.memory.refusal(bytes))) {
            self.cx.finish(id, status);
        }
    }

    fn half_close(&mut self, call: CallId) {
        self.keep_opened();
        match self.cx.calls.get_mut(&call) {
            Some(State::Opened(Call { method, .. })) => {
                // grpc-go's server also fails when the stream ends where it expects a request.
                let status = other(Code::Internal, format!("no request message for {method}"));
                self.cx.forget(call);
                self.cx.finish(call, status);
            }
            Some(State::Stream(service)) => {
                with!(self, *service, service => service.half_close(&mut self.cx, call));
            }
            Some(State::Held(held)) => held.is_half_closed = true,
            Some(State::Waiting(_) | State::Proposing(..)) | None => {}
        }
    }

    fn cancel(&mut self, call: CallId) {
        self.keep_opened();
        match self.cx.calls.remove(&call) {
            Some(State::Stream(service)) => with!(self, service, service => service.cancel(&mut self.cx, call)),
            Some(State::Proposing(..)) => {
                self.cx.counts.settled += 1;
                self.cx.counts.failed += 1;
                self.cx.withdraw(call);
            }
            Some(State::Waiting(Wait::Cluster(cluster::Wait::Change(_)))) => self.cx.withdraw(call),
            Some(State::Opened(_) | State::Held(_) | State::Waiting(_)) => {}
            // The cancellation raced with the response. A lock must not stay with a client that has gone.
            None if call.0 < FIRST_INTERNAL_CALL => {
                self.lock.cancel(&mut self.cx, call);
                self.election.cancel(&mut self.cx, call);
            }
            None => {}
        }
    }

    fn drained(&mut self, call: CallId) {
        if let Some(State::Stream(service)) = self.cx.calls.get(&call) {
            with!(self, *service, service => service.drained(&mut self.cx, call));
        }
    }
}

impl<N: NodeAccess> RpcServices<N> {
    fn on_reply(&mut self, ticket: Ticket, reply: Reply) {
        if (lease::RENEWAL_SLOTS..FIRST_INTERNAL_CALL).contains(&ticket.slot) {
            return self.lease.renewed(&mut self.cx, ticket.slot, reply);
        }
        let call = CallId(ticket.slot);
        let (wait, is_write, retry) = match self.cx.calls.remove(&call) {
            Some(State::Waiting(wait)) => (wait, false, None),
            Some(State::Proposing(wait, retry)) => (wait, true, retry),
            Some(State::Held(held)) => {
                return match reply {
                    Reply::Read => {
                        if let Ok(user) = self.cx.identify(&held.call.caller) {
                            self.cx.meter.set_user(call, user.name);
                        }
                        self.release(*held)
                    }
                    // Clients retry a write elsewhere only after this error.
                    Reply::Rejected(Rejection::NoLeader) if self.cx.published.log_failed => {
                        self.cx.finish(call, Error::Unhealthy)
                    }
                    reply => self.cx.finish(call, self.cx.reply_to_status(reply)),
                };
            }
            // The RPC was canceled in the meantime.
            _ => return,
        };
        let cx = &mut self.cx;
        if is_write {
            cx.counts.settled += 1;
            cx.counts.failed += u64::from(matches!(reply, Reply::Rejected(_)));
        } else if let (Wait::Kv(_), Reply::Rejected(rejection)) = (&wait, &reply) {
            cx.counts.unconfirmed += 1;
            cx.counts.unconfirmed_late += u64::from(*rejection == Rejection::Timeout);
        }
        if let (Some(retry), Reply::Applied(Err(ApplyError::Auth(error)))) = (retry, &reply)
            && matches!(error, AuthError::AuthOldRevision | AuthError::UserEmpty)
        {
            if let Err(status) = cx.retry_proposal(call, wait, *retry, *error) {
                cx.finish(call, status);
            }
            return;
        }
        let progress = match (wait, reply) {
            (Wait::OverQuota, _) => Err(Error::NoSpace.into()),
            (_, Reply::Rejected(Rejection::Timeout)) if is_write => Err(cx.timed_out().into()),
            (_, Reply::Applied(Err(ApplyError::OverLimit { limit, is_keys }))) => {
                Err(cx.meter.usage.reject_applied(&cx.published, limit, is_keys))
            }
            (Wait::Applied(client), Reply::Applied(result)) => self.kv.respond_applied(cx, (call, client), result),
            (Wait::Kv(wait), reply) => self.kv.resume(cx, call, wait, reply),
            (Wait::Lease(wait), reply) => lease::resume(cx, call, wait, reply),
            (Wait::Cluster(wait), reply) => self.cluster.resume(cx, call, wait, reply),
            (Wait::Maintenance(wait), reply) => self.maintenance.resume(cx, call, wait, reply),
            (Wait::Auth(wait), reply) => auth::resume(cx, call, wait, reply),
            (Wait::Traffic(wait), reply) => traffic::resume(cx, call, wait, reply),
            (Wait::Throttle(wait), reply) => match cx.resume_throttle(wait, reply) {
                Ok(Some((call, body))) => self.serve(call, body),
                waiting => waiting.map(drop),
            },
            (Wait::Applied(_) | Wait::Background { .. }, reply) => Err(cx.reply_to_status(reply)),
        };
        if let Err(status) = progress {
            self.cx.finish(call, status);
        }
    }

    fn on_job_result(&mut self, call: CallId, result: Result<JobOutput, Status>) {
        if call == LOAD_CALL {
            return self.watch.on_load_result(result.is_ok());
        }
        if let Some(State::Stream(service)) = self.cx.calls.get(&call) {
            with!(self, *service, service => service.on_job_result(&mut self.cx, call, result));
            return;
        }
        match (self.cx.calls.remove(&call), result) {
            (Some(State::Waiting(Wait::Auth(wait))), result) => {
                if let Err(status) = auth::resume_after_job(&mut self.cx, wait, result) {
                    self.cx.finish(call, status);
                }
            }
            (Some(State::Waiting(Wait::Traffic(wait))), result) => {
                if let Err(status) = traffic::resume_after_job(&mut self.cx, call, wait, result) {
                    self.cx.finish(call, status);
                }
            }
            (Some(_), Ok(output)) => self.cx.respond_job_output(call, output),
            (Some(_), Err(status)) => self.cx.finish(call, status),
            // The client has canceled the RPC.
            (None, _) => {}
        }
    }
}

impl<N: NodeAccess> RpcServices<N> {
    /// Runs queued internal RPCs and delivers their output until no work is left. Returns whether there was any.
    fn run_internal_calls(&mut self) -> bool {
        let mut carried = false;
        loop {
            let steps = self.cx.internal.take_steps();
            if steps.is_empty() && self.cx.internal.is_idle() {
                return carried;
            }
            let mut rests = steps.is_empty();
            for step in steps {
                match step {
                    Step::Begin(call, messages) => self.begin_internal(call, messages),
                    Step::Full(call) => self.full(call),
                    Step::Drained(call) => self.drained(call),
                    Step::Cancel(call) => self.cancel(call),
                }
            }
            for (owner, call, output) in self.cx.take_internal_outputs() {
                rests = false;
                with!(self, owner, service => service.on_internal_output(&mut self.cx, call, output));
            }
            if rests {
                return carried;
            }
            carried = true;
        }
    }

    fn begin_internal(&mut self, call: Call, messages: Vec<Bytes>) {
        let allowed = if call.caller.is_internal { Ok(()) } else { check_member(&self.cx, call.method) };
        match allowed {
            Ok(()) => self.release(Held { call, messages, is_half_closed: false }),
            Err(error) => self.cx.finish(call.id, error),
        }
    }
}

impl<N: NodeAccess> RpcServices<N> {
    fn begin(&mut self, out: &mut Vec<Outbound>) {
        self.out_before = out.len();
        std::mem::swap(&mut self.cx.out, out);
        self.cx.refresh();
        self.kv.begin();
        self.watch.begin(&mut self.cx);
    }

    fn end(&mut self, out: &mut Vec<Outbound>) {
        self.watch.flush(&mut self.cx);
        while self.run_internal_calls() {
            // Internal RPCs may have created or canceled watchers.
            self.watch.flush(&mut self.cx);
        }
        self.kv.schedule(&mut self.cx);
        self.cx.flush();
        std::mem::swap(&mut self.cx.out, out);
        self.cx.meter.sent(out.get(self.out_before..).unwrap_or_default(), || self.cx.node.now_ms());
    }
}

impl<N: NodeAccess> Services for RpcServices<N> {
    fn handle(&mut self, batch: &mut Vec<Inbound>, out: &mut Vec<Outbound>) {
        self.begin(out);
        for inbound in batch.drain(..) {
            match inbound {
                Inbound::Open { call, method, metadata } => self.open(call, method, metadata),
                Inbound::Message { call, body } => self.message(call, body),
                Inbound::HalfClose { call } => self.half_close(call),
                Inbound::Cancel { call } => {
                    self.cancel(call);
                    self.cx.meter.cancel(call);
                }
                Inbound::Drained { call } => self.drained(call),
                Inbound::Unaffordable { call, body, bytes } => self.refuse(call, &body, bytes),
            }
        }
        self.keep_opened();
        self.run_internal_calls();
        // Give the node its work before reading watch history.
        self.cx.flush();
        // New watchers that start at a past revision get their first events in this turn.
        self.watch.turn();
        self.end(out);
    }

    fn deliver(&mut self, mail: &mut Vec<Mail>, out: &mut Vec<Outbound>) {
        self.begin(out);
        for mail in mail.drain(..) {
            match mail {
                Mail::Reply(ticket, reply) => self.on_reply(ticket, reply),
                Mail::Work(ticket, result) => self.on_job_result(CallId(ticket.slot), result),
                Mail::Events(batch) => self.watch.deliver(&batch),
            }
        }
        self.end(out);
    }

    fn tick(&mut self, now_ms: u64, out: &mut Vec<Outbound>) {
        let applied_before = self.cx.published.applied_index;
        self.begin(out);
        self.is_member_busy = self.cx.published.applied_index > applied_before + QUIET_ENTRIES_MAX;
        for call in self.admission.leaderless(&self.cx, &self.lease, now_ms) {
            self.cancel(call);
            self.cx.finish(call, Error::NoLeader);
        }
        self.kv.tick(&mut self.cx);
        self.cluster.tick(&mut self.cx);
        self.maintenance.tick(&mut self.cx);
        self.lock.tick(&mut self.cx);
        self.election.tick(&mut self.cx);
        self.health.tick(&mut self.cx);
        self.watch.tick(&mut self.cx, now_ms);
        self.cx.meter.tick(&self.cx.published, now_ms);
        self.end(out);
    }

    fn full(&mut self, call: CallId) {
        if let Some(State::Stream(service)) = self.cx.calls.get(&call) {
            with!(self, *service, service => service.full(&mut self.cx, call));
        }
    }

    fn pending(&self) -> bool {
        self.watch.pending() || self.kv.pending()
    }

    fn next_turn(&self) -> Option<std::time::Duration> {
        let at_ms = self.watch.follow_up_ms()?;
        Some(std::time::Duration::from_millis(at_ms.saturating_sub(self.cx.node.now_ms())))
    }

    fn interest(&self) -> crate::hub::Interest {
        self.watch.interest()
    }

    fn is_quiet(&self) -> bool {
        self.cx.conditions.is_current()
            && !self.is_member_busy
            && self.watch.is_quiet()
            && self.kv.is_quiet()
            && self.health.is_quiet()
            && self.lock.is_quiet()
            && self.election.is_quiet()
    }

    fn turn(&mut self, out: &mut Vec<Outbound>) {
        self.begin(out);
        self.kv.turn(&mut self.cx);
        self.watch.turn();
        self.end(out);
    }
}
