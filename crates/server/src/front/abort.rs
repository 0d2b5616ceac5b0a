//! Aborts an HTTP response whose body cannot be completed.
//!
//! A body cannot report this itself, because nothing polls it while its client is not reading.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use cetera_net::socket::Either;
use futures_util::task::AtomicWaker;

use super::listen::Stream;

/// A response extension. Once triggered, the transport drops the response and resets its stream or connection.
#[derive(Clone, Default)]
pub(crate) struct Abort(Arc<(AtomicBool, AtomicWaker)>);

impl Abort {
    pub(crate) fn trigger(&self) {
        self.0.0.store(true, Ordering::Release);
        self.0.1.wake();
    }

    /// Waits for the trigger. Only one task may wait.
    pub(crate) async fn triggered(&self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    pub(crate) fn poll(&self, cx: &Context<'_>) -> Poll<()> {
        self.0.1.register(cx.waker());
        if self.0.0.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Closes a connection with a TCP reset. This discards unsent data, and tells an HTTP/1.0 client, which would take an
/// orderly close for the end of the body, that the response is incomplete.
pub(super) fn reset(stream: Stream) {
    match stream {
        Either::Left(mut socket) => socket.reset_on_drop(),
        Either::Right(mut tls) => tls.get_mut().0.reset_on_drop(),
    }
}
