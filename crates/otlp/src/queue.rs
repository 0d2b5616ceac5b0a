//! Holds encoded spans until the exporter takes them, and drops those that do not fit.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prost::{Message as _, encoding};
use tokio::sync::Notify;

use crate::messages::{InstrumentationScope, Resource, ResourceSpans, ScopeSpans, Span};

/// A batch is full at this size, which is far below the 4 MiB that collectors accept by default.
const BATCH_BYTES: usize = 256 << 10;
/// How long a dropped span counts as a problem.
const DROP_WINDOW: Duration = Duration::from_secs(15);

/// The numbers of the fields that lead from a request to its spans.
const RESOURCE_SPANS: u32 = 1;
const SCOPE_SPANS: u32 = 2;
const SPANS: u32 = 2;

/// etcd's names for each [`Scope`], on which a collector's rules may depend.
const SCOPE_NAMES: [&str; 2] =
    ["go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc", "go.etcd.io/etcd"];

static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Returns how many spans this process has failed to export.
pub fn dropped_spans() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// The instrumentation scope of a span.
#[derive(Copy, Clone, Debug)]
pub enum Scope {
    Rpc,
    Store,
}

pub struct Queue {
    state: Mutex<State>,
    bytes_max: usize,
    changed: Notify,
}

#[derive(Default)]
pub(crate) struct State {
    /// All but the last are full.
    pub(crate) batches: VecDeque<Batch>,
    bytes: usize,
    dropped_at: Option<Instant>,
    /// Whether the last export failed.
    pub(crate) is_failing: bool,
    pub(crate) is_closed: bool,
}

#[derive(Default)]
pub(crate) struct Batch {
    /// The encoded `spans` field of each scope.
    encoded: [Vec<u8>; 2],
    pub(crate) spans: u64,
}

impl Queue {
    pub(crate) fn new(bytes_max: usize) -> Queue {
        Queue { state: Mutex::default(), bytes_max, changed: Notify::new() }
    }

    pub fn add(&self, scope: Scope, span: &Span) {
        let mut encoded = Vec::with_capacity(512);
        encoding::message::encode(SPANS, span, &mut encoded);
        let mut state = self.lock();
        if state.bytes + encoded.len() > self.bytes_max {
            return state.count_dropped(1);
        }
        state.bytes += encoded.len();
        if state.batches.back().is_none_or(Batch::is_full) {
            state.batches.push_back(Batch::default());
            self.changed.notify_one();
        }
        let batch = state.batches.back_mut().expect("a batch is open");
        batch.spans += 1;
        batch.encoded[scope as usize].extend_from_slice(&encoded);
        if batch.is_full() {
            batch.encoded.iter_mut().for_each(Vec::shrink_to_fit);
        }
    }

    /// Returns whether the last export failed, or a span was dropped recently.
    pub fn has_problem(&self, now: Instant) -> bool {
        let state = self.lock();
        state.is_failing || state.dropped_at.is_some_and(|at| now < at + DROP_WINDOW)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// Waits until the queue has this many batches, or is closed. Only one task may wait.
    pub(crate) async fn wait_for(&self, batches: usize) {
        let is_ready = |state: &State| state.is_closed || state.batches.len() >= batches;
        while !is_ready(&self.lock()) {
            self.changed.notified().await;
        }
    }

    /// Removes the oldest batch, or returns an empty one.
    pub(crate) fn take(&self) -> Batch {
        let mut state = self.lock();
        let batch = state.batches.pop_front().unwrap_or_default();
        state.bytes -= batch.bytes();
        batch
    }
}

impl State {
    pub(crate) fn count_dropped(&mut self, spans: u64) {
        if spans > 0 {
            DROPPED.fetch_add(spans, Ordering::Relaxed);
            self.dropped_at = Some(Instant::now());
        }
    }
}

impl Batch {
    /// Returns an encoded `ExportTraceServiceRequest`.
    pub(crate) fn into_request(self, resource: &Resource) -> Vec<u8> {
        let mut request = Vec::new();
        if self.spans > 0 {
            let mut all = ResourceSpans { resource: Some(resource.clone()), ..Default::default() }.encode_to_vec();
            for (name, mut spans) in SCOPE_NAMES.into_iter().zip(self.encoded).filter(|(_, spans)| !spans.is_empty()) {
                let scope = Some(InstrumentationScope { name: name.to_owned(), ..Default::default() });
                spans.extend(ScopeSpans { scope, ..Default::default() }.encode_to_vec());
                encoding::bytes::encode(SCOPE_SPANS, &spans, &mut all);
            }
            encoding::bytes::encode(RESOURCE_SPANS, &all, &mut request);
        }
        request
    }

    fn bytes(&self) -> usize {
        self.encoded.iter().map(Vec::len).sum()
    }

    fn is_full(&self) -> bool {
        self.bytes() >= BATCH_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::ExportTraceServiceRequest;

    #[test]
    fn a_full_queue_drops_spans_and_reports_that_for_a_while() {
        let (queue, span) = (Queue::new(4 * BATCH_BYTES), Span { name: "x".repeat(1_018), ..Span::default() });
        (0..1_024).for_each(|_| queue.add(Scope::Store, &span));
        assert!(!queue.has_problem(Instant::now()));
        (0..10).for_each(|_| queue.add(Scope::Store, &span));
        let dropped_at = queue.lock().dropped_at.unwrap();
        assert!(queue.has_problem(dropped_at) && !queue.has_problem(dropped_at + DROP_WINDOW));
        let allocated: usize = queue.lock().batches.iter().flat_map(|batch| &batch.encoded).map(Vec::capacity).sum();
        assert_eq!(allocated, 4 * BATCH_BYTES);

        let request = ExportTraceServiceRequest::decode(&*queue.take().into_request(&Resource::default())).unwrap();
        queue.add(Scope::Rpc, &span);
        assert_eq!(dropped_spans(), 10);
        assert_eq!(request.resource_spans[0].scope_spans[0].spans, vec![span; 256]);
    }
}
