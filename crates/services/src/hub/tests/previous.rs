//! Tests the previous pairs of changes that reach the hub together with their compaction (W-9).

use super::*;
use crate::hub::previous::RETAINED_MS;

impl World {
    /// Compacts everything without a turn of the hub.
    fn compact_unobserved(&mut self) {
        self.store.compact(self.store.revision()).expect("a revision to compact at");
        while self.store.compaction_step(100).expect("a good disk") {}
    }

    fn tick(&mut self, now_ms: u64) {
        self.hub.tick(now_ms, &mut self.received);
    }
}

/// Returns a world in which `a` is 1 at revision 2, and a stream that watches it.
fn watching(prev_kv: bool) -> (World, StreamKey) {
    let mut world = World::new(HubOptions::default());
    world.put("a", "1");
    let stream = world.hub.open();
    world.create(stream, Create { prev_kv, ..on("a") });
    world.take(stream);
    (world, stream)
}

#[test]
fn changes_that_arrive_after_several_compactions_have_their_previous_pairs() {
    let (mut world, stream) = watching(true);
    let mut batches = Vec::new();
    for value in ["2", "3"] {
        world.write(|txn| _ = txn.put(b"a", value.as_bytes(), 0));
        batches.push(world.batch());
        world.compact_unobserved();
    }
    world.write(|txn| _ = txn.delete_range(b"a", b"", &mut |_, _| {}));
    batches.push(world.batch());
    world.compact_unobserved();
    for batch in &batches {
        world.publish();
        world.tick(1);
        world.deliver(batch);
    }
    assert_eq!(lines(&world.take(stream)), ["0@3 a=2:3(1:2)", "0@4 a=3:4(2:3)", "0@5 -a:5(3:4)"]);
    world.tick(2);
    assert_eq!(world.hub.retained_views(), 0);
}

#[test]
fn a_compacted_previous_pair_is_loaded_from_disk() {
    let (mut world, stream) = watching(true);
    world.write(|txn| _ = txn.delete_range(b"a", b"", &mut |_, _| {}));
    world.compact_unobserved();
    world.vfs.evict();
    world.notify();
    assert!(world.settle_with_loads(true) > 0);
    assert_eq!(lines(&world.take(stream)), ["0@3 -a:3(1:2)"]);
}

#[test]
fn a_compacted_large_revision_has_its_previous_pairs() {
    for events_max in [10, usize::MAX] {
        let mut world = World::new(HubOptions { part_bytes: 100, ..HubOptions::default() });
        world.store.set_events_max(events_max);
        world.write(|txn| (0..100).for_each(|n| _ = txn.put(format!("k{n:02}").as_bytes(), b"old", 0)));
        world.notify();
        let stream = world.hub.open();
        world.create(stream, Create { prev_kv: true, ..over("k", "l") });
        world.write(|txn| _ = txn.delete_range(b"k", b"l", &mut |_, _| {}));
        world.compact_unobserved();
        world.notify();
        world.tick(1);
        world.settle();
        let events = world.take(stream).into_iter().flat_map(|response| response.events);
        assert_eq!(events.filter_map(|event| event.prev_kv).filter(|kv| kv.value == "old").count(), 100);
    }
}

#[test]
fn a_view_is_retained_only_briefly_and_only_for_previous_pairs() {
    for prev_kv in [false, true] {
        let (mut world, stream) = watching(prev_kv);
        world.hub.full(stream);
        world.put("a", "2");
        world.compact(3);
        world.tick(1);
        world.tick(RETAINED_MS);
        assert_eq!(world.hub.retained_views(), usize::from(prev_kv));
        world.tick(RETAINED_MS + 1);
        assert_eq!(world.hub.retained_views(), 0);
    }
}
