//! Paginates a range at a fixed revision.

use crate::bytes::OPEN;
use crate::stream::{Source, SourceStream, awaited};
use crate::{Client, Error, Get, GetResponse, KeyValue};
use ::bytes::{Bytes, BytesMut};
use cetera_proto::etcdserverpb::RangeRequest;
use cetera_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use futures_core::Stream;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

impl Get<Client> {
    /// Returns a stream of pages with at most `size` keys each.
    ///
    /// All pages are read at the revision of the first page, or at [`Get::revision`] if it is set. Each page reports
    /// that revision.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # client.put("/cron/jobs/7", "echo hello").await?;
    /// let mut pages = client.get("/cron/jobs/").prefix().pages(1000);
    /// while let Some(page) = pages.try_next().await? {
    ///     println!("{} of {} jobs", page.kvs.len(), page.count);
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The stream fails with [`Error::Compacted`] if the revision is compacted during the read; start over in that
    /// case. It fails with [`Error::Invalid`] if the read is sorted by anything other than the key.
    pub fn pages(self, size: i64) -> Pages {
        let Get { request, client } = self;
        Pages { source: SourceStream::Idle(Reader::new(client, request, size)) }
    }
}

/// A [`Stream`] of pages, created by [`Get::pages`].
pub struct Pages {
    source: SourceStream<Reader>,
}

awaited!(Pages, GetResponse, "page");

impl Stream for Pages {
    type Item = Result<GetResponse, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.source.poll(cx)
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages").finish_non_exhaustive()
    }
}

/// The state of a paginated read.
pub(crate) struct Reader {
    pub(crate) client: Client,
    /// The remaining range. Its limit applies to all remaining pages together.
    pub(crate) request: RangeRequest,
    size: i64,
    /// The total number of keys, or `None` before the first page.
    count: Option<i64>,
    pub(crate) is_done: bool,
}

impl Reader {
    pub(crate) fn new(client: Client, request: RangeRequest, size: i64) -> Reader {
        Reader { client, request, size: size.max(1), count: None, is_done: false }
    }

    /// Returns `true` once the first page has been read.
    pub(crate) fn has_started(&self) -> bool {
        self.count.is_some()
    }

    /// Switches to linearizable reads after a member that is behind rejected the revision. Returns `true` if the caller
    /// should retry.
    pub(crate) fn retry_linearizable(&mut self) -> bool {
        self.has_started() && std::mem::take(&mut self.request.serializable)
    }

    /// Records a page and moves the range past it.
    fn advance(&mut self, page: &mut GetResponse) {
        if self.request.revision <= 0 {
            self.request.revision = page.header.revision;
        }
        page.header.revision = self.request.revision;
        page.count = *self.count.get_or_insert(page.count);
        self.skip(&page.kvs);
        self.is_done |= !page.more;
        page.more &= !self.is_done;
    }

    /// Moves the range past `taken`.
    pub(crate) fn skip(&mut self, taken: &[KeyValue]) {
        if self.request.limit > 0 {
            self.request.limit -= taken.len() as i64;
            self.is_done |= self.request.limit <= 0;
        }
        match taken.last() {
            None => self.is_done = true,
            Some(last) if self.request.sort_order == SortOrder::Descend as i32 => {
                self.request.range_end = last.key.clone();
            }
            Some(last) => self.request.key = next_key(&last.key),
        }
    }
}

impl Source for Reader {
    type Item = GetResponse;
    async fn next(&mut self) -> Result<Option<GetResponse>, Error> {
        if self.is_done {
            return Ok(None);
        }
        if self.request.sort_target != SortTarget::Key as i32 {
            return Err(Error::Invalid("paginated reads can only be sorted by key".to_string()));
        }
        loop {
            let limit = if self.request.limit > 0 { self.request.limit.min(self.size) } else { self.size };
            let get = Get { request: RangeRequest { limit, ..self.request.clone() }, client: () };
            match self.client.execute(get).await {
                Ok(mut page) => {
                    self.advance(&mut page);
                    return Ok(Some(page));
                }
                Err(Error::FutureRevision) if self.retry_linearizable() => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Returns the smallest key greater than `key`.
fn next_key(key: &Bytes) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.extend_from_slice(&OPEN);
    next.freeze()
}
