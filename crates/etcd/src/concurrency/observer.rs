//! Streams the leader changes of an election.

use super::layout::leader;
use super::wait::{back_off, next_batch, retry};
use crate::stream::{Source, SourceStream, awaited};
use crate::{Client, Error, Event, KeyValue, Watcher};
use ::bytes::Bytes;
use futures_core::Stream;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A [`Stream`] of an election's leaders, created by [`Election::observe`](super::Election::observe).
///
/// Each item is the leader's key and value. A leader appears again when it proclaims a new value. Short-lived leaders
/// may be skipped, but the latest leader is always delivered.
///
/// The stream retries transient errors and ends after any other error.
///
/// ```
/// # cetera_testing::example! { |client|
/// # let leadership = client.election("/scheduler/leader").campaign("host-7").await?;
/// let mut leaders = client.election("/scheduler/leader").observe();
/// while let Some(leader) = leaders.try_next().await? {
///     println!("the leader is {}", leader.value_str());
/// #   break;
/// }
/// # }
/// ```
pub struct Observer {
    source: SourceStream<Observing>,
}

awaited!(Observer, KeyValue, "leader or leader value");

impl Observer {
    pub(super) fn new(client: Client, prefix: Bytes) -> Observer {
        Observer { source: SourceStream::Idle(Observing { client, prefix, last: None, events: None }) }
    }
}

impl Stream for Observer {
    type Item = Result<KeyValue, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.source.poll(cx)
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer").field("over", &matches!(self.source, SourceStream::Done)).finish()
    }
}

struct Observing {
    client: Client,
    prefix: Bytes,
    /// The most recently delivered leader.
    last: Option<KeyValue>,
    /// The watch on the leader's key.
    events: Option<Watcher>,
}

impl Source for Observing {
    type Item = KeyValue;

    async fn next(&mut self) -> Result<Option<KeyValue>, Error> {
        loop {
            let event = match &mut self.events {
                Some(events) => events.try_next().await,
                None => match self.find_leader().await? {
                    Some(leader) => Ok(Some(Event::Put(leader))),
                    None => continue,
                },
            };
            match event {
                Ok(Some(Event::Put(leader))) => {
                    self.last = Some(leader.clone().detached());
                    return Ok(Some(leader));
                }
                // The leader's key was deleted.
                Ok(_) => self.events = None,
                Err(error) => {
                    self.events = None;
                    back_off(error).await?;
                }
            }
        }
    }
}

impl Observing {
    /// Finds the leader and watches its key, or waits for a candidate. Returns `None` if the caller should check again.
    async fn find_leader(&mut self) -> Result<Option<KeyValue>, Error> {
        let found = match self.last {
            // Do not retry the first read, so that an unreachable cluster is reported.
            None => leader(&self.client, &self.prefix).await?,
            Some(_) => self.client.shutdown().or(retry(|| leader(&self.client, &self.prefix))).await??,
        };
        let from = found.revision() + 1;
        let Some(leader) = found.first().cloned() else {
            let waiting = async {
                let mut candidates =
                    self.client.watch(&self.prefix).prefix().only_puts().from_revision(from).monitored().await?;
                next_batch(&mut candidates).await
            };
            return match waiting.await {
                Ok(_) => Ok(None),
                Err(error) => back_off(error).await.map(|()| None),
            };
        };
        match self.client.watch(&leader.key).after(&found).await {
            Ok(events) => self.events = Some(events),
            Err(error) => return back_off(error).await.map(|()| None),
        }
        let is_new = self.last.as_ref() != Some(&leader);
        Ok(is_new.then_some(leader))
    }
}
