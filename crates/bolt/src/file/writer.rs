//! Writes a file sequentially, in two passes over its entries.
//!
//! The first page records the file's length and the location of its directory. A [`Planner`] therefore first computes
//! the layout from the keys and value lengths, and a [`Writer`] then writes the data. The length is known before the
//! first byte is written, and the writer only appends.

use std::io::{self, Write};

use super::format::{FREE_LIST, IS_BUCKET, META_BYTES, Meta, PAGE_HEADER, is_page_size, page_header};
use super::pages::{Pages, Value, bucket_value};
use super::{BUCKETS_MAX, PAGE_BYTES, WriteError};

/// Number of pages before the first tree: two meta pages and an empty free list.
const FIRST_PAGES: u64 = 3;
const FREE_LIST_PAGE: u64 = 2;
/// The ID of the transaction that wrote the file. It is even, so that the next transaction writes the second meta page.
const TRANSACTION: u64 = 2;

/// The length of a file and the location of its directory.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Plan {
    page_bytes: usize,
    pages: u64,
    root: u64,
}

impl Plan {
    pub fn file_bytes(&self) -> u64 {
        self.pages * self.page_bytes as u64
    }
}

/// Writes the buckets in order, followed by their directory.
struct Buckets<W> {
    pages: Pages<W>,
    /// The name, value length and value of each finished bucket.
    directory: Vec<(Vec<u8>, usize, Vec<u8>)>,
    open: Option<Vec<u8>>,
}

impl<W: Write> Buckets<W> {
    fn new(out: Option<W>, page_bytes: usize, pages_max: u64) -> Self {
        Self { pages: Pages::new(out, page_bytes, FIRST_PAGES, pages_max), directory: Vec::new(), open: None }
    }

    fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        self.close_bucket()?;
        if self.directory.len() == BUCKETS_MAX {
            return Err(WriteError::Buckets);
        }
        self.open = Some(name.to_vec());
        Ok(())
    }

    fn entry(&mut self, key: &[u8], value: Value<'_>) -> Result<(), WriteError> {
        if self.open.is_none() {
            return Err(WriteError::NoBucket);
        }
        self.pages.entry(0, key, value)
    }

    fn close_bucket(&mut self) -> Result<(), WriteError> {
        let Some(name) = self.open.take() else { return Ok(()) };
        let (bytes, content) = bucket_value(&self.pages.close()?);
        self.directory.push((name, bytes, content));
        Ok(())
    }

    /// Writes the directory and returns its root.
    fn finish(&mut self) -> Result<u64, WriteError> {
        self.close_bucket()?;
        for (name, bytes, content) in std::mem::take(&mut self.directory) {
            self.pages.entry(IS_BUCKET, &name, Value { bytes, content: &content })?;
        }
        self.pages.close_on_page()
    }
}

/// Computes a file's layout in a first pass over its entries.
///
/// ```
/// use cetera_bolt::file::{Database, Planner, Writer};
///
/// let entries: [(&[u8], &[u8]); 2] = [(b"a", b"1"), (b"b", b"2")];
/// let mut planner = Planner::new();
/// planner.bucket(b"letters")?;
/// for (key, value) in entries {
///     planner.entry(key, value.len())?;
/// }
/// let plan = planner.finish()?;
///
/// let mut writer = Writer::new(&plan, Vec::new())?;
/// writer.bucket(b"letters")?;
/// for (key, value) in entries {
///     writer.entry(key, value)?;
/// }
/// let file = writer.finish()?;
/// assert_eq!(file.len() as u64, plan.file_bytes());
///
/// let database = Database::open(&file[..])?;
/// let mut letters = database.entries(b"letters")?.expect("the bucket exists");
/// assert_eq!(letters.next()?.map(|entry| entry.key), Some(&b"a"[..]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Planner {
    buckets: Buckets<io::Sink>,
    page_bytes: usize,
}

impl Default for Planner {
    fn default() -> Self {
        Self::new()
    }
}

impl Planner {
    pub fn new() -> Self {
        Self::with_page_bytes(PAGE_BYTES)
    }

    /// Creates a planner with the given page size.
    ///
    /// # Panics
    /// If the size is not a power of two from 1 KiB to 16 MiB.
    pub fn with_page_bytes(page_bytes: usize) -> Self {
        assert!(is_page_size(page_bytes), "invalid page size {page_bytes}");
        Self { buckets: Buckets::new(None, page_bytes, u64::MAX), page_bytes }
    }

    /// Starts a bucket. Names must be in ascending order.
    pub fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        self.buckets.bucket(name)
    }

    /// Adds a key and the length of its value to the current bucket. Keys must be in ascending order.
    pub fn entry(&mut self, key: &[u8], value_bytes: usize) -> Result<(), WriteError> {
        self.buckets.entry(key, Value { bytes: value_bytes, content: &[] })
    }

    /// Returns the plan. Call this after the last entry.
    pub fn finish(mut self) -> Result<Plan, WriteError> {
        let root = self.buckets.finish()?;
        Ok(Plan { page_bytes: self.page_bytes, pages: self.buckets.pages.next(), root })
    }
}

pub struct Writer<W> {
    buckets: Buckets<W>,
    plan: Plan,
}

impl<W: Write> Writer<W> {
    /// Writes the meta pages and the free list. Each page is written separately, so buffer `out` if writes are
    /// expensive.
    pub fn new(plan: &Plan, mut out: W) -> Result<Self, WriteError> {
        let mut page = vec![0; plan.page_bytes];
        for (id, transaction) in [(0, TRANSACTION), (1, TRANSACTION - 1)] {
            let Plan { page_bytes, pages, root } = *plan;
            let meta = Meta { page_bytes, root, free_list: FREE_LIST_PAGE, pages, transaction };
            page[..META_BYTES].copy_from_slice(&meta.encode(id));
            out.write_all(&page)?;
        }
        page.fill(0);
        page[..PAGE_HEADER].copy_from_slice(&page_header(FREE_LIST_PAGE, FREE_LIST, 0, 1));
        out.write_all(&page)?;
        Ok(Self { buckets: Buckets::new(Some(out), plan.page_bytes, plan.pages), plan: *plan })
    }

    /// Returns the output. If it is a buffer, the caller may drain it.
    pub fn out_mut(&mut self) -> &mut W {
        self.buckets.pages.out_mut().expect("a writer has an output")
    }

    /// Starts a bucket. Names must be in ascending order.
    pub fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        self.buckets.bucket(name)
    }

    /// Adds an entry to the current bucket. Keys must be in ascending order.
    pub fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        self.buckets.entry(key, value.into())
    }

    /// Writes the remaining pages. If this fails, the output is unusable.
    pub fn finish(mut self) -> Result<W, WriteError> {
        let root = self.buckets.finish()?;
        if (root, self.buckets.pages.next()) != (self.plan.root, self.plan.pages) {
            return Err(WriteError::NotAsPlanned);
        }
        let mut out = self.buckets.pages.into_out().expect("a writer has an output");
        out.flush()?;
        Ok(out)
    }
}
