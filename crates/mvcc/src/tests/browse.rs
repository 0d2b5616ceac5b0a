//! Compares folder listings, searches and change lists with a brute-force scan of all keys.

use std::collections::BTreeMap;

use cetera_rng::Rng;

use super::{empty_store, finish_compaction, write};
use crate::{Child, Needle, RecentQuery, View};

/// Lists all children, page by page.
fn children(view: &View, prefix: &[u8], delimiter: &[u8], page: usize) -> Vec<Child> {
    let mut found: Vec<Child> = Vec::new();
    loop {
        let after = found.last().map_or(Vec::new(), |child| child.name.clone());
        let next: Vec<_> = view.children(prefix, delimiter, &after).take(page).collect();
        if next.is_empty() {
            return found;
        }
        found.extend(next);
    }
}

/// Lists the children by brute force. Returns each one's name, whether it is a prefix, and its number of keys.
fn walked(keys: &[Vec<u8>], prefix: &[u8], delimiter: &[u8]) -> Vec<(Vec<u8>, bool, u64)> {
    let folder = |key: &[u8], from: usize| {
        let at = key[from..].windows(delimiter.len().max(1)).position(|part| part == delimiter)?;
        Some(key[..from + at + delimiter.len()].to_vec())
    };
    let mut found: BTreeMap<(Vec<u8>, bool), Vec<&Vec<u8>>> = BTreeMap::new();
    for key in keys.iter().filter(|key| key.starts_with(prefix)) {
        let child = folder(key, prefix.len());
        found.entry((child.clone().unwrap_or_else(|| key.clone()), child.is_some())).or_default().push(key);
    }
    let deepest = |mut name: Vec<u8>, inside: &[&Vec<u8>]| {
        while let Some(deeper) = folder(inside[0], name.len())
            && inside.iter().all(|key| key.starts_with(&deeper))
        {
            name = deeper;
        }
        name
    };
    let all = found.into_iter().map(|((name, is_prefix), inside)| {
        let count = inside.len() as u64;
        (if is_prefix { deepest(name, &inside) } else { name }, is_prefix, count)
    });
    all.collect()
}

#[test]
fn folders_and_searches_match_a_full_scan() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut store = empty_store(1 << 20);
        for _ in 0..300 {
            let len = 1 + rng.below(7) as usize;
            let key: Vec<u8> = (0..len).map(|_| b"ab//\xff"[rng.below(5) as usize]).collect();
            write(&mut store, |txn| match rng.below(3) {
                0 => _ = txn.delete_range(&key, b"", &mut |_, _| {}),
                _ => _ = txn.put(&key, b"value", 0),
            });
        }
        let view = store.view().unwrap();
        let keys: Vec<Vec<u8>> = view.live(b"\0", b"\0").map(|(key, _)| key.to_vec()).collect();
        for prefix in [&b""[..], b"a", b"/", b"a/", b"//", b"\xff", b"\xff\xff", b"nothing"] {
            for delimiter in [&b"/"[..], b"//", b"b", b""] {
                let expected = walked(&keys, prefix, delimiter);
                for page in [1, 3, 1_000] {
                    let found = children(&view, prefix, delimiter, page).into_iter();
                    let found: Vec<_> =
                        found.map(|child| (child.name, child.key.is_none(), child.totals.keys)).collect();
                    assert_eq!(found, expected, "seed {seed}, {prefix:?} by {delimiter:?}, {page} at a time");
                }
            }
            for (text, ignore_case) in [(&b"a/"[..], false), (b"A/", true), (b"A", false), (b"", false)] {
                let needle = Needle::new(text, ignore_case);
                let mut found = Vec::new();
                let mut next = Some(Vec::new());
                while let Some(from) = next {
                    let piece = view.find(prefix, &from, &needle, 7, 3);
                    assert!(piece.keys.len() <= 3);
                    found.extend(piece.keys);
                    next = piece.rest;
                }
                let text = if ignore_case { text.to_ascii_lowercase() } else { text.to_vec() };
                let has = |key: &&Vec<u8>| text.is_empty() || key.windows(text.len()).any(|part| part == text);
                let expected: Vec<_> = keys.iter().filter(|key| key.starts_with(prefix)).filter(has).cloned().collect();
                assert_eq!(found, expected, "seed {seed}, {text:?} below {prefix:?}");
            }
        }
    }
}

#[test]
fn the_history_of_a_key_lists_its_readable_revisions() {
    let mut store = empty_store(1 << 20);
    let put = |store: &mut _, value: &[u8]| {
        write(store, |txn| _ = txn.put(b"k", value, 0));
    };
    put(&mut store, b"2");
    put(&mut store, b"3");
    write(&mut store, |txn| _ = txn.delete_range(b"k", b"", &mut |_, _| {}));
    put(&mut store, b"5");
    // Only the last change in a transaction is reported.
    write(&mut store, |txn| {
        txn.delete_range(b"k", b"", &mut |_, _| {});
        txn.put(b"k", b"6", 0);
    });
    put(&mut store, b"7");
    let changes = |store: &mut crate::Store| {
        let view = store.view().unwrap();
        let changes: Vec<_> = view.changes(b"k").map(|change| (change.modified.main, change.version)).collect();
        for (main, version) in &changes {
            let found = view.get(b"k", (*main).max(view.compacted())).expect("it is kept");
            assert_eq!(found.map_or(0, |found| found.version), *version);
        }
        changes
    };
    assert_eq!(changes(&mut store), [(7, 2), (6, 1), (5, 1), (4, 0), (3, 2), (2, 1)]);
    // The revision that is current at the watermark is kept, and can be read there.
    for (at, kept) in [(3, 5), (4, 3), (6, 2)] {
        store.compact(at).expect("a newer revision");
        assert_eq!(changes(&mut store).len(), kept, "before the background has passed");
        finish_compaction(&mut store, 10);
        assert_eq!(changes(&mut store).len(), kept, "and behind it");
    }
    assert_eq!(store.view().unwrap().changes(b"other").count(), 0);
}

#[test]
fn a_cursor_outside_the_prefix_is_clamped_to_it() {
    let mut store = empty_store(1 << 20);
    for key in ["a/other/1", "b", "config/x/1", "config/y/1", "z/other/1"] {
        write(&mut store, |txn| _ = txn.put(key.as_bytes(), b"value", 0));
    }
    let view = store.view().unwrap();
    let all = [b"config/x/".to_vec(), b"config/y/".to_vec()];
    for (after, expected) in [("a", &all[..]), ("a/other/deep/er/", &all), ("config", &all), ("d", &[]), ("z/", &[])] {
        let children: Vec<_> = view.children(b"config/", b"/", after.as_bytes()).map(|child| child.name).collect();
        let folders = view.folders((b"config/", b"/"), 1, after.as_bytes(), (10, 10)).folders;
        let folders: Vec<_> = folders.into_iter().map(|folder| folder.name).collect();
        assert_eq!((&children[..], &folders[..]), (expected, expected), "after {after}");
    }
}

#[test]
fn recent_changes_bound_the_keys_examined_and_the_names_returned() {
    let mut store = empty_store(1 << 20);
    for key in [b"a", b"b", b"c"] {
        write(&mut store, |txn| _ = txn.put(key, b"value", 0));
    }
    let view = store.view().unwrap();
    let needle = Needle::new(b"", false);
    let query =
        RecentQuery { prefix: b"", needle, deleted: false, min_revision: 0, max_revision: 9, after: b"", limit: 9 };
    let list = |start: &[u8], keys_max, names_bytes_max| {
        let found = view.recent(&query, start, keys_max, names_bytes_max);
        (found.changes.into_iter().flat_map(|(key, _)| key).collect::<Vec<_>>(), found.more, found.rest)
    };
    assert_eq!(list(b"", 2, 9), (b"ba".to_vec(), false, Some(b"c".to_vec())));
    assert_eq!(list(b"c", 2, 9), (b"c".to_vec(), false, None));
    assert_eq!(list(b"", 3, 2), (b"cb".to_vec(), true, None));
}
