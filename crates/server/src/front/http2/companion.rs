//! Drives a call with streaming, fragmented or large messages on its own task.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use cetera_proto::services::Kind;
use cetera_services::status::{Code, other};
use cetera_services::transport::{CallId, Status};
use cetera_services::usage::LimitKind;
use h2::RecvStream;

use super::LATE_END_TIMEOUT;
use crate::front::Frontend;
use crate::front::call::Sent;
use crate::front::ledger::{Account, AccountCharge, CALL_BYTES, Purpose};
use crate::front::message::Assembler;

/// Request chunks read before yielding to other tasks.
const READS_PER_TURN: usize = 64;

pub(super) fn spawn(
    frontend: &Rc<Frontend>,
    account: &Rc<Account>,
    call: CallId,
    body: Option<RecvStream>,
    assembler: Assembler,
) {
    let partial = account.charge(Purpose::Receiving, assembler.partial_bytes());
    tokio::task::spawn_local(Companion { frontend: Rc::clone(frontend), call, body, assembler, partial, unread: 0 });
}

struct Companion {
    frontend: Rc<Frontend>,
    call: CallId,
    /// `None` once the request has ended.
    body: Option<RecvStream>,
    assembler: Assembler,
    /// The memory for the incomplete message in `assembler`.
    partial: AccountCharge,
    /// This call's share of [`Frontend::unread`].
    unread: usize,
}

impl Drop for Companion {
    fn drop(&mut self) {
        self.count_unread(false);
    }
}

impl Future for Companion {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let is_running = self.step(cx).is_pending() && {
            let waker = cx.waker();
            // The call may have ended during this step.
            self.frontend.with(self.call, |call| call.companion = Some(waker.clone())).is_some()
        };
        if is_running {
            return Poll::Pending;
        }
        // Do not delay a shutdown.
        if !self.frontend.is_stopping()
            && let Some(body) = self.body.take()
        {
            drain_request(self.partial.account(), body);
        }
        Poll::Ready(())
    }
}

/// Discards the rest of a request. Dropping it instead would reset the stream, and a client that half-closes late would
/// lose its connection after too many resets.
pub(super) fn drain_request(account: &Rc<Account>, mut body: RecvStream) {
    let mut charge = account.charge(Purpose::Receiving, 0);
    if body.is_end_stream() || !charge.try_resize(CALL_BYTES) {
        return;
    }
    let drain = async move {
        while let Some(Ok(chunk)) = body.data().await {
            let _ = body.flow_control().release_capacity(chunk.len());
            charge.advance(chunk.len());
        }
    };
    tokio::task::spawn_local(tokio::time::timeout(LATE_END_TIMEOUT, drain));
}

/// Resizes the charge for a message. A small one, such as a lease renewal, is covered by its call and always fits.
fn reserve(charge: &mut AccountCharge, bytes: usize) -> bool {
    charge.try_resize(if bytes > CALL_BYTES { bytes } else { 0 })
}

impl Companion {
    fn step(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(mut over_budget) = self.frontend.with(self.call, |call| call.over_budget) else {
            return Poll::Ready(());
        };
        let sent = self.frontend.with(self.call, |call| {
            let sent = call.poll_queue(cx);
            (sent, call.take_drained())
        });
        match sent {
            None => return Poll::Ready(()),
            Some((Poll::Ready(Sent::Gone), _)) => {
                // Either the status was sent, or the client left and the services must be told.
                self.frontend.cancel(self.call);
                return Poll::Ready(());
            }
            Some((_, drained)) => {
                if drained {
                    over_budget = false;
                    self.frontend.drained(self.call);
                }
            }
        }
        // Backpressure: stop reading requests while the client is not reading responses.
        let is_blocked = over_budget || !self.read(cx);
        if !self.count_unread(is_blocked) {
            self.frontend.memory.rejected.note(LimitKind::Unread);
            let message = "too many requests are waiting for clients to read earlier responses".to_string();
            self.frontend.reject(self.call, other(Code::ResourceExhausted, message));
            return Poll::Ready(());
        }
        if self.frontend.with(self.call, |call| call.poll_reset(cx).is_ready()) == Some(true) {
            self.frontend.cancel(self.call);
            return Poll::Ready(());
        }
        Poll::Pending
    }

    /// Updates the count of unread request bytes. Returns false if the thread's limit is exceeded.
    fn count_unread(&mut self, is_blocked: bool) -> bool {
        let unread = match &mut self.body {
            Some(body) if is_blocked => body.flow_control().used_capacity(),
            _ => 0,
        };
        let thread_total = self.frontend.unread.get() - self.unread + unread;
        self.frontend.unread.set(thread_total);
        self.unread = unread;
        unread <= CALL_BYTES || thread_total <= self.frontend.ledger.unread_bytes_max()
    }

    /// Passes on the messages that `chunk` completes. Fails if the connection has no room for a large message.
    fn receive(&mut self, chunk: Bytes) -> Result<(), Status> {
        let partial = &mut self.partial;
        partial.advance(chunk.len());
        let mut fits = true;
        self.assembler.push(chunk, |message| {
            // A message that was buffered already has its memory, unless it was compressed.
            fits = fits && reserve(partial, message.len());
            partial.resize(0);
            if fits {
                self.frontend.message(self.call, message);
            }
        })?;
        if fits && reserve(partial, self.assembler.partial_bytes()) {
            Ok(())
        } else {
            Err(self.frontend.memory.exhausted())
        }
    }

    /// Returns false if it has left input unread until the services catch up.
    fn read(&mut self, cx: &mut Context<'_>) -> bool {
        for _ in 0..READS_PER_TURN {
            let Some(body) = &mut self.body else { return true };
            if self.frontend.is_backlogged()
                && self.frontend.with(self.call, |call| call.method.kind) == Some(Kind::Bidi)
                && body.flow_control().used_capacity() > CALL_BYTES
            {
                cx.waker().wake_by_ref();
                return false;
            }
            match body.poll_data(cx) {
                Poll::Pending => return true,
                Poll::Ready(Some(Ok(chunk))) => {
                    let _ = body.flow_control().release_capacity(chunk.len());
                    if let Err(status) = self.receive(chunk) {
                        self.frontend.reject(self.call, status);
                        return true;
                    }
                }
                Poll::Ready(Some(Err(_))) => {
                    self.frontend.cancel(self.call);
                    return true;
                }
                Poll::Ready(None) => {
                    self.body = None;
                    if self.assembler.is_between_messages() {
                        self.frontend.half_close(self.call);
                    } else {
                        let message = "unexpected EOF".to_string();
                        self.frontend.reject(self.call, other(Code::Internal, message));
                    }
                    return true;
                }
            }
        }
        cx.waker().wake_by_ref();
        true
    }
}
