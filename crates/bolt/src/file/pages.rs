//! Builds trees from sorted entries and writes their pages sequentially.
//!
//! A leaf is written as soon as it is full, and a branch as soon as it is full and more children follow. Children
//! therefore precede their parent in the file, and only one open page per level is in memory. Planning runs the same
//! code without values, so the planned layout matches the written one.
//!
//! Every branch has at least two children, because bbolt crashes when it removes keys under a branch with fewer.

use std::io::{self, Write};

use super::format::{BRANCH, BUCKET_HEADER, COUNT_MAX, ELEMENT, LEAF, PAGE_HEADER, page_header};
use super::{KEY_BYTES_MAX, VALUE_BYTES_MAX, WriteError};

/// The lowest key and the page ID of each child of a branch.
type Children = Vec<(Vec<u8>, u64)>;
/// Minimum number of children of a branch.
const CHILDREN_MIN: usize = 2;

/// A value, or only its length when planning.
#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) bytes: usize,
    pub(super) content: &'a [u8],
}

impl<'a> From<&'a [u8]> for Value<'a> {
    fn from(content: &'a [u8]) -> Self {
        Self { bytes: content.len(), content }
    }
}

/// Writes the pages that follow the meta pages, one tree at a time.
pub(super) struct Pages<W> {
    /// `None` when planning.
    out: Option<W>,
    page_bytes: usize,
    next: u64,
    /// The planned number of pages. Exceeding it is an error.
    pages_max: u64,
    leaf: Leaf,
    /// The open branch at each level, lowest first.
    branches: Vec<Branch>,
    /// The highest key in the open tree, or empty if it has none.
    last_key: Vec<u8>,
}

pub(super) enum Root {
    Page(u64),
    /// The length and contents of a tree that is small enough to be stored inline in the bucket's entry.
    Inline(usize, Vec<u8>),
}

impl<W: Write> Pages<W> {
    /// Creates a writer that allocates page IDs in `next..pages_max`.
    pub(super) fn new(out: Option<W>, page_bytes: usize, next: u64, pages_max: u64) -> Self {
        let (leaf, branches, last_key) = (Leaf::default(), Vec::new(), Vec::new());
        Self { out, page_bytes, next, pages_max, leaf, branches, last_key }
    }

    pub(super) fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn out_mut(&mut self) -> Option<&mut W> {
        self.out.as_mut()
    }

    pub(super) fn into_out(self) -> Option<W> {
        self.out
    }

    /// Adds an entry to the open tree.
    pub(super) fn entry(&mut self, flags: u32, key: &[u8], value: Value<'_>) -> Result<(), WriteError> {
        if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
            return Err(WriteError::KeyLength(key.len()));
        }
        if value.bytes > VALUE_BYTES_MAX {
            return Err(WriteError::ValueLength(value.bytes));
        }
        if key <= self.last_key.as_slice() {
            return Err(WriteError::Order(key.to_vec()));
        }
        let bytes = ELEMENT + key.len() + value.bytes;
        if self.leaf.count > 0 && (self.leaf.bytes() + bytes > self.page_bytes || self.leaf.count == COUNT_MAX) {
            self.close_leaf()?;
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.leaf.push(flags, key, value);
        Ok(())
    }

    /// Finishes the open tree, inlining it if it is small. The next entry starts a new tree.
    pub(super) fn close(&mut self) -> Result<Root, WriteError> {
        let bytes = self.leaf.bytes();
        if !self.branches.is_empty() || bytes > self.page_bytes / 4 {
            return self.close_on_page().map(Root::Page);
        }
        let content = match self.out {
            Some(_) => [self.leaf.elements(0, 1), self.leaf.data.clone()].concat(),
            None => Vec::new(),
        };
        self.last_key.clear();
        self.leaf.clear();
        Ok(Root::Inline(bytes, content))
    }

    /// Finishes the open tree without inlining it, and returns the ID of its root.
    pub(super) fn close_on_page(&mut self) -> Result<u64, WriteError> {
        self.last_key.clear();
        if self.branches.is_empty() {
            return self.write_leaf();
        }
        self.close_leaf()?;
        let mut level = 0;
        loop {
            let branch = std::mem::take(&mut self.branches[level]);
            if let ([(_, root)], true) = (branch.children.as_slice(), level + 1 == self.branches.len()) {
                self.branches.clear();
                return Ok(*root);
            }
            let (one, other) = branch.last_pages();
            self.write_branch(level, one)?;
            if !other.is_empty() {
                self.write_branch(level, other)?;
            }
            level += 1;
        }
    }

    /// Writes the open leaf and returns its ID.
    fn write_leaf(&mut self) -> Result<u64, WriteError> {
        let (id, pages) = self.take_id(self.leaf.bytes())?;
        if let Some(out) = &mut self.out {
            write_page(out, [&self.leaf.elements(id, pages), &self.leaf.data], pages * self.page_bytes)?;
        }
        self.leaf.clear();
        Ok(id)
    }

    fn close_leaf(&mut self) -> Result<(), WriteError> {
        let key = self.leaf.first_key.clone();
        let id = self.write_leaf()?;
        self.child(0, key, id)
    }

    /// Adds a child to the open branch at `level`, and writes any branch that fills up.
    fn child(&mut self, level: usize, key: Vec<u8>, id: u64) -> Result<(), WriteError> {
        if level == self.branches.len() {
            self.branches.push(Branch::default());
        }
        match self.branches[level].push(key, id, self.page_bytes) {
            Some(full) => self.write_branch(level, full),
            None => Ok(()),
        }
    }

    fn write_branch(&mut self, level: usize, children: Children) -> Result<(), WriteError> {
        assert!(children.len() >= CHILDREN_MIN, "branch has only {} children", children.len());
        let (id, pages) = self.take_id(branch_bytes(&children))?;
        if let Some(out) = &mut self.out {
            write_page(out, [&encode_branch(id, pages, &children), &[]], pages * self.page_bytes)?;
        }
        let first = children.into_iter().next().map(|(key, _)| key);
        self.child(level + 1, first.expect("a branch has children"), id)
    }

    /// Allocates space for a page of `bytes` bytes. Returns its ID and the number of pages that it spans.
    fn take_id(&mut self, bytes: usize) -> Result<(u64, usize), WriteError> {
        let (id, pages) = (self.next, bytes.div_ceil(self.page_bytes));
        self.next += pages as u64;
        if self.next > self.pages_max { Err(WriteError::NotAsPlanned) } else { Ok((id, pages)) }
    }
}

#[derive(Default)]
struct Leaf {
    count: usize,
    first_key: Vec<u8>,
    /// The flags, key length and value length of each element.
    lengths: Vec<(u32, u32, u32)>,
    /// The concatenated keys and values. Values are omitted when planning.
    data: Vec<u8>,
    data_bytes: usize,
}

impl Leaf {
    fn bytes(&self) -> usize {
        PAGE_HEADER + self.count * ELEMENT + self.data_bytes
    }

    fn push(&mut self, flags: u32, key: &[u8], value: Value<'_>) {
        if self.count == 0 {
            self.first_key.extend_from_slice(key);
        }
        self.count += 1;
        self.lengths.push((flags, key.len() as u32, value.bytes as u32));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value.content);
        self.data_bytes += key.len() + value.bytes;
    }

    /// Encodes the page header and the elements, which precede the data.
    fn elements(&self, id: u64, pages: usize) -> Vec<u8> {
        assert_eq!(self.data.len(), self.data_bytes, "values must be present when a leaf is written");
        let mut page = Vec::with_capacity(PAGE_HEADER + self.count * ELEMENT);
        page.extend_from_slice(&page_header(id, LEAF, self.count, pages));
        let mut position = self.count * ELEMENT;
        for (flags, key, value) in &self.lengths {
            for number in [*flags, position as u32, *key, *value] {
                page.extend_from_slice(&number.to_le_bytes());
            }
            position = position - ELEMENT + (key + value) as usize;
        }
        page
    }

    fn clear(&mut self) {
        self.count = 0;
        self.first_key.clear();
        self.lengths.clear();
        self.data.clear();
        self.data_bytes = 0;
    }
}

/// A branch that is being filled. It holds at most a full page plus one child.
#[derive(Default)]
struct Branch {
    children: Children,
    bytes: usize,
    /// The number of children that fill a page, once it is reached.
    full: Option<usize>,
}

impl Branch {
    /// Adds a child. Returns a full page's children once enough remain to form another valid page.
    fn push(&mut self, key: Vec<u8>, id: u64, page_bytes: usize) -> Option<Children> {
        let count = self.children.len();
        self.children.push((key, id));
        let is_full = branch_bytes(&self.children[count..]) + self.bytes > page_bytes || count == COUNT_MAX;
        if self.full.is_none() && count >= CHILDREN_MIN && is_full {
            self.full = Some(count);
        }
        self.bytes += branch_bytes(&self.children[count..]) - PAGE_HEADER;
        let full = self.full.filter(|full| self.children.len() - full == CHILDREN_MIN)?;
        let rest = self.children.split_off(full);
        self.bytes = branch_bytes(&rest) - PAGE_HEADER;
        self.full = None;
        Some(std::mem::replace(&mut self.children, rest))
    }

    /// Splits the remaining children into one or two pages. A single leftover child either takes a sibling from the
    /// full page or joins that page.
    fn last_pages(mut self) -> (Children, Children) {
        let end = match self.full {
            Some(full) if full > CHILDREN_MIN => full - 1,
            _ => self.children.len(),
        };
        let rest = self.children.split_off(end);
        (self.children, rest)
    }
}

fn branch_bytes(children: &[(Vec<u8>, u64)]) -> usize {
    PAGE_HEADER + children.iter().map(|(key, _)| ELEMENT + key.len()).sum::<usize>()
}

fn encode_branch(id: u64, pages: usize, children: &[(Vec<u8>, u64)]) -> Vec<u8> {
    let mut page = Vec::with_capacity(branch_bytes(children));
    page.extend_from_slice(&page_header(id, BRANCH, children.len(), pages));
    let mut position = children.len() * ELEMENT;
    for (key, child) in children {
        page.extend_from_slice(&(position as u32).to_le_bytes());
        page.extend_from_slice(&(key.len() as u32).to_le_bytes());
        page.extend_from_slice(&child.to_le_bytes());
        position = position - ELEMENT + key.len();
    }
    children.iter().for_each(|(key, _)| page.extend_from_slice(key));
    page
}

/// Returns the length and contents of a bucket's value in the directory.
pub(super) fn bucket_value(root: &Root) -> (usize, Vec<u8>) {
    let (id, bytes, content) = match root {
        Root::Page(id) => (*id, 0, &[][..]),
        Root::Inline(bytes, content) => (0, *bytes, &content[..]),
    };
    let mut value = [id.to_le_bytes(), [0; 8]].concat();
    value.extend_from_slice(content);
    (BUCKET_HEADER + bytes, value)
}

/// Writes the parts of a page, followed by zero padding up to `bytes`.
fn write_page(out: &mut impl Write, parts: [&[u8]; 2], bytes: usize) -> io::Result<()> {
    const ZEROS: [u8; 4 << 10] = [0; 4 << 10];
    let mut missing = bytes;
    for part in parts {
        out.write_all(part)?;
        missing -= part.len();
    }
    while missing > 0 {
        let zeros = &ZEROS[..missing.min(ZEROS.len())];
        out.write_all(zeros)?;
        missing -= zeros.len();
    }
    Ok(())
}
