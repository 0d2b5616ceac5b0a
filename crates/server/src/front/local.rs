//! Makes in-process calls to the services, for the JSON gateway and health checks.
//!
//! A local call carries its client's metadata and passes the same checks as a gRPC call. Both directions have
//! backpressure: the services pause while responses are unread, and [`LocalCall::send`] waits if the caller sends too
//! much or does not read. The services produce each part of a large message only after the caller has consumed the
//! previous one. Dropping a call cancels it.

mod sink;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cetera_net::clock;
use cetera_proto::services::Method;
use cetera_services::status::{Code, other};
use cetera_services::transport::{CallId, CallMetadata, Status};

use self::sink::Responses;
pub(crate) use self::sink::{Account, LocalSink, Piece};
use super::Frontend;
use super::abort::Abort;
use super::call::Call;
use super::ledger;
use super::message::{PREFIX_BYTES, too_large};
use crate::requests::trace::Trace;

/// Request bytes that one call may add to a batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

pub(crate) struct LocalCall {
    frontend: Rc<Frontend>,
    call: CallId,
    responses: Rc<RefCell<Responses>>,
    /// The number of the last batch that this call added to, and its bytes in that batch.
    batch: Cell<(u64, usize)>,
}

impl Frontend {
    /// Opens a call on this thread. `timeout_ms` covers the whole call.
    pub(crate) fn open_local(
        self: &Rc<Self>,
        method: &'static Method,
        metadata: CallMetadata,
        timeout_ms: Option<u64>,
    ) -> LocalCall {
        let sink = LocalSink::new(&self.memory, method);
        let responses = Rc::clone(&sink.0);
        let deadline_ms = timeout_ms.map_or(u64::MAX, |ms| clock::now_ms().saturating_add(ms));
        let call = Call::local(method, sink, deadline_ms, &ledger::Account::new(&self.ledger));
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
    /// Attaches the trace of a sampled call, before its first message.
    pub(crate) fn traced(self, trace: Option<Box<Trace>>) -> LocalCall {
        if let Some(trace) = trace {
            self.frontend.with(self.call, |call| call.set_trace(trace));
        }
        self
    }

    /// Sends a message, waiting for backpressure to clear. Fails with the call's status if it has ended.
    pub(crate) async fn send(&self, message: Bytes) -> Result<(), Status> {
        if message.len() > self.frontend.max_message_bytes {
            self.frontend.reject(self.call, too_large(message.len(), self.frontend.max_message_bytes).into());
        }
        poll_fn(|cx| self.poll_writable(cx)).await?;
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

    /// Cancels the call once the services have taken its messages. The responses that they have sent stay readable.
    pub(crate) async fn end(&self) {
        while self.in_batch() > 0 {
            tokio::task::yield_now().await;
        }
        self.frontend.reject(self.call, other(Code::Canceled, String::new()));
    }

    /// Returns the next complete response, or `None` after the last.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        let mut message = Vec::new();
        loop {
            let piece = poll_fn(|cx| self.poll_piece(cx)).await?;
            message.extend_from_slice(&piece.data);
            if piece.left == 0 {
                return Some(message.into());
            }
        }
    }

    /// Returns the next piece of a response, or `None` after the last. A failed call may end within a message.
    pub(crate) fn poll_piece(&self, cx: &Context<'_>) -> Poll<Option<Piece>> {
        let mut responses = self.responses.borrow_mut();
        let piece = responses.pop();
        if responses.status.is_some() {
            return Poll::Ready(piece);
        }
        if responses.take_drained(piece.is_none()) {
            self.frontend.with(self.call, |call| call.over_budget = false);
            self.frontend.drained(self.call);
        }
        if piece.is_none() {
            responses.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(piece)
    }

    /// Waits for the final status, discarding unread responses.
    pub(crate) async fn status(&self) -> Status {
        poll_fn(|cx| self.poll_status(cx)).await
    }

    pub(crate) fn poll_status(&self, cx: &Context<'_>) -> Poll<Status> {
        while ready!(self.poll_piece(cx)).is_some() {}
        Poll::Ready(self.responses.borrow().status.clone().expect("the call has ended"))
    }

    pub(crate) fn account(&self) -> Account {
        self.responses.borrow().account.clone()
    }

    pub(crate) fn clear_deadline(&self) {
        self.frontend.with(self.call, |call| call.deadline_ms = u64::MAX);
    }

    /// Triggers `abort` as soon as the call fails within a message, even if the caller is not reading.
    pub(crate) fn abort_on_failure(&self, abort: &Abort) {
        self.responses.borrow_mut().abort.get_or_insert_with(|| abort.clone());
    }
}

impl Drop for LocalCall {
    fn drop(&mut self) {
        self.frontend.cancel(self.call);
    }
}

#[cfg(test)]
mod tests;
