//! Keeps reporting progress for a moment after a progress request, to the watchers that asked for notifications (W-16).
//!
//! For a consistent list, the Kubernetes API server reads one key to learn the current revision, and waits for its watch
//! to reach it. It requests progress at most every 100 ms, so a list that closely follows another would wait for the
//! next request. Follow-ups cover that interval, and cost nothing on a stream that makes no requests.
//!
//! A follow-up is sent when this thread has served such a read. A stream that keeps making requests gets one after any
//! write, because its client may read from another member. Kubernetes' tests rule this out for other streams.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::encode::Head;
use super::{Hub, Sink, StreamKey};

/// How long a request has follow-ups: the API server's interval, and some time for its timer to be late.
const DURATION_MS: u64 = 125;
/// The shortest interval between follow-ups.
const INTERVAL_MS: u64 = 4;
/// With many watchers, the interval grows to keep their rate below this.
const WATCHERS_PER_MS: usize = 10;
/// A stream keeps making requests if it has made this many, each within [`REQUEST_GAP_MS`] of the last.
const REQUESTS_MIN: u8 = 4;
const REQUEST_GAP_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct FollowUps {
    /// For each stream, when its follow-ups end and the hub's head at its last report.
    pub(super) streams: BTreeMap<u32, (u64, i64)>,
    read_revision: i64,
    /// The hub's head and `read_revision` at the last round.
    seen: (i64, i64),
    next_ms: u64,
}

impl Hub {
    /// Starts the follow-ups to a progress request.
    pub(crate) fn begin_follow_ups(&mut self, stream: StreamKey, now_ms: u64) {
        let owner = self.streams.at_mut(stream.0);
        let is_soon = now_ms < std::mem::replace(&mut owner.requested_ms, now_ms) + REQUEST_GAP_MS;
        owner.requests = if is_soon { owner.requests.saturating_add(1) } else { 1 };
        if owner.notified > 0 {
            self.follow_ups.streams.insert(stream.0, (now_ms + DURATION_MS, self.view.revision() + 1));
        }
    }

    /// Records the revision of the latest linearizable read of a single key.
    pub(crate) fn note_read(&mut self, revision: i64) {
        self.follow_ups.read_revision = revision;
    }

    /// Returns when [`Hub::follow_up`] may next have something to send, unless a read or write must come first.
    pub(crate) fn follow_up_ms(&self) -> Option<u64> {
        let FollowUps { streams, read_revision, seen, next_ms } = &self.follow_ups;
        (!streams.is_empty() && *seen != (self.head, *read_revision)).then_some(*next_ms)
    }

    /// Sends the follow-ups that are due.
    pub(crate) fn follow_up(&mut self, now_ms: u64, sink: &mut impl Sink) {
        if self.follow_up_ms().is_none_or(|at_ms| now_ms < at_ms) {
            return;
        }
        let (revision, mut visited) = (self.head - 1, 0);
        self.follow_ups.streams.retain(|_, (until_ms, _)| now_ms < *until_ms);
        for (stream, (_, head)) in &mut self.follow_ups.streams {
            let owner = self.streams.at(*stream);
            let is_useful = *head <= self.follow_ups.read_revision || owner.requests >= REQUESTS_MIN;
            if !is_useful || *head >= self.head || owner.is_blocked() {
                continue;
            }
            *head = self.head;
            visited += owner.watchers.len();
            for (id, _) in owner.watchers.iter().filter(|(_, slot)| self.watchers.at(**slot).may_be_notified(revision))
            {
                sink.response(StreamKey(*stream), Head::new(&self.origin, revision).id(*id).bytes(), &Bytes::new());
            }
        }
        self.follow_ups.seen = (self.head, self.follow_ups.read_revision);
        if visited > 0 {
            self.follow_ups.next_ms = now_ms + INTERVAL_MS.max((visited / WATCHERS_PER_MS) as u64);
        }
    }
}
