//! Finds the first unclaimed items without listing the claimed ones.
//!
//! Every claim has an item, so a range of IDs with as many claims as items has nothing to deliver. A handle remembers
//! where the claimed items end, and only counts the keys before that point. If the counts differ, it narrows the range
//! down by the revisions with which the IDs start. All reads of one search use the same revision.

use ::bytes::Bytes;

use super::backlog::{Backlog, CLAIMS, ITEMS};
use crate::{Error, Get, GetResponse, OpResponse, TxnResponse, prefix_end};

/// The least number of items in a new window.
const WINDOW: i64 = 512;
/// The number of items that a read includes in case they are claimed.
const SPARE_ITEMS: i64 = 16;
/// Fewer claims than this are cheaper to list than to count.
const FEW_CLAIMS: i64 = 8;
/// The number of parts into which one request divides a range.
const PARTS: i64 = 4;
/// The most keys of each kind in one read.
const MAX_PAGE: i64 = 4096;

/// A range of IDs. The default contains all of them.
#[derive(Clone, Debug, Default)]
pub(super) struct Ids {
    from: Bytes,
    to: Option<Bytes>,
}

pub(super) struct Found {
    /// The IDs of the first unclaimed items. If there are none, no item was available at `revision`.
    pub(super) unclaimed: Vec<Bytes>,
    pub(super) revision: i64,
    /// The range in which the next search starts. It has an end because etcd visits every key, whatever the limit.
    pub(super) window: Ids,
}

/// Finds up to `wanted` unclaimed items. The result is correct for any `window`.
pub(super) async fn search(backlog: &Backlog, window: Ids, wanted: usize) -> Result<Found, Error> {
    let mut search = Search { backlog, revision: 0, limit: 2 * wanted as i64 + SPARE_ITEMS, reached: Bytes::new() };
    let before = Ids { from: Bytes::new(), to: Some(window.from.clone()) };
    let counts = search.reads(&before).map(Get::count_only).into_iter().filter(|_| !window.from.is_empty());
    let pages = search.reads(&window).map(|get| get.limit(search.limit));
    let response = backlog.client.txn().then_all(pages).then_all(counts).await?;
    search.revision = response.revision();
    let (items_before, claims_before) = pairs(&response).nth(1).map_or((0, 0), |(i, c)| (i.count, c.count));

    let mut unclaimed = if items_before == claims_before { Vec::new() } else { search.first(vec![before]).await? };
    search.reached = window.from.clone();
    let page = search.page(&window, &response);
    let is_used_up = page.unclaimed.len() < wanted && page.rest.is_none();
    unclaimed.extend(page.unclaimed);
    if unclaimed.is_empty() {
        let after = window.to.clone().map(|from| Ids { from, to: None });
        unclaimed = search.first(after.into_iter().chain(page.rest).collect()).await?;
    }
    unclaimed.truncate(wanted);

    let size = WINDOW.max(4 * wanted as i64);
    let to = match window.to {
        None if page.items - page.claims > size => search.id_after(size).await?,
        to => to.filter(|to| !is_used_up && *to > search.reached),
    };
    let from = if claims_before + page.claims < FEW_CLAIMS { Bytes::new() } else { search.reached };
    Ok(Found { unclaimed, revision: search.revision, window: Ids { from, to } })
}

struct Search<'a> {
    backlog: &'a Backlog,
    revision: i64,
    limit: i64,
    /// The first unclaimed ID of the last page, or else that page's end.
    reached: Bytes,
}

/// The start of a range.
#[derive(Default)]
struct Page {
    unclaimed: Vec<Bytes>,
    rest: Option<Ids>,
    /// The numbers of keys in the whole range.
    items: i64,
    claims: i64,
}

impl Search<'_> {
    /// Returns the first unclaimed items of `ranges`, which are in descending order.
    async fn first(&mut self, ranges: Vec<Ids>) -> Result<Vec<Bytes>, Error> {
        // Each range has a flag that tells whether its claims may fill a page.
        let mut stack: Vec<_> = ranges.into_iter().map(|ids| (ids, true)).collect();
        let mut limit = self.limit;
        while let Some((ids, is_crowded)) = stack.pop() {
            if is_crowded && let Some(parts) = ids.divide(self.revision) {
                let counts = parts.iter().flat_map(|part| self.reads(part)).map(Get::count_only);
                let response = self.backlog.client.txn().then_all(counts).await?;
                let counted: Vec<_> = parts.into_iter().zip(pairs(&response)).collect();
                for (part, (items, claims)) in counted.into_iter().rev() {
                    // The last items are listed in any case, so that the next search can start after them.
                    if items.count > 0 && (items.count != claims.count || stack.is_empty()) {
                        stack.push((part, claims.count >= self.limit));
                    }
                }
                continue;
            }
            let response = self.backlog.client.txn().then_all(self.reads(&ids).map(|get| get.limit(limit))).await?;
            let page = self.page(&ids, &response);
            if !page.unclaimed.is_empty() {
                return Ok(page.unclaimed);
            }
            stack.extend(page.rest.map(|rest| (rest, true)));
            // Many IDs can have the same revision.
            limit = (2 * limit).min(MAX_PAGE);
        }
        Ok(Vec::new())
    }

    /// Returns the reads of a range's items and claims.
    fn reads(&self, ids: &Ids) -> [Get; 2] {
        [ITEMS, CLAIMS].map(|kind| {
            let key = |id: &[u8]| self.backlog.key(kind, id);
            let end = ids.to.as_deref().map_or_else(|| prefix_end(&key(b"")), key);
            Get::new(key(&ids.from)).range(end).revision(self.revision).keys_only()
        })
    }

    /// Evaluates a response that starts with the reads of `range`.
    fn page(&mut self, range: &Ids, response: &TxnResponse) -> Page {
        let Some((items, claims)) = pairs(response).next() else { return Page::default() };
        let (mut ids, claimed) = (self.ids(ITEMS, items), self.ids(CLAIMS, claims));
        let ends = [ids.last().filter(|_| items.more), claimed.last().filter(|_| claims.more)];
        let successor = |id: &Bytes| Bytes::from([id, &b"\0"[..]].concat());
        let end = ends.into_iter().flatten().min().map(successor);
        let passed = end.clone().or_else(|| ids.last().map(successor));
        ids.retain(|id| end.as_ref().is_none_or(|end| id < end) && claimed.binary_search(id).is_err());
        self.reached = ids.first().cloned().or(passed).unwrap_or_else(|| range.from.clone());
        let rest = end.map(|from| Ids { from, to: range.to.clone() });
        Page { unclaimed: ids, rest, items: items.count, claims: claims.count }
    }

    /// Returns the ID that lies `count` items further, if the queue is that long.
    async fn id_after(&self, count: i64) -> Result<Option<Bytes>, Error> {
        let [items, _] = self.reads(&Ids { from: self.reached.clone(), to: None });
        let found = self.backlog.client.execute(items.limit(count)).await?;
        Ok(self.ids(ITEMS, &found).pop().filter(|_| found.more))
    }

    fn ids(&self, kind: &str, found: &GetResponse) -> Vec<Bytes> {
        found.iter().filter_map(|kv| self.backlog.id(kind, &kv.key)).map(Bytes::copy_from_slice).collect()
    }
}

impl Ids {
    /// Divides the range evenly by revision, if it spans several. `latest` is the cluster's revision.
    fn divide(&self, latest: i64) -> Option<Vec<Ids>> {
        let revision = |id: &[u8]| {
            let digits = id.get(..19).filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
            str::from_utf8(digits).ok()?.parse::<i64>().ok()
        };
        let (low, high) = (revision(&self.from)?, self.to.as_deref().map_or(Some(latest), revision)?);
        let step = Some((high - low) / PARTS).filter(|&step| step > 0)?;
        let bound = |n: i64| Bytes::from(format!("{:019}", low + n * step));
        let part = |n: i64| Ids {
            from: if n == 0 { self.from.clone() } else { bound(n) },
            to: if n + 1 == PARTS { self.to.clone() } else { Some(bound(n + 1)) },
        };
        Some((0..PARTS).map(part).collect())
    }
}

/// Returns the responses to each call of [`Search::reads`].
fn pairs(response: &TxnResponse) -> impl Iterator<Item = (&GetResponse, &GetResponse)> {
    let mut gets = response.responses.iter().filter_map(OpResponse::as_get);
    std::iter::from_fn(move || gets.next().zip(gets.next()))
}
