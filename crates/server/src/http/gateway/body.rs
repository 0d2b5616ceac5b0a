//! Parses the messages in a gateway request body as they arrive.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use bytes::Bytes;
use cetera_json_api::{Call, Status, Values};
use cetera_proto::grpc::Code;

use super::value_max;
use crate::front::Frontend;
use crate::front::call::request_bytes;
use crate::front::http1::RequestBody;
use crate::front::ledger::{AccountCharge, Purpose};

/// Limit on discarded body bytes. A longer body closes the connection.
const DRAINED_BYTES_MAX: usize = 16 << 20;

pub(super) struct Requests {
    frontend: Rc<Frontend>,
    call: Call,
    body: RequestBody,
    values: Values,
    /// The memory for the incomplete value.
    partial: AccountCharge,
    ended: bool,
}

impl Requests {
    pub(super) fn new(frontend: &Rc<Frontend>, call: Call, body: RequestBody) -> Requests {
        let (values, partial) =
            (Values::new(value_max(frontend)), frontend.ledger.open().charge(Purpose::Receiving, 0));
        Requests { frontend: Rc::clone(frontend), call, body, values, partial, ended: false }
    }

    /// Returns the next message, or `None` after the last.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let value = loop {
            if let Some(value) = self.values.next()? {
                break Some(value);
            }
            if self.ended {
                break None;
            }
            match self.next_chunk().await? {
                Some(chunk) => self.values.push(chunk),
                None => {
                    self.ended = true;
                    break self.values.end()?;
                }
            }
        };
        self.partial.resize(0);
        value.map(|value| self.call.request(&value).map(Bytes::from)).transpose()
    }

    /// Fails if the client has disconnected, if there is no room for the chunk, or if the client stalls while memory is
    /// short.
    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Status> {
        match self.next_unless_evicted().await {
            Some(None) => return Ok(None),
            Some(Some(Err(error))) => return Err(Status::new(Code::Canceled as u32, error)),
            Some(Some(Ok(chunk))) if self.partial.try_resize(self.partial.bytes() + request_bytes(chunk.len())) => {
                self.partial.advance(chunk.len());
                return Ok(Some(chunk));
            }
            Some(Some(Ok(_))) => {}
            // Do not wait for the rest of a stalled body.
            None => self.ended = true,
        }
        self.discard();
        let status = self.frontend.memory.exhausted();
        Err(Status::new(status.code, status.message))
    }

    async fn next_unless_evicted(&mut self) -> Option<Option<Result<Bytes, String>>> {
        let (account, mut next) = (self.partial.account(), pin!(self.body.next()));
        poll_fn(|cx| {
            account.wake_on_eviction(cx.waker());
            if account.is_evicted() { Poll::Ready(None) } else { next.as_mut().poll(cx).map(Some) }
        })
        .await
    }

    /// Frees the buffered input.
    fn discard(&mut self) {
        self.values = Values::new(0);
        self.partial.resize(0);
    }

    /// Discards the rest of the body, while the caller holds `held_bytes` of it.
    pub(super) async fn drain(&mut self, held_bytes: usize) {
        self.discard();
        self.partial.resize(held_bytes);
        let mut bytes = 0;
        while !self.ended && bytes < DRAINED_BYTES_MAX {
            match self.next_unless_evicted().await {
                Some(Some(Ok(chunk))) => bytes += chunk.len(),
                _ => self.ended = true,
            }
        }
        self.partial.resize(0);
    }
}
