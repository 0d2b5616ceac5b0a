//! Responds to progress requests for a client stream whose watches are served by different upstream streams.
//!
//! A client resumes every watch right after the revision of a progress response. A higher revision would lose events
//! and a lower one would repeat them, so all watches must be at exactly that revision. First they catch up to the
//! store's revision at the time of the request. If one has gone further by then, newer events are held until the
//! others have reached it.

use std::collections::{HashMap, HashSet, VecDeque};

use super::reader::Reader;

/// The maximum number of pending requests. Further ones share the response of the last.
const PENDING_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Progress {
    /// The store's revision at each pending request, oldest first.
    pending: VecDeque<i64>,
    /// The readers that have not reached `goal`.
    awaited: HashSet<u64>,
    goal: i64,
    /// Events after `goal` are held.
    holds: bool,
}

impl Progress {
    pub(super) fn request(&mut self, revision: i64) {
        self.pending.truncate(PENDING_MAX - 1);
        self.pending.push_back(revision);
    }

    /// Returns the last revision that readers may send.
    pub(super) fn limit(&self) -> i64 {
        if self.holds { self.goal } else { i64::MAX }
    }

    /// Records a reader's position, and asks its member for progress if a response is waiting for it.
    pub(super) fn update(&mut self, key: u64, reader: &Reader) {
        if reader.next > self.goal {
            self.forget(key);
        } else if self.awaited.contains(&key) {
            reader.place.share.want(self.goal);
        }
    }

    pub(super) fn forget(&mut self, key: u64) {
        self.awaited.remove(&key);
    }

    /// Returns the revision of a response that must be sent before any more events. The store is known to have reached
    /// the revision `current`.
    pub(super) fn due(&mut self, readers: &mut HashMap<u64, Reader>, current: i64) -> Option<i64> {
        if !self.awaited.is_empty() {
            return None;
        }
        let &requested = self.pending.front()?;
        if std::mem::take(&mut self.holds) {
            readers.values().filter(|reader| reader.held.is_some()).for_each(|reader| reader.waker.wake());
        }
        // As on a member, there is no response without watches, or while one starts in the future (W-15).
        let Some(reported) = readers.values().map(|reader| reader.reported).max().filter(|at| *at <= current) else {
            self.pending.clear();
            return None;
        };
        for (goal, holds) in [(requested, false), (requested.max(reported), true)] {
            self.goal = goal;
            for (key, reader) in readers.iter().filter(|(_, reader)| reader.next <= goal) {
                self.awaited.insert(*key);
                reader.place.share.want(goal);
            }
            if !self.awaited.is_empty() {
                self.holds = holds;
                return None;
            }
        }
        self.pending.pop_front();
        readers.values_mut().for_each(|reader| reader.report(self.goal));
        Some(self.goal)
    }
}
