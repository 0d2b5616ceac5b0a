//! Tests which timeline owns an archive, and when a member calls its backup restorable.

use cetera_node::history::History;

use super::*;
use crate::restore::Archive;
use crate::store::{Faults, StoreErrorKind};

/// Returns a cluster that an operator forced from the world's state, and that uses the same store.
fn forced(world: &World) -> Arc<World> {
    let next = World::with(Cluster::new(), world.store.clone(), Options { seed: 8, ..Options::default() });
    next.write(1);
    next.cluster.lock().now_ms = world.cluster.now_ms();
    next.cluster.lock().history = History { branch: 5, ..world.cluster.lock().history };
    next.cluster.elect(1);
    next
}

fn contenders(world: &World) -> Vec<u32> {
    Archive::load(&world.store.fork()).unwrap().contenders().iter().map(|catalog| catalog.number).collect()
}

fn are_restorable(world: &World) -> [bool; 3] {
    [1, 2, 3].map(|id| world.archiver(id).status().is_restorable())
}

#[test]
fn a_forced_cluster_takes_over_once_the_owner_has_been_silent() {
    let world = World::running(Options::default());
    let next = forced(&world);
    next.step(5_000);
    assert_eq!(contenders(&next), [1, 2]);
    (0..2).for_each(|_| next.settle());
    assert_eq!((contenders(&next), are_restorable(&next)), (vec![2], [true; 3]));
}

#[test]
fn a_restore_waits_as_long_as_a_takeover_takes() {
    for has_head in [true, false] {
        let next = forced(&World::running(Options::default()));
        let wait_ms = |store: MemoryStore| Archive::load(&store).unwrap().takeover_ms(next.cluster.now_ms());
        next.step(5_000);
        assert_eq!(contenders(&next), [1, 2]);
        let seen = next.store.fork();
        if !has_head {
            seen.delete(&crate::layout::head(2)).unwrap();
        }
        (0..wait_ms(seen) / 5_000).for_each(|_| next.step(5_000));
        assert_eq!((contenders(&next), wait_ms(next.store.fork())), (vec![2], 0));
    }
}

#[test]
fn a_cluster_that_has_seen_an_idle_owner_write_never_takes_over() {
    let world = World::running(Options::default());
    let guest = forced(&world);
    for _ in 0..3 {
        guest.step(5_000);
        world.step(5_000);
    }
    (0..20).for_each(|_| guest.settle());
    guest.cluster.elect(2);
    (0..20).for_each(|_| guest.settle());
    assert_eq!((contenders(&guest), are_restorable(&guest)), (vec![1], [false; 3]));
    assert!(guest.warnings(1).iter().any(|warning| warning.contains("--timeline 2")));

    world.settle();
    assert_eq!(are_restorable(&world), [true; 3]);
}

#[test]
fn a_missing_or_corrupt_object_is_noticed_within_a_minute_and_replaced_by_a_base() {
    let losses: [fn(&World); 3] = [
        |world| world.delete(&world.chunks()[1].path),
        |world| world.store.damage(&world.chunks()[1].path, |data| data[20] ^= 1),
        |world| world.delete(&world.catalog().bases[0].manifest.snapshot.name),
    ];
    for lose in losses {
        let world = World::running(Options::default());
        for _ in 0..2 {
            world.write(1);
            world.settle();
        }
        world.member(1).lock().low_on_space = true;
        lose(&world);
        (0..4).for_each(|_| world.settle());
        assert_eq!(are_restorable(&world), [false; 3]);

        world.member(1).lock().low_on_space = false;
        (0..8).for_each(|_| world.settle());
        assert_eq!(are_restorable(&world), [true; 3]);
        assert_eq!(world.catalog().bases.last().unwrap().name.index, world.cluster.index());
    }
}

#[test]
fn a_backup_that_stops_following_the_writes_is_not_restorable() {
    let world = World::running(Options::default());
    world.store.set_faults(Faults { outage: Some(StoreErrorKind::Denied), ..Faults::default() });
    world.write(1);
    world.settle();
    assert_eq!(are_restorable(&world), [true; 3]);
    (0..2).for_each(|_| world.settle());
    assert_eq!(are_restorable(&world), [false; 3]);

    world.store.set_faults(Faults::default());
    world.settle();
    assert_eq!(are_restorable(&world), [true; 3]);
}

#[test]
fn an_owner_with_a_long_interval_answers_a_new_timeline_early() {
    let world = World::running(Options { interval_ms: 600_000, ..Options::default() });
    forced(&world).step(5_000);
    world.cluster.advance(20_000);
    world.archiver(1).maintain();
    assert!(world.archiver(1).is_due());
    world.archiver(1).sync();
    assert_eq!(contenders(&world), [1]);
}

#[test]
fn members_that_were_left_out_of_a_recovery_do_not_promise_a_restore() {
    let world = World::running(Options::default());
    world.cluster.lock().leader = 0;
    (0..2).for_each(|_| world.settle());
    assert_eq!(are_restorable(&world), [true; 3]);
    forced(&world).settle();
    (0..2).for_each(|_| world.settle());
    assert_eq!(are_restorable(&world), [false; 3]);
}
