//! Speed and memory of the key index: `cargo run --release -p cetera-mvcc --example index_bench [keys]`.
//!
//! Times are means over all operations of one kind, on one thread. Memory is what the allocator hands out, rounded as
//! a common malloc rounds.

use std::alloc::{GlobalAlloc, Layout, System};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use cetera_mvcc::KeyRevision;
use cetera_mvcc::tree::{Builder, KeyEnd, KeyEntry, Tree};
use cetera_rng::Rng;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

struct Counting;

static HELD: AtomicUsize = AtomicUsize::new(0);

/// Eight bytes of header, blocks of sixteen.
fn block(size: usize) -> usize {
    (size + 8).next_multiple_of(16)
}

// Safety: every call is handed on to the system allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        HELD.fetch_add(block(layout.size()), Relaxed);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        HELD.fetch_sub(block(layout.size()), Relaxed);
        unsafe { System.dealloc(at, layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        HELD.fetch_add(block(size), Relaxed);
        HELD.fetch_sub(block(layout.size()), Relaxed);
        unsafe { System.realloc(at, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Runs all items in a hundred parts and prints the nanoseconds per item: the median of the parts, and the tenth from
/// the best, which other work on the machine has spoiled least.
fn timed<T>(what: &str, items: &[T], mut run: impl FnMut(&[T])) {
    let mut means: Vec<f64> = Vec::new();
    for part in items.chunks(items.len().div_ceil(100)) {
        let start = Instant::now();
        run(part);
        means.push(start.elapsed().as_nanos() as f64 / part.len() as f64);
    }
    means.sort_by(f64::total_cmp);
    println!("  {what:<58} {:>9.1} {:>9.1} ns", means[means.len() / 2], means[means.len() / 10]);
}

fn first_put(main: i64) -> KeyRevision {
    let location = Location::raw((main >> 18) as u32, (main as u32 % (1 << 18)) * 320, 300);
    KeyRevision { modified: Revision::new(main, 0), created: main, version: 1, location }
}

fn put(tree: &mut Tree, key: &[u8], main: i64) {
    tree.push(key, |entry| match entry.map(KeyEntry::newest) {
        Some(old) => KeyRevision { created: old.created, version: old.version + 1, ..first_put(main) },
        None => first_put(main),
    });
}

fn load(sorted: &[Vec<u8>]) -> Tree {
    let mut builder = Builder::new();
    sorted.iter().zip(2..).for_each(|(key, main)| builder.push(key, &[first_put(main)]));
    builder.finish()
}

struct Writer {
    tree: Tree,
    published: Tree,
    main: i64,
}

impl Writer {
    fn new() -> Self {
        Writer { tree: Tree::new(), published: Tree::new(), main: 1 }
    }

    /// Puts each key at a revision of its own and publishes a snapshot in the place of the last one after each batch.
    fn put_all(&mut self, keys: &[Vec<u8>], snapshot_every: usize) {
        for batch in keys.chunks(snapshot_every) {
            for key in batch {
                self.main += 1;
                put(&mut self.tree, key, self.main);
            }
            self.published = self.tree.clone();
        }
    }
}

fn row(entry: KeyEntry<'_>) -> usize {
    entry.at(i64::MAX).map_or(0, |live| black_box(live.location).len as usize)
}

fn run(name: &str, mut keys: Vec<Vec<u8>>) {
    let count = keys.len();
    let mut random = Rng::new(7);
    random.shuffle(&mut keys);
    let key_bytes: usize = keys.iter().map(Vec::len).sum();
    println!(
        "{name}: {count} keys, {:.1} bytes each on average; median and best tenth",
        key_bytes as f64 / count as f64
    );
    let memory = |what: &str, before: usize| {
        let held = HELD.load(Relaxed) - before;
        println!("  {what:<58} {:>9.1} bytes/key", held as f64 / count as f64);
    };

    let mut plain = BTreeMap::new();
    timed("(for comparison) std BTreeMap, insert", &keys, |part| {
        for key in part {
            plain.insert(key.clone().into_boxed_slice(), [1u64; 6]);
        }
    });
    random.shuffle(&mut keys);
    timed("(for comparison) std BTreeMap, get", &keys, |part| {
        for key in part {
            black_box(plain.get(key.as_slice()));
        }
    });
    drop(plain);

    let before = HELD.load(Relaxed);
    let mut writer = Writer::new();
    random.shuffle(&mut keys);
    timed("insert, no snapshot", &keys, |part| writer.put_all(part, usize::MAX));
    memory("memory, random inserts", before);
    random.shuffle(&mut keys);
    read_all(&writer.tree, &keys);
    for every in [usize::MAX, 1_000, 100, 10, 1] {
        random.shuffle(&mut keys);
        let often = if every == usize::MAX { "no snapshot".into() } else { format!("snapshot per {every}") };
        timed(&format!("put of a present key, {often}"), &keys[..count / 2], |part| {
            writer.put_all(part, every);
        });
    }
    writer.published = Tree::new();
    timed("trim", &keys, |part| {
        for key in part {
            if let Some(entry) = writer.tree.get(key).filter(|entry| entry.kept(writer.main) < entry.revisions().len())
            {
                writer.tree.replace(key, &[entry.newest()]);
            }
        }
    });
    drop(writer);

    for every in [1_000, 100, 10] {
        random.shuffle(&mut keys);
        let mut writer = Writer::new();
        let (first, second) = keys.split_at(count / 2);
        writer.put_all(first, usize::MAX);
        timed(&format!("insert of a new key, snapshot per {every}"), second, |part| writer.put_all(part, every));
        if every == 100 {
            memory("memory, inserts with snapshots", before);
        }
    }

    let mut sorted = keys.clone();
    sorted.sort();
    let before = HELD.load(Relaxed);
    let mut writer = Writer::new();
    timed("insert in order", &sorted, |part| writer.put_all(part, usize::MAX));
    memory("memory, in order", before);
    drop(writer);
    let mut trees = Vec::new();
    timed("bulk load", &sorted, |part| trees.push(load(part)));
    drop(trees);
    let mut tree = load(&sorted);
    memory("memory, bulk load", before);
    let mut rows = tree.iter();
    timed("scan after bulk load, per row", &keys, |part| {
        black_box(rows.by_ref().take(part.len()).map(row).sum::<usize>());
    });
    let keep = count / 100;
    timed("remove", &keys[keep..], |part| {
        for key in part {
            tree.replace(key, &[]);
        }
    });
    let held = (HELD.load(Relaxed) - before) as f64 / keep as f64;
    println!("  {:<58} {held:>9.1} bytes/key", "memory, 1 % left");
}

fn read_all(tree: &Tree, keys: &[Vec<u8>]) {
    timed("get", keys, |part| {
        for key in part {
            black_box(tree.get(key).map(KeyEntry::newest));
        }
    });
    let mut rows = tree.iter();
    timed("scan, per row", keys, |part| {
        black_box(rows.by_ref().take(part.len()).map(row).sum::<usize>());
    });
    let mut rows = tree.iter().rev();
    timed("scan in reverse, per row", keys, |part| {
        black_box(rows.by_ref().take(part.len()).map(row).sum::<usize>());
    });
    timed("range of 10", &keys[..keys.len() / 10], |part| {
        for key in part {
            black_box(tree.range(key, KeyEnd::Open).take(10).map(row).sum::<usize>());
        }
    });
    timed("totals of a random range", &keys[..keys.len() / 10], |part| {
        for pair in part.windows(2) {
            black_box(tree.totals(&pair[0], KeyEnd::Before(&pair[1])));
        }
    });
    timed("clone and drop", &[(); 1_000_000], |part| {
        for () in part {
            black_box(tree.clone());
        }
    });
}

fn main() {
    let count = std::env::args().nth(1).map_or(1_000_000, |count| count.parse().expect("a number"));
    let registry = (0..count).map(|n| format!("/registry/pods/default/{n:010}").into_bytes());
    run("registry", registry.collect());
    let mut random = Rng::new(1);
    let mixed = (0..count).map(|_| {
        let text = format!("{:016x}{:016x}{:016x}", random.next_u64(), random.next_u64(), random.next_u64());
        text.as_bytes()[..16 + (random.next_u64() % 25) as usize].to_vec()
    });
    run("mixed", mixed.collect());
}
