//! Tests archives that disappear and return.

use std::sync::Arc;

use super::World;
use crate::archiver::Options;
use crate::store::MemoryStore;
use crate::{Store as _, layout};

fn restart_without_volume(world: &World) -> Arc<World> {
    World::with(world.cluster.clone(), MemoryStore::default(), Options { has_archived: true, ..Options::default() })
}

fn warns(world: &World) -> [bool; 3] {
    [1, 2, 3].map(|id| world.archiver(id).status().is_missing)
}

#[test]
fn a_missing_archive_is_reported_until_an_operator_accepts_that() {
    let first = World::running(Options::default());
    assert_eq!(warns(&first), [false; 3]);
    let world = restart_without_volume(&first);
    world.settle();
    assert_eq!((warns(&world), world.member(1).lock().retained), ([true; 3], Some(0)));
    let world = World::with(world.cluster.clone(), world.store.clone(), Options::default());
    world.settle();
    assert_eq!(warns(&world), [true; 3]);
    world.delete(layout::MISSING);
    world.settle();
    assert_eq!(warns(&world), [false; 3]);
    world.assert_caught_up(0);
}

#[test]
fn an_archive_that_returns_is_continued() {
    for steps in 0..3 {
        for call in ["read 00000001/head.json", "read timelines/00000001", "list timelines", "list 00000001"] {
            let first = World::running(Options::default());
            let (world, volume) = (restart_without_volume(&first), first.store.fork());
            for _ in 0..steps {
                world.write(1);
                world.step(5_000);
            }
            world.before(call, move |world| {
                world.store.paths().iter().for_each(|path| world.store.delete(path).unwrap());
                volume.paths().iter().for_each(|path| world.store.put(path, volume.get(path).unwrap()).unwrap());
            });
            for _ in 0..3 {
                world.write(1);
                world.settle();
            }
            world.assert_caught_up(0);
            let catalog = world.catalog();
            assert_eq!((catalog.timeline.id, warns(&world)), (first.catalog().timeline.id, [false; 3]), "{call}");
            assert!(catalog.is_owner && catalog.problems.is_empty() && !world.chunks().is_empty(), "{catalog:?}");
        }
    }
}
