//! Runs two futures on one task until either completes.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// Returns the output of the future that completes first, preferring `first`, and drops the other.
pub(crate) async fn race<T>(first: impl Future<Output = T>, second: impl Future<Output = T>) -> T {
    let (mut first, mut second) = (pin!(first), pin!(second));
    poll_fn(|cx| match first.as_mut().poll(cx) {
        Poll::Pending => second.as_mut().poll(cx),
        ready => ready,
    })
    .await
}
