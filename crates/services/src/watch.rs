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

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_mvcc::{LogError, RESPONSE_BYTES_MAX};
use cetera_node::event::EventBatch;
use cetera_node::published::Published;
use cetera_node::watch::{Create, Hub, HubOptions, HubStats, Origin, Sink, StreamKey};
use cetera_proto::etcdserverpb::watch_create_request::FilterType;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use cetera_proto::services::ServiceId;
use cetera_state::auth::Requirement;
use prost::Message as _;

use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::context::{Context, decode_of_stream};
use crate::log::{Level, LogLine};
use crate::service::Service;
use crate::status::{Error, too_long};
use crate::transport::{CallId, Framed, Outbound, Status};

/// The ID of a watcher that could not be created (`clientv3.InvalidWatchID`).
const NO_WATCH: i64 = -1;

pub struct WatchService {
    hub: Hub,
    calls: IdMap<(StreamKey, Caller)>,
    output: Output,
    is_subscribed: bool,
    /// Whether this is the only member of the cluster.
    is_alone: bool,
    /// The statistics last reported to the metrics.
    counted: HubStats,
}

/// The hub's output in this turn.
#[derive(Default)]
struct Output {
    /// Indexed by stream key.
    streams: Vec<Option<Stream>>,
    /// Streams with pending output, in the order of their first response.
    touched: Vec<StreamKey>,
    /// Streams that the hub closed, with the reason.
    broken: Vec<(CallId, LogLine)>,
}

struct Stream {
    call: CallId,
    framed: Framed,
    /// The length of a response that exceeded the message size limit. It ends the stream, and later responses are
    /// dropped.
    too_long: Option<usize>,
}

impl Output {
    fn stream(&mut self, key: StreamKey) -> &mut Option<Stream> {
        let at = key.0 as usize;
        if self.streams.len() <= at {
            self.streams.resize_with(at + 1, || None);
        }
        &mut self.streams[at]
    }

    fn send(&mut self, key: StreamKey, out: &mut Vec<Outbound>) {
        if let Some(Stream { call, framed, .. }) = self.stream(key)
            && !framed.is_empty()
        {
            out.push(Outbound::Messages { call: *call, messages: std::mem::take(framed) });
        }
    }
}

impl Sink for Output {
    fn response(&mut self, stream: StreamKey, head: &[u8], events: &Bytes) {
        let Some(Stream { framed, too_long, .. }) = &mut self.streams[stream.0 as usize] else {
            unreachable!("the hub only responds on open streams");
        };
        if too_long.is_some() {
            return;
        }
        if framed.is_empty() {
            self.touched.push(stream);
        }
        let len = head.len() + events.len();
        if len > RESPONSE_BYTES_MAX {
            *too_long = Some(len);
        } else {
            framed.push(head, events);
        }
    }

    fn broken(&mut self, stream: StreamKey, error: &LogError) {
        if let Some(Stream { call, .. }) = self.stream(stream).take() {
            let line = LogLine::new(Level::Error, "failed to read the history of a watch stream");
            self.broken.push((call, line.with("error", error)));
        }
    }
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
            self.begin(&cx.published);
        }
        cx.stream(call.id, ServiceId::Watch);
        let key = self.hub.open();
        *self.output.stream(key) = Some(Stream { call: call.id, framed: Framed::default(), too_long: None });
        self.calls.insert(call.id, (key, call.caller));
    }

    /// Handles a watch request. A client that half-closes still gets its events, so `half_close` is not overridden.
    fn message(&mut self, cx: &mut Context<N>, call: CallId, body: Bytes) {
        let Some((stream, caller)) = self.calls.get(&call) else { return };
        let stream = *stream;
        let request = match decode_of_stream::<WatchRequest>(body) {
            Ok(request) => request.request_union,
            Err(status) => return self.finish(cx, call, status),
        };
        match request {
            Some(RequestUnion::CreateRequest(request)) => {
                // An empty key means the first key. A negative start revision is canceled by the hub regardless of
                // permissions (W-3, W-4).
                let key: &[u8] = if request.key.is_empty() { &[0] } else { &request.key };
                let need = Requirement::Read { key, range_end: &request.range_end };
                match cx.check(caller, need) {
                    Err(_) if request.start_revision < 0 => {
                        self.hub.create(stream, create(request), &mut self.output);
                    }
                    Ok(()) => self.hub.create(stream, create(request), &mut self.output),
                    Err(error) => {
                        self.output.response(stream, &rejected(cx, error), &Bytes::new());
                        let WatchCreateRequest { key, range_end, .. } = request;
                        cx.out.push(Outbound::Rejected { call, key, range_end, status: error.into() });
                    }
                }
            }
            Some(RequestUnion::CancelRequest(request)) => {
                self.hub.cancel(stream, request.watch_id, &mut self.output);
            }
            Some(RequestUnion::ProgressRequest(_)) => self.hub.progress(stream, &mut self.output),
            // W-17.
            None => cx.node.log(&LogLine::new(Level::Info, "invalid watch request received in gRPC stream")),
        }
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.close(call);
    }

    fn full(&mut self, _: &mut Context<N>, call: CallId) {
        if let Some((stream, _)) = self.calls.get(&call) {
            self.hub.full(*stream);
        }
    }

    fn drained(&mut self, _: &mut Context<N>, call: CallId) {
        if let Some((stream, _)) = self.calls.get(&call) {
            self.hub.drained(*stream);
        }
    }
}

impl WatchService {
    /// Creates a service that starts from `published`. While it is subscribed, it must receive every later change.
    pub fn new(options: HubOptions, published: &Published) -> Self {
        let hub = Hub::new(options, published.view.clone(), origin(published));
        let (calls, output, counted) = (IdMap::default(), Output::default(), HubStats::default());
        WatchService { hub, calls, output, is_subscribed: false, is_alone: true, counted }
    }

    /// Starts a turn with the latest published state.
    pub(crate) fn begin(&mut self, published: &Published) {
        self.is_alone = published.is_alone;
        self.hub.begin_turn(&published.view, published.applied_index, origin(published));
    }

    /// Delivers the changes of one apply batch. The state of this turn must already include them.
    pub(crate) fn deliver(&mut self, batch: &Arc<EventBatch>) {
        self.hub.deliver(batch, &mut self.output);
    }

    /// Runs the hub's periodic work, and ends all streams if this member must not serve its state.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>, now_ms: u64) {
        if cx.published.withholds_state() {
            self.end_all(cx);
        }
        self.hub.tick(now_ms, &mut self.output);
    }

    /// Ends all streams because the local state cannot be trusted. Clients resume from their last revision on another
    /// member.
    fn end_all<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        for call in self.calls.keys().copied().collect::<Vec<_>>() {
            self.close(call);
            cx.end(call, Error::Unhealthy);
        }
    }

    /// Returns whether any watcher that is catching up can make progress.
    pub(crate) fn pending(&self) -> bool {
        self.hub.pending()
    }

    /// Advances the watchers that are catching up by one slice.
    pub(crate) fn turn(&mut self) {
        if self.hub.pending() {
            self.hub.turn(&mut self.output);
        }
    }

    /// Ends a turn and sends all of its output.
    pub(crate) fn flush<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let mut touched = std::mem::take(&mut self.output.touched);
        for key in touched.drain(..) {
            match self.output.stream(key) {
                &mut Some(Stream { call, too_long: Some(len), .. }) => self.finish(cx, call, too_long(len)),
                _ => self.output.send(key, &mut cx.out),
            }
        }
        self.output.touched = touched;
        for (call, line) in std::mem::take(&mut self.output.broken) {
            cx.node.log(&line);
            self.calls.remove(&call);
            cx.forget(call);
            // Clients fail over on `Unhealthy`, which helps only if there is another member.
            cx.finish(call, if self.is_alone { Error::Corrupt } else { Error::Unhealthy });
        }
        let stats = self.hub.stats();
        if stats != self.counted {
            let before = std::mem::replace(&mut self.counted, stats);
            cx.counts.watches.add(&before, &stats);
        }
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
        if let Some(Stream { call, framed, .. }) = self.close(call) {
            if !framed.is_empty() {
                cx.out.push(Outbound::Messages { call, messages: framed });
            }
            cx.end(call, status);
        }
    }

    /// Removes a stream and returns it with its unsent output.
    fn close(&mut self, call: CallId) -> Option<Stream> {
        let (key, _) = self.calls.remove(&call)?;
        self.hub.close(key);
        self.output.touched.retain(|touched| *touched != key);
        self.output.stream(key).take()
    }
}

/// Builds the response for a rejected watcher (W-7). The stream stays open.
fn rejected<N: NodeAccess>(cx: &Context<N>, error: Error) -> BytesMut {
    let (code, text) = error.row();
    let mut response = BytesMut::new();
    cx.headers.put(cx.published.view.revision(), &mut response);
    let body = WatchResponse {
        watch_id: NO_WATCH,
        created: true,
        canceled: true,
        // This is how Go formats a gRPC error.
        cancel_reason: format!("rpc error: code = {code:?} desc = {text}"),
        ..WatchResponse::default()
    };
    body.encode(&mut response).expect("the buffer grows as needed");
    response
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
        key: request.key,
        range_end: request.range_end,
    }
}
