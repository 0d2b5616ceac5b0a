//! What a person wants to see of millions of keys: one level of folders at a time, keys by a part of their name, and what
//! became of one key. A folder is nothing that is stored: all keys with one prefix that ends with the delimiter.

use std::ops::ControlFlow;

use memchr::memmem;

use crate::past::KeyRevision;
use crate::tree::{KeyEnd, Totals};
use crate::view::View;

/// Delimiters looked at below a folder that holds a single folder.
pub(crate) const CHAIN_MAX: usize = 64;

/// A key, or all keys with a prefix.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Child {
    /// The whole key, or the prefix with the delimiter at its end.
    pub name: Vec<u8>,
    /// The key; `None` for a prefix.
    pub key: Option<KeyRevision>,
    /// Live keys, and the bytes of their records.
    pub totals: Totals,
}

/// What a piece of a search has found.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Found {
    /// Keys, in order.
    pub keys: Vec<Vec<u8>>,
    /// Where the rest begins; `None` if there is none.
    pub rest: Option<Vec<u8>>,
}

/// The position of a client's `after` cursor relative to the keys with a prefix.
///
/// Permissions are checked on the prefix, so a cursor outside it must never be used to look up keys.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Cursor {
    /// Empty, or before the first key with the prefix.
    Start,
    /// Starts with the prefix.
    Within,
    /// After the last key with the prefix.
    End,
}

impl Cursor {
    pub(crate) fn of(prefix: &[u8], after: &[u8]) -> Cursor {
        if after.is_empty() || after < prefix {
            Cursor::Start
        } else if after.starts_with(prefix) {
            Cursor::Within
        } else {
            Cursor::End
        }
    }
}

/// What keys are to contain.
pub struct Needle {
    finder: memmem::Finder<'static>,
    ignore_case: bool,
}

impl Needle {
    /// `ignore_case`: of ASCII letters.
    pub fn new(text: &[u8], ignore_case: bool) -> Needle {
        let text = if ignore_case { text.to_ascii_lowercase() } else { text.to_vec() };
        Needle { finder: memmem::Finder::new(&text).into_owned(), ignore_case }
    }

    fn is_in(&self, key: &[u8], lower: &mut Vec<u8>) -> bool {
        if !self.ignore_case {
            return self.finder.find(key).is_some();
        }
        lower.clear();
        lower.extend_from_slice(key);
        lower.make_ascii_lowercase();
        self.finder.find(lower).is_some()
    }
}

/// Where the keys with this prefix end.
pub fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let len = prefix.iter().rposition(|byte| *byte != u8::MAX)? + 1;
    let mut end = prefix[..len].to_vec();
    end[len - 1] += 1;
    Some(end)
}

pub(crate) fn key_end(end: Option<&Vec<u8>>) -> KeyEnd<'_> {
    end.map_or(KeyEnd::Open, |end| KeyEnd::Before(end))
}

impl View {
    /// Live keys with a prefix, and the bytes of their records. O(log n).
    pub fn totals_of_prefix(&self, prefix: &[u8]) -> Totals {
        self.index.totals(prefix, key_end(prefix_end(prefix).as_ref()))
    }

    /// The same of those before `end`.
    pub fn totals_before(&self, prefix: &[u8], end: &[u8]) -> Totals {
        self.index.totals(prefix, KeyEnd::Before(end))
    }

    /// What stands below `prefix`, in order, from behind the child `after` on (empty: from the first). A folder that holds
    /// nothing but one folder is told as that one. O(log n) for each, however many keys there are.
    pub fn children<'a>(
        &'a self,
        prefix: &'a [u8],
        delimiter: &'a [u8],
        after: &[u8],
    ) -> impl Iterator<Item = Child> + 'a {
        let end = prefix_end(prefix);
        let mut start = match Cursor::of(prefix, after) {
            Cursor::Start => Some(prefix.to_vec()),
            Cursor::Within => behind(prefix, delimiter, after),
            Cursor::End => None,
        };
        std::iter::from_fn(move || {
            let (key, entry) = self.index.next_live(start.as_ref()?, key_end(end.as_ref()))?;
            start = behind(prefix, delimiter, key);
            let Some(folder) = folder(prefix.len(), delimiter, key) else {
                let name = key.to_vec();
                return Some(Child { name, key: Some(entry.newest()), totals: entry.totals() });
            };
            let totals = self.totals_of_prefix(folder);
            let below = |folder: &[u8]| self::folder(folder.len(), delimiter, key).map(<[u8]>::len);
            let mut len = folder.len();
            for _ in 0..CHAIN_MAX {
                match below(&key[..len]) {
                    Some(deeper) if self.totals_of_prefix(&key[..deeper]).keys == totals.keys => len = deeper,
                    _ => break,
                }
            }
            Some(Child { name: key[..len].to_vec(), key: None, totals })
        })
    }

    /// Looks at `keys_max` keys with a prefix, from `start` on, for those that contain `needle`; ends with the `found_max`th.
    pub fn find(&self, prefix: &[u8], start: &[u8], needle: &Needle, keys_max: usize, found_max: usize) -> Found {
        let end = prefix_end(prefix);
        let mut found = Found::default();
        let mut lower = Vec::new();
        let mut looked = 0;
        let all = &mut self.index.range(start.max(prefix), key_end(end.as_ref()));
        let stopped = all.try_for_each(|(key, entry)| {
            if looked == keys_max || found.keys.len() == found_max {
                return ControlFlow::Break(key.to_vec());
            }
            looked += 1;
            if entry.is_live() && needle.is_in(key, &mut lower) {
                found.keys.push(key.to_vec());
            }
            ControlFlow::Continue(())
        });
        found.rest = stopped.break_value();
        found
    }

    /// What is kept of the changes of a key, newest first; of several in one transaction the last. The oldest may lie before
    /// the last compaction: its value can be read at the revision of that.
    pub fn changes(&self, key: &[u8]) -> impl Iterator<Item = KeyRevision> + '_ {
        let mut last = i64::MAX;
        let mut is_over = false;
        let revisions = self.index.get(key).into_iter().flat_map(|entry| entry.revisions());
        revisions
            .take_while(move |revision| !std::mem::replace(&mut is_over, revision.modified.main <= self.compacted))
            .filter(move |revision| std::mem::replace(&mut last, revision.modified.main) != revision.modified.main)
            .filter(|revision| revision.modified.main > self.compacted || !revision.is_tombstone())
    }
}

/// The folder below a prefix of this length that a key is in; `None` if it is directly there.
fn folder<'a>(prefix: usize, delimiter: &[u8], key: &'a [u8]) -> Option<&'a [u8]> {
    if delimiter.is_empty() {
        return None;
    }
    let at = memmem::find(&key[prefix..], delimiter)?;
    Some(&key[..prefix + at + delimiter.len()])
}

/// Where the next child begins. `key` starts with `prefix`.
fn behind(prefix: &[u8], delimiter: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    match folder(prefix.len(), delimiter, key) {
        Some(folder) => prefix_end(folder),
        None => Some([key, &[0]].concat()),
    }
}
