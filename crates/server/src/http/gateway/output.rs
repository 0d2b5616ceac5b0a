//! Converts a call's responses to chunks of JSON, at the pace at which the client reads them.
//!
//! A client that stops reading holds one chunk and one part of a large message, and both count toward the memory
//! budget. If the call fails in the middle of a message, the response is aborted.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cetera_json_api::{Call, Status, Transcoder};
use cetera_proto::services::Kind;
use cetera_services::budget::Charge;
use tokio::sync::oneshot;

use crate::front::abort::Abort;
use crate::front::local::{Account, LocalCall, Piece};

/// The size at which a chunk is complete. It is enough to amortize a system call.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// Input that is converted at once. This bounds how far a chunk can exceed its size.
const STEP_BYTES: usize = 8 << 10;
/// The input from which the length of a message's JSON is estimated. A large message's first part is not shorter.
const SAMPLE_BYTES: usize = 8 << 10;
/// Smaller chunks are not charged, because they cost less than the state of their request.
const CHARGED_BYTES_MIN: usize = 4 << 10;

pub(super) struct Chunk {
    pub(super) json: Bytes,
    /// Whether this chunk completes its message.
    pub(super) is_last: bool,
}

pub(super) struct Output {
    opened: Rc<LocalCall>,
    call: Call,
    account: Account,
    /// `None` between messages.
    transcoder: Option<Transcoder>,
    /// The input that is being converted.
    piece: Piece,
    /// The first piece of the next message, if only its size has been asked for.
    peeked: Option<Piece>,
    json: Vec<u8>,
    /// Covers `json` while it waits for more input.
    charge: Option<Charge>,
    is_mid_message: bool,
    /// Bytes returned since the last wait for the transport.
    unsent_bytes: usize,
    /// Closes when the transport has dropped the previous chunk.
    sent: Option<oneshot::Receiver<()>>,
    abort: Abort,
}

impl Output {
    pub(super) fn new(opened: Rc<LocalCall>, call: Call) -> Output {
        Output {
            account: opened.account(),
            opened,
            call,
            transcoder: None,
            piece: Piece::default(),
            peeked: None,
            json: Vec::new(),
            charge: None,
            is_mid_message: false,
            unsent_bytes: 0,
            sent: None,
            abort: Abort::default(),
        }
    }

    /// Returns the signal for a failure that can no longer be reported to the client as JSON.
    pub(super) fn abort(&self) -> Abort {
        self.abort.clone()
    }

    /// Returns whether only some chunks of a message have been returned.
    pub(super) fn is_mid_message(&self) -> bool {
        self.is_mid_message
    }

    /// Returns the next chunk, or `None` after the last. A failure in the middle of a message triggers the
    /// [`abort`](Output::abort) signal instead of returning an error.
    pub(super) fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Chunk>, Status>> {
        let chunk = ready!(self.poll_part(cx));
        if chunk.is_err() && self.is_mid_message {
            self.abort.trigger();
            return Poll::Pending;
        }
        self.opened.abort_on_failure(&self.abort);
        Poll::Ready(chunk)
    }

    /// Like [`poll_chunk`](Output::poll_chunk), but returns every error. Use it if no part of an incomplete message
    /// reaches the client.
    pub(super) fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Chunk>, Status>> {
        ready!(self.poll_sent(cx));
        match self.poll_json(cx) {
            Poll::Ready(Ok(true)) => Poll::Ready(Ok(Some(self.take_chunk(true)))),
            Poll::Ready(Ok(false)) if self.json.is_empty() => Poll::Ready(Ok(None)),
            Poll::Ready(Ok(false)) => Poll::Ready(Ok(Some(self.take_chunk(false)))),
            Poll::Ready(Err(status)) => Poll::Ready(Err(status)),
            Poll::Pending if self.json.is_empty() => Poll::Pending,
            Poll::Pending => {
                self.charge = Some(self.account.charge(self.json.capacity()));
                Poll::Pending
            }
        }
    }

    /// Waits for the next message and returns the length of its protobuf, or 0 after the last. Call this only between
    /// messages.
    pub(super) fn poll_message_len(&mut self, cx: &mut Context<'_>) -> Poll<usize> {
        ready!(self.poll_sent(cx));
        if self.peeked.is_none() {
            self.peeked = ready!(self.opened.poll_piece(cx));
        }
        Poll::Ready(self.peeked.as_ref().map_or(0, |piece| piece.data.len() + piece.left))
    }

    /// Estimates the length of the JSON for the message that [`poll_message_len`](Output::poll_message_len) has found.
    /// Base64 adds a third, but the names of small events can add several times their size.
    pub(super) fn estimate_json_len(&self) -> usize {
        let Some(Piece { data, left, .. }) = &self.peeked else { return 0 };
        let (len, mut json) = (data.len() + left, Vec::new());
        if let Some(sample) = data.get(..SAMPLE_BYTES) {
            // The conversion itself reports a malformed message.
            let _ = self.call.transcoder(len).push(sample, &mut json);
        }
        let estimate = json.len().saturating_mul(len.div_ceil(SAMPLE_BYTES)).max(len + len / 3);
        estimate.saturating_add(estimate / 8)
    }

    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(sent) = &mut self.sent {
            let _ = ready!(Pin::new(sent).poll(cx));
            self.sent = None;
        }
        Poll::Ready(())
    }

    /// Converts input until a chunk is complete or the call has ended. Returns whether that completes a message.
    fn poll_json(&mut self, cx: &Context<'_>) -> Poll<Result<bool, Status>> {
        loop {
            if self.piece.data.is_empty() {
                // Release the piece's memory before asking for more.
                self.piece.release();
                if self.transcoder.is_some() && self.piece.left == 0 {
                    // A unary response is complete only if its call succeeds.
                    if self.call.method().kind == Kind::Unary {
                        ready!(self.poll_status(cx))?;
                    }
                    self.transcoder = None;
                    return Poll::Ready(Ok(true));
                }
            }
            if self.json.len() >= CHUNK_BYTES {
                return Poll::Ready(Ok(false));
            }
            if self.piece.data.is_empty() {
                // The services limit the parts that a client holds, so this one must be sent before the next is due.
                if !self.json.is_empty() && self.opened.is_between_parts() && self.account.is_low() {
                    self.json.shrink_to_fit();
                    return Poll::Ready(Ok(false));
                }
                let next = if self.peeked.is_some() { self.peeked.take() } else { ready!(self.opened.poll_piece(cx)) };
                let Some(piece) = next else {
                    return self.poll_status(cx).map_ok(|()| false);
                };
                self.piece = piece;
            }
            let len = self.piece.data.len() + self.piece.left;
            if self.json.is_empty() {
                // Base64 adds a third, and names and numbers usually stay within the rest.
                self.json.reserve_exact((len / 2 * 3 + 128).min(CHUNK_BYTES + 4 * STEP_BYTES));
            }
            let step = self.piece.data.split_to(self.piece.data.len().min(STEP_BYTES));
            self.transcoder.get_or_insert_with(|| self.call.transcoder(len)).push(&step, &mut self.json)?;
        }
    }

    fn poll_status(&self, cx: &Context<'_>) -> Poll<Result<(), Status>> {
        self.opened.poll_status(cx).map(|status| match status.code {
            0 => Ok(()),
            code => Err(Status::new(code, status.message)),
        })
    }

    fn take_chunk(&mut self, is_last: bool) -> Chunk {
        let is_unary = self.call.method().kind == Kind::Unary;
        if !is_last && is_unary {
            // etcd completes the call before it sends the response, so the timeout never covers the download (J-13).
            self.opened.clear_deadline();
        }
        self.is_mid_message = !is_last;
        self.charge = None;
        let json = std::mem::take(&mut self.json);
        if is_last && json.capacity() < CHARGED_BYTES_MIN {
            return Chunk { json: json.into(), is_last };
        }
        let charge = self.account.charge(json.capacity());
        let mut unsent = Unsent::new(json, charge);
        self.unsent_bytes += unsent.json.len();
        if !is_last || self.unsent_bytes >= CHUNK_BYTES {
            (self.sent, self.unsent_bytes) = (Some(unsent.on_drop()), 0);
        }
        Chunk { json: Bytes::from_owner(unsent), is_last }
    }
}

/// A chunk that the transport holds until it has written all of it.
pub(super) struct Unsent {
    pub(super) json: Vec<u8>,
    pub(super) charge: Charge,
    sent: Option<oneshot::Sender<()>>,
}

impl Unsent {
    pub(super) fn new(json: Vec<u8>, charge: Charge) -> Unsent {
        Unsent { json, charge, sent: None }
    }

    /// Returns a channel that closes when the chunk is dropped.
    pub(super) fn on_drop(&mut self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.sent = Some(sender);
        receiver
    }
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}
