//! Provides the building blocks of the crate's streams.

use crate::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

/// An asynchronous producer of stream items.
pub(crate) trait Source: Send + Sized + 'static {
    type Item;
    /// Returns the next item, or `None` at the end.
    fn next(&mut self) -> impl Future<Output = Result<Option<Self::Item>, Error>> + Send;
}

type Next<S> = Pin<Box<dyn Future<Output = (S, Result<Option<<S as Source>::Item>, Error>)> + Send>>;

/// Adapts a [`Source`] to polling. It keeps the pending future between polls, which makes `next` cancel safe.
pub(crate) enum SourceStream<S: Source> {
    Idle(S),
    Busy(Next<S>),
    Done,
}

impl<S: Source> SourceStream<S> {
    /// Polls for the next item. The stream ends after an error.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<S::Item, Error>>> {
        let mut next = match std::mem::replace(self, SourceStream::Done) {
            SourceStream::Done => return Poll::Ready(None),
            SourceStream::Busy(next) => next,
            SourceStream::Idle(mut source) => Box::pin(async move {
                let item = source.next().await;
                (source, item)
            }),
        };
        match next.as_mut().poll(cx) {
            Poll::Pending => {
                *self = SourceStream::Busy(next);
                Poll::Pending
            }
            Poll::Ready((source, Ok(Some(item)))) => {
                *self = SourceStream::Idle(source);
                Poll::Ready(Some(Ok(item)))
            }
            Poll::Ready((_, end)) => Poll::Ready(end.transpose()),
        }
    }
}

/// Adds inherent `next` and `try_next` methods to a stream of results.
macro_rules! awaited {
    ($stream:ident, $item:ty, $what:literal) => {
        impl $stream {
            #[doc = concat!("Returns the next ", $what, ". The stream ends after an error.")]
            ///
            /// This method is cancel safe.
            pub async fn next(&mut self) -> Option<Result<$item, crate::Error>> {
                std::future::poll_fn(|cx| futures_core::Stream::poll_next(std::pin::Pin::new(&mut *self), cx)).await
            }

            #[doc = concat!("Returns the next ", $what, ", in a form that suits `?`.")]
            ///
            /// This method is cancel safe.
            pub async fn try_next(&mut self) -> Result<Option<$item>, crate::Error> {
                self.next().await.transpose()
            }
        }
    };
}
pub(crate) use awaited;
