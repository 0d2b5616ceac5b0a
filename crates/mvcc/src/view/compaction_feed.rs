//! Hands subscribers the view from just before each compaction.
//!
//! A reader that learns of a change and of its compaction at the same time needs that view for the pair that the change
//! replaced (W-9). Writes do no work for this, and a compaction takes a view only if there is a subscriber.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::View;

/// The most views that wait for one subscriber. Only a stalled one has more than a few, and it misses any further ones.
const VIEWS_MAX: usize = 1_024;

type Views = Mutex<VecDeque<View>>;

/// The identity of a store, which it shares with its views, and its subscribers.
#[derive(Default)]
pub(crate) struct Lineage(Mutex<Vec<Weak<Views>>>);

impl Lineage {
    pub(crate) fn has_subscribers(&self) -> bool {
        lock(&self.0).iter().any(|views| views.strong_count() > 0)
    }

    pub(crate) fn announce(&self, before: &View) {
        for views in lock(&self.0).iter().filter_map(Weak::upgrade) {
            let mut views = lock(&views);
            if views.len() < VIEWS_MAX {
                views.push_back(before.clone());
            }
        }
    }
}

/// A subscription to the compactions of one store. The views pin memory and disk space, so take them promptly.
pub struct CompactionFeed {
    lineage: Arc<Lineage>,
    views: Arc<Views>,
}

impl CompactionFeed {
    /// Subscribes to the future compactions of the store that `view` belongs to.
    pub fn new(view: &View) -> CompactionFeed {
        let feed = CompactionFeed { lineage: Arc::clone(&view.lineage), views: Arc::default() };
        let mut subscribers = lock(&view.lineage.0);
        subscribers.retain(|views| views.strong_count() > 0);
        subscribers.push(Arc::downgrade(&feed.views));
        feed
    }

    /// Returns whether `view` belongs to this feed's store.
    pub fn is_of(&self, view: &View) -> bool {
        Arc::ptr_eq(&self.lineage, &view.lineage)
    }

    /// Takes the view from before the oldest waiting compaction, if `current` includes that compaction.
    pub fn take(&self, current: &View) -> Option<View> {
        lock(&self.views).pop_front_if(|before| before.compacted < current.compacted)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
