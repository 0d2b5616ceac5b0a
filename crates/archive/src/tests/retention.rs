use std::collections::BTreeSet;
use std::io::Read;

use bytes::Bytes;
use cetera_rng::Rng;

use super::fixture::*;
use crate::layout::{self, BaseName, ChunkName, MANIFEST};
use crate::records::{self, Manifest, Mark};
use crate::retention::{Pruned, prune};
use crate::store::{Faults, MemoryStore, Object, StoreError, Upload};
use crate::{Error, Store};

/// The last entry of a random archive.
const END: u64 = 60;

/// Prunes at the time of entry `now`, with a window in hours.
fn prune_at(store: &MemoryStore, now: u64, hours: u64) -> Pruned {
    prune(store, &load(store), mark(now).time_ms, hours * HOUR_MS).unwrap()
}

fn file(index: u64, name: &str) -> String {
    BaseName { index, id: 0 }.path(NUMBER, name)
}

fn steady() -> MemoryStore {
    archive(&[10, 20, 30], &[(11, 20), (21, 28), (29, 33), (34, 40)])
}

/// Returns objects that are not the timeline's to delete.
fn strangers() -> [String; 5] {
    let chunk = ChunkName { first: 1, last: 1, revision: 1, time_ms: 1 };
    let other_base = BaseName { index: 0, id: 0 }.path(NUMBER + 1, SNAPSHOT);
    [layout::timeline(NUMBER), chunk.path(NUMBER - 1), chunk.path(NUMBER) + ".bak", other_base, file(0, "snapshot.db")]
}

/// Returns an archive with gaps, overlapping chunks, and bases that are damaged, unfinished or at the same index.
fn random_archive(rng: &mut Rng) -> MemoryStore {
    let (store, mut index) = (MemoryStore::default(), 1);
    strangers().iter().for_each(|path| put(&store, 0, path, DATA));
    while index < END {
        let last = (index + rng.within(1, 12)).min(END);
        if !rng.chance(15) {
            let overlap = if rng.chance(30) { rng.below(index.min(8)) } else { 0 };
            add_chunk(&store, index + 1 - overlap, last);
        }
        let at = if rng.coin() { last } else { rng.within(index, last) };
        for _ in 0..[0, 0, 1, 1, 2][rng.below(5) as usize] {
            let name = add_base(&store, at, rng.next_u64());
            let path = name.path(NUMBER, [SNAPSHOT, TABLES, MANIFEST][rng.below(3) as usize]);
            match rng.below(5) {
                0 | 1 => store.damage(&path, |data| data[0] ^= 1),
                2 => store.delete(&path).unwrap(),
                _ => {}
            }
        }
        index = last;
    }
    store
}

fn is_intact(store: &MemoryStore, name: BaseName) -> bool {
    let holds = |file, data: &[u8]| store.get(&name.path(NUMBER, file)).is_some_and(|found| found == data);
    holds(SNAPSHOT, DATA) && holds(TABLES, DATA) && holds(MANIFEST, &records::encode(&manifest(name.index)))
}

/// Returns the restorable indexes. This is independent of the catalog and of checksums.
fn restorable(store: &MemoryStore) -> BTreeSet<u64> {
    let paths = store.paths();
    let bases = paths.iter().filter_map(|path| BaseName::parse(NUMBER, path)).filter(|(_, file)| *file == MANIFEST);
    let mut points: BTreeSet<u64> =
        bases.filter(|(name, _)| is_intact(store, *name)).map(|(name, _)| name.index).collect();
    let chunks = paths.iter().filter_map(|path| ChunkName::parse(NUMBER, path));
    for index in chunks.flat_map(|name| name.first..=name.last).collect::<BTreeSet<_>>() {
        if points.contains(&(index - 1)) {
            points.insert(index);
        }
    }
    points
}

/// What must survive any cleanup of an archive.
struct Promise {
    points: BTreeSet<u64>,
    windows: Vec<(u64, u64)>,
    problems: usize,
}

impl Promise {
    /// Promises the points from index `since`, and the latest one.
    fn new(store: &MemoryStore, since: u64) -> Self {
        let (mut points, catalog) = (restorable(store), load(store));
        let latest = points.last().copied();
        points.retain(|index| *index >= since || Some(*index) == latest);
        Self { points, windows: windows(&catalog), problems: catalog.problems.len() }
    }

    fn check(&self, store: &MemoryStore, case: &str) {
        assert!(restorable(store).is_superset(&self.points), "{case}: a promised point is lost");
        assert!(strangers().iter().all(|path| store.get(path).is_some()), "{case}: an unknown object is lost");
        let catalog = load(store);
        assert!(catalog.problems.len() <= self.problems, "{case}: {:?}", catalog.problems);
        // The windows only ever lose their beginning.
        let ends: Vec<u64> = self.windows.iter().map(|(_, to)| *to).collect();
        let left: Vec<u64> = windows(&catalog).iter().map(|(_, to)| *to).collect();
        assert!(ends.ends_with(&left), "{case}: windows {:?} became {:?}", self.windows, windows(&catalog));
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_crash_at_any_call_keeps_the_promise_and_the_next_cleanup_finishes() {
    let (mut crashes, mut fallbacks) = (0, 0);
    for seed in 0..40 {
        let rng = &mut Rng::new(seed);
        let (original, now, hours) = (random_archive(rng), END + rng.below(10), rng.within(1, 45));
        set_head(&original, END, now);
        let (promise, catalog, finished) = (Promise::new(&original, now - hours), load(&original), original.fork());
        let run = |store: &MemoryStore| prune(store, &catalog, mark(now).time_ms, hours * HOUR_MS);
        fallbacks += run(&finished).unwrap().damaged.len();
        for (after, last_takes_effect) in (0..finished.calls()).flat_map(|after| [(after, false), (after, true)]) {
            let (store, case) = (original.fork(), format!("seed {seed}, call {after}, effect {last_takes_effect}"));
            store.set_faults(Faults { fail_after: Some(after), last_takes_effect, ..Faults::default() });
            assert!(matches!(run(&store), Err(Error::Store(_))), "{case}");
            store.set_faults(Faults::default());
            promise.check(&store, &case);
            prune_at(&store, now, hours);
            assert_eq!(store.paths(), finished.paths(), "{case}");
            crashes += 1;
        }
        promise.check(&finished, &format!("seed {seed}"));
    }
    assert!(crashes > 500 && fallbacks > 0, "{crashes} crashes, {fallbacks} damaged bases");
}

/// A store that runs `before` ahead of each read and delete.
struct Interleaved<'a> {
    store: &'a MemoryStore,
    before: &'a (dyn Fn() + Sync),
}

impl Store for Interleaved<'_> {
    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        (self.before)();
        self.store.read(path)
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        (self.before)();
        self.store.delete(path)
    }

    fn list(&self, _: &str, _: Option<&str>) -> Result<Vec<Object>, StoreError> {
        unreachable!("a cleanup only reads and deletes")
    }

    fn put(&self, _: &str, _: Bytes) -> Result<(), StoreError> {
        unreachable!("a cleanup only reads and deletes")
    }

    fn create(&self, _: &str, _: Bytes) -> Result<(), StoreError> {
        unreachable!("a cleanup only reads and deletes")
    }

    fn upload(&self, _: &str) -> Result<Box<dyn Upload>, StoreError> {
        unreachable!("a cleanup only reads and deletes")
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn two_members_can_prune_at_once_from_stale_catalogs() {
    for seed in 100..116 {
        let rng = &mut Rng::new(seed);
        let (original, hours) = (random_archive(rng), rng.within(5, 30));
        set_head(&original, END, END);
        let stale = load(&original);
        let now = END + rng.below(20);
        add_base(&original, END, 0);
        set_head(&original, END, now);
        let (promise, fresh) = (Promise::new(&original, now - hours), load(&original));
        let run = |store: &dyn Store, catalog| prune(store, catalog, mark(now).time_ms, hours * HOUR_MS);
        for (one, other) in [(&stale, &fresh), (&fresh, &stale)] {
            let alone = original.fork();
            run(&alone, one).unwrap();
            for at in 0..alone.calls() {
                let (store, case) = (original.fork(), format!("seed {seed}, call {at}"));
                let before = || {
                    if store.calls() == at {
                        run(&store, other).unwrap();
                    }
                };
                let pruned = run(&Interleaved { store: &store, before: &before }, one).unwrap();
                let was_intact = pruned.damaged.iter().any(|(name, _)| is_intact(&original, *name));
                assert!(!was_intact, "{case}: a pruned base was reported as damaged");
                promise.check(&store, &case);
            }
        }
    }
}

#[test]
fn the_newest_base_that_is_a_window_old_starts_the_archive() {
    for (hours, start) in [(0, 10), (21, 10), (20, 20), (11, 20), (10, 30), (1, 30)] {
        let store = steady();
        prune_at(&store, 40, hours);
        assert_eq!(windows(&load(&store)), [(start, 40)], "{hours} hours");
    }
    let store = steady();
    let Pruned { kept, bases, chunks, .. } = prune_at(&store, 40, 10);
    assert_eq!((kept, bases, chunks, store.paths().len()), (Some(mark(30)), 2, 2, 5));
}

#[test]
fn a_damaged_base_is_reported_and_an_older_one_is_kept() {
    for name in [SNAPSHOT, TABLES, MANIFEST] {
        let store = steady();
        let catalog = load(&store);
        store.damage(&file(30, name), |data| data[0] ^= 1);
        let pruned = prune(&store, &catalog, mark(40).time_ms, HOUR_MS).unwrap();
        assert_eq!(pruned.kept, Some(mark(20)));
        assert!(matches!(&pruned.damaged[..], [(_, Error::Corrupt { path, .. })] if *path == file(30, name)));
    }
}

#[test]
fn no_base_is_read_when_nothing_can_be_deleted() {
    let store = steady();
    prune_at(&store, 40, 15);
    let (catalog, store) = (load(&store), store.fork());
    prune(&store, &catalog, mark(40).time_ms, 15 * HOUR_MS).unwrap();
    assert_eq!(store.calls(), 0);
}

#[test]
fn one_wrong_clock_expires_nothing() {
    let store = steady();
    assert_eq!(prune_at(&store, 9_000, 25).kept, None, "the member's clock jumped");
    set_head(&store, 40, 9_000);
    assert_eq!(prune_at(&store, 40, 25).kept, None, "the store's clock jumped");
    assert_eq!(prune_at(&store, 9_000, 25).kept, Some(mark(30)), "the cluster was idle");
    assert_eq!(windows(&load(&store)), [(30, 40)]);
}

#[test]
fn only_abandoned_and_superseded_uploads_are_deleted() {
    let store = archive(&[10, 20, 30, 35, 40, 50], &[(11, 50)]);
    for index in [20, 35, 50] {
        store.delete(&file(index, MANIFEST)).unwrap();
    }
    store.damage(&file(30, MANIFEST), Vec::clear);
    let left = |now, hours| {
        set_head(&store, 50, now);
        prune_at(&store, now, hours);
        [20, 30, 35, 50].map(|index| store.get(&file(index, SNAPSHOT)).is_some())
    };
    assert_eq!(left(50, 0), [true; 4]);
    store.damage(&file(40, TABLES), |data| data[0] ^= 1);
    assert_eq!(left(50, 1_000), [true; 4], "no later base is intact");
    store.damage(&file(40, TABLES), |data| data[0] ^= 1);
    assert_eq!(left(50, 1_000), [false, true, true, true]);
    assert_eq!(left(500, 1_000), [false, true, false, true]);
    assert_eq!(left(500, 100), [false, false, false, true]);
}

#[test]
fn a_base_whose_manifest_is_not_listed_is_kept() {
    let store = steady();
    set_head(&store, 40, 100);
    let paths = store.paths();
    store.set_faults(Faults { unlisted: Some("10-0000000000000000/manifest"), ..Faults::default() });
    prune_at(&store, 100, 95);
    assert_eq!(store.paths(), paths);
}

#[test]
fn a_base_from_a_slow_clock_expires_nothing() {
    let store = steady();
    let dated = Manifest { mark: Mark { time_ms: 0, ..mark(30) }, ..manifest(30) };
    put(&store, 0, &file(30, MANIFEST), records::encode(&dated));
    assert_eq!(prune_at(&store, 40, 25).kept, None);
}
