//! Streams the keys of a range one at a time.

use super::pages::Reader;
use crate::stream::{Source, SourceStream, awaited};
use crate::transport::stream::Receiver;
use crate::{Client, Code, Error, Get, GetResponse, KeyValue, Status};
use cetera_proto::etcdserverpb::RangeStreamResponse;
use cetera_proto::services::MethodId;
use futures_core::Stream;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, vec};

/// The size of the first page, and of every page if the server does not support RangeStream.
const PAGE_SIZE: i64 = 1000;

impl Get<Client> {
    /// Returns a stream of the keys in the range, all from the same revision.
    ///
    /// This uses the RangeStream RPC of etcd 3.7 and falls back to pagination on servers without it.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # client.put("/cron/jobs/7", "echo hello").await?;
    /// let mut jobs = client.get("/cron/jobs/").prefix().stream();
    /// while let Some(job) = jobs.try_next().await? {
    ///     println!("{}", job.key_str());
    /// }
    /// println!("read at revision {}", jobs.revision());
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// See [`Get::pages`].
    pub fn stream(self) -> KeyValues {
        let Get { request, client } = self;
        let revision = request.revision;
        // Layers only intercept operations, so a layered client must paginate.
        let sending = if client.scope.layer.is_some() { Sending::Pages } else { Sending::NotYet };
        let source = Chunks { reader: Reader::new(client, request, PAGE_SIZE), sending, moves: 0 };
        KeyValues { source: SourceStream::Idle(source), chunk: Vec::new().into_iter(), revision }
    }
}

/// A [`Stream`] of key-value pairs, created by [`Get::stream`].
pub struct KeyValues {
    source: SourceStream<Chunks>,
    chunk: vec::IntoIter<KeyValue>,
    revision: i64,
}

impl KeyValues {
    /// Returns the revision of the read. Unless one was requested, this is 0 until the first key arrives.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

awaited!(KeyValues, KeyValue, "key");

impl Stream for KeyValues {
    type Item = Result<KeyValue, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(kv) = self.chunk.next() {
                return Poll::Ready(Some(Ok(kv)));
            }
            match ready!(self.source.poll(cx)?) {
                Some(chunk) => {
                    self.revision = chunk.header.revision;
                    self.chunk = chunk.kvs.into_iter();
                }
                None => return Poll::Ready(None),
            }
        }
    }
}

impl fmt::Debug for KeyValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyValues").field("revision", &self.revision).finish_non_exhaustive()
    }
}

/// Reads one page to fix the revision, then streams the rest. A failed stream resumes after the last key received.
struct Chunks {
    reader: Reader,
    sending: Sending,
    /// How often the stream has left a stalled member.
    moves: u32,
}

enum Sending {
    NotYet,
    Stream(Receiver<RangeStreamResponse>),
    /// RangeStream is unsupported or cannot be used for this read.
    Pages,
}

impl Source for Chunks {
    type Item = GetResponse;
    async fn next(&mut self) -> Result<Option<GetResponse>, Error> {
        while !self.reader.is_done {
            match &mut self.sending {
                Sending::Stream(responses) => {
                    let connection = Arc::clone(responses.connection());
                    match self.reader.client.or_move_on(&connection, &mut self.moves, responses.message()).await {
                        Ok(Some(response)) => return Ok(Some(self.take(response))),
                        Ok(None) => self.reader.is_done = true,
                        Err(status) if status.is_transient() => self.sending = Sending::NotYet,
                        Err(status) => return Err(status.into()),
                    }
                }
                Sending::NotYet if self.reader.has_started() => match self.open().await {
                    Ok(first) => return Ok(Some(self.take(first))),
                    Err(status) if status.code == Code::Unimplemented => self.sending = Sending::Pages,
                    Err(status) => match Error::from(status) {
                        Error::FutureRevision if self.reader.retry_linearizable() => {}
                        error => return Err(error),
                    },
                },
                Sending::NotYet | Sending::Pages => return self.reader.next().await,
            }
        }
        Ok(None)
    }
}

impl Chunks {
    async fn open(&mut self) -> Result<RangeStreamResponse, Status> {
        let Reader { client, request, .. } = &self.reader;
        let mut request = request.clone();
        let entered = client.scope.namespace.prefix_range(&mut request.key, &mut request.range_end);
        entered.expect("the key is not empty after the first page");
        let (first, responses) = client.request_stream(MethodId::RangeStream, &request).await?;
        self.sending = Sending::Stream(responses);
        Ok(first)
    }

    fn take(&mut self, response: RangeStreamResponse) -> GetResponse {
        let mut chunk = GetResponse::from(response.range_response.unwrap_or_default());
        chunk.header.revision = self.reader.request.revision;
        chunk.kvs.iter_mut().for_each(|kv| self.reader.client.scope.namespace.strip_kv(kv));
        self.reader.skip(&chunk.kvs);
        chunk
    }
}
