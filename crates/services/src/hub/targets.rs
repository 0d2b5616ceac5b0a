//! Indexes a group's watchers by target, which is a distinct watched key or range.
//!
//! Changes are matched against targets rather than watchers, so a thousand watchers of one key cost one lookup.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::intervals::{End, Intervals};

/// A watcher's position in the list for its state.
#[derive(Copy, Clone, Debug, Default)]
pub(super) struct Place {
    /// The target within its group, or 0 in a stream's parked list.
    pub(super) target: u32,
    /// The position in the list.
    pub(super) at: u32,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Keys {
    One(Bytes),
    Span(Bytes, End),
}

impl Keys {
    /// Returns the key and the range end, as in a request.
    pub(super) fn range(&self) -> (&[u8], &[u8]) {
        match self {
            Keys::One(key) => (key, &[]),
            Keys::Span(start, end) => (start, end.as_deref().unwrap_or(&[0])),
        }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        match self {
            Keys::One(own) => own == key,
            Keys::Span(start, end) => &start[..] <= key && end.as_deref().is_none_or(|end| key < end),
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Keys::One(key) => key.len(),
            Keys::Span(start, end) => start.len() + end.as_ref().map_or(0, Bytes::len),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) keys: Arc<Keys>,
    /// Slots of the watchers, in no particular order.
    pub(super) watchers: Vec<u32>,
    /// Positions of the changes that matched, ascending.
    pub(super) hits: Vec<u32>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Targets {
    /// Used only for lookups. Never iterate over it, because hash order would make the hub nondeterministic.
    exact: HashMap<Bytes, u32>,
    ranges: Intervals,
    slots: Vec<Target>,
    free: Vec<u32>,
    /// Targets with hits, in order of their first hit.
    touched: Vec<u32>,
    watchers: usize,
}

impl Targets {
    pub(super) fn len(&self) -> usize {
        self.watchers
    }

    /// Adds a watcher. Returns its place and the target's shared copy of the keys.
    pub(super) fn add(&mut self, keys: &Arc<Keys>, watcher: u32) -> (Place, Arc<Keys>) {
        let found = match &**keys {
            Keys::One(key) => self.exact.get(key).copied(),
            Keys::Span(start, end) => self.ranges.get(start, end),
        };
        let slot = found.unwrap_or_else(|| self.enter(keys));
        let target = &mut self.slots[slot as usize];
        let place = Place { target: slot, at: target.watchers.len() as u32 };
        target.watchers.push(watcher);
        self.watchers += 1;
        (place, Arc::clone(&target.keys))
    }

    fn enter(&mut self, keys: &Arc<Keys>) -> u32 {
        let target = Target { keys: Arc::clone(keys), watchers: Vec::new(), hits: Vec::new() };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot as usize] = target;
                slot
            }
            None => {
                self.slots.push(target);
                u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 targets are watched")
            }
        };
        match &**keys {
            Keys::One(key) => drop(self.exact.insert(key.clone(), slot)),
            Keys::Span(start, end) => self.ranges.insert(start.clone(), end.clone(), slot),
        }
        slot
    }

    /// Removes the watcher at `place`. Returns the watcher that moved into that place, if any.
    pub(super) fn remove(&mut self, place: Place) -> Option<u32> {
        let target = &mut self.slots[place.target as usize];
        target.watchers.swap_remove(place.at as usize);
        self.watchers -= 1;
        let moved = target.watchers.get(place.at as usize).copied();
        if target.watchers.is_empty() {
            let keys = Arc::clone(&target.keys);
            match &*keys {
                Keys::One(key) => drop(self.exact.remove(key)),
                Keys::Span(start, end) => self.ranges.remove(start, end),
            }
            self.free.push(place.target);
        }
        moved
    }

    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.exact.contains_key(key) || self.ranges.covers(key)
    }

    /// Records the change at `position` as a hit on every target that matches `key`.
    pub(super) fn hit(&mut self, key: &[u8], position: u32) {
        let Targets { exact, ranges, slots, touched, .. } = self;
        let mut note = |slot: u32| {
            let hits = &mut slots[slot as usize].hits;
            if hits.is_empty() {
                touched.push(slot);
            }
            hits.push(position);
        };
        if let Some(slot) = exact.get(key) {
            note(*slot);
        }
        ranges.for_each_containing(key, &mut note);
    }

    pub(super) fn take_touched(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.touched)
    }

    /// Takes back the list from `take_touched`, to reuse its allocation.
    pub(super) fn recycle(&mut self, mut touched: Vec<u32>) {
        touched.clear();
        self.touched = touched;
    }

    pub(super) fn target(&mut self, slot: u32) -> &mut Target {
        &mut self.slots[slot as usize]
    }

    /// Returns the slots of all watchers, in a deterministic order.
    pub(super) fn all(&self) -> Vec<u32> {
        self.slots.iter().flat_map(|target| target.watchers.iter().copied()).collect()
    }
}
