//! Reports storage usage by folder, down to a given depth, including the retained history of each key.

use memchr::memmem::Finder;

use crate::browse::{Cursor, NAMES_BYTES_MAX, key_end, prefix_end};
use crate::tree::{Records, Totals};
use crate::view::View;

/// The keys with a common prefix, including deleted keys that still have history.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Folder {
    /// The prefix, including the trailing delimiter.
    pub name: Vec<u8>,
    /// The depth below the requested prefix. Direct children have depth 1.
    pub depth: usize,
    /// Totals of the live keys.
    pub live: Totals,
    /// Totals of all revisions, including the current ones.
    pub all: Records,
}

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Folders {
    /// The totals of the requested prefix, named after the innermost folder that contains all of its keys.
    pub total: Folder,
    /// The folders in key order, with parents before their children.
    pub folders: Vec<Folder>,
    /// The position after which to resume, or `None` if the traversal is complete.
    pub rest: Option<Vec<u8>>,
}

/// The state of a traversal: the name lengths of the folders that contain the last key, outermost first.
struct Path<'a> {
    view: &'a View,
    delimiter: Finder<'a>,
    name: Vec<u8>,
    lens: Vec<usize>,
}

impl View {
    /// Returns the number of retained revisions of the keys with `prefix` and the size of their records. O(log n).
    pub fn records_of_prefix(&self, prefix: &[u8]) -> Records {
        self.index.records(prefix, key_end(prefix_end(prefix).as_ref()))
    }

    /// Returns up to `depth_max` levels of folders under `prefix`, starting after `after`, or at the first if `after`
    /// is empty. A folder that contains only one subfolder is reported as that subfolder; this also applies to
    /// `prefix`. Stops after `folders_max` folders or a megabyte of names, or after examining `keys_max` keys that are
    /// in no deeper folder.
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
        let Some(first) = self.index.range(prefix, key_end(end.as_ref())).next() else { return found };
        if delimiter.is_empty() {
            return found;
        }
        let first = &first.key().to_vec();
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
        let (mut examined, mut bytes, mut key) = (0, 0, Vec::new());
        while let Some(from) = start.take() {
            for entry in self.index.range(&from, key_end(end.as_ref())) {
                let key = entry.key().assemble(&mut key);
                path.leave(key);
                while path.lens.len() <= depth_max
                    && let Some(folder) = path.enter(key)
                {
                    bytes += folder.name.len();
                    found.folders.push(folder);
                    if found.folders.len() == folders_max || bytes >= NAMES_BYTES_MAX {
                        found.rest = Some(path.name);
                        return found;
                    }
                }
                if path.lens.len() > depth_max {
                    start = path.end();
                    break;
                }
                examined += 1;
                if examined == keys_max {
                    found.rest = Some(key.to_vec());
                    return found;
                }
            }
        }
        found
    }
}

impl Path<'_> {
    /// Leaves the folders that do not contain `key`.
    fn leave(&mut self, key: &[u8]) {
        while self.lens.len() > 1 && !key.starts_with(&self.name) {
            self.lens.pop();
            self.name.truncate(if self.lens.len() > 1 { self.lens[self.lens.len() - 1] } else { 0 });
        }
    }

    /// Descends one level toward `key`, if it is in a subfolder.
    fn enter(&mut self, key: &[u8]) -> Option<Folder> {
        let len = self.below(key, *self.lens.last()?)?;
        let all = self.view.records_of_prefix(&key[..len]);
        let len = self.innermost(key, len, all);
        let (name, depth) = (key[..len].to_vec(), self.lens.len());
        self.lens.push(len);
        self.name.clone_from(&name);
        Some(Folder { live: self.view.totals_of_prefix(&name), name, depth, all })
    }

    /// Returns the exclusive upper bound of the current folder.
    fn end(&self) -> Option<Vec<u8>> {
        prefix_end(&self.name)
    }

    /// Returns the name length of the innermost folder that contains all records with the prefix `key[..len]`.
    fn innermost(&self, key: &[u8], mut len: usize, all: Records) -> usize {
        let has_all = |len: usize| self.view.records_of_prefix(&key[..len]) == all;
        let Some(mut shared) = self.below(key, len).filter(|deeper| has_all(*deeper)) else { return len };
        // A binary search for the common prefix keeps a long chain of folders cheap.
        let mut beyond = key.len() + 1;
        while shared + 1 < beyond {
            let middle = shared.midpoint(beyond);
            *if has_all(middle) { &mut shared } else { &mut beyond } = middle;
        }
        while let Some(deeper) = self.below(&key[..shared], len) {
            len = deeper;
        }
        len
    }

    fn below(&self, key: &[u8], len: usize) -> Option<usize> {
        Some(len + self.delimiter.find(key.get(len..)?)? + self.delimiter.needle().len())
    }
}
