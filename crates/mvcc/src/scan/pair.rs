//! Measures and encodes one pair of a scan.

use bytes::{BufMut, BytesMut};
use cetera_proto::wire::{put_varint, varint_len};
use cetera_storage::revlog::{LogError, LogReader};

use super::{Allowance, ENTRY_FUEL};
use crate::{
    encode::{KeyValueRef, around_value, bytes_field_len, key_of_payload},
    past::KeyRevision,
    query::{RangeQuery, SortTarget},
    tree::KeyEntry,
};

/// The fields that a response reports for each pair (KV-5).
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Shape {
    Whole,
    WithoutValue,
    /// Only the fields that the index has, which are all but the value and the lease.
    Indexed,
}

impl Shape {
    pub(super) fn of(query: &RangeQuery<'_>) -> Shape {
        match (query.keys_only, query.sort_target) {
            (false, _) => Shape::Whole,
            (true, SortTarget::Value) => Shape::WithoutValue,
            (true, _) => Shape::Indexed,
        }
    }
}

pub(super) struct Pair<'a> {
    /// `None` for a sorted pair. Its `live` has only the location and the main revision, and the rest is in the record.
    pub(super) entry: Option<KeyEntry<'a>>,
    pub(super) live: KeyRevision,
    pub(super) log: &'a LogReader,
}

impl Pair<'_> {
    /// Returns the length of the pair as a field of a response.
    #[inline]
    pub(super) fn encoded_len(&self, shape: Shape, allowance: &mut Allowance) -> Result<usize, LogError> {
        let len = match (shape, self.entry) {
            (Shape::Whole, _) => self.live.location.len as usize,
            (Shape::Indexed, Some(entry)) => bytes_field_len(entry.key().len()) + self.indexed(&[]).encoded_len(),
            _ => {
                allowance.spend(u64::from(self.live.location.len));
                self.with_slices(shape, |head, tail| head.len() + tail.len())?
            }
        };
        Ok(1 + varint_len(len as u64) + len)
    }

    /// Appends the pair as a field, except for its first `skip` bytes, until `out` is `len_max` bytes long. Returns
    /// whether the field is complete.
    #[inline]
    pub(super) fn encode(
        &self,
        shape: Shape,
        tag: u8,
        mut skip: usize,
        out: &mut BytesMut,
        len_max: usize,
    ) -> Result<bool, LogError> {
        self.with_slices(shape, |head, tail| {
            let len = (head.len() + tail.len()) as u64;
            let mut field = [tag; 11];
            put_varint(&mut &mut field[1..], len);
            [&field[..1 + varint_len(len)], head, tail].into_iter().all(|slice| {
                let rest = &slice[skip.min(slice.len())..];
                skip -= slice.len() - rest.len();
                let taken = rest.len().min(len_max - out.len());
                out.put_slice(&rest[..taken]);
                taken == rest.len()
            })
        })
    }

    /// Passes the record's payload to `f`, after checking that it is the record that the index expects.
    #[inline]
    pub(super) fn read<R>(&self, f: impl FnOnce(&[u8]) -> R) -> Result<R, LogError> {
        let KeyRevision { location, modified, .. } = self.live;
        let result =
            self.log.read(location, |record| (record.revision.main == modified.main).then(|| f(record.payload)))?;
        result.ok_or(LogError::Misplaced { location })
    }

    /// Passes the value to `f`.
    #[inline]
    pub(super) fn read_value<R>(&self, allowance: &mut Allowance, f: impl FnOnce(&[u8]) -> R) -> Result<R, LogError> {
        allowance.spend(ENTRY_FUEL + u64::from(self.live.location.len));
        self.read(|payload| f(KeyValueRef::of_payload(payload).value))
    }

    pub(super) fn key(&self) -> Result<Vec<u8>, LogError> {
        self.entry
            .map_or_else(|| self.read(|payload| key_of_payload(payload).to_vec()), |entry| Ok(entry.key().to_vec()))
    }

    /// Passes the encoded `KeyValue` to `f` as two slices.
    #[inline]
    fn with_slices<R>(&self, shape: Shape, f: impl FnOnce(&[u8], &[u8]) -> R) -> Result<R, LogError> {
        let encoded = |kv: KeyValueRef<'_>| {
            let mut out = BytesMut::with_capacity(kv.encoded_len());
            kv.encode(&mut out);
            out
        };
        match (shape, self.entry) {
            (Shape::Whole, _) => self.read(|payload| f(payload, &[])),
            (Shape::WithoutValue, _) => self.read(|payload| {
                let (head, tail) = around_value(payload);
                f(head, tail)
            }),
            (Shape::Indexed, Some(entry)) => Ok(f(&encoded(self.indexed(&entry.key().to_vec())), &[])),
            (Shape::Indexed, None) => self.read(|payload| {
                f(&encoded(KeyValueRef { value: &[], lease: 0, ..KeyValueRef::of_payload(payload) }), &[])
            }),
        }
    }

    fn indexed<'k>(&self, key: &'k [u8]) -> KeyValueRef<'k> {
        let KeyRevision { created, modified, version, .. } = self.live;
        KeyValueRef { key, create_revision: created, mod_revision: modified.main, version, ..Default::default() }
    }
}
