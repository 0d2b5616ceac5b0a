//! Tests watchers whose records are not in the page cache.

use cetera_mvcc::Cold;

use super::*;
use crate::hub::loads::{FUTILE_LOADS_MAX, MISSES_MAX};

impl World {
    /// Runs until no work remains. Carries out each load if `is_loaded`, and otherwise only reports it as finished.
    /// Returns the number of loads.
    pub(super) fn settle_with_loads(&mut self, is_loaded: bool) -> usize {
        for loads in 0..100_000 {
            self.settle();
            let Some(records) = self.hub.begin_load() else { return loads };
            if is_loaded {
                records.iter().for_each(Cold::load);
                self.hub.complete_load();
            } else {
                self.hub.end_load();
            }
        }
        panic!("the watchers make no progress");
    }
}

fn with_previous(create: Create) -> Create {
    Create { prev_kv: true, ..create }
}

#[test]
fn a_cold_previous_pair_delays_only_the_watchers_that_need_it() {
    let mut world = World::new(HubOptions::default());
    world.put("a", "1");
    let stream = world.hub.open();
    for create in [with_previous(on("a")), with_previous(on("a")), on("a"), with_previous(on("b"))] {
        world.create(stream, create);
    }
    world.take(stream);
    world.vfs.evict();
    world.put("a", "2");
    world.hub.progress(stream, &mut world.received);
    world.put("b", "1");
    assert_eq!(lines(&world.take(stream)), ["2@3 a=2:3", "3@4 b=1:4"]);
    assert!(!world.hub.pending());

    let records = world.hub.begin_load().expect("two watchers are loading");
    world.hub.cancel(stream, 0, &mut world.received);
    records.iter().for_each(Cold::load);
    world.hub.end_load();
    assert_eq!(world.settle_with_loads(true), 0);
    assert_eq!(lines(&world.take(stream)), ["0@2 canceled", "1@3 a=2:3(1:2)", "-1@4"]);
}

#[test]
fn readers_wait_for_the_disk_once_loads_keep_failing() {
    let mut world = World::new(HubOptions::default());
    world.put("a", "1");
    world.put("a", "2");
    world.publish();
    world.vfs.evict();
    let stream = world.hub.open();
    world.create(stream, Create { start_revision: 2, ..on("a") });
    world.settle();
    assert_eq!(lines(&world.take(stream)), ["0@1 created"]);
    assert_eq!(world.settle_with_loads(false), usize::from(MISSES_MAX));
    assert_eq!(lines(&world.take(stream)), ["0@3 a=1:2 a=2:3"]);

    world.create(stream, with_previous(on("a")));
    world.put("a", "3");
    world.take(stream);
    assert_eq!(world.settle_with_loads(false), usize::from(MISSES_MAX));
    assert_eq!(lines(&world.take(stream)), ["1@4 a=3:4(2:3)"]);
}

#[test]
fn each_read_takes_one_load_if_no_page_is_ever_reported_as_cached() {
    let mut world = World::new(HubOptions::default());
    world.put("a", "1");
    world.put("a", "2");
    world.publish();
    world.vfs.hide_cache();
    for loads in [FUTILE_LOADS_MAX, 1] {
        let stream = world.hub.open();
        world.create(stream, Create { start_revision: 2, ..on("a") });
        assert_eq!(world.settle_with_loads(true), usize::from(loads));
        assert_eq!(lines(&world.take(stream)), ["0@1 created", "0@3 a=1:2 a=2:3"]);
    }

    let stream = world.hub.open();
    world.create(stream, with_previous(on("a")));
    world.put("a", "3");
    world.take(stream);
    assert_eq!(world.settle_with_loads(true), 1);
    assert_eq!(lines(&world.take(stream)), ["0@4 a=3:4(2:3)"]);
}

#[test]
fn a_cold_large_revision_is_sent_unchanged() {
    // The revision spans several segments, so scans also fail after they have read some of it.
    let run = |is_live: bool, is_backlogged: bool, is_loaded: Option<bool>| {
        let mut world = World::new(HubOptions { part_bytes: 800, ..HubOptions::default() });
        world.store.set_events_max(4);
        world.hub.set_backlogged(is_backlogged);
        let fill = |world: &mut World, byte: u8| {
            world.write(|txn| (0..60).for_each(|n| _ = txn.put(format!("k{n:02}").as_bytes(), &[byte; 90], 0)));
            world.notify();
        };
        fill(&mut world, b'v');
        if !is_live {
            fill(&mut world, b'w');
            world.publish();
        }
        let stream = world.hub.open();
        world.create(stream, Create { start_revision: 3, ..with_previous(over("k", "l")) });
        if is_live {
            fill(&mut world, b'w');
        }
        if is_loaded.is_some() {
            world.vfs.evict();
        }
        assert_eq!(world.settle_with_loads(is_loaded == Some(true)) > 0, is_loaded.is_some());
        assert_eq!(world.take(stream).iter().map(|response| response.events.len()).sum::<usize>(), 60);
        world.received.messages
    };
    for (is_live, is_backlogged) in [(true, false), (true, true), (false, false), (false, true)] {
        let warm = run(is_live, is_backlogged, None);
        for is_loaded in [true, false] {
            assert_eq!(run(is_live, is_backlogged, Some(is_loaded)), warm, "{is_live} {is_backlogged} {is_loaded}");
        }
    }
}
