//! Stores a node's sorted keys without a per-key allocation or reference count.
//!
//! One byte arena holds the prefix common to all keys, followed by each key's suffix. For fast searches, an array holds
//! each key's *head*: the first four bytes of its suffix.

use std::cmp::Ordering;

use super::key::Key;

/// Spare arena capacity added when a node is copied or grows, so that not every insert reallocates.
const ARENA_SLACK: usize = 32;

/// Up to `N` keys in strictly ascending order.
///
/// Equal heads do not imply equal keys, even for short keys, because heads are zero-padded.
#[derive(Debug)]
#[repr(C)] // Keeps the fields that every search reads in one cache line.
pub(super) struct Keys<const N: usize> {
    arena: Vec<u8>,
    len: u32,
    /// Length of the common prefix. After a removal, the keys may share more.
    prefix: u32,
    /// Unused elements are `u32::MAX`, so that a search can scan the whole array without a branch.
    heads: [u32; N],
    /// The arena offset at which each suffix ends.
    ends: [u32; N],
}

impl<const N: usize> Keys<N> {
    /// Stores `sorted`, which must be strictly ascending.
    pub(super) fn new(sorted: &[Key<'_>]) -> Self {
        let mut keys = Keys { arena: Vec::new(), len: 0, prefix: 0, heads: [u32::MAX; N], ends: [0; N] };
        let (Some(first), Some(last)) = (sorted.first(), sorted.last()) else { return keys };
        let prefix = first.common(last);
        keys.arena.reserve_exact(prefix + sorted.iter().map(|key| key.len() - prefix).sum::<usize>());
        first.append_to(&mut keys.arena);
        let mut start = prefix;
        for (at, key) in sorted.iter().enumerate() {
            if at > 0 {
                key.skip(prefix).append_to(&mut keys.arena);
            }
            keys.heads[at] = head_of(&keys.arena[start..]);
            start = keys.arena.len();
            keys.ends[at] = offset(start);
        }
        (keys.len, keys.prefix) = (sorted.len() as u32, offset(prefix));
        keys
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Key<'_> {
        Key { prefix: self.prefix(), suffix: self.suffix(at) }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Key<'_>> {
        (0..self.len()).map(|at| self.get(at))
    }

    /// Returns `Ok` with the index of `key`, or `Err` with its insertion point.
    #[inline]
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (len, prefix) = (self.len(), self.prefix());
        let Some(rest) = key.strip_prefix(prefix) else { return Err(if key < prefix { 0 } else { len }) };
        let head = head_of(rest);
        // Counting is vectorized and loads all cache lines at once, which a binary search cannot do.
        let count_below = |limit: u32| self.heads.iter().map(|other| u32::from(*other < limit)).sum::<u32>() as usize;
        let mut low = count_below(head);
        let mut high = match self.heads[low..len] {
            [_, second, ..] if second == head => head.checked_add(1).map_or(len, count_below),
            [first, ..] if first == head => low + 1,
            _ => low,
        };
        while low < high {
            let middle = low + (high - low) / 2;
            match self.suffix(middle).cmp(rest) {
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
                Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// Returns the number of keys that are less than `key`.
    pub(super) fn rank(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|at| at)
    }

    /// Inserts `key` at index `at`. The caller must preserve the order and stay within `N` keys.
    pub(super) fn insert(&mut self, at: usize, key: &[u8]) {
        let len = self.len();
        assert!(len < N && at <= len, "insert at {at} into {len} of {N} keys");
        let Some(suffix) = key.strip_prefix(self.prefix()).filter(|_| len > 0) else {
            let mut all: Vec<_> = self.iter().collect();
            all.insert(at, key.into());
            *self = Keys::new(&all);
            return;
        };
        let (start, old) = (self.start(at), self.arena.len());
        if self.arena.capacity() - old < suffix.len() {
            self.arena.reserve_exact(suffix.len() + ARENA_SLACK);
        }
        self.arena.resize(offset(old + suffix.len()) as usize, 0);
        self.arena.copy_within(start..old, start + suffix.len());
        self.arena[start..start + suffix.len()].copy_from_slice(suffix);
        self.ends.copy_within(at..len, at + 1);
        self.heads.copy_within(at..len, at + 1);
        (self.heads[at], self.ends[at]) = (head_of(suffix), start as u32);
        self.len += 1;
        for end in &mut self.ends[at..=len] {
            *end += suffix.len() as u32;
        }
    }

    pub(super) fn remove(&mut self, at: usize) {
        let len = self.len();
        let removed = self.arena.drain(self.start(at)..self.ends[at] as usize).len();
        self.ends.copy_within(at + 1..len, at);
        self.heads.copy_within(at + 1..len, at);
        self.heads[len - 1] = u32::MAX;
        self.len -= 1;
        for end in &mut self.ends[at..len - 1] {
            *end -= removed as u32;
        }
        if self.arena.capacity() > 2 * self.arena.len() + 2 * ARENA_SLACK {
            self.arena.shrink_to(self.arena.len() + ARENA_SLACK);
        }
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.arena.len(), self.start(self.len()));
        assert!(self.heads[self.len()..].iter().all(|head| *head == u32::MAX));
        for at in 0..self.len() {
            assert!(at == 0 || self.suffix(at - 1) < self.suffix(at), "keys out of order");
            assert_eq!(self.heads[at], head_of(self.suffix(at)));
        }
    }

    #[inline]
    fn prefix(&self) -> &[u8] {
        &self.arena[..self.prefix as usize]
    }

    #[inline]
    fn suffix(&self, at: usize) -> &[u8] {
        &self.arena[self.start(at)..self.ends[..self.len()][at] as usize]
    }

    #[inline]
    fn start(&self, at: usize) -> usize {
        (if at == 0 { self.prefix } else { self.ends[at - 1] }) as usize
    }
}

/// A node is cloned only to be modified, so the clone gets spare capacity for another key.
impl<const N: usize> Clone for Keys<N> {
    fn clone(&self) -> Self {
        let mut arena = Vec::with_capacity(self.arena.len() + ARENA_SLACK);
        arena.extend_from_slice(&self.arena);
        Keys { arena, ..*self }
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("the keys of a node stay below 4 GiB")
}

/// Returns the first four bytes, zero-padded, as an integer that sorts in the same order.
#[inline]
fn head_of(key: &[u8]) -> u32 {
    u32::from_be_bytes(match *key {
        [a, b, c, d, ..] => [a, b, c, d],
        [a, b, c] => [a, b, c, 0],
        [a, b] => [a, b, 0, 0],
        [a] => [a, 0, 0, 0],
        [] => [0; 4],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_tells_the_highest_heads_from_unused_ones() {
        let all: [&[u8]; _] = [b"", b"\0", b"a", b"\xff\xff\xff\xfe", &[0xff; 4], &[0xff; 5], &[0xff; 6]];
        for subset in 0..1 << all.len() {
            let (mut keys, mut model) = (Keys::<7>::new(&all.map(Key::from)), all.to_vec());
            for at in (0..all.len()).rev().filter(|at| subset & (1 << at) == 0) {
                keys.remove(at);
                model.remove(at);
            }
            keys.check_invariants();
            assert_eq!(all.map(|key| keys.search(key)), all.map(|key| model.binary_search(&key)), "{model:?}");
        }
    }
}
