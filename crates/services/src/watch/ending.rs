//! Ends watches on the server's initiative, in a way that makes each client resume, reload or report an error (W-22).
//!
//! Clients give up on a canceled watcher, and clientv3 closes its channel without an error unless the cancellation
//! reports a compaction. After `Unavailable`, they log in again and resume all watchers of the stream, and report each
//! one that is then rejected.

use std::collections::VecDeque;

use cetera_proto::watch::RELOGIN_MS;

use super::WatchService;
use super::permission::{Standing, rejection};
use crate::access::NodeAccess;
use crate::context::Context;
use crate::context::internal::FIRST_INTERNAL_CALL;
use crate::status::{Code, Error, other};
use crate::transport::{CallId, Status};

/// The shortest time between two records of outdated revisions, which bounds their number.
const RECORD_INTERVAL_MS: u64 = 100;

/// The auth revisions that were replaced within the last [`RELOGIN_MS`], oldest first, with the time of each change.
#[derive(Default)]
pub(super) struct OutdatedRevisions(VecDeque<(u64, u64)>);

impl OutdatedRevisions {
    pub(super) fn add(&mut self, revision: u64, now_ms: u64) {
        self.0.retain(|(_, at_ms)| now_ms < at_ms + RELOGIN_MS);
        if self.0.back().is_none_or(|(_, at_ms)| now_ms >= at_ms + RECORD_INTERVAL_MS) {
            self.0.push_back((revision, now_ms));
        }
    }

    /// Returns whether `revision` was still current a moment ago, however many changes have followed.
    fn is_recent(&self, revision: u64, now_ms: u64) -> bool {
        self.0.iter().any(|(outdated, at_ms)| *outdated <= revision && now_ms < at_ms + RELOGIN_MS)
    }
}

impl WatchService {
    /// Stops the watchers that are no longer permitted (W-7). `was_enabled` says whether auth was already enabled.
    pub(super) fn revoke<N: NodeAccess>(&mut self, cx: &mut Context<N>, was_enabled: bool) {
        if !self.auth.is_enabled() {
            return;
        }
        if !was_enabled {
            self.resuming.on_auth_enabled(cx.published.view.revision(), cx.node.now_ms());
        }
        let mut calls: Vec<CallId> = self.calls.keys().filter(|call| !self.closing.contains(call)).copied().collect();
        calls.sort_unstable();
        for call in calls {
            let Some(stream) = self.stream_of(call) else { continue };
            let (_, subscriber) = self.calls.get_mut(&call).expect("the RPC was just listed");
            let is_client = call.0 < FIRST_INTERNAL_CALL;
            let is_clientv3 = is_client && subscriber.is_clientv3();
            let (has_logged_in, standing) = (subscriber.has_logged_in(), subscriber.standing(cx));
            let denial = |key: &[u8], range_end: &[u8]| standing.denial(&self.auth, key, range_end);
            match (&standing, self.hub.find(stream, denial)) {
                (Standing::MustLogIn(error), denied)
                    if has_logged_in || (is_client && (denied.is_some() || !was_enabled)) =>
                {
                    if is_client {
                        self.hub.anchor(stream, is_clientv3, |_, _| true, &mut self.output);
                    }
                    self.finish(cx, call, retry(*error));
                }
                (_, None) => {}
                // No watcher of the stream can resume, and a new login would hide the reason.
                (Standing::Deleted, Some(error)) if is_clientv3 => self.finish(cx, call, error.into()),
                (_, Some(error)) if is_clientv3 => {
                    self.hub.anchor(stream, true, |key, range_end| denial(key, range_end).is_none(), &mut self.output);
                    self.finish(cx, call, retry(error));
                }
                (_, Some(_)) => {
                    self.hub.revoke(stream, |key, range_end| denial(key, range_end).map(rejection), &mut self.output);
                }
            }
        }
    }

    /// Returns whether the client is clientv3, and its signed token was current a moment ago. If it is resuming after a
    /// change to users or roles, further changes must not end its watchers.
    pub(super) fn has_outdated_login<N: NodeAccess>(&self, cx: &Context<N>, call: CallId) -> bool {
        let Some((_, subscriber)) = self.calls.get(&call) else { return false };
        call.0 < FIRST_INTERNAL_CALL
            && subscriber.is_clientv3()
            && subscriber.token_revision(cx).is_some_and(|revision| self.outdated.is_recent(revision, cx.node.now_ms()))
    }

    /// Ends a stream with a status after which its client resumes.
    pub(super) fn interrupt<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, status: Status) {
        let is_clientv3 = self.calls.get(&call).is_some_and(|(_, subscriber)| subscriber.is_clientv3());
        if let Some(stream) = self.stream_of(call).filter(|_| is_clientv3 && call.0 < FIRST_INTERNAL_CALL) {
            self.hub.anchor(stream, true, |_, _| true, &mut self.output);
        }
        self.finish(cx, call, status);
    }

    /// Ends all streams because the local state cannot be trusted. Clients resume on another member. If the state
    /// diverged, they may have received wrong data, so their watchers first end as compacted.
    pub(super) fn end_all<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let diverged = std::mem::replace(&mut self.divergences, cx.published.divergences) < cx.published.divergences;
        for call in self.calls.keys().filter(|call| !self.closing.contains(call)).copied().collect::<Vec<_>>() {
            match self.stream_of(call).filter(|_| diverged && call.0 < FIRST_INTERNAL_CALL) {
                Some(stream) => {
                    self.hub.invalidate(stream, &rejection(Error::Corrupt), &mut self.output);
                    self.closing.insert(call);
                }
                None => self.interrupt(cx, call, Error::Unhealthy.into()),
            }
        }
    }

    /// Ends the closing streams whose cancellations have been sent.
    pub(super) fn end_closing<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        for call in std::mem::take(&mut self.closing) {
            if self.stream_of(call).is_some_and(|stream| self.hub.is_mid_transfer(stream)) {
                self.closing.insert(call);
            } else {
                // The message covers the watches that a client has paused.
                self.finish(cx, call, retry(Error::Corrupt));
            }
        }
    }
}

/// Returns the status with this error's message that makes clients log in again and resume.
pub(super) fn retry(error: Error) -> Status {
    other(Code::Unavailable, error.row().1)
}
