//! Compares storage usage by folder with a brute-force scan of all keys.

use std::collections::BTreeMap;

use cetera_rng::Rng;

use super::{empty_store, finish_compaction, write};
use crate::tree::{KeyEnd, Records, Totals};
use crate::{Folder, View};

type Entry = (Vec<u8>, Totals, Records);

/// Lists the enclosing folder and then all folders within it, page by page.
fn folders(view: &View, at: (&[u8], &[u8]), depth: usize, limit: (usize, usize)) -> Vec<Folder> {
    let mut found = vec![view.folders(at, depth, b"", limit).total];
    let mut after = Vec::new();
    loop {
        let page = view.folders(at, depth, &after, limit);
        assert!(page.folders.len() <= limit.0 && page.total == found[0]);
        found.extend(page.folders);
        let Some(rest) = page.rest else { return found };
        assert!(rest > after, "{rest:?} is not behind {after:?}");
        after = rest;
    }
}

/// Computes the same listing by brute force.
struct Walk<'a> {
    delimiter: &'a [u8],
    depth_max: usize,
    found: Vec<Folder>,
}

impl Walk<'_> {
    fn below(&self, key: &[u8], len: usize) -> Option<usize> {
        let at = key[len..].windows(self.delimiter.len()).position(|part| part == self.delimiter)?;
        Some(len + at + self.delimiter.len())
    }

    fn innermost(&self, inside: &[&Entry], mut len: usize) -> usize {
        while let Some(deeper) = self.below(&inside[0].0, len)
            && inside.iter().all(|(key, ..)| key.starts_with(&inside[0].0[..deeper]))
        {
            len = deeper;
        }
        len
    }

    fn folder(inside: &[&Entry], len: usize, depth: usize) -> Folder {
        let live = inside.iter().map(|entry| entry.1).sum();
        let all = inside.iter().map(|entry| entry.2).sum();
        Folder { name: inside[0].0[..len].to_vec(), depth, live, all }
    }

    fn level(&mut self, inside: &[&Entry], len: usize, depth: usize) {
        if depth > self.depth_max {
            return;
        }
        let mut groups: BTreeMap<&[u8], Vec<&Entry>> = BTreeMap::new();
        for entry in inside {
            if let Some(deeper) = self.below(&entry.0, len) {
                groups.entry(&entry.0[..deeper]).or_default().push(entry);
            }
        }
        for (name, inside) in groups {
            let len = self.innermost(&inside, name.len());
            self.found.push(Self::folder(&inside, len, depth));
            self.level(&inside, len, depth + 1);
        }
    }
}

fn walked(entries: &[Entry], (prefix, delimiter): (&[u8], &[u8]), depth_max: usize) -> Vec<Folder> {
    let inside: Vec<&Entry> = entries.iter().filter(|(key, ..)| key.starts_with(prefix)).collect();
    if inside.is_empty() {
        return vec![Folder { name: prefix.to_vec(), ..Folder::default() }];
    }
    let mut walk = Walk { delimiter, depth_max, found: Vec::new() };
    let root = walk.innermost(&inside, prefix.len());
    walk.found.push(Walk::folder(&inside, root, 0));
    walk.level(&inside, root, 1);
    walk.found
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn folders_match_a_full_scan_of_keys_and_history() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut store = empty_store(1 << 20);
        for step in 0..300 {
            let len = 1 + rng.below(7) as usize;
            let mut key: Vec<u8> = (0..len).map(|_| b"ab//\xff"[rng.below(5) as usize]).collect();
            if seed % 4 == 0 {
                key.splice(0..0, *b"b/a/");
            }
            let value = vec![b'v'; rng.below(40) as usize];
            write(&mut store, |txn| match rng.below(3) {
                0 => _ = txn.delete_range(&key, b"", &mut |_, _| {}),
                _ => _ = txn.put(&key, &value, 0),
            });
            if step == 150 {
                store.compact(store.revision()).unwrap();
                finish_compaction(&mut store, 16);
            }
        }
        store.index.check_invariants();
        let view = store.view().unwrap();
        let entries = view.index.iter().map(|entry| {
            let bytes = |revision: crate::KeyRevision| u64::from(revision.location.len);
            let live = entry.is_live().then(|| Totals::of(&entry.newest()));
            let (revisions, bytes) = (entry.revisions().count() as u64, entry.revisions().map(bytes).sum());
            (entry.key().to_vec(), live.unwrap_or_default(), Records { revisions, bytes })
        });
        let entries: Vec<Entry> = entries.collect();
        let all = Walk::folder(&entries.iter().collect::<Vec<_>>(), 0, 0);
        assert_eq!(view.index.records(b"", KeyEnd::Open), all.all);
        for prefix in [&b""[..], b"a", b"b/", b"/", b"a/", b"//", b"\xff", b"nothing"] {
            for delimiter in [&b"/"[..], b"//", b"b"] {
                for depth in 1..4 {
                    let expected = walked(&entries, (prefix, delimiter), depth);
                    for limit in [(1, 1_000), (3, 5), (1_000, 1), (1_000, 1_000)] {
                        let found = folders(&view, (prefix, delimiter), depth, limit);
                        assert_eq!(
                            found, expected,
                            "seed {seed}, {prefix:?} by {delimiter:?}, {depth} deep, {limit:?}"
                        );
                    }
                }
            }
        }
        assert_eq!(folders(&view, (b"", b""), 1, (10, 10)), [all]);
    }
}

/// Deleted keys use space until their history is compacted.
#[test]
fn folders_without_live_keys_are_listed_until_compacted() {
    let mut store = empty_store(1 << 20);
    for key in [&b"gone/1"[..], b"gone/2", b"here/1"] {
        write(&mut store, |txn| _ = txn.put(key, b"value", 0));
    }
    write(&mut store, |txn| _ = txn.delete_range(b"gone/", b"gone0", &mut |_, _| {}));
    let names = |store: &mut crate::Store| {
        let found = folders(&store.view().unwrap(), (b"", b"/"), 1, (10, 10)).into_iter();
        found.map(|folder| (folder.name, folder.live.keys, folder.all.revisions)).collect::<Vec<_>>()
    };
    let (gone, here) = ((b"gone/".to_vec(), 0, 4), (b"here/".to_vec(), 1, 1));
    assert_eq!(names(&mut store), [(Vec::new(), 1, 5), gone, here.clone()]);
    write(&mut store, |txn| _ = txn.put(b"here/1", b"value", 0));
    store.compact(store.revision()).unwrap();
    finish_compaction(&mut store, 16);
    assert_eq!(names(&mut store), [here]);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_names_in_a_listing_grow_with_the_keys_and_are_paged() {
    let (mut store, deep) = (empty_store(1 << 20), vec![b'/'; 200_000]);
    for first in b'a'..=b'z' {
        write(&mut store, |txn| _ = txn.put(&[&[first], &deep[..]].concat(), b"v", 0));
    }
    let view = store.view().unwrap();
    assert_eq!(view.folders((b"", b"/"), 10_000, b"", (10_000, 1_000)).folders.len(), 6);
    assert_eq!(folders(&view, (b"", b"/"), 10_000, (10_000, 1_000)).len(), 1 + 26);
    assert_eq!(view.find(b"", b"", &crate::Needle::new(b"/", false), 1_000, 1_000).keys.len(), 6);
}
