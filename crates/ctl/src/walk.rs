//! Reads a range of keys in pages, at one revision, optionally skipping the contents of folders.
//!
//! etcd counts the rest of the range for every page, which would take quadratic time. While that count is large, the
//! walk therefore narrows its requests to the keys that share a growing prefix with its position.

use crate::connect::rpc;
use crate::transfer::client::{Bounded, is_too_large};
use bytes::Bytes;
use cetera_etcd::prefix_end;
use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse};
use cetera_proto::mvccpb::KeyValue;

/// The size of the first page, and of a page that probably falls within one folder.
const PAGE_KEYS_MIN: usize = 64;
/// The largest page without values. It bounds the client's memory.
const PAGE_KEYS_MAX: usize = 16_384;
/// The largest page with values. It bounds the server's memory.
const PAGE_VALUES_MAX: usize = 256;
/// Counting this many pages of keys costs etcd about as much as another request.
const COUNTED_PAGES_MAX: i64 = 64;

pub(crate) struct Walk {
    /// The next request, or `None` after the last page.
    request: Option<RangeRequest>,
    limit: usize,
    /// The end of the whole range.
    end: Bytes,
    /// The length of the prefix to which the request is narrowed.
    narrowing: usize,
}

/// Groups keys into the folders that are `depth` levels below a prefix of `prefix_len` bytes.
pub(crate) struct Folders<'a> {
    pub(crate) prefix_len: usize,
    /// Must not be empty.
    pub(crate) delimiter: &'a [u8],
    pub(crate) depth: usize,
}

impl Folders<'_> {
    /// Returns the length of each folder that contains `key`, from the outermost.
    pub(crate) fn ends(&self, key: &[u8]) -> impl Iterator<Item = usize> {
        // A leading delimiter is part of the first name. Otherwise, most stores would have only `/` at the top.
        let mut end = self.prefix_len.max(1);
        std::iter::from_fn(move || {
            let width = self.delimiter.len();
            end += key.get(end..)?.windows(width).position(|window| window == self.delimiter)? + width;
            Some(end)
        })
    }

    /// Returns the length of the folder that stands for `key`, if the key is too deep to be listed.
    pub(crate) fn cut(&self, key: &[u8]) -> Option<usize> {
        self.ends(key).nth(self.depth - 1)
    }
}

impl Walk {
    pub(crate) fn new(request: RangeRequest) -> Walk {
        Walk { end: request.range_end.clone(), narrowing: 0, request: Some(request), limit: PAGE_KEYS_MIN }
    }

    /// Walks over the keys with a prefix, without their values.
    pub(crate) fn keys(prefix: &[u8], revision: i64, serializable: bool) -> Walk {
        let (key, range_end) = rpc::prefix_range(prefix);
        Walk::new(RangeRequest { key, range_end, revision, serializable, keys_only: true, ..Default::default() })
    }

    /// Returns the next page. With `folders`, one entry that has only a name replaces the keys of each folder.
    pub(crate) async fn next(
        &mut self,
        client: &Bounded,
        folders: Option<&Folders<'_>>,
    ) -> Result<Option<RangeResponse>, rpc::Error> {
        let Some(mut request) = self.request.take() else { return Ok(None) };
        let mut page = loop {
            request.limit = self.limit as i64;
            match client.call(&request, self.limit).await {
                Err(error) if self.limit > 1 && is_too_large(&error) => self.limit = self.limit.div_ceil(16),
                result => break result?,
            }
        };
        if request.revision == 0 {
            request.revision = page.header.map_or(0, |header| header.revision);
        }
        let cut = |key: &[u8]| folders.and_then(|folders| folders.cut(key));
        page.kvs.dedup_by(|next, first| cut(&first.key).is_some_and(|end| next.key.starts_with(&first.key[..end])));
        for pair in &mut page.kvs {
            if let Some(end) = cut(&pair.key) {
                *pair = KeyValue { key: pair.key.slice(..end), ..Default::default() };
            }
        }
        let after_page = page.kvs.last().map_or_else(Bytes::new, |last| match cut(&last.key) {
            Some(_) => prefix_end(&last.key),
            None => [&last.key[..], b"\0"].concat().into(),
        });
        self.request = self.advance(request, &page, after_page);
        Ok(Some(page))
    }

    /// Returns the request that follows `request`, unless `page` was the last.
    fn advance(&mut self, mut request: RangeRequest, page: &RangeResponse, after_page: Bytes) -> Option<RangeRequest> {
        if page.more && !page.kvs.is_empty() {
            request.key = after_page;
            if page.count > request.limit * COUNTED_PAGES_MAX {
                let shared = request.key.iter().zip(&self.end).take_while(|(a, b)| a == b).count();
                self.narrowing = self.narrowing.max(shared) + 1;
            }
            let max = if request.keys_only { PAGE_KEYS_MAX } else { PAGE_VALUES_MAX };
            self.limit = (page.kvs.len() * PAGE_KEYS_MIN).min(self.limit * 4).min(max);
        } else if request.range_end == self.end {
            return None;
        } else {
            request.key = after_page.max(request.range_end);
            self.narrowing -= 1;
        }
        self.narrowing = self.narrowing.min(request.key.len());
        // As a range end, `\0` means that there is no upper bound.
        let is_inside = |key: &Bytes| key != "\0" && (self.end == "\0" || *key < self.end);
        let narrowed = prefix_end(&request.key[..self.narrowing]);
        request.range_end = if is_inside(&narrowed) { narrowed } else { self.end.clone() };
        is_inside(&request.key).then_some(request)
    }
}
