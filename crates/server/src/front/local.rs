//! Makes in-process calls to the services, for the JSON gateway and health checks.
//!
//! A local call carries its client's metadata and passes the same checks as a gRPC call. Both directions have
//! backpressure: the services pause while [`STREAM_BUDGET_BYTES`] are unread, and [`LocalCall::send`] waits if the
//! caller sends too much or does not read. Dropping a call cancels it.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use cetera_proto::services::Method;

use super::Frontend;
use super::call::{Call, compact};
use super::message::{Assembler, PREFIX_BYTES, too_large};
use crate::clock;
use crate::transport::{CallId, CallMetadata, STREAM_BUDGET_BYTES, Status};

/// Request bytes that one call may add to a batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

pub(crate) struct LocalCall {
    frontend: Rc<Frontend>,
    call: CallId,
    responses: Rc<RefCell<Responses>>,
    /// The number of the last batch that this call added to, and its bytes in that batch.
    batch: Cell<(u64, usize)>,
}

#[derive(Default)]
pub(crate) struct LocalSink(Rc<RefCell<Responses>>);

struct Responses {
    assembler: Assembler,
    messages: VecDeque<Bytes>,
    /// Includes the gRPC prefixes.
    bytes: usize,
    /// Whether the services have been told to pause.
    is_full: bool,
    status: Option<Status>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Default for Responses {
    fn default() -> Self {
        Responses {
            // Responses have no size limit.
            assembler: Assembler::new(u32::MAX as usize, None),
            messages: VecDeque::new(),
            bytes: 0,
            is_full: false,
            status: None,
            reader: None,
            writer: None,
        }
    }
}

impl Responses {
    fn wake(&mut self) {
        [self.reader.take(), self.writer.take()].into_iter().flatten().for_each(Waker::wake);
    }
}

impl Frontend {
    /// Opens a call on this thread. `timeout_ms` covers the whole call.
    pub(crate) fn open_local(
        self: &Rc<Self>,
        method: &'static Method,
        metadata: CallMetadata,
        timeout_ms: Option<u64>,
    ) -> LocalCall {
        let responses = Rc::<RefCell<Responses>>::default();
        let deadline_ms = timeout_ms.map_or(u64::MAX, |ms| clock::now_ms().saturating_add(ms));
        let call = Call::local(method, LocalSink(Rc::clone(&responses)), deadline_ms);
        let call = self.open(call, metadata, None);
        LocalCall { frontend: Rc::clone(self), call, responses, batch: Cell::default() }
    }

    /// Makes a unary call on this thread.
    pub(crate) async fn call_local(
        self: &Rc<Self>,
        method: &'static Method,
        metadata: CallMetadata,
        message: Bytes,
        timeout_ms: u64,
    ) -> Result<Bytes, Status> {
        let call = self.open_local(method, metadata, Some(timeout_ms));
        call.send(message).await?;
        call.half_close();
        let response = call.next().await;
        match call.status().await {
            Status { code: 0, .. } => Ok(response.unwrap_or_default()),
            status => Err(status),
        }
    }
}

impl LocalCall {
    /// Sends a message, waiting for backpressure to clear. Fails with the call's status if it has ended.
    pub(crate) async fn send(&self, message: Bytes) -> Result<(), Status> {
        if message.len() > self.frontend.max_message_bytes {
            self.frontend.reject(self.call, too_large(message.len(), self.frontend.max_message_bytes));
        }
        std::future::poll_fn(|cx| self.poll_writable(cx)).await?;
        while self.in_batch() >= BATCH_BYTES_MAX {
            // Let the services take the batch.
            tokio::task::yield_now().await;
        }
        // The call may have ended while this task yielded.
        if let Some(status) = &self.responses.borrow().status {
            return Err(status.clone());
        }
        self.batch.set((self.frontend.batches(), self.in_batch() + PREFIX_BYTES + message.len()));
        self.frontend.message(self.call, message);
        Ok(())
    }

    fn poll_writable(&self, cx: &Context<'_>) -> Poll<Result<(), Status>> {
        let mut responses = self.responses.borrow_mut();
        match &responses.status {
            Some(status) => Poll::Ready(Err(status.clone())),
            None if responses.is_full => {
                responses.writer = Some(cx.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(Ok(())),
        }
    }

    /// Returns this call's bytes that the services have not taken yet.
    fn in_batch(&self) -> usize {
        let (batch, bytes) = self.batch.get();
        if batch == self.frontend.batches() { bytes } else { 0 }
    }

    pub(crate) fn half_close(&self) {
        if self.responses.borrow().status.is_none() {
            self.frontend.half_close(self.call);
        }
    }

    /// Returns the next response, or `None` after the last.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        std::future::poll_fn(|cx| self.poll_next(cx)).await
    }

    pub(crate) fn poll_next(&self, cx: &Context<'_>) -> Poll<Option<Bytes>> {
        let mut responses = self.responses.borrow_mut();
        let Some(message) = responses.messages.pop_front() else {
            if responses.status.is_some() {
                return Poll::Ready(None);
            }
            responses.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        responses.bytes -= PREFIX_BYTES + message.len();
        if responses.is_full && responses.bytes <= STREAM_BUDGET_BYTES / 2 {
            responses.is_full = false;
            responses.writer.take().into_iter().for_each(Waker::wake);
            drop(responses);
            if self.frontend.with(self.call, |call| call.over_budget = false).is_some() {
                self.frontend.drained(self.call);
            }
        }
        Poll::Ready(Some(message))
    }

    /// Waits for the final status, discarding unread responses.
    pub(crate) async fn status(&self) -> Status {
        while self.next().await.is_some() {}
        self.responses.borrow().status.clone().expect("the call has ended")
    }
}

impl Drop for LocalCall {
    fn drop(&mut self) {
        self.frontend.cancel(self.call);
    }
}

impl LocalSink {
    /// Queues framed messages. Returns whether the budget is exceeded.
    pub(super) fn push(&self, data: impl Iterator<Item = Bytes>) -> bool {
        let responses = &mut *self.0.borrow_mut();
        for piece in data {
            let (messages, bytes) = (&mut responses.messages, &mut responses.bytes);
            let taken = responses.assembler.push(compact(piece), |message| {
                *bytes += PREFIX_BYTES + message.len();
                messages.push_back(message);
            });
            taken.expect("services' messages are framed here, without compression");
        }
        responses.reader.take().into_iter().for_each(Waker::wake);
        responses.is_full |= responses.bytes > STREAM_BUDGET_BYTES;
        responses.is_full
    }

    /// Queues a piece of a large message. Returns whether the budget is exceeded.
    pub(super) fn push_part(&self, data: Bytes) -> bool {
        self.push(std::iter::once(data))
    }

    pub(super) fn finish(&self, status: Status) {
        let mut responses = self.0.borrow_mut();
        responses.status = Some(status);
        responses.wake();
    }
}

#[cfg(test)]
mod tests;
