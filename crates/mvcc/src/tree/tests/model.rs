//! Compares the tree and its snapshots with a `BTreeMap` of revision vectors.

use std::collections::BTreeMap;

use cetera_rng::Rng;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

use crate::past::KeyRevision;
use crate::tree::{Builder, INNER_MAX, Key, KeyEnd, KeyEntry, LEAF_MAX, Records, Totals, Tree};

/// The revisions of each key, newest first.
type Model = BTreeMap<Vec<u8>, Vec<KeyRevision>>;

/// Generates keys and revisions from a seed.
struct Random {
    rng: Rng,
    last: KeyRevision,
}

impl Random {
    fn new(seed: u64) -> Self {
        Random { rng: Rng::new(seed), last: KeyRevision::tombstone(Revision::new(1, 0), Location::default()) }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    /// Returns keys that share prefixes, end in zeros or contain one another, and are occasionally empty or long.
    fn key(&mut self, space: u64) -> Vec<u8> {
        let n = self.below(space);
        match self.below(8) {
            0 => format!("/registry/pods/default/{n:08}").into_bytes(),
            1 => format!("/registry/pods/{n}").into_bytes(),
            2 => n.to_be_bytes()[6..].to_vec(),
            3 => vec![0; (n % 20) as usize],
            4 => [b"tail".as_slice(), &vec![0; (n % 20) as usize]].concat(),
            5 => [vec![b'x'; (n % 40) as usize], vec![b'y'; (n % 3) as usize]].concat(),
            6 => format!("/registry/pods/default/{n:08}/x").into_bytes(),
            _ => [vec![b'l'; 300], n.to_le_bytes().to_vec()].concat(),
        }
    }

    /// Returns a value of up to `bits` bits with a probability of 1 in 300, and otherwise `usual`.
    fn rarely(&mut self, bits: u64, usual: u64) -> u64 {
        if self.below(300) == 0 { self.rng.next_u64() >> (63 - self.below(bits)) } else { usual }
    }

    /// Returns the next tombstone. It usually continues the transaction and follows the previous record.
    fn tombstone(&mut self) -> KeyRevision {
        let KeyRevision { modified, location, .. } = self.last;
        let modified = match self.rarely(50, 0) as i64 {
            0 => Revision::new(modified.main, modified.sub + 1 + self.rarely(20, 0) as i64),
            gap => Revision::new(modified.main + gap, modified.sub),
        };
        let segment = self.rarely(32, location.segment.into()) as u32;
        let offset = self.rarely(32, u64::from(location.offset) + location.record_bytes()) as u32;
        let len = if self.below(20) == 0 { self.below(40_000) } else { self.below(500) };
        self.last = KeyRevision::tombstone(modified, Location::raw(segment, offset, self.rarely(32, len) as u32));
        self.last
    }

    /// Returns the next revision, which starts a transaction half of the time. A quarter are tombstones.
    fn revision(&mut self) -> KeyRevision {
        self.tombstone();
        if self.below(2) == 0 {
            self.last.modified = Revision::new(self.last.modified.main + 1, 0);
        }
        let version = self.below(4);
        let version = self.rarely(63, version) as i64;
        let created = if version == 0 { 0 } else { 1 + self.below(self.last.modified.main as u64) as i64 };
        KeyRevision { created, version, ..self.last }
    }
}

fn unpack(entry: KeyEntry<'_>) -> (Vec<u8>, Vec<KeyRevision>) {
    (entry.key().to_vec(), entry.revisions().collect())
}

fn build(model: &Model) -> Tree {
    let mut builder = Builder::new();
    model.iter().for_each(|(key, revisions)| builder.push(key, revisions));
    builder.finish()
}

fn assert_same(tree: &Tree, model: &Model) {
    tree.check_invariants();
    assert_eq!((tree.len(), tree.is_empty()), (model.len(), model.is_empty()));
    assert!(tree.iter().map(unpack).eq(model.clone()));
}

fn is_within(key: &[u8], start: &[u8], end: KeyEnd<'_>) -> bool {
    start <= key && !matches!(end, KeyEnd::Before(end) if key >= end)
}

fn assert_range(tree: &Tree, model: &Model, start: &[u8], end: KeyEnd<'_>, main: i64) {
    let expected: Vec<_> = model.iter().filter(|(key, _)| is_within(key, start, end)).collect();
    let newest = || expected.iter().map(|(_, revisions)| revisions[0]);
    assert!(tree.range(start, end).map(KeyEntry::newest).eq(newest()));
    assert!(tree.range(start, end).rev().map(KeyEntry::newest).eq(newest().rev()));
    // Iterating from both ends must yield each entry once, and then nothing from either end.
    let mut both = tree.range(start, end);
    let mut count = 0;
    while (if count % 3 == 0 { both.next_back() } else { both.next() }).is_some() {
        count += 1;
    }
    assert_eq!(count, expected.len());
    assert!(both.next().is_none() && both.next_back().is_none());
    let bytes = |revision: KeyRevision| u64::from(revision.location.len);
    let live = || newest().filter(|revision| !revision.is_tombstone());
    let framing = live().map(|revision| 1 + prost::length_delimiter_len(bytes(revision) as usize) as u64).sum();
    assert_eq!(
        tree.totals(start, end),
        Totals { keys: live().count() as u64, bytes: live().map(bytes).sum(), framing }
    );
    assert_eq!(tree.next_live(start, end).map(KeyEntry::newest), live().next());
    let all = || expected.iter().flat_map(|(_, revisions)| revisions.iter().copied());
    assert_eq!(tree.records(start, end), Records { revisions: all().count() as u64, bytes: all().map(bytes).sum() });
    let then = || expected.iter().map(|(_, revisions)| revisions.iter().find(|r| r.modified.main <= main).copied());
    assert!(tree.range(start, end).map(|entry| entry.revision_at(main)).eq(then()));
    assert_eq!(tree.totals_at(start, end, main), then().flatten().map(|revision| Totals::of(&revision)).sum());
}

fn push(tree: &mut Tree, model: &mut Model, key: &[u8], revision: KeyRevision) {
    tree.push(key, |entry| {
        assert_eq!(entry.map(KeyEntry::newest), model.get(key).map(|revisions| revisions[0]));
        revision
    });
    model.entry(key.to_vec()).or_default().insert(0, revision);
}

fn delete_range(tree: &mut Tree, model: &mut Model, random: &mut Random, start: &[u8], end: KeyEnd<'_>) {
    let mut live = model.iter_mut().filter(|(key, all)| is_within(key, start, end) && !all[0].is_tombstone());
    tree.delete_range(start, end, |key, last| {
        let (expected, revisions) = live.next().expect("only live keys are deleted");
        assert_eq!((key, last), (&expected[..], revisions[0].location));
        revisions.insert(0, random.tombstone());
        (revisions[0].modified, revisions[0].location)
    });
    assert!(live.next().is_none());
}

/// Makes random changes and compares the tree and its snapshots with the model. `grow` is the percentage of writes.
fn run(seed: u64, steps: u64, space: u64, check_every: u64) {
    let mut random = Random::new(seed);
    let (mut tree, mut model) = (Tree::new(), Model::new());
    let mut snapshot = (tree.clone(), model.clone());
    let mut mains = vec![0];
    for step in 1..=steps {
        let grow = [95, 90, 20][(step * 6 / steps % 3) as usize];
        let (key, other) = (random.key(space), random.key(space));
        if random.below(100) < grow {
            // A few keys get long histories.
            for _ in 0..if random.below(200) == 0 { 150 } else { 1 } {
                push(&mut tree, &mut model, &key, random.revision());
            }
            mains.push(random.last.modified.main);
        } else if random.below(5 * check_every) < 4 {
            let end = if random.below(8) == 0 { KeyEnd::Open } else { KeyEnd::Before(&other) };
            delete_range(&mut tree, &mut model, &mut random, &key, end);
        } else if let Some((key, revisions)) = model.range_mut(key.clone()..).next() {
            // Remove the key, trim its history or relocate one of its records.
            let (key, at) = (key.clone(), random.below(revisions.len() as u64) as usize);
            match random.below(4) {
                0 => revisions[at].location = random.tombstone().location,
                1 => revisions.truncate(at + 1),
                _ => revisions.clear(),
            }
            tree.replace(&key, revisions);
            if revisions.is_empty() {
                model.remove(&key);
            }
        }
        for key in [&key, &other] {
            assert_eq!(tree.get(key).map(unpack), model.get(key).map(|all| (key.clone(), all.clone())));
        }
        if step % check_every == 0 {
            tree.check_invariants();
            let main = mains[mains.len().saturating_sub(1 << random.below(12))];
            assert_range(&tree, &model, &key, KeyEnd::Before(&other), main);
            assert_range(&tree, &model, &key, KeyEnd::Open, main);
        }
        if random.below(3 * check_every) == 0 {
            assert_same(&snapshot.0, &snapshot.1);
            snapshot = (tree.clone(), model.clone());
            if random.below(8) == 0 {
                tree = build(&model);
            }
        }
    }
    assert_same(&tree, &model);
    let mut keys: Vec<_> = model.into_keys().collect();
    random.rng.shuffle(&mut keys);
    for key in &keys {
        tree.replace(key, &[]);
        if (tree.len() as u64).is_multiple_of(check_every) {
            tree.check_invariants();
        }
    }
    assert_same(&tree, &Model::new());
    assert_same(&snapshot.0, &snapshot.1);
}

#[test]
fn small_trees_checked_often() {
    for seed in 0..12 {
        run(seed, 600, 3 + 4 * seed, 7);
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn larger_trees() {
    for seed in 100..102 {
        run(seed, 15_000, 10_000, 1_009);
    }
}

#[test]
fn ascending_and_descending_keys() {
    for descending in [false, true] {
        let mut random = Random::new(3);
        let (mut tree, mut model) = (Tree::new(), Model::new());
        let keys: Vec<_> = (0..4_000).map(|n| format!("k{:06}", if descending { 4_000 - n } else { n })).collect();
        for key in &keys {
            push(&mut tree, &mut model, key.as_bytes(), random.revision());
        }
        assert_same(&tree, &model);
        for key in &keys {
            tree.replace(key.as_bytes(), &[]);
            if tree.len() % 701 == 0 {
                tree.check_invariants();
            }
        }
    }
}

#[test]
fn a_range_delete_leaves_snapshots_and_past_reads_unchanged() {
    let mut random = Random::new(5);
    let name = |n: u32| format!("{n:05}").into_bytes();
    let mut model: Model = (0..3_000).map(|n| (name(n), vec![random.revision()])).collect();
    let mut tree = build(&model);
    let snapshot = (tree.clone(), model.clone());
    let before = random.last.modified.main;
    random.last.modified = Revision::new(before + 1, 0);
    // The ranges cover part of a leaf, entire inner nodes, and keys that are already deleted.
    for (start, end) in [(10, 20), (25, 30), (5, 8), (60, 120), (700, 2_699), (0, 2_999)] {
        delete_range(&mut tree, &mut model, &mut random, &name(start), KeyEnd::Before(&name(end)));
        assert_range(&tree, &model, &name(start), KeyEnd::Open, before);
        push(&mut tree, &mut model, &name(start + 1), random.revision());
    }
    assert_same(&tree, &model);
    assert_same(&snapshot.0, &snapshot.1);
}

#[test]
fn bulk_load_of_every_size() {
    // Cover sizes that exactly fill one, two and three levels, plus or minus one.
    let (leaf, inner) = (LEAF_MAX - 4, INNER_MAX - 2);
    let edges = [leaf, 2 * leaf, leaf * inner, leaf * inner * inner].map(|full| [full - 1, full, full + 1]);
    for size in (0..3).chain(edges.into_iter().flatten()) {
        let mut random = Random::new(size as u64);
        let key = |n: usize| format!("a/{n:09}").into_bytes();
        let mut model: Model = (0..size).map(|n| (key(n), vec![random.revision()])).collect();
        let mut tree = build(&model);
        // A bulk-loaded tree supports ordinary changes, even if its last nodes have only one item.
        push(&mut tree, &mut model, b"a/0000000030", random.revision());
        tree.replace(&model.pop_last().expect("not empty").0, &[]);
        assert_same(&tree, &model);
    }
}

#[test]
#[should_panic(expected = "bulk load")]
fn bulk_load_refuses_disorder() {
    let mut builder = Builder::new();
    (0..2).for_each(|seed| builder.push(b"b", &[Random::new(seed).revision()]));
}

#[test]
fn keys_compare_equally_however_they_are_split() {
    let texts: [&[u8]; 8] = [b"", b"\0", b"a", b"ab", b"abc", b"abd", b"abcdefghijk", b"abcdefghi\xff"];
    let splits = texts.iter().flat_map(|text| (0..=text.len()).map(|at| text.split_at(at)));
    let keys: Vec<_> = splits.map(|(prefix, suffix)| Key { prefix, suffix }).collect();
    for (a, b) in keys.iter().flat_map(|a| keys.iter().map(move |b| (a, b))) {
        let (x, y) = (a.to_vec(), b.to_vec());
        assert_eq!((a.cmp(b), a.common(b)), (x.cmp(&y), x.iter().zip(&y).take_while(|(x, y)| x == y).count()));
        assert_eq!(a.skip(a.common(b)).to_vec(), x[a.common(b)..]);
    }
}

#[test]
fn a_snapshot_is_read_while_the_writer_writes() {
    let mut tree = Tree::new();
    let put = |tree: &mut Tree, main: i64, key: i64| {
        let location = Location::raw(0, main as u32, 1);
        let revision = KeyRevision { modified: Revision::new(main, 0), created: 2, version: 1, location };
        tree.push(&key.to_be_bytes(), |_| revision);
    };
    for n in 0..2_000 {
        put(&mut tree, n + 2, n);
    }
    std::thread::scope(|scope| {
        for round in 0..8 {
            let snapshot = tree.clone();
            let revision = 2_001 + round * 1_000;
            scope.spawn(move || {
                assert!(snapshot.iter().all(|entry| entry.newest().modified.main <= revision));
                assert_eq!(snapshot.totals(b"", KeyEnd::Open).keys, 2_000);
                snapshot.check_invariants();
            });
            for n in 0..1_000 {
                put(&mut tree, revision + n + 1, (n + round * 1_000) * 7919 % 2_000);
            }
        }
    });
    tree.check_invariants();
}
