//! Finds the oldest item of a FIFO queue without sorting the whole queue each time.
//!
//! Items are ordered by modification revision, for which the server has no index. One sort therefore fetches many
//! keys. They remain the head of the queue until they are removed, because every later write has a higher revision.

use std::collections::VecDeque;
use std::sync::Mutex;

use ::bytes::Bytes;

use crate::concurrency::layout::Layout;
use crate::sync::lock;
use crate::{Client, Error, KeyValue, prefix_end};

/// The number of keys that one sort fetches.
const READ_AHEAD: usize = 2048;
/// The number of fetched keys that a dequeue checks at first. It doubles while other consumers have taken them all.
const CHECKED: usize = 4;

pub(in crate::concurrency) enum Next {
    /// The first item, without its value.
    Item(KeyValue),
    /// The queue was empty at this revision.
    EmptyAt(i64),
}

/// The oldest items as of the last sort, without their values.
#[derive(Debug, Default)]
pub(in crate::concurrency) struct Head(Mutex<VecDeque<KeyValue>>);

impl Head {
    pub(super) async fn next(&self, client: &Client, directory: &Bytes) -> Result<Next, Error> {
        if let Some(item) = self.first_remaining(client).await? {
            return Ok(Next::Item(item));
        }
        let (items, revision) = loop {
            match oldest(client, directory).await {
                Err(Error::Compacted { .. }) => {}
                found => break found?,
            }
        };
        let next = items.first().cloned().map_or(Next::EmptyAt(revision), Next::Item);
        *lock(&self.0) = items.into();
        Ok(next)
    }

    /// Returns the first fetched item that still exists, and forgets those before it.
    async fn first_remaining(&self, client: &Client) -> Result<Option<KeyValue>, Error> {
        let mut count = CHECKED;
        loop {
            let items: Vec<KeyValue> = lock(&self.0).iter().take(count).cloned().collect();
            let keys = || items.iter().map(|item| &item.key[..]);
            let (Some(min), Some(max), Some(last)) = (keys().min(), keys().max(), items.last()) else {
                return Ok(None);
            };
            // Keys start with a timestamp, so this range is small unless the producers' clocks differ widely.
            let range = client.get(min).range([max, b"\0"].concat());
            let found = range.max_mod_revision(last.mod_revision).keys_only().await?;
            let mut head = lock(&self.0);
            for item in items {
                let at = found.kvs.binary_search_by(|kv| kv.key.cmp(&item.key));
                if at.is_ok_and(|at| found.kvs[at].mod_revision == item.mod_revision) {
                    return Ok(Some(item));
                }
                head.pop_front_if(|first| *first == item);
            }
            count = (count * 2).min(READ_AHEAD);
        }
    }
}

/// Returns the oldest items, and the revision of the read.
async fn oldest(client: &Client, directory: &Bytes) -> Result<(Vec<KeyValue>, i64), Error> {
    let is_item = |kv: &KeyValue| Layout::Flat.owns(directory, &kv.key);
    let sorted = client.get(directory).prefix().sort_by_mod_revision().keys_only().limit(READ_AHEAD as i64).await?;
    let (revision, has_more) = (sorted.revision(), sorted.more);
    let mut items: Vec<KeyValue> = sorted.into_iter().filter(is_item).collect();
    // If nested queues filled the response, read in key order, which can skip them.
    let mut from = (items.is_empty() && has_more).then(|| directory.clone());
    while let Some(start) = from {
        let range = client.get(start).range(prefix_end(directory)).revision(revision);
        let page = range.keys_only().limit(READ_AHEAD as i64).await?;
        from = page.kvs.last().filter(|_| page.more).map(|KeyValue { key, .. }| {
            match key[directory.len()..].iter().position(|&byte| byte == b'/') {
                Some(slash) => prefix_end(&key[..=directory.len() + slash]),
                None => [&key[..], b"\0"].concat().into(),
            }
        });
        items.extend(page.into_iter().filter(is_item));
        items.sort_by_key(|item| item.mod_revision);
        items.truncate(READ_AHEAD);
    }
    Ok((items, revision))
}
