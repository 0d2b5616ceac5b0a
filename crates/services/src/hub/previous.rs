//! Keeps the previous pairs of recent changes readable across a compaction (W-9).
//!
//! The hub's view can already include a compaction when the changes before it arrive. The hub therefore retains the
//! view from before each compaction, but only while a watcher with `prev_kv` has yet to receive compacted changes.

use std::collections::VecDeque;

use cetera_mvcc::{CompactionFeed, View};

use super::Hub;
use super::watcher::{PREV_KV, State};

/// How long a view is retained. It delays the release of disk space, so it covers only a watcher that keeps reading.
pub(super) const RETAINED_MS: u64 = 5_000;
/// The most views that are retained. Beyond it, the oldest are dropped.
const RETAINED_MAX: usize = 1_024;

/// The views from before recent compactions.
#[derive(Default)]
pub(super) struct Retained {
    /// `None` while the hub has no streams.
    feed: Option<CompactionFeed>,
    /// Oldest first, each with the time of its first tick.
    views: VecDeque<(View, Option<u64>)>,
}

impl Retained {
    /// Returns a view with the pairs that `revision` replaced, or `current` if there is none.
    pub(super) fn view_of<'a>(&'a self, current: &'a View, revision: i64) -> &'a View {
        if revision > current.compacted() {
            return current;
        }
        let after = self.views.partition_point(|(view, _)| view.compacted() < revision);
        let newest = after.checked_sub(1).map(|at| &self.views[at].0);
        newest.filter(|view| view.has_whole(revision)).unwrap_or(current)
    }
}

impl Hub {
    /// Retains the views from before the compactions that the hub's view includes, as far as watchers need them.
    pub(super) fn follow_compactions(&mut self) {
        let (wants_changes, Retained { feed, views }) = (self.wants_changes(), &mut self.retained);
        let Some(feed) = feed.as_ref().filter(|feed| wants_changes && feed.is_of(&self.view)) else {
            *feed = wants_changes.then(|| CompactionFeed::new(&self.view));
            return views.clear();
        };
        let before = views.len();
        views.extend(std::iter::from_fn(|| feed.take(&self.view)).map(|view| (view, None)));
        if views.len() > before {
            views.drain(..views.len().saturating_sub(RETAINED_MAX));
            self.release_unneeded_views();
        }
    }

    /// Releases the views that are too old or no longer needed.
    pub(super) fn expire_views(&mut self) {
        if !self.retained.views.is_empty() {
            let now_ms = self.now_ms;
            self.retained.views.retain_mut(|(_, since_ms)| now_ms < *since_ms.get_or_insert(now_ms) + RETAINED_MS);
            self.release_unneeded_views();
        }
    }

    fn release_unneeded_views(&mut self) {
        let needed = self.watchers.iter().filter(|(_, it)| it.flags & PREV_KV != 0 && it.state != State::Compacted);
        // The cursor of a transferring watcher has already moved past the revision.
        let next = needed.map(|(slot, it)| self.cursor(slot) - i64::from(it.state == State::Transferring)).min();
        let next = next.filter(|next| *next <= self.view.compacted());
        self.retained.views.retain(|(view, _)| next.is_some_and(|next| next <= view.revision()));
    }

    #[cfg(test)]
    pub(super) fn retained_views(&self) -> usize {
        self.retained.views.len()
    }
}
