//! Checks the memory that the key index uses per key, however the tree was built.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use cetera_mvcc::KeyRevision;
use cetera_mvcc::tree::{Builder, KeyEnd, Tree};
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

const KEYS: u64 = 20_000;

struct Counting;

thread_local! {
    /// Of this thread: the test harness has threads of its own.
    static HELD: Cell<isize> = const { Cell::new(0) };
}

/// As a common malloc rounds: eight bytes of header, blocks of sixteen.
fn block(size: usize) -> isize {
    (size + 8).next_multiple_of(16) as isize
}

// Safety: every call is handed on to the system allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        HELD.set(HELD.get() + block(layout.size()));
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        HELD.set(HELD.get() - block(layout.size()));
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Returns key number `n`, which is 56 bytes long.
fn key(n: u64) -> Vec<u8> {
    format!("/registry/pods/team-payments/checkout-{n:018}").into_bytes()
}

/// Maps the numbers below `KEYS` to the same numbers in a scattered order.
fn scattered(n: u64) -> u64 {
    n * 48_271 % KEYS
}

/// Returns a put whose fields are as large as in a store with millions of revisions.
fn revision(n: u64) -> KeyRevision {
    let location = Location::raw(300, 20_000_000 + 320 * n as u32, 300);
    KeyRevision { modified: Revision::new(20_000_000 + n as i64, 0), created: 2, version: 1, location }
}

fn load() -> Tree {
    let mut builder = Builder::new();
    (0..KEYS).for_each(|n| builder.push(&key(n), &[revision(n)]));
    builder.finish()
}

/// Asserts that at most `budget` bytes per key have been allocated since `before`.
fn assert_in_budget(what: &str, before: isize, budget: isize) {
    let held = (HELD.get() - before) / KEYS as isize;
    assert!(held <= budget, "{what}: {held} bytes per key");
}

#[test]
fn memory_is_bounded_in_any_order_of_inserts_and_is_freed_by_removals() {
    // Four clients take turns sending batches of consecutive keys, which arrive interleaved.
    let interleaved = |n: u64| n / 1_000 * 1_000 + n % 4 * 250 + n % 1_000 / 4;
    let orders: [(&str, &dyn Fn(u64) -> u64); 2] = [("interleaved", &interleaved), ("scattered", &scattered)];
    for (name, order) in orders {
        let start = HELD.get();
        let mut tree = Tree::new();
        (0..KEYS).for_each(|n| tree.push(&key(order(n)), |_| revision(n)));
        assert_eq!(tree.len() as u64, KEYS);
        assert_in_budget(name, start, 48);
        (0..KEYS).filter(|n| n % 20 != 0).for_each(|n| tree.replace(&key(order(n)), &[]));
        tree.check_invariants();
        assert_in_budget("a twentieth of the keys", start, 5);
        drop(tree);
        assert_eq!(HELD.get(), start);
    }
}

#[test]
fn old_revisions_take_little_memory() {
    let start = HELD.get();
    let mut tree = Tree::new();
    (0..KEYS).for_each(|n| tree.push(&key(scattered(n) % 200), |_| revision(n)));
    assert_in_budget("long histories", start, 30);
}

#[test]
fn a_range_delete_does_not_copy_the_keys_of_a_snapshot() {
    let start = HELD.get();
    let mut tree = load();
    assert_in_budget("bulk load", start, 38);
    let (snapshot, before) = (tree.clone(), HELD.get());
    let (mut modified, mut location) = (Revision::new(30_000_000, -1), Location::raw(301, 0, 58));
    tree.delete_range(b"", KeyEnd::Open, |_, _| {
        modified.sub += 1;
        location.offset += location.record_bytes() as u32;
        (modified, location)
    });
    assert_eq!([&snapshot, &tree].map(|tree| tree.totals(b"", KeyEnd::Open).keys), [KEYS, 0]);
    assert_in_budget("tombstones", before, 8);

    // A restart rebuilds the tree with both revisions of each key.
    let before = HELD.get();
    let mut builder = Builder::new();
    tree.iter().for_each(|entry| builder.push(&entry.key().to_vec(), &entry.revisions().collect::<Vec<_>>()));
    let restored = builder.finish();
    assert_in_budget("restored tombstones", before, 58);
    assert_eq!(restored.len() as u64, KEYS);
}

/// Simulates a checkpoint beside a busy writer, which changes most leaves while the snapshot is being read.
#[test]
fn consuming_a_snapshot_releases_its_memory_incrementally() {
    let peak = |is_consumed: bool| {
        let mut tree = load();
        let settled = HELD.get();
        let held = (!is_consumed).then(|| tree.clone());
        let (mut read, mut peak) = (0, 0);
        for leaf in tree.clone().into_leaves() {
            let before = read;
            read += leaf.iter().count() as u64;
            drop(leaf);
            (before / 60..read / 60).for_each(|n| tree.push(&key(scattered(n)), |_| revision(KEYS + n)));
            peak = peak.max(HELD.get() - settled);
        }
        assert_eq!(read, KEYS);
        drop(held);
        // Exclude the growth of the tree itself.
        peak - (HELD.get() - settled)
    };
    let (consumed, held) = (peak(true), peak(false));
    assert!(consumed < held / 2, "{consumed} bytes were copied, and {held} for a snapshot that is held");
}
