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

use super::Front;
use super::call::{Call, compact};
use super::message::{Assembler, PREFIX_BYTES, too_large};
use crate::clock;
use crate::seam::{CallId, CallMetadata, STREAM_BUDGET_BYTES, Status};

/// Request bytes that one call may add to a batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

pub(crate) struct LocalCall {
    front: Rc<Front>,
    call: CallId,
    answers: Rc<RefCell<Answers>>,
    /// The number of the last batch that this call added to, and its bytes in that batch.
    batch: Cell<(u64, usize)>,
}

#[derive(Default)]
pub(crate) struct LocalSink(Rc<RefCell<Answers>>);

/// Unread responses.
struct Answers {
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

impl Default for Answers {
    fn default() -> Self {
        Answers {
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

impl Answers {
    fn wake(&mut self) {
        [self.reader.take(), self.writer.take()].into_iter().flatten().for_each(Waker::wake);
    }
}

impl Front {
    /// Opens a call on this thread. `timeout_ms` covers the whole call.
    pub(crate) fn open_local(
        self: &Rc<Self>,
        method: &'static Method,
        metadata: CallMetadata,
        timeout_ms: Option<u64>,
    ) -> LocalCall {
        let answers = Rc::<RefCell<Answers>>::default();
        let deadline_ms = timeout_ms.map_or(u64::MAX, |ms| clock::now_ms().saturating_add(ms));
        let call = Call::local(method, LocalSink(Rc::clone(&answers)), deadline_ms);
        let call = self.open(call, metadata, None);
        LocalCall { front: Rc::clone(self), call, answers, batch: Cell::default() }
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
        let answer = call.next().await;
        match call.status().await {
            Status { code: 0, .. } => Ok(answer.unwrap_or_default()),
            status => Err(status),
        }
    }
}

impl LocalCall {
    /// Sends a message, waiting for backpressure to clear. Fails with the call's status if it has ended.
    pub(crate) async fn send(&self, message: Bytes) -> Result<(), Status> {
        if message.len() > self.front.max_message_bytes {
            self.front.refuse(self.call, too_large(message.len(), self.front.max_message_bytes));
        }
        std::future::poll_fn(|cx| self.poll_writable(cx)).await?;
        while self.in_batch() >= BATCH_BYTES_MAX {
            // Let the services take the batch.
            tokio::task::yield_now().await;
        }
        // The call may have ended while this task yielded.
        if let Some(status) = &self.answers.borrow().status {
            return Err(status.clone());
        }
        self.batch.set((self.front.batches(), self.in_batch() + PREFIX_BYTES + message.len()));
        self.front.message(self.call, message);
        Ok(())
    }

    fn poll_writable(&self, cx: &Context<'_>) -> Poll<Result<(), Status>> {
        let mut answers = self.answers.borrow_mut();
        match &answers.status {
            Some(status) => Poll::Ready(Err(status.clone())),
            None if answers.is_full => {
                answers.writer = Some(cx.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(Ok(())),
        }
    }

    /// Returns this call's bytes that the services have not taken yet.
    fn in_batch(&self) -> usize {
        let (batch, bytes) = self.batch.get();
        if batch == self.front.batches() { bytes } else { 0 }
    }

    pub(crate) fn half_close(&self) {
        if self.answers.borrow().status.is_none() {
            self.front.half_close(self.call);
        }
    }

    /// Returns the next response, or `None` after the last.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        std::future::poll_fn(|cx| self.poll_next(cx)).await
    }

    pub(crate) fn poll_next(&self, cx: &Context<'_>) -> Poll<Option<Bytes>> {
        let mut answers = self.answers.borrow_mut();
        let Some(message) = answers.messages.pop_front() else {
            if answers.status.is_some() {
                return Poll::Ready(None);
            }
            answers.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        answers.bytes -= PREFIX_BYTES + message.len();
        if answers.is_full && answers.bytes <= STREAM_BUDGET_BYTES / 2 {
            answers.is_full = false;
            answers.writer.take().into_iter().for_each(Waker::wake);
            drop(answers);
            if self.front.with(self.call, |call| call.over_budget = false).is_some() {
                self.front.drained(self.call);
            }
        }
        Poll::Ready(Some(message))
    }

    /// Waits for the final status, discarding unread responses.
    pub(crate) async fn status(&self) -> Status {
        while self.next().await.is_some() {}
        self.answers.borrow().status.clone().expect("there are no more answers because it has ended")
    }
}

impl Drop for LocalCall {
    fn drop(&mut self) {
        self.front.cancel(self.call);
    }
}

impl LocalSink {
    /// Queues framed messages. Returns whether the budget is exceeded.
    pub(super) fn push(&self, data: impl Iterator<Item = Bytes>) -> bool {
        let answers = &mut *self.0.borrow_mut();
        for piece in data {
            let (messages, bytes) = (&mut answers.messages, &mut answers.bytes);
            let taken = answers.assembler.push(compact(piece), |message| {
                *bytes += PREFIX_BYTES + message.len();
                messages.push_back(message);
            });
            taken.expect("services' messages are framed here, without compression");
        }
        answers.reader.take().into_iter().for_each(Waker::wake);
        answers.is_full |= answers.bytes > STREAM_BUDGET_BYTES;
        answers.is_full
    }

    pub(super) fn finish(&self, status: Status) {
        let mut answers = self.0.borrow_mut();
        answers.status = Some(status);
        answers.wake();
    }
}

#[cfg(test)]
mod tests;
