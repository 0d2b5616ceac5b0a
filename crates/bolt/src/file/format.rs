//! Defines the constants of the file format and encodes meta pages (bbolt `internal/common`).

use super::Flaw;

/// Length of a page header: `id u64 | kind u16 | count u16 | overflow u32`.
pub(super) const PAGE_HEADER: usize = 16;
/// Length of an element. In a leaf, it is `flags u32 | position u32 | key length u32 | value length u32`. In a branch,
/// it is `position u32 | key length u32 | page u64`. Positions are relative to the start of the element.
pub(super) const ELEMENT: usize = 16;
/// Length of the header that precedes any inline page in a bucket's entry: `root page u64 | sequence u64`.
pub(super) const BUCKET_HEADER: usize = 16;
/// Length of the used part of a meta page, including its header.
pub(super) const META_BYTES: usize = PAGE_HEADER + 64;
/// Maximum number of elements in a page. The next value, 0xffff, has a special meaning in free lists.
pub(super) const COUNT_MAX: usize = 0xfffe;

pub(super) const BRANCH: u16 = 0x01;
pub(super) const LEAF: u16 = 0x02;
pub(super) const META: u16 = 0x04;
pub(super) const FREE_LIST: u16 = 0x10;

/// The flag that marks a leaf element as a bucket.
pub(super) const IS_BUCKET: u32 = 1;
/// The free list's page ID when there is no list, and all unreachable pages are free.
pub(super) const NO_FREE_LIST: u64 = u64::MAX;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
const PAGE_BYTES_MIN: usize = 1 << 10;
const PAGE_BYTES_MAX: usize = 16 << 20;

pub(super) fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from(u16_at(bytes, at)) | u32::from(u16_at(bytes, at + 2)) << 16
}

pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from(u32_at(bytes, at)) | u64::from(u32_at(bytes, at + 4)) << 32
}

pub(super) fn is_page_size(bytes: usize) -> bool {
    bytes.is_power_of_two() && (PAGE_BYTES_MIN..=PAGE_BYTES_MAX).contains(&bytes)
}

/// Returns all valid page sizes, which are the possible offsets of the second meta page.
pub(super) fn page_sizes() -> impl Iterator<Item = usize> {
    (0..).map(|shift| PAGE_BYTES_MIN << shift).take_while(|size| *size <= PAGE_BYTES_MAX)
}

/// Encodes the header of a page that spans `pages` pages.
pub(super) fn page_header(id: u64, kind: u16, count: usize, pages: usize) -> [u8; PAGE_HEADER] {
    let mut header = [0; PAGE_HEADER];
    header[..8].copy_from_slice(&id.to_le_bytes());
    header[8..10].copy_from_slice(&kind.to_le_bytes());
    header[10..12].copy_from_slice(&(count as u16).to_le_bytes());
    header[12..].copy_from_slice(&(pages as u32 - 1).to_le_bytes());
    header
}

/// The contents of a meta page. The valid one with the higher transaction ID is current.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Meta {
    pub(super) page_bytes: usize,
    /// Root of the directory of buckets.
    pub(super) root: u64,
    /// Page of the free list, or [`NO_FREE_LIST`].
    pub(super) free_list: u64,
    /// Number of pages in use. All page IDs are lower.
    pub(super) pages: u64,
    pub(super) transaction: u64,
}

impl Meta {
    /// Encodes the start of meta page `id`.
    pub(super) fn encode(&self, id: u64) -> [u8; META_BYTES] {
        let mut page = [0; META_BYTES];
        page[..PAGE_HEADER].copy_from_slice(&page_header(id, META, 0, 1));
        let mut at = PAGE_HEADER;
        let mut put = |bytes: &[u8]| {
            page[at..at + bytes.len()].copy_from_slice(bytes);
            at += bytes.len();
        };
        put(&MAGIC.to_le_bytes());
        put(&VERSION.to_le_bytes());
        put(&(self.page_bytes as u32).to_le_bytes());
        // The flags are unused. The zero in the list below is the directory's sequence.
        put(&0u32.to_le_bytes());
        for number in [self.root, 0, self.free_list, self.pages, self.transaction] {
            put(&number.to_le_bytes());
        }
        let sum = fnv(&page[PAGE_HEADER..META_BYTES - 8]);
        page[META_BYTES - 8..].copy_from_slice(&sum.to_le_bytes());
        page
    }

    pub(super) fn decode(page: &[u8; META_BYTES]) -> Result<Self, Flaw> {
        let body = &page[PAGE_HEADER..];
        if u32_at(body, 0) != MAGIC {
            return Err(Flaw::NotMeta);
        }
        if u32_at(body, 4) != VERSION {
            return Err(Flaw::Version(u32_at(body, 4)));
        }
        if u64_at(body, 56) != fnv(&body[..56]) {
            return Err(Flaw::MetaSum);
        }
        let page_bytes = u32_at(body, 8) as usize;
        if !is_page_size(page_bytes) {
            return Err(Flaw::PageSize(page_bytes));
        }
        let [root, free_list, pages, transaction] = [16, 32, 40, 48].map(|at| u64_at(body, at));
        Ok(Self { page_bytes, root, free_list, pages, transaction })
    }
}

/// Computes the 64-bit FNV-1a hash.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
