//! Runs one upstream watch, and resumes it on another member if its member fails or stalls.
//!
//! Each upstream watch has its own stream. A rejected token, a slow reader or a future start revision, for which a
//! member withholds progress from the whole stream, therefore affects no other watch.

use std::sync::Arc;
use std::time::Duration;

use cetera_etcd::Code;
use cetera_etcd::raw::{RawStream, RetryPolicy, Status};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{
    ResponseHeader, TxnRequest, TxnResponse, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest,
    WatchRequest, WatchResponse,
};
use cetera_proto::services::MethodId;
use cetera_proto::watch::resumable_revision;
use tokio::time::{Instant, sleep_until, timeout};

use super::fragments::Fragments;
use super::share::{End, Place, Share, Waker};
use super::windows::{Pause, Turn};
use super::{NO_ID, Spec};
use crate::grpc::caller::{Attempts, Caller, Retry};
use crate::grpc::pool::Member;

/// How often a progress request is repeated while a reader waits. etcd ignores it while a watch is catching up.
const PROGRESS_RETRY: Duration = Duration::from_millis(50);
/// How often progress is requested otherwise, so that an idle watch does not resume from a compacted revision.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait for the member to confirm a cancellation.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

type Stream = RawStream<WatchRequest, WatchResponse>;

/// Starts an unshared watch at `revision`. Its task ends with its last reader.
pub(super) fn begin(caller: &Caller, spec: &Arc<Spec>, revision: i64, waker: &Waker) -> Place {
    let place = Share::begin(waker);
    let (caller, spec, share) = (caller.clone(), Arc::clone(spec), Arc::clone(&place.share));
    tokio::spawn(Upstream { caller, spec, share, start_revision: revision }.run());
    place
}

struct Upstream {
    caller: Caller,
    spec: Arc<Spec>,
    share: Arc<Share>,
    start_revision: i64,
}

impl Upstream {
    async fn run(self) {
        let mut attempts = self.caller.attempts(Retry::Watch);
        while !self.share.is_over() {
            if !self.share.lock().make_room() {
                self.share.changed.notified().await;
                continue;
            }
            let Some(turn) = self.wait_for_turn().await else { return };
            let (member, mut rejection) = (attempts.member(), None);
            let following = self.follow(&member, turn, &mut attempts, &mut rejection);
            let result = member.unless_stalled(Retry::Watch.tolerance(), following).await;
            self.share.lock().source = None;
            let Err(status) = result else { continue };
            if let Err(status) = attempts.failed(status).await {
                self.share.lock().finish(rejection.map_or(End::Failed(status), End::Canceled));
            }
        }
    }

    /// Waits until the watch may start. Returns `None` if the share is over.
    async fn wait_for_turn(&self) -> Option<Turn> {
        if self.request().start_revision == 0 {
            return Some(Turn::default());
        }
        let over = async {
            while !self.share.is_over() {
                self.share.changed.notified().await;
            }
        };
        tokio::select! {
            turn = Turn::wait() => Some(turn),
            () = over => None,
        }
    }

    /// Watches at one member until the share is over or suspended. Stores a response that rejects the token in
    /// `rejection`.
    async fn follow(
        &self,
        member: &Member,
        mut turn: Turn,
        attempts: &mut Attempts<'_>,
        rejection: &mut Option<Arc<WatchResponse>>,
    ) -> Result<(), Status> {
        let mut stream: Stream = self.caller.client(member).stream_raw(MethodId::Watch).await?;
        let request = self.request();
        let start = request.start_revision;
        send(&mut stream, RequestUnion::CreateRequest(request)).await;
        let created = loop {
            tokio::select! {
                response = receive(&mut stream) => break response?,
                () = turn.expire() => {}
                () = self.share.changed.notified() => if self.share.is_over() { return Ok(()) },
            }
        };
        if created.canceled && Cause::of(&created.cancel_reason) == Cause::InvalidAuthToken {
            *rejection = Some(Arc::new(created));
            return Err(Status::new(Code::Unauthenticated, Cause::InvalidAuthToken.message()));
        }
        if created.canceled {
            self.share.lock().finish(End::Canceled(Arc::new(created)));
            return Ok(());
        }
        let mut header = created.header.unwrap_or_default();
        if start != 0 && header.revision == resumable_revision(i64::MAX, start) {
            // The store may be ahead of this header (W-2).
            header.revision = self.store_revision(member).await?;
        }
        attempts.succeeded();
        self.record_creation(member, header, start);
        self.relay(&mut stream, &mut turn).await?;
        // Responses that arrive for a reset stream are protocol errors, and too many of them close the connection.
        let cancel = async {
            send(&mut stream, RequestUnion::CancelRequest(WatchCancelRequest { watch_id: created.watch_id })).await;
            while receive(&mut stream).await.is_ok_and(|response| !response.canceled) {}
        };
        let _ = timeout(CANCEL_TIMEOUT, cancel).await;
        Ok(())
    }

    fn request(&self) -> WatchCreateRequest {
        let state = self.share.lock();
        WatchCreateRequest {
            key: self.spec.key.clone(),
            range_end: self.spec.range_end.clone(),
            start_revision: if state.created.is_some() { state.next } else { self.start_revision },
            filters: self.spec.filters.clone(),
            prev_kv: self.spec.prev_kv,
            progress_notify: self.spec.progress_notify,
            fragment: self.spec.fragment,
            watch_id: 0,
        }
    }

    /// Reads a member's revision. An empty transaction needs neither a quorum nor a token.
    async fn store_revision(&self, member: &Member) -> Result<i64, Status> {
        let read = TxnRequest::default();
        let response: TxnResponse = member.client().call_raw(MethodId::Txn, RetryPolicy::No, &read).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    fn record_creation(&self, member: &Member, header: ResponseHeader, start: i64) {
        let mut state = self.share.lock();
        // A member sends no progress notifications while the start revision is in the future.
        state.is_live = start == 0 || (start > header.revision && !self.spec.progress_notify);
        state.source = Some(member.endpoint.as_str().into());
        if state.created.is_some() {
            state.resume(header.revision);
        } else {
            state.start(header, if start == 0 { header.revision + 1 } else { start });
        }
    }

    /// Buffers responses until the share is over or must be suspended.
    async fn relay(&self, stream: &mut Stream, turn: &mut Turn) -> Result<(), Status> {
        let mut fragments = Vec::new();
        // The response to the first progress request tells when the watch has caught up.
        let mut ask_at = Instant::now() + if self.share.lock().is_live { PROGRESS_INTERVAL } else { Duration::ZERO };
        let mut retry_at = Instant::now();
        let mut pause = None;
        loop {
            let (has_room, wanted, next) = {
                let mut state = self.share.lock();
                if state.is_over() {
                    return Ok(());
                }
                if state.is_live || state.next > state.revision {
                    turn.end();
                }
                (state.make_room(), state.wanted, state.next)
            };
            pause = (!has_room).then(|| pause.take().unwrap_or_else(Pause::begin));
            let ask = if wanted >= next || turn.is_held() { retry_at } else { ask_at };
            if has_room && ask <= Instant::now() {
                send(stream, RequestUnion::ProgressRequest(WatchProgressRequest {})).await;
                (ask_at, retry_at) = (Instant::now() + PROGRESS_INTERVAL, Instant::now() + PROGRESS_RETRY);
                continue;
            }
            let response = tokio::select! {
                response = receive(stream), if has_room => response?,
                () = sleep_until(ask), if has_room => continue,
                Some(may_stay) = async { Some(pause.as_mut()?.extend().await) } => {
                    if !may_stay {
                        return Ok(());
                    }
                    turn.end();
                    continue;
                }
                () = turn.expire() => continue,
                () = self.share.changed.notified() => continue,
            };
            let mut state = self.share.lock();
            if response.canceled || response.compact_revision != 0 {
                state.finish(End::Canceled(Arc::new(response)));
            } else if response.watch_id == NO_ID {
                state.progress(response.header.unwrap_or_default().revision);
                if wanted < state.next {
                    retry_at = Instant::now();
                }
            } else {
                let is_complete = !response.fragment;
                fragments.push(response);
                if is_complete {
                    state.push(Fragments::new(std::mem::take(&mut fragments)));
                }
            }
        }
    }
}

async fn send(stream: &mut Stream, request: RequestUnion) {
    // If sending fails, the next response has the reason.
    let _ = stream.send(&WatchRequest { request_union: Some(request) }).await;
}

async fn receive(stream: &mut Stream) -> Result<WatchResponse, Status> {
    stream.message().await?.ok_or_else(|| Status::new(Code::Unavailable, "etcdserver: watch canceled"))
}
