//! Tests stores that are write-once, full or incompletely listed, and retention under a wrong clock.

use super::*;
use crate::store::Faults;

const HOUR_MS: u64 = 3_600_000;

fn hourly() -> Options {
    Options { base_interval_ms: HOUR_MS, retention_ms: 3 * HOUR_MS, ..Options::default() }
}

fn run_hours(world: &World, hours: usize) {
    for _ in 0..hours {
        world.write(1);
        world.step(HOUR_MS);
        world.settle();
    }
}

#[test]
fn a_write_once_store_gets_numbered_heads() {
    let world = World::with(Cluster::new(), MemoryStore::default(), hourly());
    let locked = Faults { write_once: true, ..Faults::default() };
    world.store.set_faults(locked);
    for leader in [2, 3, 1] {
        world.settle();
        world.write(1);
        // The chunk is stored, but the leader does not learn that and tries again.
        world.before("put 00000001/log", move |world| world.store.set_faults(Faults { lost_percent: 100, ..locked }));
        world.step(5_000);
        world.store.set_faults(locked);
        world.settle();
        world.assert_caught_up(0);
        world.cluster.elect(leader);
    }
    assert_eq!((world.catalog().number, world.catalog().bases.len()), (1, 1));

    // The locks expire.
    let first = world.catalog().heads[0].path.clone();
    world.store.set_faults(Faults::default());
    run_hours(&world, 5);
    world.assert_caught_up(0);
    assert!(world.store.get(&first).is_none());
}

#[test]
fn a_full_store_is_pruned_and_catches_up() {
    let world = World::running(hourly());
    run_hours(&world, 2);
    let used = world.store.paths().iter().map(|path| world.store.get(path).unwrap().len() as u64).sum();
    world.store.set_faults(Faults { capacity: Some(used), ..Faults::default() });
    world.write(1);
    world.settle();
    assert_eq!(world.failure(1), Some(FailureCause::Unavailable));
    for _ in 0..4 {
        world.step(HOUR_MS);
        world.settle();
    }
    world.assert_caught_up(0);
}

#[test]
fn a_failed_base_leaves_no_files() {
    let world = World::new();
    world.archiver(1).sync();
    let paths = world.store.paths();
    world.before("manifest.json", |world| world.store.set_faults(Faults { capacity: Some(0), ..Faults::default() }));
    world.archiver(1).maintain();
    assert_eq!((world.failure(1), world.store.paths()), (Some(FailureCause::Unavailable), paths));
}

#[test]
fn a_loss_is_reported_even_if_the_head_cannot_be_written() {
    let world = World::running(Options::default());
    world.delete("manifest.json");
    world.store.set_faults(Faults { capacity: Some(0), ..Faults::default() });
    world.step(60_000);
    assert!(!world.archiver(1).status().head.unwrap().restorable);
}

#[test]
fn an_unlisted_timeline_is_still_continued() {
    let world = World::running(Options::default());
    world.store.set_faults(Faults { unlisted: Some("timelines/"), ..Faults::default() });
    world.cluster.elect(2);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 1);
}

#[test]
fn a_clock_that_the_store_shares_expires_nothing_by_jumping() {
    for is_restarted in [false, true] {
        let mut world = World::running(hourly());
        run_hours(&world, 2);
        let oldest = world.catalog().bases[0].name;
        world.cluster.lock().now_ms += 1_000 * HOUR_MS;
        if is_restarted {
            world = World::with(world.cluster.clone(), world.store.clone(), hourly());
            world.cluster.elect(1);
        }
        run_hours(&world, 1);
        assert_eq!(world.catalog().bases[0].name, oldest);
        run_hours(&world, 5);
        assert!(world.catalog().bases[0].name > oldest);
    }
}

#[test]
fn unlisted_numbered_heads_are_found() {
    let world = World::running(Options::default());
    let faults = Faults { write_once: true, unlisted: Some("heads/"), ..Faults::default() };
    world.store.set_faults(faults);
    world.write(1);
    world.settle();
    world.cluster.elect(2);
    world.settle();
    world.assert_caught_up(0);
    let catalog = Catalog::load(&world.store, 1, world.catalog().timeline).unwrap();
    assert_eq!((catalog.heads.len(), catalog.head.unwrap().mark.index), (0, world.cluster.index()));
}

#[test]
fn an_unlisted_head_is_found_after_the_earlier_ones_have_expired() {
    let world = World::running(Options::default());
    world.store.set_faults(Faults { write_once: true, ..Faults::default() });
    for _ in 0..3 {
        world.write(1);
        world.settle();
    }
    world.store.set_faults(Faults::default());
    world.delete("heads/00000000000000000001");
    let timeline = world.catalog().timeline;
    world.store.set_faults(Faults { unlisted: Some("heads/"), ..Faults::default() });
    world.before("read 00000001/head.json", |world| world.store.set_faults(Faults::default()));
    let catalog = Catalog::load(&*world.hooked, 1, timeline).unwrap();
    assert_eq!(catalog.head.unwrap().mark.index, world.cluster.index());
}
