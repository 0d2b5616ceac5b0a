//! Tracks one client watch, and turns upstream responses into the responses that its client gets.

use std::sync::Arc;

use cetera_proto::etcdserverpb::{ResponseHeader, WatchResponse};
use cetera_proto::mvccpb::Event;

use super::delivery::Delivery;
use super::fragments::Fragments;
use super::share::{Place, Waker, header, last_revision};
use super::{Shares, Spec, upstream};
use crate::grpc::caller::Caller;

pub(super) struct Reader {
    pub(super) id: i64,
    pub(super) spec: Arc<Spec>,
    pub(super) place: Place,
    pub(super) waker: Waker,
    /// The client has all events before this revision.
    pub(super) next: i64,
    /// The client would resume after this revision. It is less than `next`.
    pub(super) reported: i64,
    /// Whether clientv3 would instead resume at `reported`, as it does until a watch from now on gets a response.
    pub(super) repeats: bool,
    /// The store's revision at the watch's creation. Only changes up to it may share a response (W-11).
    pub(super) history: i64,
    /// The highest value of `next` before a rewind. A compaction up to this revision does not cancel the watch.
    pub(super) rewound_from: i64,
    /// The member has rejected the client's token, so the stream is about to end.
    pub(super) is_rejected: bool,
    /// A response that must wait for a progress response with a lower revision.
    pub(super) held: Option<Fragments>,
}

impl Reader {
    /// Moves to an older upstream watch, if possible. The reader must not be replaying history.
    pub(super) fn settle(&mut self, shares: &Shares) {
        if let Some(better) = shares.settle(&self.spec, &self.place, self.next, &self.waker) {
            self.place = better;
        }
    }

    /// Returns the start revision with which the client would resume.
    pub(super) fn resumes_at(&self) -> i64 {
        self.reported + i64::from(!self.repeats)
    }

    /// Records a response that is complete up to `revision`.
    pub(super) fn report(&mut self, revision: i64) {
        (self.reported, self.repeats) = (revision, false);
    }

    /// Continues on a new upstream watch.
    pub(super) fn restart(&mut self, caller: &Caller) {
        self.place = upstream::begin(caller, &self.spec, self.next, &self.waker);
    }

    /// Handles an upstream watch that resumed at `next` on a member with an earlier revision. After a restore, the
    /// revisions that had no events may get some, so the reader continues where its client would resume.
    pub(super) fn rewind(&mut self, next: i64, caller: &Caller) {
        let next = self.next.max(next);
        if self.reported + 1 < next {
            self.rewound_from = self.rewound_from.max(next);
            self.next = self.reported + 1;
            self.restart(caller);
        } else {
            self.waker.wake();
        }
    }

    /// Returns the part of a response that is new to the client and not after the revision `limit`. Holds the response
    /// if it goes beyond `limit`.
    pub(super) fn read(&mut self, mut fragments: Fragments, limit: i64) -> Vec<Delivery> {
        let mut responses = Vec::new();
        // A member merges revisions for an upstream watch that has resumed, although the client has kept up.
        loop {
            let unread = |part: &WatchResponse| {
                part.events.get(part.events.partition_point(|event| revision(event) < self.next)).map(revision)
            };
            let through = fragments.iter().find_map(unread).map_or(limit, |first| first.max(self.history).min(limit));
            responses.append(&mut self.read_one(fragments, through));
            let Some(rest) = self.held.take_if(|_| through < limit) else { return responses };
            fragments = rest;
        }
    }

    /// Like [`Reader::read`], but returns at most one response or its fragments.
    fn read_one(&mut self, fragments: Fragments, limit: i64) -> Vec<Delivery> {
        let (header, last) = (header(&fragments), last_revision(&fragments));
        let reached = last.unwrap_or(header.revision);
        let response = |events| Delivery {
            head: WatchResponse { header: Some(header), watch_id: self.id, ..Default::default() },
            fragments: fragments.clone(),
            events,
        };

        // Events are in revision order.
        let wanted = |fragment: &WatchResponse| {
            let start = fragment.events.partition_point(|event| revision(event) < self.next);
            start..fragment.events.partition_point(|event| revision(event) <= limit)
        };
        let parts = fragments.iter().map(wanted).enumerate().filter(|(_, events)| !events.is_empty());
        let mut responses: Vec<Delivery> = parts.map(response).collect();
        // A client may resume after any header, but etcd's headers can be ahead of their events (W-11).
        let mut following = None;
        for response in responses.iter_mut().rev() {
            let (first, last) = (response.events().first().map(revision), response.events().last().map(revision));
            let complete = following.map(|next| next - 1).or(last).unwrap_or_default();
            response.head.header = Some(ResponseHeader { revision: complete, ..header });
            response.head.fragment = following.is_some();
            following = first;
        }
        if let Some(revision) = responses.last().and_then(|last| last.events().last()).map(revision) {
            self.report(revision);
        } else if last.is_none() && self.spec.progress_notify && (self.reported..=limit).contains(&reached) {
            // A periodic progress notification.
            responses.push(response((0, 0..0)));
            self.report(reached);
        }

        self.next = self.next.max(reached.min(limit) + 1);
        self.held = (reached > limit).then_some(fragments);
        responses
    }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
