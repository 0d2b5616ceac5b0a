//! Counts the bytes of a response body that an HTTP/1.1 connection has written.
//!
//! hyper holds a chunk until it has written all of it, so only this count tells a slow client from a stalled one.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use hyper::body::{Frame, SizeHint};

use super::Body;

/// A response extension that receives the count.
#[derive(Clone, Default)]
pub(crate) struct Written(Arc<AtomicUsize>);

impl Written {
    /// Returns the bytes written since the last call.
    pub(crate) fn take(&self) -> usize {
        self.0.swap(0, Relaxed)
    }
}

pub(super) struct CountedBody {
    pub(super) body: Body,
    pub(super) written: Option<Written>,
}

pub(super) struct CountedChunk {
    data: Bytes,
    written: Option<Written>,
}

impl hyper::body::Body for CountedBody {
    type Data = CountedChunk;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<CountedChunk>, Infallible>>> {
        let frame = ready!(self.body.as_mut().poll_frame(cx));
        let counted = |data| CountedChunk { data, written: self.written.clone() };
        Poll::Ready(frame.map(|Ok(frame)| Ok(frame.map_data(counted))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Buf for CountedChunk {
    fn remaining(&self) -> usize {
        self.data.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.data
    }

    fn advance(&mut self, bytes: usize) {
        self.data.advance(bytes);
        if let Some(written) = &self.written {
            written.0.fetch_add(bytes, Relaxed);
        }
    }
}
