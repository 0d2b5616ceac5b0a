//! Packs a short sequence of revisions into fixed-size rows.
//!
//! Each field is as many bytes wide as its largest value in the sequence needs, which is zero if all values are zero.
//! A typical row takes 11 to 17 bytes, or 8 more with compression. A value that does not fit widens its field in all
//! rows, so every value is representable.

use std::ops::Range;
use std::sync::Arc;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

use super::KeyRevision;

const CACHE_LINE_BYTES: usize = 64;
const FIELDS: usize = 7;
/// The greatest offset of a field in a row: two fields of 32 bits and four of 64 bits precede the last one.
const OFFSET_MAX: usize = 40;
/// Number of bytes that follow the last row, so that every field can be loaded as a full word.
const PADDING: usize = OFFSET_MAX + 8;
/// The mask for each field width. The length is a power of two so that indexing needs no bounds check.
const MASKS: [u64; 16] = {
    let mut masks = [u64::MAX; 16];
    let mut width = 0;
    while width < 8 {
        masks[width] = (1 << (8 * width)) - 1;
        width += 1;
    }
    masks
};

/// A packed sequence of revisions. Clones share the rows until one of them changes.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    bytes: Arc<[u8]>,
    layout: Layout,
    len: u32,
}

/// The offset of each field in a row, followed by the size of a row.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
struct Layout([u8; FIELDS + 1]);

impl Rows {
    pub(crate) fn new(revisions: &[KeyRevision]) -> Self {
        let layout = Layout::of(revisions);
        let mut bytes = vec![0; revisions.len() * layout.size() + PADDING];
        layout.write(revisions, &mut bytes);
        Rows { bytes: bytes.into(), layout, len: revisions.len() as u32 }
    }

    pub(crate) fn len(&self) -> usize {
        self.len as usize
    }

    #[inline(always)]
    pub(crate) fn get(&self, at: usize) -> KeyRevision {
        debug_assert!(at < self.len());
        let row: &[u8; PADDING] = self.bytes[at * self.layout.size()..].first_chunk().expect("rows are padded");
        let field = |field: usize| {
            let offset = usize::from(self.layout.0[field]).min(OFFSET_MAX);
            let word = row[offset..].first_chunk().expect("rows are padded");
            u64::from_le_bytes(*word) & MASKS[self.layout.width(field) % MASKS.len()]
        };
        let (main, version) = (field(4) as i64, field(5) as i64);
        KeyRevision {
            modified: Revision::new(main, field(0) as i64),
            created: if version == 0 { 0 } else { main.wrapping_sub(field(6) as i64) },
            version,
            location: Location::from_words([field(1), field(2), field(3)]),
        }
    }

    /// Starts to load all rows into the CPU cache.
    #[inline]
    pub(crate) fn prefetch(&self) {
        std::hint::black_box(self.bytes.chunks(CACHE_LINE_BYTES).fold(0, |all, line| all | line[0]));
    }

    /// Replaces the rows in `range` with `revisions`. If that requires a new allocation, it has room for `spare` more
    /// rows.
    pub(crate) fn splice(&mut self, range: Range<usize>, revisions: &[KeyRevision], spare: usize) {
        if !revisions.iter().all(|revision| self.layout.fits(revision)) {
            let (before, after) = ((0..range.start).map(|at| self.get(at)), range.end..self.len());
            let all = before.chain(revisions.iter().copied()).chain(after.map(|at| self.get(at)));
            *self = Rows::new(&all.collect::<Vec<_>>());
            return;
        }
        let size = self.layout.size();
        let len = self.len() - range.len() + revisions.len();
        let (start, tail) = (range.start * size, range.end * size..self.len() * size);
        let moved = start + revisions.len() * size;
        let needed = len * size + PADDING;
        if (needed..=needed + 2 * spare * size).contains(&self.bytes.len()) {
            let bytes = Arc::make_mut(&mut self.bytes);
            bytes.copy_within(tail, moved);
            self.layout.write(revisions, &mut bytes[start..]);
        } else {
            let mut bytes = Vec::with_capacity(needed + spare * size);
            bytes.extend_from_slice(&self.bytes[..start]);
            bytes.resize(moved, 0);
            bytes.extend_from_slice(&self.bytes[tail]);
            bytes.resize(needed + spare * size, 0);
            self.layout.write(revisions, &mut bytes[start..]);
            self.bytes = bytes.into();
        }
        self.len = len as u32;
    }
}

impl Layout {
    #[inline(always)]
    fn size(self) -> usize {
        usize::from(self.0[FIELDS])
    }

    #[inline(always)]
    fn width(self, field: usize) -> usize {
        usize::from(self.0[field + 1].wrapping_sub(self.0[field]))
    }

    #[inline]
    fn fits(self, revision: &KeyRevision) -> bool {
        let fields = fields(revision);
        (0..FIELDS).all(|field| fields[field] <= MASKS[self.width(field) % MASKS.len()])
    }

    /// Returns the narrowest layout that fits `revisions`.
    fn of(revisions: &[KeyRevision]) -> Layout {
        let mut bits = [0; FIELDS];
        for revision in revisions {
            let fields = fields(revision);
            for field in 0..FIELDS {
                bits[field] |= fields[field];
            }
        }
        let mut layout = Layout::default();
        for (field, bits) in bits.into_iter().enumerate() {
            let width = (u64::BITS - bits.leading_zeros()).div_ceil(8);
            layout.0[field + 1] = layout.0[field] + width as u8;
        }
        layout
    }

    /// Writes `revisions`, which must fit, to the start of `out`. The bytes that follow them must include the padding,
    /// and are left unchanged.
    fn write(self, revisions: &[KeyRevision], out: &mut [u8]) {
        let end = revisions.len() * self.size();
        // Each field is stored as a full word, whose excess bytes the next field overwrites.
        let following: [u8; 8] = *out[end..].first_chunk().expect("rows are padded");
        for (at, revision) in revisions.iter().enumerate() {
            let row: &mut [u8; PADDING] = out[at * self.size()..].first_chunk_mut().expect("rows are padded");
            for (offset, value) in self.0.iter().zip(&fields(revision)) {
                *row[usize::from(*offset).min(OFFSET_MAX)..].first_chunk_mut().expect("rows are padded") =
                    value.to_le_bytes();
            }
        }
        out[end..end + 8].copy_from_slice(&following);
    }
}

/// Returns the values of a row. The create revision is stored as an age, which is zero for new keys and tombstones.
///
/// # Panics
/// If the sub revision, which counts the operations of one transaction, does not fit in 32 bits, or if a tombstone has
/// a create revision.
#[inline(always)]
fn fields(revision: &KeyRevision) -> [u64; FIELDS] {
    let KeyRevision { modified, created, version, location } = *revision;
    let [segment, offsets, lengths] = location.to_words();
    assert!(u32::try_from(modified.sub).is_ok() && (version != 0 || created == 0), "invalid revision {revision:?}");
    let age = if version == 0 { 0 } else { modified.main.wrapping_sub(created) };
    [modified.sub as u64, segment, offsets, lengths, modified.main as u64, version as u64, age as u64]
}
