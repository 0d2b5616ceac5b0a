//! Defines a borrowed key, which the index stores in two parts.

use std::cmp::Ordering;
use std::fmt;

/// A key in the index: the prefix that it shares with the other keys of its node, followed by its own suffix.
#[derive(Copy, Clone)]
pub struct Key<'a> {
    pub(super) prefix: &'a [u8],
    pub(super) suffix: &'a [u8],
}

impl<'a> Key<'a> {
    #[inline]
    pub fn len(&self) -> usize {
        self.prefix.len() + self.suffix.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns two slices whose concatenation is the key.
    #[inline]
    pub fn parts(&self) -> [&'a [u8]; 2] {
        [self.prefix, self.suffix]
    }

    pub fn to_vec(&self) -> Vec<u8> {
        self.parts().concat()
    }

    /// Replaces the contents of `buffer` with the key, and returns them.
    #[inline]
    pub fn assemble<'b>(&self, buffer: &'b mut Vec<u8>) -> &'b [u8] {
        buffer.clear();
        self.append_to(buffer);
        buffer
    }

    #[inline]
    pub(super) fn append_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.prefix);
        out.extend_from_slice(self.suffix);
    }

    /// Returns the key without its first `count` bytes.
    pub(super) fn skip(&self, count: usize) -> Key<'a> {
        match self.prefix.get(count..) {
            Some(prefix) => Key { prefix, suffix: self.suffix },
            None => Key::from(&self.suffix[count - self.prefix.len()..]),
        }
    }

    /// Returns the length of the prefix that both keys share.
    pub(super) fn common(&self, other: &Key<'_>) -> usize {
        let (short, long) = if self.prefix.len() <= other.prefix.len() { (self, other) } else { (other, self) };
        let shared = common(short.prefix, long.prefix);
        if shared < short.prefix.len() {
            return shared;
        }
        let middle = common(short.suffix, &long.prefix[shared..]);
        if shared + middle < long.prefix.len() {
            return shared + middle;
        }
        shared + middle + common(&short.suffix[middle..], long.suffix)
    }

    fn byte(&self, at: usize) -> Option<&u8> {
        self.prefix.get(at).or_else(|| self.suffix.get(at - self.prefix.len()))
    }
}

impl<'a> From<&'a [u8]> for Key<'a> {
    fn from(key: &'a [u8]) -> Self {
        Key { prefix: &[], suffix: key }
    }
}

impl Ord for Key<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let shared = self.common(other);
        self.byte(shared).cmp(&other.byte(shared))
    }
}

impl PartialOrd for Key<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key<'_> {}

impl fmt::Debug for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}{}\"", self.prefix.escape_ascii(), self.suffix.escape_ascii())
    }
}

/// Returns the length of the common prefix.
#[inline]
pub(crate) fn common(a: &[u8], b: &[u8]) -> usize {
    let words = a.as_chunks::<8>().0.iter().zip(b.as_chunks::<8>().0);
    let at = 8 * words.take_while(|(a, b)| a == b).count();
    at + a[at..].iter().zip(&b[at..]).take_while(|(a, b)| a == b).count()
}
