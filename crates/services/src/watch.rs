//! Implements the Watch service of one frontend thread. It passes requests to the thread's watch hub and the hub's
//! responses to the streams.
//!
//! Responses are collected per stream during a turn and sent as one batch at its end, so a stream with a thousand
//! watchers on one key costs one handoff per change.
//!
//! Invariant: a watcher receives every revision that it requested exactly once, complete and in order, or is notified
//! that the revision was compacted. A thread without watch streams is not subscribed to changes, so that writes do not
//! wake it. Before it opens its first stream, it subscribes and then reloads the view, whereas the node publishes a
//! view and then checks for subscribers. Every change is therefore either in that view or delivered to the hub.
//!
//! Invariant: a turn sends changes only to watchers that the turn's users and roles permit (W-7).

mod ending;
mod limited;
mod output;
mod permission;
mod resuming;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::{Cold, View};
use cetera_node::event::EventBatch;
use cetera_node::published::Published;
use cetera_proto::etcdserverpb::watch_create_request::FilterType;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use cetera_proto::services::ServiceId;
use cetera_state::auth::AuthStore;

use self::ending::{OutdatedRevisions, retry};
use self::limited::Held;
use self::output::{Ending, Output};
use self::permission::{Subscriber, rejection};
use self::resuming::Resuming;
use crate::access::{NodeAccess, WorkKind};
use crate::budget::WatcherState;
use crate::calls::{Call, IdMap};
use crate::context::internal::FIRST_INTERNAL_CALL;
use crate::context::{Context, decode_of_stream};
use crate::hub::{Create, Hub, HubOptions, HubStats, Interest, Origin, StreamKey};
use crate::log::{Level, LogLine};
use crate::service::Service;
use crate::status::{Code, Error, other, too_long};
use crate::transport::{CallId, JobOutput, Outbound, Status};
use crate::usage::{Knowledge, Verdict};

/// Stands in for an RPC in the ticket of the hub's background load. No RPC ever has this ID.
pub(crate) const LOAD_CALL: CallId = CallId(u64::MAX);

pub struct WatchService {
    hub: Hub,
    calls: IdMap<(StreamKey, Subscriber)>,
    /// The users and roles that all watchers have been checked against.
    auth: Arc<AuthStore>,
    outdated: OutdatedRevisions,
    resuming: Resuming,
    /// The requests that wait for a survey, and their memory.
    held: IdMap<Held>,
    held_bytes: usize,
    /// The RPCs that end as soon as their large response, and the cancellations behind it, have been sent.
    closing: BTreeSet<CallId>,
    output: Output,
    is_subscribed: bool,
    /// Whether the hub's load was rejected. It is retried after the next tick, so that the thread does not spin.
    is_load_rejected: bool,
    /// The member's repairs and divergences before the streams were opened.
    repairs: u64,
    divergences: u64,
    /// Whether this is the only member of the cluster.
    is_alone: bool,
    /// The statistics last reported to the metrics.
    counted: HubStats,
    /// The memory of the hub's streams and watchers.
    charge: Option<WatcherState>,
}

fn origin(published: &Published) -> Origin {
    Origin { cluster_id: published.cluster_id, member_id: published.member_id, term: published.term }
}

impl<N: NodeAccess> Service<N> for WatchService {
    fn open(&mut self, cx: &mut Context<N>, call: Call) {
        if !self.is_subscribed {
            self.is_subscribed = true;
            // Subscribe first and then reload the state, so that every change is either delivered or in that state.
            cx.node.subscribe_changes(cx.frontend, true);
            cx.refresh();
            self.begin(cx);
            if cx.published.withholds_state() && call.id.0 < FIRST_INTERNAL_CALL {
                // The member was fenced after it admitted the RPC.
                return cx.finish(call.id, Error::Unhealthy);
            }
        }
        cx.stream(call.id, ServiceId::Watch);
        let key = if call.id.0 < FIRST_INTERNAL_CALL { self.hub.open() } else { self.hub.open_internal() };
        self.hub.set_client(key, cx.meter.client(call.id));
        self.output.open(key, call.id, &cx.memory);
        self.calls.insert(call.id, (key, Subscriber::new(call.caller)));
    }

    /// Handles a watch request. A client that half-closes still gets its events, so `half_close` is not overridden.
    fn message(&mut self, cx: &mut Context<N>, call: CallId, body: Bytes) {
        if self.held.contains_key(&call) || !self.try_message(cx, call, body.clone(), Knowledge::Old) {
            self.hold(cx, call, &body);
        }
    }

    fn on_job_result(&mut self, cx: &mut Context<N>, call: CallId, survey: Result<JobOutput, Status>) {
        self.release(cx, call, if survey.is_ok() { Knowledge::Surveyed } else { Knowledge::Local });
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.close(call);
    }

    fn full(&mut self, _: &mut Context<N>, call: CallId) {
        if let Some(stream) = self.stream_of(call) {
            self.hub.full(stream);
        }
    }

    fn drained(&mut self, _: &mut Context<N>, call: CallId) {
        if let Some(stream) = self.stream_of(call) {
            self.hub.drained(stream);
        }
    }
}

impl WatchService {
    /// Creates a service that starts from `published`. While it is subscribed, it must receive every later change.
    pub fn new(options: HubOptions, published: &Published) -> Self {
        let hub = Hub::new(options, published.view.clone(), origin(published));
        let (calls, output, counted) = (IdMap::default(), Output::default(), HubStats::default());
        let auth = Arc::clone(&published.auth);
        WatchService {
            hub,
            calls,
            auth,
            outdated: OutdatedRevisions::default(),
            resuming: Resuming::default(),
            held: IdMap::default(),
            held_bytes: 0,
            closing: BTreeSet::new(),
            output,
            is_subscribed: false,
            is_load_rejected: false,
            repairs: published.repairs,
            divergences: published.divergences,
            is_alone: true,
            counted,
            charge: None,
        }
    }

    /// Handles a request. Returns false, without any effect, if it must wait for a survey of the other members.
    fn try_message<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        body: Bytes,
        knowledge: Knowledge,
    ) -> bool {
        let Some(stream) = self.stream_of(call).filter(|_| !self.closing.contains(&call)) else { return true };
        match decode_of_stream::<WatchRequest>(body).map(|request| request.request_union) {
            Ok(Some(RequestUnion::CreateRequest(request))) => {
                return self.try_create(cx, (call, stream), request, knowledge);
            }
            Ok(Some(RequestUnion::CancelRequest(request))) => {
                self.hub.cancel(stream, request.watch_id, &mut self.output);
            }
            Ok(Some(RequestUnion::ProgressRequest(_))) => {
                self.hub.progress(stream, &mut self.output);
                self.hub.begin_follow_ups(stream, cx.node.now_ms());
            }
            // W-17.
            Ok(None) => cx.node.log(&LogLine::new(Level::Info, "invalid watch request received in gRPC stream")),
            Err(status) => self.finish(cx, call, status),
        }
        true
    }

    fn try_create<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, stream): (CallId, StreamKey),
        request: WatchCreateRequest,
        knowledge: Knowledge,
    ) -> bool {
        let (_, subscriber) = self.calls.get_mut(&call).expect("the stream is open");
        // An empty key means the first key. A negative start revision is canceled by the hub regardless of
        // permissions (W-3, W-4).
        let key: &[u8] = if request.key.is_empty() { &[0] } else { &request.key };
        let (usage, is_resumed) = (Arc::clone(&cx.meter.usage), request.start_revision > 0);
        let permitted = subscriber.check_new(cx, key, &request.range_end);
        let verdict = permitted.map(|()| self.check_limits(cx, &usage, (call, is_resumed), knowledge));
        if !matches!(verdict, Ok(Verdict::Survey)) {
            cx.meter.count_message(call, Some(key), !matches!(verdict, Ok(Verdict::Accept(_))));
        }
        match verdict {
            Ok(Verdict::Survey) => return false,
            Ok(Verdict::Accept(guard)) => {
                self.create(cx, call, stream, create(request));
                if guard.is_some() {
                    cx.meter.count_watches(|count| self.hub.take_census(count));
                }
            }
            Ok(Verdict::Reject(status)) => {
                let reason = format!("rpc error: code = ResourceExhausted desc = {}", status.message);
                self.reject(cx, (call, stream), request, &reason, status);
            }
            Err(_) if request.start_revision < 0 => self.hub.create(stream, create(request), &mut self.output),
            Err(error @ Error::AuthOldRevision) if is_resumed && self.has_outdated_login(cx, call) => {
                self.interrupt(cx, call, retry(error));
            }
            Err(error) => self.reject(cx, (call, stream), request, &rejection(error), error.into()),
        }
        true
    }

    fn reject<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, stream): (CallId, StreamKey),
        request: WatchCreateRequest,
        reason: &str,
        status: Status,
    ) {
        self.hub.reject(stream, request.start_revision, reason, &mut self.output);
        let (key, range_end) = (request.key.clone(), request.range_end.clone());
        // The client gives up on this watcher, so its next request for these keys is a new watch.
        self.recognize(cx, call, &mut create(request));
        cx.out.push(Outbound::Rejected { call, key, range_end, status });
    }

    /// Creates a watcher if there is memory for it. Otherwise ends the stream, because clients treat a rejected watcher
    /// as final but reopen a stream that was unavailable.
    fn create<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, stream: StreamKey, mut create: Create) {
        if call.0 < FIRST_INTERNAL_CALL
            && !cx.memory.admits_watcher(self.hub.watchers_of(stream), create.memory_bytes())
        {
            let status = cx.memory.exhausted();
            return self.interrupt(cx, call, status);
        }
        if !self.recognize(cx, call, &mut create) && self.redirects(call, &create) {
            return self.interrupt(
                cx,
                call,
                other(Code::Unavailable, "etcdserver: watch may have to resume on another member"),
            );
        }
        self.hub.create(stream, create, &mut self.output);
        self.update_charge(cx);
    }

    fn update_charge<N: NodeAccess>(&mut self, cx: &Context<N>) {
        self.charge.get_or_insert_with(|| WatcherState::new(&cx.memory)).resize(self.hub.memory_bytes());
    }

    /// Starts a turn with the latest published state.
    pub(crate) fn begin<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        if std::mem::replace(&mut self.repairs, cx.published.repairs) < cx.published.repairs
            || self.divergences < cx.published.divergences
        {
            self.end_all(cx);
        }
        let published = &cx.published;
        self.is_alone = published.is_alone;
        self.hub.set_backlogged(self.output.is_backlogged());
        self.hub.begin_turn(&published.view, published.applied_index, origin(published));
        if !Arc::ptr_eq(&self.auth, &published.auth) {
            let before = std::mem::replace(&mut self.auth, Arc::clone(&published.auth));
            if before.revision() != self.auth.revision() {
                self.outdated.add(before.revision(), cx.node.now_ms());
            }
            self.revoke(cx, before.is_enabled());
        }
    }

    /// Delivers the changes of one apply batch. The state of this turn must already include them.
    pub(crate) fn deliver(&mut self, batch: &Arc<EventBatch>) {
        self.hub.deliver(batch, &mut self.output);
    }

    /// Handles the result of the job for [`LOAD_CALL`].
    pub(crate) fn on_load_result(&mut self, is_loaded: bool) {
        self.is_load_rejected = !is_loaded;
        if is_loaded {
            self.hub.complete_load();
        }
    }

    /// Runs the hub's periodic work, and ends all streams if this member must not serve its state.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>, now_ms: u64) {
        if cx.published.withholds_state() {
            self.end_all(cx);
        }
        if std::mem::take(&mut self.is_load_rejected) {
            self.hub.end_load();
        }
        self.resuming.tick(now_ms);
        limited::tick(cx, now_ms);
        self.hub.tick(now_ms, &mut self.output);
    }

    /// Returns whether a tick has nothing urgent to do.
    pub(crate) fn is_quiet(&self) -> bool {
        !self.is_load_rejected
    }

    pub(crate) fn interest(&self) -> Interest {
        self.hub.interest()
    }

    /// Returns whether any watcher that is catching up can make progress.
    pub(crate) fn pending(&self) -> bool {
        self.hub.pending()
    }

    /// Returns when a turn is needed to report progress.
    pub(crate) fn follow_up_ms(&self) -> Option<u64> {
        self.hub.follow_up_ms()
    }

    /// Advances the watchers that are catching up by one slice.
    pub(crate) fn turn(&mut self) {
        if self.hub.pending() {
            self.hub.turn(&mut self.output);
        }
    }

    /// Ends a turn and sends all of its output.
    pub(crate) fn flush<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.end_closing(cx);
        self.hub.note_read(cx.read_revision);
        if self.follow_up_ms().is_some() {
            self.hub.follow_up(cx.node.now_ms(), &mut self.output);
        }
        self.output.flush(&mut cx.out);
        for (call, ending) in self.output.take_ended() {
            let status = match ending {
                Ending::Unreadable(error) => {
                    let line = LogLine::new(Level::Error, "failed to read the history of a watch stream");
                    cx.node.log(&line.with("error", error));
                    // Clients fail over on `Unhealthy`, which helps only if there is another member.
                    if self.is_alone { Error::Corrupt } else { Error::Unhealthy }.into()
                }
                Ending::TooLong(len) => too_long(len),
                Ending::Stale => other(Code::Unavailable, "etcdserver: watch response was not read in time"),
            };
            self.calls.remove(&call);
            self.drop_held(call);
            cx.end(call, status);
        }
        if let Some(records) = self.hub.begin_load() {
            let load = move |_: &View| {
                records.iter().for_each(Cold::load);
                Ok((0, Vec::new()))
            };
            cx.node.run_job(WorkKind::Response, cx.ticket(LOAD_CALL), Box::new(load));
        }
        cx.meter.count_watches(|count| self.hub.take_census(count));
        let stats = self.hub.stats();
        if stats != self.counted {
            let before = std::mem::replace(&mut self.counted, stats);
            cx.counts.watches.add(&before, &stats);
        }
        self.update_charge(cx);
        if self.is_subscribed && !self.hub.wants_changes() {
            self.is_subscribed = false;
            cx.node.subscribe_changes(cx.frontend, false);
        }
    }

    #[cfg(test)]
    pub(crate) fn stats(&self) -> HubStats {
        self.hub.stats()
    }

    /// Sends a stream's pending output and then ends it.
    fn finish<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, status: Status) {
        if let Some(key) = self.stream_of(call) {
            // The clients of a member that withholds its keys resume elsewhere.
            if status.code == Code::Unavailable as u32 && !cx.conditions.any(|row| row.withholds_keys) {
                self.expect_resumption(cx, call, key);
            }
            self.output.seal(key);
            self.output.hand_over(&mut cx.out);
            self.close(call);
            cx.end(call, status);
        }
    }

    /// Returns the stream of an RPC, unless the hub has closed it in this turn.
    fn stream_of(&self, call: CallId) -> Option<StreamKey> {
        self.calls.get(&call).map(|(key, _)| *key).filter(|key| self.output.is_open(*key, call))
    }

    /// Removes a stream and drops its unsent output.
    fn close(&mut self, call: CallId) {
        self.drop_held(call);
        let Some((key, _)) = self.calls.remove(&call) else { return };
        if self.output.close(key, call) {
            self.hub.close(key);
        }
    }
}

fn create(request: WatchCreateRequest) -> Create {
    let filtered = |filter: FilterType| request.filters.contains(&(filter as i32));
    Create {
        start_revision: request.start_revision,
        watch_id: request.watch_id,
        no_put: filtered(FilterType::Noput),
        no_delete: filtered(FilterType::Nodelete),
        prev_kv: request.prev_kv,
        fragment: request.fragment,
        progress_notify: request.progress_notify,
        resumed_at: None,
        key: if request.key.is_empty() { Bytes::from_static(&[0]) } else { request.key },
        range_end: request.range_end,
    }
}
