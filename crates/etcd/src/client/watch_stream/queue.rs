//! Buffers the responses of one watch until its reader consumes them.

use super::history::{Position, Seen};
use crate::namespace::Namespace;
use crate::sync::lock;
use crate::transport::connection::Connection;
use crate::{GetResponse, Status};
use cetera_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use cetera_proto::mvccpb::Event;
use cetera_proto::mvccpb::event::EventType;
use prost::Message;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker};

/// The watch is paused when its buffered responses exceed this size.
const MAX_BUFFERED_BYTES: usize = 4 << 20;

/// The state of one watch, shared by its reader and the watch task.
#[derive(Debug)]
pub(crate) struct Queue {
    inner: Mutex<Inner>,
    /// Whether the client probes the member while the stream is silent, to notice soon if it stalls.
    pub(crate) is_monitored: bool,
}

#[derive(Debug, Default)]
struct Inner {
    /// The create request. Its start revision advances with each response, so a new stream resumes without a gap.
    request: WatchCreateRequest,
    /// The header of the first "created" response.
    created: Option<ResponseHeader>,
    /// The first revision that the watch covers.
    first_revision: i64,
    /// Whether the watch was canceled on the server because the buffer is full.
    paused: bool,
    responses: VecDeque<WatchResponse>,
    bytes: usize,
    /// The fragments received so far of an incomplete response.
    fragments: Option<WatchResponse>,
    /// The final result, which is delivered once, after the buffered responses.
    end: Option<Result<(), Status>>,
    ended: bool,
    reader: Option<Waker>,
    /// Tasks that are waiting for the watch to be created.
    waiting: Vec<Waker>,
    /// Whether the reader has requested a progress notification.
    progress_wanted: bool,
    /// The revision of the latest "created" response. The server may still have to send the events up to it.
    backlog_until: i64,
    /// How many of the next progress notifications may have been produced before the server created this watch.
    early_notifications: u32,
    /// The connection on which the watch is active.
    connection: Weak<Connection>,
    seen: Seen,
}

/// The result of reading from the queue.
pub(crate) enum Taken {
    Response(WatchResponse),
    /// The watch failed.
    Failed(Status),
    /// The watch has ended.
    Done,
}

impl Queue {
    pub(crate) fn new(mut request: WatchCreateRequest) -> Queue {
        request.fragment = true;
        Queue { inner: Mutex::new(Inner { request, ..Inner::default() }), is_monitored: false }
    }

    /// Records the listing that this watch continues.
    pub(crate) fn continue_listing(&self, found: &GetResponse, namespace: &Namespace) {
        let seen = &mut lock(&self.inner).seen;
        (seen.revision, seen.count) = (found.revision(), Some(found.kvs.len() as i64));
        if let Some(kv) = found.iter().max_by_key(|kv| kv.mod_revision) {
            seen.change(kv.mod_revision, &namespace.prefix_key(&kv.key), Some(&kv.value));
        }
    }

    /// Returns the point from which the watch resumes.
    pub(super) fn position(&self) -> Position {
        let Inner { request, seen, .. } = &*lock(&self.inner);
        let (key, range_end) = (request.key.clone(), request.range_end.clone());
        Position { key, range_end, revision: request.start_revision - 1, seen: seen.clone() }
    }

    /// Records that the watch is active on `connection`. Returns `true` if its reader is waiting for progress.
    pub(super) fn attach(&self, connection: &Arc<Connection>, early_notifications: u32) -> bool {
        let mut inner = lock(&self.inner);
        (inner.connection, inner.early_notifications) = (Arc::downgrade(connection), early_notifications);
        inner.progress_wanted
    }

    /// Records that the watch's stream has failed.
    pub(super) fn detach(&self) {
        lock(&self.inner).connection = Weak::new();
    }

    /// Returns the connection on which the watch is active, if there is one.
    pub(crate) fn connection(&self) -> Option<Arc<Connection>> {
        let inner = lock(&self.inner);
        inner.connection.upgrade().filter(|connection| !inner.ended && !connection.is_draining())
    }

    /// Returns the create request for a new stream, or `None` if the watch is paused or has ended.
    pub(crate) fn request(&self) -> Option<WatchCreateRequest> {
        let mut inner = lock(&self.inner);
        // The server resends a partially received response in full.
        inner.fragments = None;
        (!inner.paused && !inner.ended).then(|| inner.request.clone())
    }

    /// Records that the server created the watch. A watch without a start revision is pinned to the revision in
    /// `header`, so that it misses no events if it reconnects.
    pub(crate) fn created(&self, header: ResponseHeader) {
        let mut inner = lock(&self.inner);
        if inner.request.start_revision == 0 {
            inner.request.start_revision = header.revision + 1;
        }
        inner.backlog_until = header.revision;
        // etcd's proxy makes up a header without a cluster ID, whose revision may not exist yet.
        if header.cluster_id != 0 {
            inner.seen.revision = inner.seen.revision.max(header.revision);
        }
        if inner.created.is_none() {
            inner.first_revision = inner.request.start_revision;
            inner.created = Some(header);
        }
        inner.wake();
    }

    /// Returns `true` if the watch has been created at least once.
    pub(crate) fn is_created(&self) -> bool {
        lock(&self.inner).created.is_some()
    }

    /// Returns the header of the first "created" response.
    pub(crate) fn header(&self) -> Option<ResponseHeader> {
        lock(&self.inner).created
    }

    /// Buffers a response. Returns `true` if the watch should be paused.
    pub(crate) fn push(&self, response: WatchResponse) -> bool {
        let mut inner = lock(&self.inner);
        if inner.ended {
            return false;
        }
        let Some(mut response) = inner.reassemble(response) else { return false };
        // Most responses have one event, but decoding reserves room for four.
        response.events.shrink_to_fit();
        if response.events.is_empty() {
            inner.advance(response.header.map_or(0, |header| header.revision));
        } else {
            inner.record(&response.events);
        }
        inner.bytes += response.encoded_len();
        let is_last = response.canceled || response.compact_revision != 0;
        inner.responses.push_back(response);
        if is_last {
            inner.finish(Ok(()));
        }
        inner.paused = !is_last && inner.bytes > MAX_BUFFERED_BYTES;
        inner.wake();
        inner.paused
    }

    /// Ends the watch as if its next revision were compacted, so that its reader reloads the keys.
    pub(super) fn invalidate(&self, reason: &str) {
        let compact_revision = lock(&self.inner).request.start_revision;
        self.push(WatchResponse {
            canceled: true,
            compact_revision,
            cancel_reason: reason.into(),
            ..Default::default()
        });
    }

    /// Ends the watch.
    pub(crate) fn end(&self, end: Result<(), Status>) {
        let mut inner = lock(&self.inner);
        inner.finish(end);
        inner.wake();
    }

    /// Ends the watch for a reader that is gone, and frees its responses, because other handles may outlive it.
    pub(crate) fn close(&self) {
        self.end(Ok(()));
        let mut inner = lock(&self.inner);
        (inner.responses, inner.bytes, inner.fragments) = (VecDeque::new(), 0, None);
    }

    /// Polls until the watch is created or has ended.
    pub(crate) fn poll_created(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut inner = lock(&self.inner);
        if inner.created.is_some() || inner.ended {
            return Poll::Ready(());
        }
        if !inner.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            inner.waiting.push(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Makes the next stream-wide progress notification visible to the reader.
    pub(crate) fn want_progress(&self) {
        lock(&self.inner).progress_wanted = true;
    }

    /// Records a stream-wide progress notification, and delivers it only if the reader requested one. Returns `true` if
    /// the reader needs another one.
    ///
    /// etcd can send a "created" response ahead of an older notification, which does not cover the new watch.
    pub(crate) fn progress(&self, response: &WatchResponse) -> bool {
        let mut inner = lock(&self.inner);
        let revision = response.header.map_or(0, |header| header.revision);
        let may_be_early = inner.early_notifications > 0;
        inner.early_notifications = inner.early_notifications.saturating_sub(1);
        if (inner.request.start_revision..=inner.backlog_until).contains(&revision) {
            if may_be_early {
                return inner.progress_wanted;
            }
        } else if inner.progress_wanted || inner.seen.count.is_none() {
            // A cache must know its resume revision: etcd sends no progress to a watch that resumes at the next one.
            inner.advance(revision);
        }
        if std::mem::take(&mut inner.progress_wanted) && !inner.ended {
            inner.bytes += response.encoded_len();
            inner.responses.push_back(response.clone());
            inner.wake();
        }
        false
    }

    /// Polls for the next response. Calls `resume` when a paused watch should continue.
    pub(crate) fn poll_take(&self, cx: &mut Context<'_>, resume: impl FnOnce()) -> Poll<Taken> {
        let mut inner = lock(&self.inner);
        if let Some(response) = inner.responses.pop_front() {
            inner.bytes -= response.encoded_len();
            if inner.responses.is_empty() {
                // Free the buffer, so that an idle watch holds no memory.
                inner.responses = VecDeque::new();
            }
            if inner.paused && inner.bytes <= MAX_BUFFERED_BYTES / 2 {
                inner.paused = false;
                resume();
            }
            return Poll::Ready(Taken::Response(response));
        }
        match inner.end.take() {
            Some(Err(status)) => Poll::Ready(Taken::Failed(status)),
            _ if inner.ended => Poll::Ready(Taken::Done),
            _ => inner.wait(cx),
        }
    }

    /// Returns the first revision that the watch covers, once it is created.
    pub(crate) fn first_revision(&self) -> i64 {
        lock(&self.inner).first_revision
    }
}

impl Inner {
    /// Records that the server has sent all events up to `revision`.
    fn advance(&mut self, revision: i64) {
        self.request.start_revision = self.request.start_revision.max(revision + 1);
        self.seen.revision = self.seen.revision.max(revision);
    }

    /// Moves the watch past `events`.
    fn record(&mut self, events: &[Event]) {
        let Some(last @ Event { kv: Some(kv), .. }) = events.last() else { return };
        // This moves backward if an old etcd release sent a progress notification ahead of these events.
        self.request.start_revision = self.first_revision;
        self.advance(kv.mod_revision);
        if self.request.filters.is_empty() {
            self.seen.change(kv.mod_revision, &kv.key, (last.r#type() == EventType::Put).then_some(&kv.value));
        }
        let Some(count) = &mut self.seen.count else { return };
        for event in events {
            *count += match event.r#type() {
                EventType::Put => i64::from(event.kv.as_ref().is_some_and(|kv| kv.version == 1)),
                EventType::Delete => -1,
            };
        }
    }

    /// Reassembles a fragmented response. Returns `None` until the last fragment arrives.
    fn reassemble(&mut self, mut response: WatchResponse) -> Option<WatchResponse> {
        // A cancellation is not the last fragment, and the ones before it may be only part of a revision.
        if let Some(mut first) = self.fragments.take().filter(|_| !response.canceled && response.compact_revision == 0)
        {
            first.events.append(&mut response.events);
            // Only the last fragment's header covers all events.
            (first.fragment, first.header) = (response.fragment, response.header);
            response = first;
        }
        if response.fragment {
            self.fragments = Some(response);
            return None;
        }
        Some(response)
    }

    fn finish(&mut self, end: Result<(), Status>) {
        if !self.ended {
            self.ended = true;
            self.end = Some(end);
        }
    }

    fn wait<T>(&mut self, cx: &Context<'_>) -> Poll<T> {
        self.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
        if self.created.is_some() || self.ended {
            std::mem::take(&mut self.waiting).into_iter().for_each(Waker::wake);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cetera_proto::mvccpb::KeyValue;

    fn response(revision: i64, size: usize) -> WatchResponse {
        let kv = KeyValue { mod_revision: revision, value: vec![0; size].into(), ..Default::default() };
        let header = Some(ResponseHeader { revision: revision + 100, ..Default::default() });
        WatchResponse { header, events: vec![Event { kv: Some(kv), ..Default::default() }], ..Default::default() }
    }

    fn next_revision(queue: &Queue) -> Option<i64> {
        queue.request().map(|request| request.start_revision)
    }

    fn take(queue: &Queue, resumed: &mut bool) -> Poll<Taken> {
        queue.poll_take(&mut Context::from_waker(Waker::noop()), || *resumed = true)
    }

    #[test]
    fn a_new_stream_resumes_after_the_last_event() {
        let queue = Queue::new(WatchCreateRequest::default());
        queue.created(ResponseHeader { revision: 7, ..Default::default() });
        assert_eq!(next_revision(&queue), Some(8));
        assert!(!queue.push(response(9, 0)));
        assert_eq!(next_revision(&queue), Some(10));
        let header = Some(ResponseHeader { revision: 20, ..Default::default() });
        queue.push(WatchResponse { header, ..Default::default() });
        assert_eq!((next_revision(&queue), queue.first_revision()), (Some(21), 8));
    }

    #[test]
    fn an_early_progress_notification_skips_no_events() {
        let header = |revision| ResponseHeader { revision, ..Default::default() };
        let progress = |revision| WatchResponse { header: Some(header(revision)), ..Default::default() };
        let queue = Queue::new(WatchCreateRequest { start_revision: 5, ..Default::default() });
        queue.created(header(20));
        lock(&queue.inner).early_notifications = 1;
        queue.want_progress();
        assert!(queue.progress(&progress(20)));
        assert!(take(&queue, &mut false).is_pending());
        assert_eq!(next_revision(&queue), Some(5));

        assert!(!queue.progress(&progress(21)));
        assert!(take(&queue, &mut false).is_ready());
        assert_eq!(next_revision(&queue), Some(22));
        queue.push(response(7, 0));
        assert_eq!(next_revision(&queue), Some(8));
    }

    #[test]
    fn fragments_are_reassembled_and_partial_responses_are_discarded() {
        let queue = Queue::new(WatchCreateRequest::default());
        queue.push(WatchResponse { fragment: true, ..response(2, 0) });
        assert_eq!(next_revision(&queue), Some(0));
        queue.push(WatchResponse { fragment: true, ..response(2, 0) });
        queue.push(response(2, 0));
        assert!(
            matches!(take(&queue, &mut false), Poll::Ready(Taken::Response(a)) if a.events.len() == 2 && !a.fragment)
        );
        assert_eq!(next_revision(&queue), Some(3));
    }

    #[test]
    fn a_cancellation_between_fragments_ends_the_watch_without_their_events() {
        let queue = Queue::new(WatchCreateRequest::default());
        queue.push(WatchResponse { fragment: true, ..response(2, 0) });
        queue.push(WatchResponse { canceled: true, ..Default::default() });
        assert!(
            matches!(take(&queue, &mut false), Poll::Ready(Taken::Response(a)) if a.canceled && a.events.is_empty())
        );
        assert!(matches!(take(&queue, &mut false), Poll::Ready(Taken::Done)));
    }

    #[test]
    fn a_slow_reader_pauses_its_watch_and_resumes_it() {
        let queue = Queue::new(WatchCreateRequest::default());
        let mut revision = 0;
        loop {
            revision += 1;
            if queue.push(response(revision, 1 << 20)) {
                break;
            }
        }
        assert_eq!((revision, queue.request()), (4, None));
        let mut resumed = false;
        let mut taken = 0;
        while !resumed {
            assert!(matches!(take(&queue, &mut resumed), Poll::Ready(Taken::Response(_))));
            taken += 1;
        }
        assert_eq!((taken, queue.request().map(|r| r.start_revision)), (3, Some(5)));
    }

    #[test]
    fn the_final_error_is_delivered_once_after_the_responses() {
        let queue = Queue::new(WatchCreateRequest::default());
        queue.push(response(1, 0));
        queue.end(Err(Status::deadline()));
        assert!(matches!(take(&queue, &mut false), Poll::Ready(Taken::Response(_))));
        assert!(matches!(take(&queue, &mut false), Poll::Ready(Taken::Failed(_))));
        assert!(matches!(take(&queue, &mut false), Poll::Ready(Taken::Done)));
    }
}
