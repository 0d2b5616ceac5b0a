//! Streams gateway responses as one JSON object per line (J-5).

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cetera_json_api::{Call, Status};
use cetera_proto::services::MethodId;
use cetera_services::budget::Budget;
use futures_util::stream::{Stream, try_unfold};
use http::{Response, StatusCode};
use hyper::body::Frame;

use super::assembler::Assembler;
use super::body::Requests;
use super::output::Output;
use super::{http_status, json};
use crate::front::http1::{Body, Written, full};
use crate::front::local::LocalCall;

type Chunks = Pin<Box<dyn Stream<Item = Result<Bytes, Status>>>>;
type Forwarding = Pin<Box<dyn Future<Output = Result<(), Status>>>>;

/// A streaming body.
struct Lines {
    chunks: Chunks,
    /// Forwards requests until the client stops sending.
    requests: Option<Forwarding>,
    /// How the requests ended. An error is reported after the responses to the earlier requests.
    forwarded: Result<(), Status>,
    /// The chunk that was read before the headers were sent.
    first: Option<Bytes>,
    has_response: bool,
    ended: Option<Result<(), Status>>,
}

/// Waits for the first response before sending headers, because an early error determines the HTTP status. With a
/// `line_budget`, each line is assembled in it and sent as one chunk.
pub(super) async fn respond(
    opened: LocalCall,
    call: Call,
    first: Option<Bytes>,
    requests: Option<Requests>,
    line_budget: Option<&Arc<Budget>>,
) -> Response<Body> {
    let opened = Rc::new(opened);
    let requests: Option<Forwarding> = Some(Box::pin(forward_requests(Rc::clone(&opened), call, first, requests)));
    let output = Output::new(opened, call);
    let (abort, written) = (output.abort(), Written::default());
    let chunks = chunks(output, line_budget.map(|budget| Assembler::new(Arc::clone(budget), written.clone())));
    let mut lines = Lines { chunks, requests, forwarded: Ok(()), first: None, has_response: false, ended: None };
    lines.first = poll_fn(|cx| lines.poll_chunk(cx)).await;
    let mut response = match &lines.ended {
        Some(Ok(())) if lines.first.is_none() => Response::new(full(Bytes::new())),
        Some(Err(status)) if !lines.has_response => json(http_status(status), false, Box::pin(lines)),
        _ => json(StatusCode::OK, true, Box::pin(lines)),
    };
    response.extensions_mut().insert(abort);
    response.extensions_mut().insert(written);
    response
}

fn chunks(output: Output, assembler: Option<Assembler>) -> Chunks {
    Box::pin(try_unfold((output, assembler), |(mut output, mut assembler)| async move {
        let chunk = match &mut assembler {
            Some(assembler) => assembler.next_line(&mut output).await?,
            None => poll_fn(|cx| output.poll_chunk(cx)).await?.map(|chunk| chunk.json),
        };
        Ok(chunk.map(|chunk| (chunk, (output, assembler))))
    }))
}

/// Forwards requests until the last one, or returns the error of the first invalid one.
async fn forward_requests(
    opened: Rc<LocalCall>,
    call: Call,
    first: Option<Bytes>,
    mut requests: Option<Requests>,
) -> Result<(), Status> {
    let mut next = Ok(first);
    while let Ok(Some(message)) = next {
        if opened.send(message).await.is_err() {
            return Ok(());
        }
        next = match &mut requests {
            Some(requests) => requests.next().await,
            None => Ok(None),
        };
    }
    match next {
        // A watch outlives its requests, so it must be ended here.
        Err(_) if call.method().id == MethodId::Watch => opened.end().await,
        _ => opened.half_close(),
    }
    next.map(drop)
}

impl Lines {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.ended.is_some() {
            return Poll::Ready(None);
        }
        if let Some(Poll::Ready(forwarded)) = self.requests.as_mut().map(|requests| requests.as_mut().poll(cx)) {
            (self.requests, self.forwarded) = (None, forwarded);
        }
        let ended = match ready!(self.chunks.as_mut().poll_next(cx)).transpose() {
            Ok(Some(chunk)) => {
                self.has_response = true;
                return Poll::Ready(Some(chunk));
            }
            ended => self.forwarded.clone().and(ended.map(drop)),
        };
        self.requests = None;
        let line = ended.as_ref().err().map(|status| status.line().into());
        self.ended = Some(ended);
        Poll::Ready(line)
    }
}

impl hyper::body::Body for Lines {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(Frame::data(first))));
        }
        self.poll_chunk(cx).map(|line| line.map(|line| Ok(Frame::data(line))))
    }
}
