//! Sends the response of a unary call: a small one with `Content-Length`, and a large one as the client reads it.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cetera_json_api::{Call, Status};
use http::{Response, StatusCode};
use hyper::body::Frame;

use super::json;
use super::output::{Chunk, Output};
use crate::front::http1::{Body, full};
use crate::front::local::LocalCall;

/// Waits for the first chunk before sending headers, because an early error determines the HTTP status.
pub(super) async fn respond(opened: LocalCall, call: Call) -> Result<Response<Body>, Status> {
    let mut output = Output::new(Rc::new(opened), call);
    Ok(match poll_fn(|cx| output.poll_chunk(cx)).await? {
        None => json(StatusCode::OK, true, full(call.response(&[])?)),
        Some(chunk) if chunk.is_last => json(StatusCode::OK, true, full(chunk.json)),
        first => {
            let abort = output.abort();
            let mut response = json(StatusCode::OK, true, Box::pin(Download { first, output }));
            response.extensions_mut().insert(abort);
            response
        }
    })
}

struct Download {
    first: Option<Chunk>,
    output: Output,
}

impl hyper::body::Body for Download {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let chunk = match self.first.take() {
            // From here on, a failure aborts the response instead of returning an error.
            None => ready!(self.output.poll_chunk(cx)).ok().flatten(),
            first => first,
        };
        Poll::Ready(chunk.map(|chunk| Ok(Frame::data(chunk.json))))
    }

    fn is_end_stream(&self) -> bool {
        !self.output.is_mid_message()
    }
}
