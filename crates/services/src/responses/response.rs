//! Tracks one large response: its view, its job, and how long it may hold its resources.
//!
//! A response reads from the latest view for as long as that view has its revision. After a compaction, the response is
//! *detached*: it keeps the last suitable view, and with it the disk space that the compaction frees, for a limited
//! time.

use std::sync::{Arc, Mutex, PoisonError};

use cetera_mvcc::{Allowance, View};

use super::Produced;
use super::producer::{Part, Producer};
use crate::access::{NodeAccess, WorkKind};
use crate::budget::{Category, Charge};
use crate::caller::ClientId;
use crate::context::Context;
use crate::context::internal::FIRST_INTERNAL_CALL;
use crate::limits;
use crate::status::{Code, Error, is_too_long, other, response_lost};
use crate::transport::{CallId, Status};

/// The memory for a sort while the budget has no room for more. One sort per thread always gets all that it asks for.
const SORT_BYTES_MIN: usize = 64 << 10;
/// The index memory that a later write copies, and that a detached view therefore keeps: about one leaf.
const PINNED_BYTES_PER_WRITE: usize = 2 << 10;
/// The index memory per key, which bounds what a detached view keeps.
const PINNED_BYTES_PER_KEY: usize = 60;

pub(super) struct Response {
    pub(super) client: ClientId,
    view: View,
    /// The oldest revision that the response reads at.
    revision: i64,
    /// Shared with the job in flight, which is skipped if the response has ended.
    shared: Arc<Mutex<(Producer, Option<Part>)>>,
    is_range_stream: bool,
    /// Whether the request has changed the store, in which case the client must not simply retry it.
    is_write: bool,
    /// The compaction watermark when the response began.
    compacted: i64,
    pub(super) has_started: bool,
    pub(super) stage: Stage,
    /// Whether the frontend has reported that it cannot take more.
    pub(super) is_blocked: bool,
    pub(super) is_mid_message: bool,
    /// When the frontend last took a part.
    pub(super) progress_ms: u64,
    detached_ms: Option<u64>,
    /// The memory that a sort asks for, and its charge once it is granted.
    sort: (usize, Option<Charge>),
    _held: Charge,
}

pub(super) enum Stage {
    Queued,
    /// A job is producing a part, for which memory is reserved.
    Producing(Charge),
    /// The client has not read the last part yet.
    Sending,
}

impl Response {
    /// Creates a response that reads from the published view, or for a write from the view after it was `applied`.
    pub(super) fn new<N: NodeAccess>(
        cx: &Context<N>,
        client: ClientId,
        applied: Option<View>,
        producer: Producer,
    ) -> Response {
        let is_write = applied.is_some();
        let view = applied.unwrap_or_else(|| cx.published.view.clone());
        Response {
            client,
            is_write,
            compacted: view.compacted(),
            has_started: false,
            view,
            revision: producer.revision(),
            is_range_stream: producer.is_range_stream(),
            stage: Stage::Queued,
            is_blocked: false,
            is_mid_message: false,
            progress_ms: cx.node.now_ms(),
            detached_ms: None,
            sort: (0, None),
            _held: cx.memory.charge(Category::Responses, size_of::<Response>() + producer.held_bytes()),
            shared: Arc::new(Mutex::new((producer, None))),
        }
    }

    /// Takes the output of the job that has just succeeded.
    pub(super) fn take_produced(&mut self) -> Option<Produced> {
        let part = self.shared.lock().unwrap_or_else(PoisonError::into_inner).1.take();
        let Part { produced, sort_bytes } = part.expect("a successful job leaves a part");
        self.sort.0 = sort_bytes.unwrap_or(self.sort.0);
        produced
    }

    /// Moves to the latest view or detaches. Returns an estimate of the index memory that only this response keeps.
    pub(super) fn update_view(&mut self, latest: &View, now_ms: u64) -> usize {
        let is_current = self.follow(latest);
        // A sort keeps the log of the view that its rows came from.
        if !is_current || self.sort.0 > 0 && latest.compacted() != self.compacted {
            self.detached_ms.get_or_insert(now_ms);
        }
        if is_current {
            return 0;
        }
        let writes = (latest.revision() - self.view.revision()).unsigned_abs() as usize;
        let index_bytes = self.view.totals(b"", b"\0").keys as usize * PINNED_BYTES_PER_KEY;
        index_bytes.min(writes.saturating_mul(PINNED_BYTES_PER_WRITE))
    }

    /// Moves to the latest view. Returns false if that view lacks the response's revision.
    fn follow(&mut self, latest: &View) -> bool {
        let can_follow = latest.can_replace(&self.view, self.revision);
        if can_follow {
            self.view = latest.clone();
        }
        can_follow
    }

    /// Returns the error for a client whose response could not be produced.
    pub(super) fn failure(&self, cause: Status) -> Status {
        // etcd also reports an oversized response after it has applied the write.
        if self.is_write && !is_too_long(&cause) { response_lost(&cause.message) } else { cause }
    }

    /// Returns the error with which the response must be ended, if any.
    pub(super) fn expiry<N: NodeAccess>(&self, cx: &Context<N>, now_ms: u64) -> Option<Status> {
        // A range stream that is waiting between chunks fails, as it does in etcd (KV-12).
        let is_compacted_stream = self.is_range_stream && self.revision < cx.published.view.compacted();
        if is_compacted_stream && !self.is_mid_message {
            return Some(Error::Compacted.into());
        }
        let is_low = cx.memory.is_low();
        let stalled_ms = if self.is_blocked { now_ms.saturating_sub(self.progress_ms) } else { 0 };
        let is_expired = match self.detached_ms {
            Some(detached_ms) => {
                let allowed_ms = if is_low { limits::LOW_DETACHED_MS } else { limits::DETACHED_MS };
                stalled_ms >= limits::RESPONSE_STALL_MS || now_ms.saturating_sub(detached_ms) >= allowed_ms
            }
            // A sort may also keep segments that an earlier compaction has yet to rewrite.
            None => {
                stalled_ms >= limits::RESPONSE_STALL_MS && is_low
                    || stalled_ms >= limits::DETACHED_MS && self.sort.0 > 0
            }
        };
        is_expired.then(|| {
            if self.is_write {
                other(Code::DataLoss, "etcdserver: the request was applied, but its response was not read in time")
            } else if is_compacted_stream {
                Error::Compacted.into()
            } else if is_low && self.detached_ms.is_none() {
                cx.memory.exhausted()
            } else {
                other(Code::Unavailable, "etcdserver: the response was not read in time")
            }
        })
    }

    /// Charges the memory that the response's sort asks for, if it can be had.
    pub(super) fn reserve_sort<N: NodeAccess>(&mut self, cx: &Context<N>, call: CallId, favored: &mut Option<CallId>) {
        let (desired, granted @ None) = &mut self.sort else { return };
        if *desired <= SORT_BYTES_MIN {
            return;
        }
        if !cx.memory.is_low() {
            *granted = cx.memory.try_charge(Category::Responses, *desired);
        }
        if granted.is_none() && favored.is_none() {
            (*granted, *favored) = (Some(cx.memory.charge(Category::Responses, *desired)), Some(call));
        }
    }

    /// Starts the job that produces the next part, of at most `bytes`.
    pub(super) fn run_job<N: NodeAccess>(&mut self, cx: &Context<N>, call: CallId, bytes: usize) {
        self.follow(&cx.published.view);
        let sort_bytes = if self.sort.1.is_some() { self.sort.0 } else { SORT_BYTES_MIN };
        // Allow enough fuel for a full part of small pairs.
        let allowance = Allowance { fuel: 2 * cx.sizes.part_bytes as u64, sort_bytes };
        // The services that make internal RPCs take whole messages, and request only a few pairs.
        let len_max = (call.0 < FIRST_INTERNAL_CALL).then_some(bytes);
        let (shared, view) = (Arc::downgrade(&self.shared), self.view.clone());
        let job = move |_: &View| {
            let shared = shared.upgrade().ok_or(Error::Canceled)?;
            let (producer, part) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);
            *part = Some(producer.step(&view, allowance, len_max)?);
            Ok((0, Vec::new()))
        };
        cx.node.run_job(WorkKind::Response, cx.ticket(call), Box::new(job));
    }
}
