//! Builds responses whose size the request does not bound: ranges, previous pairs and transactions.
//!
//! A small response is encoded at once. In a large one, the pairs are left out and only described, which yields an
//! [`Outline`]. An [`Encoder`] later produces the same bytes in parts, so neither apply nor a frontend thread reads the
//! pairs or holds them in memory.

mod encoder;

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};
use cetera_mvcc::{Selection, View};
use cetera_proto::wire::{bytes_key, put_varint, varint_len};

pub use self::encoder::{EncodeError, Encoder};

/// A response without its header.
#[derive(Debug, Eq, PartialEq)]
pub enum Body {
    Encoded(Bytes),
    Outlined(Outline),
}

/// An encoded response with holes for the pairs and for the lengths that depend on them.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Outline {
    bytes: Bytes,
    /// In the order of their offsets in `bytes`.
    holes: Vec<(usize, Hole)>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum Hole {
    /// The `kvs`, `more` and `count` fields of a `RangeResponse`.
    Range(Selection),
    /// A repeated `KeyValue` field with this key.
    Pairs(u8, Selection),
    /// The length of a nested message, which consists of `bytes` encoded bytes and the next `holes` holes. It replaces
    /// a placeholder of one byte.
    Length { bytes: usize, holes: usize },
}

/// The outline of a write's response, and a view that has its pairs.
#[derive(Clone)]
pub struct Deferred {
    pub outline: Outline,
    pub view: View,
}

impl Outline {
    /// Outlines a `RangeResponse`.
    pub fn range(selection: Selection) -> Outline {
        Outline { bytes: Bytes::new(), holes: vec![(0, Hole::Range(selection))] }
    }

    /// Returns the oldest revision that the pairs are read at.
    pub fn revision(&self) -> i64 {
        self.selections().map(Selection::revision).min().unwrap_or(i64::MAX)
    }

    /// Returns the memory that this value holds.
    pub fn held_bytes(&self) -> usize {
        self.bytes.len()
            + self.holes.len() * size_of::<Hole>()
            + self.selections().map(Selection::held_bytes).sum::<usize>()
    }

    /// Returns the memory with which the pairs can be sorted efficiently.
    pub fn sort_bytes(&self, view: &View) -> usize {
        self.selections().map(|selection| selection.sort_bytes(view)).max().unwrap_or(0)
    }

    fn selections(&self) -> impl Iterator<Item = &Selection> {
        self.holes.iter().filter_map(|(_, hole)| match hole {
            Hole::Range(selection) | Hole::Pairs(_, selection) => Some(selection),
            Hole::Length { .. } => None,
        })
    }
}

impl From<Body> for Outline {
    fn from(body: Body) -> Outline {
        match body {
            Body::Encoded(bytes) => Outline { bytes, holes: Vec::new() },
            Body::Outlined(outline) => outline,
        }
    }
}

impl PartialEq for Deferred {
    fn eq(&self, other: &Deferred) -> bool {
        self.outline == other.outline
    }
}

impl Eq for Deferred {}

impl fmt::Debug for Deferred {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.outline.fmt(f)
    }
}

/// A response under construction.
pub(crate) struct Builder {
    pub(crate) bytes: BytesMut,
    holes: Vec<(usize, Hole)>,
    /// How many more bytes may be read for the response before its pairs are left out.
    pub(crate) inline_bytes: u64,
}

impl Builder {
    pub(crate) fn new(inline_bytes: u64) -> Builder {
        Builder { bytes: BytesMut::new(), holes: Vec::new(), inline_bytes }
    }

    /// Leaves a hole for the fields of a `RangeResponse`.
    pub(crate) fn defer_range(&mut self, selection: Selection) {
        self.defer(Hole::Range(selection));
    }

    /// Leaves a hole for a repeated `KeyValue` field.
    pub(crate) fn defer_pairs(&mut self, field: u8, selection: Selection) {
        self.defer(Hole::Pairs(bytes_key(field), selection));
    }

    fn defer(&mut self, hole: Hole) {
        // Finding out that a range is too large takes work as well, so do it only once per response.
        self.inline_bytes = 0;
        self.holes.push((self.bytes.len(), hole));
    }

    /// Appends a message that `write` encodes. If its length needs more than one byte, the encoded bytes are moved once.
    pub(crate) fn message<E>(&mut self, field: u8, write: impl FnOnce(&mut Builder) -> Result<(), E>) -> Result<(), E> {
        self.bytes.put_slice(&[bytes_key(field), 0]);
        let (start, first_hole) = (self.bytes.len(), self.holes.len());
        write(self)?;
        let (end, holes) = (self.bytes.len(), self.holes.len() - first_hole);
        if holes > 0 {
            self.holes.insert(first_hole, (start - 1, Hole::Length { bytes: end - start, holes }));
            return Ok(());
        }
        let width = varint_len((end - start) as u64);
        if width > 1 {
            self.bytes.put_bytes(0, width - 1);
            self.bytes.copy_within(start..end, start + width - 1);
        }
        put_varint(&mut &mut self.bytes[start - 1..], (end - start) as u64);
        Ok(())
    }

    pub(crate) fn finish(self) -> Body {
        // An empty body needs no allocation, and any other is passed on without copying.
        let bytes = if self.bytes.is_empty() { Bytes::new() } else { self.bytes.freeze() };
        if self.holes.is_empty() { Body::Encoded(bytes) } else { Body::Outlined(Outline { bytes, holes: self.holes }) }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[test]
    fn messages_of_every_length_width() {
        for len in [0, 1, 127, 128, 300, 16_383, 16_384, 3_000_000] {
            let content: Vec<u8> = (0..len).map(|i| i as u8).collect();
            let mut out = Builder::new(0);
            out.bytes.put_slice(b"before");
            let Ok(()) = out.message::<Infallible>(3, |out| {
                out.bytes.put_slice(&content);
                Ok(())
            });
            let mut want = BytesMut::from(&b"before"[..]);
            crate::wire::bytes_field(&mut want, 3, &content);
            assert!(out.bytes == want, "length {len}");
        }
    }
}
