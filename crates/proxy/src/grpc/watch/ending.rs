//! Decides how a client learns that a member has canceled its watch (W-7, W-22).
//!
//! Clients give up on a canceled watch, and clientv3 does not even report the reason. After `Unavailable`, they log in
//! again and resume all watches of the stream, and report each one that is then rejected.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use cetera_etcd::Code;
use cetera_etcd::raw::Status;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{ResponseHeader, WatchResponse};
use cetera_proto::watch::resumptions::Resumptions;
use cetera_proto::watch::{RELOGIN_MS, is_invalidation, reason_message, resumable_revision};

use super::Spec;
use super::compaction::Compaction;
use crate::grpc::caller::{Caller, Route};
use crate::grpc::pool::lock;

/// What the proxy needs to end streams so that their watches continue unnoticed.
pub(in crate::grpc) struct Interruptions {
    pub(super) compaction: Compaction,
    resumptions: Mutex<Resumptions<Route>>,
    started: Instant,
}

impl Interruptions {
    pub(in crate::grpc) fn new() -> Interruptions {
        Interruptions { compaction: Compaction::default(), resumptions: Mutex::default(), started: Instant::now() }
    }

    /// Records that the client will ask for the revision `start`, but needs the changes from `next` on.
    pub(super) fn expect(&self, caller: &Caller, spec: &Spec, start: i64, next: i64) {
        lock(&self.resumptions).expect(&caller.route, (&spec.key, &spec.range_end, start), next, self.now_ms());
    }

    /// Returns the revision at which a watch continues, if its request was expected.
    pub(super) fn take(&self, caller: &Caller, spec: &Spec, start: i64) -> Option<i64> {
        lock(&self.resumptions).take(&caller.route, (&spec.key, &spec.range_end, start), self.now_ms())
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}

/// Returns the status that ends the stream, if the client must not simply receive the cancellation of a running watch.
pub(super) fn interruption(caller: &Caller, end: &WatchResponse) -> Option<Status> {
    let hides_reason = caller.is_clientv3 && end.compact_revision == 0 && !is_invalidation(end);
    (must_log_in(end) || hides_reason).then(|| Status::new(Code::Unavailable, reason_message(&end.cancel_reason)))
}

/// Returns whether a watch was canceled because of its client's token.
pub(super) fn must_log_in(end: &WatchResponse) -> bool {
    Cause::of(&end.cancel_reason).needs_login()
}

/// Returns the status that ends the stream, if a watch that is probably resuming was rejected because users or roles
/// changed again right after its client had logged in. A client that keeps sending that token gets the rejection.
pub(super) fn outdated_login(caller: &Caller, start_revision: i64, rejection: &WatchResponse) -> Option<Status> {
    let is_recent = || caller.note_outdated_token() < Duration::from_millis(RELOGIN_MS);
    let is_outdated = Cause::of(&rejection.cancel_reason) == Cause::AuthOldRevision;
    (caller.is_clientv3 && start_revision > 0 && is_outdated && is_recent())
        .then(|| Status::new(Code::Unavailable, Cause::AuthOldRevision.message()))
}

/// Builds the cancellation of the watch `id`, whose client has all events before the revision `next`.
pub(super) fn cancellation(id: i64, next: i64, end: &WatchResponse) -> WatchResponse {
    let compact_revision = if is_invalidation(end) { next } else { end.compact_revision };
    let header = end.header.map(|header| before(header, next));
    WatchResponse { header, watch_id: id, created: false, compact_revision, ..end.clone() }
}

/// Returns a header after which a client that needs the events from `next` on can resume (W-11).
pub(super) fn before(header: ResponseHeader, next: i64) -> ResponseHeader {
    ResponseHeader { revision: resumable_revision(header.revision, next), ..header }
}
