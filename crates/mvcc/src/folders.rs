//! Where the space goes: folders of keys, down to some depth, each with all that is kept of the keys in it.

use memchr::memmem::Finder;

use crate::browse::{CHAIN_MAX, Cursor, key_end, prefix_end};
use crate::tree::{Records, Totals};
use crate::view::View;

/// All keys with a prefix, those included of which only history is left.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Folder {
    /// The prefix, with the delimiter at its end.
    pub name: Vec<u8>,
    /// How deep it lies below what was asked for: 1 is directly there.
    pub depth: usize,
    /// Live keys.
    pub live: Totals,
    /// All revisions, those of the live keys too.
    pub all: Records,
}

/// A piece of a walk over folders.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Folders {
    /// All that was asked for, as the innermost folder that holds it.
    pub total: Folder,
    /// In order, each before those in it.
    pub folders: Vec<Folder>,
    /// The rest is behind this; `None` if there is none.
    pub rest: Option<Vec<u8>>,
}

/// A walk: the folders that its last key is in, from the outermost on, as the lengths of their names.
struct Path<'a> {
    view: &'a View,
    delimiter: Finder<'a>,
    name: Vec<u8>,
    lens: Vec<usize>,
}

impl View {
    /// All revisions that are kept of keys with a prefix, and the bytes of their records. O(log n).
    pub fn records_of_prefix(&self, prefix: &[u8]) -> Records {
        self.index.records(prefix, key_end(prefix_end(prefix).as_ref()))
    }

    /// Folders below `prefix`, `depth_max` levels of them, behind `after` (empty: from the first). A folder that holds
    /// nothing but another one is told as that one, and so is `prefix` itself. Ends with the `folders_max`th, or after it has looked at `keys_max` keys that are in no deeper folder.
    pub fn folders(
        &self,
        (prefix, delimiter): (&[u8], &[u8]),
        depth_max: usize,
        after: &[u8],
        (folders_max, keys_max): (usize, usize),
    ) -> Folders {
        let end = prefix_end(prefix);
        let (live, all) = (self.totals_of_prefix(prefix), self.records_of_prefix(prefix));
        let total = Folder { name: prefix.to_vec(), depth: 0, live, all };
        let mut found = Folders { total, ..Folders::default() };
        let Some((first, _)) = self.index.range(prefix, key_end(end.as_ref())).next() else { return found };
        if delimiter.is_empty() {
            return found;
        }
        let mut path =
            Path { view: self, delimiter: Finder::new(delimiter), name: Vec::new(), lens: vec![prefix.len()] };
        path.lens[0] = path.innermost(first, prefix.len(), all);
        found.total.name = first[..path.lens[0]].to_vec();
        let mut start = match Cursor::of(&found.total.name, after) {
            Cursor::Start => Some(prefix.to_vec()),
            Cursor::Within => {
                while path.lens.len() <= depth_max && path.enter(after).is_some() {}
                if path.lens.len() > depth_max { path.end() } else { Some([after, &[0]].concat()) }
            }
            Cursor::End => None,
        };
        let mut looked = 0;
        while let Some(from) = start.take() {
            for (key, _) in self.index.range(&from, key_end(end.as_ref())) {
                path.leave(key);
                while path.lens.len() <= depth_max
                    && let Some(folder) = path.enter(key)
                {
                    found.folders.push(folder);
                    if found.folders.len() == folders_max {
                        found.rest = Some(path.name);
                        return found;
                    }
                }
                if path.lens.len() > depth_max {
                    start = path.end();
                    break;
                }
                looked += 1;
                if looked == keys_max {
                    found.rest = Some(key.to_vec());
                    return found;
                }
            }
        }
        found
    }
}

impl Path<'_> {
    /// Goes out of the folders that `key` is not in.
    fn leave(&mut self, key: &[u8]) {
        while self.lens.len() > 1 && !key.starts_with(&self.name) {
            self.lens.pop();
            self.name.truncate(if self.lens.len() > 1 { self.lens[self.lens.len() - 1] } else { 0 });
        }
    }

    /// Goes one level deeper to where `key` is, if it is in a folder there.
    fn enter(&mut self, key: &[u8]) -> Option<Folder> {
        let len = self.below(key, *self.lens.last()?)?;
        let all = self.view.records_of_prefix(&key[..len]);
        let len = self.innermost(key, len, all);
        let (name, depth) = (key[..len].to_vec(), self.lens.len());
        self.lens.push(len);
        self.name.clone_from(&name);
        Some(Folder { live: self.view.totals_of_prefix(&name), name, depth, all })
    }

    /// Where the folder ends that the walk is in.
    fn end(&self) -> Option<Vec<u8>> {
        prefix_end(&self.name)
    }

    /// The innermost folder that still holds all that the first `len` bytes of `key` do.
    fn innermost(&self, key: &[u8], mut len: usize, all: Records) -> usize {
        for _ in 0..CHAIN_MAX {
            match self.below(key, len) {
                Some(deeper) if self.view.records_of_prefix(&key[..deeper]) == all => len = deeper,
                _ => break,
            }
        }
        len
    }

    fn below(&self, key: &[u8], len: usize) -> Option<usize> {
        Some(len + self.delimiter.find(key.get(len..)?)? + self.delimiter.needle().len())
    }
}
