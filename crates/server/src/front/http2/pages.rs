//! Serves the requests of an HTTP/2 connection that are not gRPC calls, with the same [`HttpService`] as HTTP/1.1.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, ready};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cetera_services::limits;
use cetera_services::usage::LimitKind;
use futures_util::future::{Either, select};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::header::{CONTENT_LENGTH, DATE, EXPECT, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use hyper::body::Body as _;

use super::LATE_END_TIMEOUT;
use crate::front::Frontend;
use crate::front::abort::Abort;
use crate::front::call::CONNECTION_SHARE_BYTES;
use crate::front::http1::{Body, ClientInfo, HttpService, RequestBody, Serving};
use crate::front::ledger::{Account, Payload, Purpose};

/// The most that one response counts toward `HTTP_OUTPUT_BYTES_MAX`, so that large ones do not block other requests.
const UNSENT_SHARE_BYTES: usize = 1 << 20;
/// The approximate memory of a request with a small response.
const REQUEST_BYTES: usize = 32 << 10;
/// The memory of a header, apart from its text.
const FIELD_BYTES: usize = 96;
/// Interval between counts of a request's unread bytes.
const RECOUNT_INTERVAL: Duration = Duration::from_secs(1);

/// The HTTP endpoints of one connection.
pub(super) struct Pages {
    pub(super) frontend: Rc<Frontend>,
    pub(super) account: Rc<Account>,
    pub(super) http: Rc<dyn HttpService>,
    pub(super) serving: Serving,
    pub(super) client_info: ClientInfo,
    pub(super) unsent: Cell<usize>,
}

impl Pages {
    /// Serves one request until its response is sent or its client resets the stream.
    pub(super) async fn serve(self: Rc<Self>, request: Request<RecvStream>, mut respond: SendResponse<Payload>) {
        let mut charge = self.account.charge(Purpose::Subscribed, 0);
        let headers = request.headers().iter().map(|(name, value)| FIELD_BYTES + name.as_str().len() + value.len());
        let bytes = REQUEST_BYTES.max(2 * headers.sum::<usize>());
        let is_unread = self.unsent.get() >= limits::HTTP_OUTPUT_BYTES_MAX;
        if is_unread || !charge.try_resize(bytes) {
            self.frontend.memory.rejected.note(if is_unread { LimitKind::Unread } else { LimitKind::Memory });
            return respond.send_reset(Reason::REFUSED_STREAM);
        }
        let (mut head, body) = request.into_parts();
        head.extensions.insert(self.client_info.clone());
        let body = Rc::new(RefCell::new(body));
        let request = Request::from_parts(head, RequestBody::Http2(Rc::clone(&body)));
        let is_sent = {
            let (exchange, overflow) = (pin!(self.exchange(request, &mut respond)), pin!(self.overflow(&body)));
            select(exchange, overflow).await.factor_first().0.is_some()
        };
        if !is_sent {
            return respond.send_reset(Reason::CANCEL);
        }
        // Dropping an unfinished request would reset the stream, and some clients then discard the response.
        if !self.frontend.is_stopping() {
            let mut body = RequestBody::Http2(body);
            let drain = async { while let Some(Ok(_)) = body.next().await {} };
            let _ = tokio::time::timeout(LATE_END_TIMEOUT, drain).await;
        }
    }

    /// Returns `None` if the client has reset the stream or disconnected, or if the response was aborted.
    async fn exchange(&self, request: Request<RequestBody>, respond: &mut SendResponse<Payload>) -> Option<()> {
        if request.headers().get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue")) {
            let mut interim = Response::new(());
            *interim.status_mut() = StatusCode::CONTINUE;
            respond.send_informational(interim).ok()?;
        }
        let is_head = request.method() == Method::HEAD;
        let mut pending = self.http.respond(Rc::clone(&self.frontend), self.serving, request);
        let response = poll_fn(|cx| match respond.poll_reset(cx) {
            Poll::Ready(_) => Poll::Ready(None),
            Poll::Pending => pending.as_mut().poll(cx).map(Some),
        });
        let (mut head, body) = response.await?.into_parts();
        if let Some(len) = body.size_hint().exact().filter(|_| head.status != StatusCode::NOT_MODIFIED) {
            head.headers.insert(CONTENT_LENGTH, len.into());
        }
        if let Ok(date) = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now())) {
            head.headers.insert(DATE, date);
        }
        let abort = head.extensions.remove::<Abort>();
        let is_empty = is_head || body.is_end_stream();
        let stream = respond.send_response(Response::from_parts(head, ()), is_empty).ok()?;
        if is_empty {
            return Some(());
        }
        let sending = pin!(self.send_body(stream, body));
        let Some(abort) = abort else { return sending.await };
        match select(sending, pin!(abort.triggered())).await {
            Either::Left((sent, _)) => sent,
            Either::Right(_) => {
                respond.send_reset(Reason::INTERNAL_ERROR);
                None
            }
        }
    }

    async fn send_body(&self, mut stream: SendStream<Payload>, mut body: Body) -> Option<()> {
        let mut is_last = false;
        while !is_last {
            let frame = poll_fn(|cx| match stream.poll_reset(cx) {
                Poll::Ready(_) => Poll::Ready(None),
                Poll::Pending => body.as_mut().poll_frame(cx).map(Some),
            });
            let frame = frame.await?;
            is_last = frame.is_none() || body.is_end_stream();
            let data = frame.and_then(|Ok(frame)| frame.into_data().ok()).unwrap_or_default();
            self.send(&mut stream, data, is_last).await?;
        }
        Some(())
    }

    /// Sends `data` as flow control allows.
    async fn send(&self, stream: &mut SendStream<Payload>, mut data: Bytes, is_last: bool) -> Option<()> {
        let _unsent = Counted::new(&self.unsent, data.len().min(UNSENT_SHARE_BYTES));
        // The gateway has charged its output. These charges let the ledger find a stalled client.
        let mut waiting = self.account.charge(Purpose::Parts, data.len());
        loop {
            stream.reserve_capacity(data.len().min(CONNECTION_SHARE_BYTES));
            let capacity = poll_fn(|cx| {
                while stream.capacity() == 0 && !data.is_empty() {
                    let Some(Ok(_)) = ready!(stream.poll_capacity(cx)) else { return Poll::Ready(None) };
                }
                Poll::Ready(Some(stream.capacity()))
            });
            let len = capacity.await?.min(data.len());
            let piece = self.account.charge(Purpose::Parts, len).attach(data.split_to(len));
            waiting.resize(data.len());
            stream.send_data(piece, is_last && data.is_empty()).ok()?;
            if data.is_empty() {
                return Some(());
            }
        }
    }

    /// Counts the request's unread bytes toward the thread's limit, and returns `None` once they exceed it.
    async fn overflow(&self, body: &RefCell<RecvStream>) -> Option<()> {
        while !body.borrow().is_end_stream() {
            let len = body.borrow_mut().flow_control().used_capacity();
            let _unread = Counted::new(&self.frontend.unread, len);
            if len > 0 && self.frontend.unread.get() > self.frontend.ledger.unread_bytes_max() {
                return None;
            }
            tokio::time::sleep(RECOUNT_INTERVAL).await;
        }
        std::future::pending().await
    }
}

/// Adds to a total until it is dropped.
struct Counted<'a>(&'a Cell<usize>, usize);

impl<'a> Counted<'a> {
    fn new(total: &'a Cell<usize>, bytes: usize) -> Self {
        total.set(total.get() + bytes);
        Counted(total, bytes)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - self.1);
    }
}
